//! SCRAM (RFC 5802, RFC 7677), without channel binding.
//!
//! ```text
//! client: n,,n=USER,r=NONCE
//! server: r=NONCE+MORE,s=SALT,i=ITERATIONS
//! client: c=biws,r=NONCE+MORE,p=PROOF
//! server: v=SIGNATURE
//! ```
//!
//! As in Kafka, names and passwords are their UTF-8 bytes: they are not normalized.

mod client;
mod credential;
mod server;
#[cfg(test)]
mod tests;

pub use client::{Client, SaltedCache};
pub use credential::{Credential, Hash, generate_salt, salted_password};
pub use server::{ClientFirst, Server};

use super::SaslError;
use crate::random;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;

/// Kafka's bounds.
pub const ITERATIONS_MIN: u32 = 4096;
pub const ITERATIONS_MAX: u32 = 16_384;

/// Kafka's default. Unknown users appear to have it, so a user with another number is recognizable.
pub const ITERATIONS_DEFAULT: u32 = 4096;

/// Letters and digits, which the parsers of all clients accept.
fn generate_nonce() -> String {
    credential::base36(&random::<32>())
}

/// The value of the next attribute, which must start with `key`, such as `r=`.
fn attribute<'a>(
    attributes: &mut impl Iterator<Item = &'a str>,
    key: &str,
) -> Result<&'a str, SaslError> {
    let value = attributes.next().and_then(|it| it.strip_prefix(key));
    value.ok_or(SaslError::Malformed("a SCRAM attribute is missing"))
}

fn from_base64(value: &str) -> Result<Vec<u8>, SaslError> {
    let decoded = STANDARD.decode(value);
    decoded.map_err(|_| SaslError::Malformed("a SCRAM attribute is not Base64"))
}

fn to_base64(bytes: &[u8]) -> String {
    STANDARD.encode(bytes)
}

fn xor(left: &[u8], right: &[u8]) -> Vec<u8> {
    left.iter().zip(right).map(|(a, b)| a ^ b).collect()
}
