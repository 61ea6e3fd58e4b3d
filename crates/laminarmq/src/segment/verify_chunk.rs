//! Verifies a chunk before it is read, in little memory.

use std::ops::Range;

use super::Framing;
use crate::checksum::crc32c_append;
use crate::env::ReadAt;
use crate::format::{CHUNK_HEADER_LENGTH, ChunkHeader};
use crate::limits::VERIFY_AHEAD_PIECE_BYTES;

/// Returns the end of the first chunk of `range`, if it is in the range, has at least `min_bytes`, and matches its CRC-32C. Otherwise
/// it is left to its read, which also reports errors.
pub(crate) fn verify_chunk(
    reader: &impl ReadAt,
    framing: Framing,
    range: Range<u64>,
    min_bytes: u64,
) -> Option<u64> {
    let bytes = reader.read_at(range.start, CHUNK_HEADER_LENGTH).ok()?;
    let (header, _) = ChunkHeader::decode(&bytes, framing.seed)?;
    let end = range.start + header.stored_length();
    if end > range.end || u64::from(header.length) < min_bytes {
        return None;
    }
    let mut crc = 0;
    let mut left = header.length as usize;
    while left > 0 {
        let piece = reader
            .read_at(end - left as u64, left.min(VERIFY_AHEAD_PIECE_BYTES))
            .ok()?;
        crc = crc32c_append(crc, &piece);
        left -= piece.len();
    }
    (u64::from(crc) == header.checksum).then_some(end)
}

#[cfg(test)]
mod tests {
    use std::io::Write;
    use std::os::unix::fs::FileExt;
    use std::sync::Arc;

    use super::*;
    use crate::checksum::{ValueChecksum, crc32c};
    use crate::record::Append;

    #[test]
    fn only_a_whole_intact_chunk_counts_as_verified() {
        let framing = Framing::new(0, ValueChecksum::CRC32C);
        let value: Vec<u8> = (0..=250).cycle().take(300_000).collect();
        let header = ChunkHeader {
            length: 300_000,
            checksum: crc32c(&value).into(),
            ..Append::default().chunk_header(0, 0, 0)
        };
        let stored = [&header.encode(framing.seed).0[..], &value].concat();
        let (mut file, end) = (Arc::new(tempfile::tempfile().unwrap()), stored.len() as u64);
        file.write_all(&stored).unwrap();
        let verify = |end, min_bytes| verify_chunk(&file, framing, 0..end, min_bytes);
        assert_eq!(verify(end + 1, 300_000), Some(end));
        assert_eq!((verify(end - 1, 0), verify(end, 300_001)), (None, None));
        for at in [9, 60, 200_000, stored.len() - 1] {
            file.write_all_at(&[!stored[at]], at as u64).unwrap();
            assert_eq!(verify(end, 0), None, "byte {at}");
            file.write_all_at(&stored[at..=at], at as u64).unwrap();
        }
    }
}
