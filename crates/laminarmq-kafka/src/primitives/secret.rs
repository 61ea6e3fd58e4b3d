//! Bytes that must not reach a log.

use std::fmt;

use bytes::Bytes;

/// Bytes that `Debug` does not show, such as a SASL token. It hides their length too, which would be that of a password.
///
/// Equality is for tests and codecs: its time depends on the content, so it must not verify a secret.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct SecretBytes(pub Bytes);

impl From<Bytes> for SecretBytes {
    fn from(bytes: Bytes) -> Self {
        Self(bytes)
    }
}

impl From<Vec<u8>> for SecretBytes {
    fn from(bytes: Vec<u8>) -> Self {
        Self(bytes.into())
    }
}

impl fmt::Debug for SecretBytes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("<secret>")
    }
}
