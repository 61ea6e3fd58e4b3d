//! Every object consists of blocks. A block is checked and encrypted by itself, and is valid only at its place.

use crate::error::BackupError;
use bytes::{BufMut, Bytes, BytesMut};
use crc_fast::{CrcAlgorithm, Digest, crc32_iscsi};
use std::sync::Arc;

pub const KEY_ID_BYTES: usize = 8;
/// What a cipher adds to a block.
pub const SEAL_BYTES: usize = 48;
/// The most bytes that follow the content of a block.
pub(crate) const TRAILER_BYTES_MAX: usize = SEAL_BYTES + KEY_ID_BYTES + 10;

const MAGIC: [u8; 4] = *b"LMQB";
const VERSION: u8 = 1;
const PLAIN: u8 = 0;
const ENCRYPTED: u8 = 1;

/// Authenticated encryption in place.
pub trait Cipher: Send + Sync {
    /// Tells keys apart, and reveals nothing of them.
    fn key_id(&self) -> [u8; KEY_ID_BYTES];

    fn seal(&self, associated: &[u8], content: &mut [u8]) -> [u8; SEAL_BYTES];

    /// Returns whether the content and the associated data are authentic.
    fn open(&self, associated: &[u8], content: &mut [u8], seal: &[u8; SEAL_BYTES]) -> bool;

    /// The keys of earlier histories, whose tiers may still be in use. Nothing is encrypted with them.
    fn earlier_keys(&self) -> &[Arc<dyn Cipher>] {
        &[]
    }
}

/// Makes a block of the bytes from `position` to the end of an object.
pub(crate) fn seal(cipher: Option<&dyn Cipher>, path: &str, object: &mut Vec<u8>, position: usize) {
    let trailer = seal_in_place(cipher, path, &mut object[position..], position);
    object.put_slice(&trailer);
}

/// Returns the bytes that must follow the content of a block at this position.
pub(crate) fn seal_in_place(
    cipher: Option<&dyn Cipher>,
    path: &str,
    content: &mut [u8],
    position: usize,
) -> Vec<u8> {
    let place = place(path, position as u64);
    let mut trailer = Vec::with_capacity(TRAILER_BYTES_MAX);
    if let Some(cipher) = cipher {
        trailer.put_slice(&cipher.seal(&place, content));
        trailer.put_slice(&cipher.key_id());
    }
    trailer.put_u8(cipher.map_or(PLAIN, |_| ENCRYPTED));
    trailer.put_u8(VERSION);
    trailer.put_slice(&MAGIC);
    trailer.put_u32_le(checksum(&place, &[content, &trailer]));
    trailer
}

/// Returns the content of a block. The checksum comes first, so that damage is not taken for a wrong key.
pub(crate) fn open(
    cipher: Option<&dyn Cipher>,
    path: &str,
    mut block: Bytes,
    position: u64,
) -> Result<Bytes, BackupError> {
    let altered = || BackupError::Altered(path.to_owned());
    let place = place(path, position);
    let stored = take_last(&mut block).map(u32::from_le_bytes);
    if stored != Some(checksum(&place, &[&block])) || take_last(&mut block) != Some(MAGIC) {
        return Err(altered());
    }
    let cipher = match (take_last(&mut block).ok_or_else(altered)?, cipher) {
        ([PLAIN, VERSION], None) => return Ok(block),
        ([PLAIN, VERSION], Some(_)) => return Err(BackupError::NotEncrypted),
        ([ENCRYPTED, VERSION], cipher) => cipher.ok_or(BackupError::NeedsKey)?,
        _ => return Err(BackupError::Newer(path.to_owned())),
    };
    if take_last(&mut block) != Some(cipher.key_id()) {
        return Err(BackupError::WrongKey);
    }
    let seal = take_last(&mut block).ok_or_else(altered)?;
    let mut content = BytesMut::from(block);
    let is_authentic = cipher.open(&place, &mut content, &seal);
    is_authentic.then(|| content.freeze()).ok_or_else(altered)
}

fn place(path: &str, position: u64) -> Vec<u8> {
    [path.as_bytes(), &position.to_le_bytes()].concat()
}

fn checksum(place: &[u8], parts: &[&[u8]]) -> u32 {
    let mut digest = Digest::new(CrcAlgorithm::Crc32Iscsi);
    parts.iter().for_each(|part| digest.update(part));
    crc32_iscsi(place) ^ u32::try_from(digest.finalize()).expect("it has 32 bits")
}

fn take_last<const N: usize>(bytes: &mut Bytes) -> Option<[u8; N]> {
    let last = *bytes.last_chunk()?;
    bytes.truncate(bytes.len() - N);
    Some(last)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn block_is_valid_only_unchanged_and_at_its_place() {
        let mut object = b"..content".to_vec();
        seal(None, "a", &mut object, 2);
        let block = Bytes::from(object).slice(2..);
        assert_eq!(open(None, "a", block.clone(), 2).unwrap(), "content");
        let mut wrong = vec![("b", block.clone(), 2), ("a", block.clone(), 0)];
        for at in 0..block.len() {
            let mut changed = block.to_vec();
            changed[at] ^= 1;
            wrong.extend([("a", changed.into(), 2), ("a", block.slice(..at), 2)]);
        }
        for (path, block, position) in wrong {
            assert_eq!(
                open(None, path, block, position),
                Err(BackupError::Altered(path.to_owned()))
            );
        }
    }
}
