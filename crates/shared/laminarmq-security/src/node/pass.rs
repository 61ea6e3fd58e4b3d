//! Join tokens and cluster secrets. Both give a seed, and the seed gives two keys:
//!
//! - a signing key, with which a new node proves that it has the pass. The cluster stores only the public half;
//! - a key for HMAC, with which the cluster confirms that it knows the pass. It cannot make a proof.

use super::key::{Binding, key_pair, public_key};
use super::seed_from_hex;
use crate::{Secret, random};
use aws_lc_rs::signature::{ED25519, Ed25519KeyPair, UnparsedPublicKey};
use aws_lc_rs::{hmac, pbkdf2};
use std::fmt;
use std::num::NonZeroU32;
use zeroize::Zeroizing;

/// A stranger who takes the address of a node receives a proof, and can test guesses against it. Random letters and digits of this
/// length have 142 bits.
pub const SECRET_CHARACTERS_MIN: usize = 24;

/// Slows the guessing of a secret that is not random.
const SECRET_ITERATIONS: NonZeroU32 = NonZeroU32::new(100_000).expect("positive");

const TOKEN_PREFIX: &str = "lmq-";

/// Length of the start of the public key that names a token.
const ID_BYTES: usize = 6;

/// A join token or a cluster secret.
#[derive(Debug)]
pub struct Pass {
    signer: Ed25519KeyPair,
    verifier: Verifier,
}

/// What a cluster stores of a [`Pass`].
#[derive(Clone)]
pub struct Verifier {
    pub public: [u8; 32],
    pub confirmation_key: [u8; 32],
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Proof {
    /// [`Verifier::public`] of the pass.
    pub public: [u8; 32],
    pub(super) signature: [u8; 64],
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Confirmation(pub(super) [u8; 32]);

/// What is wrong with the content of a file. No variant shows it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum PassError {
    #[error("does not contain a join token; save the output of `laminarmq cluster token` in it")]
    NoToken,
    #[error("contains an incomplete or changed join token; copy the token again")]
    Changed,
    #[error(
        "has fewer than {SECRET_CHARACTERS_MIN} characters; make a random secret, for example with `openssl rand -hex 32`"
    )]
    Short,
}

impl Pass {
    /// Returns a new token, and its text.
    pub fn generate() -> (Self, Secret) {
        let seed = Zeroizing::new(random());
        let pass = Self::from_seed(&seed);
        let digits = Zeroizing::new(hex::encode(seed.as_slice()));
        let text = format!("{TOKEN_PREFIX}{}-{}", pass.verifier.id(), *digits);
        (pass, Secret::new(text))
    }

    pub fn from_token(text: &Secret) -> Result<Self, PassError> {
        let text = text.expose().trim().strip_prefix(TOKEN_PREFIX);
        let parts = text.ok_or(PassError::NoToken)?.split_once('-');
        let (id, digits) = parts.ok_or(PassError::Changed)?;
        let pass = seed_from_hex(digits).map(|seed| Self::from_seed(&seed));
        let pass = pass.filter(|it| it.verifier.id() == id);
        pass.ok_or(PassError::Changed)
    }

    /// Takes some tens of milliseconds.
    pub fn from_secret(text: &Secret) -> Result<Self, PassError> {
        let text = text.expose().trim();
        if text.chars().count() < SECRET_CHARACTERS_MIN {
            return Err(PassError::Short);
        }
        let mut seed = Zeroizing::new([0; 32]);
        pbkdf2::derive(
            pbkdf2::PBKDF2_HMAC_SHA256,
            SECRET_ITERATIONS,
            b"laminarmq cluster secret",
            text.as_bytes(),
            &mut *seed,
        );
        Ok(Self::from_seed(&seed))
    }

    fn from_seed(seed: &[u8; 32]) -> Self {
        let signer = key_pair(&Zeroizing::new(mac(seed, b"proof")));
        let verifier = Verifier {
            public: public_key(&signer),
            confirmation_key: mac(seed, b"confirmation"),
        };
        Self { signer, verifier }
    }

    pub fn verifier(&self) -> &Verifier {
        &self.verifier
    }

    pub fn prove(&self, binding: &Binding) -> Proof {
        let signature = self.signer.sign(&binding.0).as_ref().try_into();
        Proof {
            public: self.verifier.public,
            signature: signature.expect("the size of an Ed25519 signature"),
        }
    }

    /// Whether the other end of the connection knows this pass.
    pub fn is_confirmed(&self, confirmation: &Confirmation, binding: &Binding) -> bool {
        let key = hmac::Key::new(hmac::HMAC_SHA256, &self.verifier.confirmation_key);
        hmac::verify(&key, &binding.0, &confirmation.0).is_ok()
    }
}

/// The name of a pass in lists and logs, from [`Verifier::public`]. It is no secret.
pub fn pass_id(public: &[u8; 32]) -> String {
    hex::encode(&public[..ID_BYTES])
}

impl Verifier {
    pub fn id(&self) -> String {
        pass_id(&self.public)
    }

    /// Returns the response to a proof. `None`: it is not one of this pass on this connection.
    pub fn confirm(&self, proof: &Proof, binding: &Binding) -> Option<Confirmation> {
        let key = UnparsedPublicKey::new(&ED25519, &self.public);
        key.verify(&binding.0, &proof.signature).ok()?;
        Some(Confirmation(mac(&self.confirmation_key, &binding.0)))
    }
}

impl fmt::Debug for Verifier {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Verifier({})", self.id())
    }
}

fn mac(key: &[u8; 32], message: &[u8]) -> [u8; 32] {
    let tag = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), message);
    tag.as_ref().try_into().expect("the size of SHA-256")
}
