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

use zeroize::Zeroizing;

fn seed_from_hex(text: &str) -> Option<Zeroizing<[u8; 32]>> {
    let mut seed = Zeroizing::new([0; 32]);
    hex::decode_to_slice(text, seed.as_mut_slice()).ok()?;
    Some(seed)
}

#[cfg(test)]
mod tests;
