//! Reads a store of which parts are unreadable or missing, as if they were zeros. Checksums then show what is lost.

use std::io::{self, IoSlice};

use bytes::Bytes;

use super::ReadFile;
use crate::env::LogFile;
use crate::error::shows_damage;

/// The unit in which a disk loses data, in bytes.
const BLOCK_BYTES: usize = 4096;

/// A store that is expected to have `length` bytes. It cannot be changed.
pub(crate) struct Lenient<'a, R> {
    pub(crate) file: &'a R,
    pub(crate) length: u64,
}

impl<R: ReadFile> Lenient<'_, R> {
    /// Reads the longest prefix of these bytes that the file has, and fills the rest with zeros.
    async fn read_prefix(&self, position: u64, into: &mut [u8]) -> io::Result<()> {
        let mut readable = 0;
        let mut missing = into.len();
        while missing - readable > 1 {
            let middle = readable + (missing - readable) / 2;
            match self.file.read_bytes(position, middle).await {
                Ok(bytes) => {
                    into[..middle].copy_from_slice(&bytes);
                    readable = middle;
                }
                Err(error) if shows_damage(&error) => missing = middle,
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    async fn read_blocks(&self, position: u64, length: usize) -> io::Result<Bytes> {
        let mut all = vec![0; length];
        let mut at = 0;
        while at < length {
            let from = position + at as u64;
            let in_block = usize::try_from(from % BLOCK_BYTES as u64).map_err(io::Error::other)?;
            let block = &mut all[at..length.min(at + BLOCK_BYTES - in_block)];
            match self.file.read_bytes(from, block.len()).await {
                Ok(bytes) => block.copy_from_slice(&bytes),
                Err(error) => match error.kind() {
                    io::ErrorKind::NotFound => break,
                    io::ErrorKind::UnexpectedEof => {
                        self.read_prefix(from, block).await?;
                        break;
                    }
                    _ if shows_damage(&error) => {}
                    _ => return Err(error),
                },
            }
            at += block.len();
        }
        Ok(all.into())
    }
}

impl<R: ReadFile> LogFile for Lenient<'_, R> {
    type Reader = ();

    fn len(&self) -> u64 {
        self.length
    }

    async fn append(&mut self, _pieces: &mut [IoSlice<'_>]) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    async fn read_at(&self, position: u64, length: usize) -> io::Result<Bytes> {
        match self.file.read_bytes(position, length).await {
            Err(error) if shows_damage(&error) => self.read_blocks(position, length).await,
            read => read,
        }
    }

    async fn truncate(&mut self, _length: u64) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    fn reader(&self) {}
}
