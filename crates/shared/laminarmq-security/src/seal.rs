//! Encrypts what a client keeps for the nodes, so that it can neither read nor change it.

use aws_lc_rs::aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce};
use aws_lc_rs::hkdf::{HKDF_SHA256, Salt};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use zeroize::Zeroizing;

use crate::random;

/// AES-256-GCM with a random nonce.
#[derive(Debug)]
pub struct Seal(LessSafeKey);

impl Seal {
    /// Each purpose gives a key that is independent of the other uses of the secret.
    pub fn derive(secret: &[u8; 32], purpose: &str) -> Self {
        let extracted = Salt::new(HKDF_SHA256, purpose.as_bytes()).extract(secret);
        let key = extracted.expand(&[], &AES_256_GCM).expect("a short key");
        Self(LessSafeKey::new(key.into()))
    }

    /// Returns text that fits into a cookie.
    pub fn close(&self, mut content: Vec<u8>) -> String {
        let nonce = random::<NONCE_LEN>();
        self.0
            .seal_in_place_append_tag(
                Nonce::assume_unique_for_key(nonce),
                Aad::empty(),
                &mut content,
            )
            .expect("short content");
        URL_SAFE_NO_PAD.encode([&nonce[..], &content].concat())
    }

    /// `None`: it was changed, or sealed with another key.
    pub fn open(&self, sealed: &str) -> Option<Zeroizing<Vec<u8>>> {
        let mut bytes = Zeroizing::new(URL_SAFE_NO_PAD.decode(sealed).ok()?);
        let (nonce, content) = bytes.split_first_chunk_mut()?;
        let nonce = Nonce::assume_unique_for_key(*nonce);
        let opened = self.0.open_in_place(nonce, Aad::empty(), content).ok()?;
        Some(opened.to_vec().into())
    }
}
