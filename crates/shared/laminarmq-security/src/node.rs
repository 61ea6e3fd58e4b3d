//! How the nodes of a cluster authenticate each other.
//!
//! TLS proves only that each end has some key. The caller then looks that key up in the registry. An end whose key is not there
//! proves a [`Pass`] in its [`Greeting`], and the other end responds with a proof of its own in the [`Verdict`].

mod greeting;
mod key;
mod pass;

pub use greeting::{GREETING_BYTES_MAX, Greeting, Verdict};
pub use key::{Binding, Channel, NodeKey, is_other_protocol};
pub use pass::{Confirmation, Pass, PassError, Proof, SECRET_CHARACTERS_MIN, Verifier, pass_id};

use std::fmt::Write;

/// Writes bytes as lowercase hexadecimal digits.
fn hex(bytes: &[u8]) -> String {
    let mut text = String::with_capacity(2 * bytes.len());
    for byte in bytes {
        write!(text, "{byte:02x}").expect("a string accepts any text");
    }
    text
}

fn from_hex(text: &str) -> Option<zeroize::Zeroizing<[u8; 32]>> {
    let (pairs, []) = text.as_bytes().as_chunks() else {
        return None;
    };
    let mut bytes = zeroize::Zeroizing::new([0; 32]);
    let digit = |digit: u8| char::from(digit).to_digit(16);
    for (byte, [high, low]) in bytes.iter_mut().zip(pairs) {
        *byte = u8::try_from(digit(*high)? << 4 | digit(*low)?).ok()?;
    }
    (pairs.len() == bytes.len()).then_some(bytes)
}

#[cfg(test)]
mod tests;
