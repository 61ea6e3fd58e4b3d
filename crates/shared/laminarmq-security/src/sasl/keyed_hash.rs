//! Recognizes secrets without storing them.

use crate::random;
use aws_lc_rs::hmac;
use std::fmt;

/// HMAC-SHA-256 with a key that exists only in the memory of this process.
pub struct KeyedHash(hmac::Key);

impl KeyedHash {
    pub fn generate() -> Self {
        Self(hmac::Key::new(hmac::HMAC_SHA256, &random::<32>()))
    }

    /// The borders between the parts count.
    pub fn of(&self, parts: &[&[u8]]) -> [u8; 32] {
        let mut context = hmac::Context::with_key(&self.0);
        for part in parts {
            context.update(&(part.len() as u64).to_be_bytes());
            context.update(part);
        }
        let tag = context.sign();
        tag.as_ref().try_into().expect("SHA-256 has 32 bytes")
    }
}

impl fmt::Debug for KeyedHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("KeyedHash(..)")
    }
}
