//! Requests about join tokens and the keys of nodes.

pub use laminarmq_types::access::PublicKey;
use laminarmq_types::ids::NodeId;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::time::Duration;

pub const TOKEN_LIFETIME_MAX: Duration = Duration::from_secs(30 * 24 * 3600);

#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum TokenRequest {
    /// Returns the [`TokenInfo`]. The caller has made the token, and sends only what verifies it.
    Add {
        verifier: TokenVerifier,
        lifetime_ms: u64,
    },
    /// Returns the [`TokenInfo`] of each token that has not expired, and of the cluster secret.
    List,
    /// Returns the [`TokenInfo`] of the revoked token.
    Revoke { id: String },
    /// Returns the [`Adoption`].
    Adoption,
}

#[derive(Clone, Serialize, Deserialize)]
pub struct TokenVerifier {
    pub public: PublicKey,
    pub confirmation_key: [u8; 32],
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TokenInfo {
    pub id: String,
    /// By the clock of the node that responds. `None`: the cluster secret, which does not expire.
    pub expires_in_ms: Option<u64>,
}

/// How far the links between the nodes are secured.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Adoption {
    /// No node has a key.
    Plaintext,
    /// These nodes have no key yet.
    Incomplete(Vec<NodeId>),
    /// TLS is required.
    Complete,
}

impl fmt::Debug for TokenVerifier {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "TokenVerifier({})", self.public)
    }
}
