//! The machine's limit for serving: sends a file to a socket with `sendfile`.

use std::fs::File;
use std::io::{self, Write};
use std::os::fd::AsFd;

/// Number of bytes per system call.
pub const CHUNK_BYTES: usize = 1 << 20;

/// Sends the file from start to end; returns the number of bytes.
///
/// # Errors
/// If the file or the connection fails.
pub fn send(file: &File, stream: impl AsFd) -> io::Result<u64> {
    let mut position = 0;
    while rustix::fs::sendfile(&stream, file, Some(&mut position), CHUNK_BYTES)? > 0 {}
    Ok(position)
}

/// Writes a file of `bytes` incompressible bytes, which also puts it into the page cache.
///
/// # Errors
/// If the file cannot be written.
pub fn fill(file: &mut File, bytes: u64) -> io::Result<()> {
    let mut state = 0x9e37_79b9_7f4a_7c15_u64;
    let mut chunk = vec![0; CHUNK_BYTES];
    let mut left = bytes;
    while left > 0 {
        for word in chunk.as_chunks_mut::<8>().0 {
            state ^= state << 13;
            state ^= state >> 7;
            state ^= state << 17;
            *word = state.to_le_bytes();
        }
        let count = usize::try_from(left).map_or(CHUNK_BYTES, |left| left.min(CHUNK_BYTES));
        file.write_all(&chunk[..count])?;
        left -= count as u64;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::io::{Read, Seek};

    use super::*;

    fn content(mut file: &File) -> Vec<u8> {
        let mut bytes = Vec::new();
        file.rewind().expect("rewound");
        file.read_to_end(&mut bytes).expect("read");
        bytes
    }

    #[test]
    fn the_whole_file_is_sent() {
        let bytes = CHUNK_BYTES as u64 * 2 + 5;
        let mut file = tempfile::tempfile().expect("a file");
        fill(&mut file, bytes).expect("filled");
        let sent = tempfile::tempfile().expect("a file");
        assert_eq!(send(&file, &sent).expect("sent"), bytes);
        assert!(content(&sent) == content(&file));
    }

    #[test]
    fn filled_pieces_differ() {
        let mut file = tempfile::tempfile().expect("a file");
        fill(&mut file, 2 * CHUNK_BYTES as u64).expect("filled");
        let bytes = content(&file);
        assert!(bytes[..CHUNK_BYTES] != bytes[CHUNK_BYTES..]);
    }
}
