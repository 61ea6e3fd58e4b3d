//! The first message in each direction after the TLS handshake. On the wire, one byte with its length precedes each.
//!
//! ```text
//! greeting  u32 node: the sender's id if it opens a link, 0 for one request
//!           0 to 2 proofs: 32 bytes public key of the pass, 64 bytes signature
//! verdict   u8 kind; for kind 0 optionally a confirmation of 32 bytes; for kind 6 a u64 revision
//! ```

use super::pass::{Confirmation, Proof};
use std::num::NonZeroU32;

/// A token and a secret.
const PROOFS_MAX: usize = 2;
const PROOF_BYTES: usize = 32 + 64;

pub const GREETING_BYTES_MAX: usize = 4 + PROOFS_MAX * PROOF_BYTES;

const _: () = assert!(GREETING_BYTES_MAX <= u8::MAX as usize);

/// The message of the end that has connected.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Greeting {
    /// The node that opens a link. `None`: one request follows.
    pub link_from: Option<NonZeroU32>,
    pub proofs: Vec<Proof>,
}

/// The response to a [`Greeting`]. Unless it is `Accepted`, the connection is closed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verdict {
    /// With the response to the first valid proof.
    Accepted(Option<Confirmation>),
    /// Neither the key nor a pass is known.
    Unknown,
    /// The node has not read the tokens yet.
    NotReady,
    /// The node has no key, and its cluster has no tokens.
    NotSecured,
    /// Only for the owner of the token.
    Expired,
    /// Only for the owner of the key: its node was removed.
    Removed,
    /// Only for the owner of the key: at this revision of the keys, its node has another one.
    Replaced(u64),
}

impl Greeting {
    pub fn encode(&self) -> Vec<u8> {
        assert!(self.proofs.len() <= PROOFS_MAX);
        let node = self.link_from.map_or(0, NonZeroU32::get);
        let mut bytes = node.to_le_bytes().to_vec();
        for proof in &self.proofs {
            bytes.extend(proof.public.iter().chain(&proof.signature));
        }
        bytes
    }

    /// `None`: invalid input.
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let (node, rest) = bytes.split_first_chunk()?;
        let (proofs, []) = rest.as_chunks::<PROOF_BYTES>() else {
            return None;
        };
        let proof = |bytes: &[u8; PROOF_BYTES]| {
            Some(Proof {
                public: *bytes.first_chunk()?,
                signature: *bytes.last_chunk()?,
            })
        };
        let proofs = Some(proofs).filter(|it| it.len() <= PROOFS_MAX)?;
        Some(Self {
            link_from: NonZeroU32::new(u32::from_le_bytes(*node)),
            proofs: proofs.iter().map(proof).collect::<Option<_>>()?,
        })
    }
}

impl Verdict {
    pub fn encode(&self) -> Vec<u8> {
        match self {
            Self::Accepted(None) => vec![0],
            Self::Accepted(Some(Confirmation(bytes))) => [&[0][..], bytes].concat(),
            Self::Unknown => vec![1],
            Self::NotReady => vec![2],
            Self::NotSecured => vec![3],
            Self::Expired => vec![4],
            Self::Removed => vec![5],
            Self::Replaced(revision) => [&[6][..], &revision.to_le_bytes()].concat(),
        }
    }

    /// `None`: invalid input.
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        Some(match bytes {
            [0] => Self::Accepted(None),
            [0, rest @ ..] => Self::Accepted(Some(Confirmation(rest.try_into().ok()?))),
            [1] => Self::Unknown,
            [2] => Self::NotReady,
            [3] => Self::NotSecured,
            [4] => Self::Expired,
            [5] => Self::Removed,
            [6, rest @ ..] => Self::Replaced(u64::from_le_bytes(rest.try_into().ok()?)),
            _ => return None,
        })
    }
}
