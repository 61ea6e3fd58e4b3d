//! Encrypts blocks with AES-256-GCM. HKDF-SHA-256 derives a key for each from a random salt, so no nonce can repeat.

use crate::error::OpenError;
use crate::limits::KEY_CHARACTERS_MIN;
use aws_lc_rs::aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce};
use aws_lc_rs::hkdf::{HKDF_SHA256, Prk, Salt};
use laminarmq_backup::{Cipher, KEY_ID_BYTES, SEAL_BYTES};
use laminarmq_security::{Secret, random};
use std::path::Path;
use std::sync::Arc;

const SALT_BYTES: usize = 32;

pub(crate) struct Key {
    secret: Prk,
    id: [u8; KEY_ID_BYTES],
    /// Those of the later lines of its file.
    earlier: Vec<Arc<dyn Cipher>>,
}

impl Key {
    pub(crate) fn read(path: &Path) -> Result<Self, OpenError> {
        let lines = Secret::read_lines(path)?;
        let mut keys = lines.iter().map(Self::derive);
        let first = keys.next().expect("a file without a line is an error")?;
        let earlier = keys.map(|key| Ok(Arc::new(key?) as Arc<dyn Cipher>));
        Ok(Self {
            earlier: earlier.collect::<Result<_, OpenError>>()?,
            ..first
        })
    }

    fn derive(line: &Secret) -> Result<Self, OpenError> {
        let text = line.expose().trim();
        if text.chars().count() < KEY_CHARACTERS_MIN {
            return Err(OpenError::ShortKey);
        }
        let secret = Salt::new(HKDF_SHA256, b"laminarmq backup 1").extract(text.as_bytes());
        let mut digest = [0; 32];
        secret
            .expand(&[b"id"], HKDF_SHA256)
            .and_then(|it| it.fill(&mut digest))
            .expect("the length of a digest");
        let id = *digest.first_chunk().expect("an id is shorter");
        Ok(Self {
            secret,
            id,
            earlier: Vec::new(),
        })
    }

    fn of_block(&self, salt: &[u8]) -> (LessSafeKey, Nonce) {
        let info = [b"block", salt];
        let key = self
            .secret
            .expand(&info, &AES_256_GCM)
            .expect("the length of a key");
        (
            LessSafeKey::new(key.into()),
            Nonce::assume_unique_for_key([0; NONCE_LEN]),
        )
    }
}

impl Cipher for Key {
    fn key_id(&self) -> [u8; KEY_ID_BYTES] {
        self.id
    }

    fn seal(&self, associated: &[u8], content: &mut [u8]) -> [u8; SEAL_BYTES] {
        let salt: [u8; SALT_BYTES] = random();
        let (key, nonce) = self.of_block(&salt);
        let tag = key
            .seal_in_place_separate_tag(nonce, Aad::from(associated), content)
            .expect("blocks are limited");
        [&salt, tag.as_ref()]
            .concat()
            .try_into()
            .expect("a tag has 16 bytes")
    }

    fn open(&self, associated: &[u8], content: &mut [u8], seal: &[u8; SEAL_BYTES]) -> bool {
        let (salt, tag) = seal.split_at(SALT_BYTES);
        let (key, nonce) = self.of_block(salt);
        key.open_in_place_separate_tag(nonce, Aad::from(associated), tag, content)
            .is_ok()
    }

    fn earlier_keys(&self) -> &[Arc<dyn Cipher>] {
        &self.earlier
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LINE: &str = "0123456789abcdef0123456789abcdef";

    fn key(content: &str) -> Result<Key, OpenError> {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, content).unwrap();
        Key::read(file.path())
    }

    #[test]
    fn only_the_same_key_opens_an_unchanged_block() {
        let mut sealed = *b"content";
        let seal = key(LINE).unwrap().seal(b"place", &mut sealed);
        assert_ne!(&sealed, b"content");
        let opened = |line: &str, place: &[u8], mut content: [u8; 7]| {
            key(line)
                .unwrap()
                .open(place, &mut content, &seal)
                .then_some(content)
        };
        assert_eq!(
            opened(&format!("\u{feff}{LINE} \r\n"), b"place", sealed),
            Some(*b"content")
        );
        assert_eq!(opened(&LINE.to_uppercase(), b"place", sealed), None);
        assert_eq!(opened(LINE, b"other", sealed), None);
        assert_eq!(opened(LINE, b"place", sealed.map(|it| !it)), None);
        assert!(matches!(key(&LINE[1..]), Err(OpenError::ShortKey)));
    }

    #[test]
    fn first_line_encrypts_and_later_ones_only_open() {
        let new_line = LINE.to_uppercase();
        let (old, new) = (key(LINE).unwrap(), key(&new_line).unwrap());
        let both = key(&format!("\u{feff}\r\n{new_line}\r\n \r\n\u{feff}{LINE}\n")).unwrap();
        assert_eq!(both.key_id(), new.key_id());
        assert!(new.earlier_keys().is_empty());
        let mut content = *b"content";
        let seal = old.seal(b"place", &mut content);
        assert!(!both.open(b"place", &mut content.clone(), &seal));
        let earlier = &both.earlier_keys()[0];
        assert_eq!(earlier.key_id(), old.key_id());
        assert!(earlier.open(b"place", &mut content, &seal));
        let with_short_line = key(&format!("{LINE}\nshort"));
        assert!(matches!(with_short_line, Err(OpenError::ShortKey)));
    }
}
