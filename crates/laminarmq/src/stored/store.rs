//! The store of one segment, opened for reading while its writer may be appending to it.

use std::io;

use bytes::Bytes;

use super::source::{Source, StoredFile};
use crate::checksum::{ChecksumKind, ValueChecksum};
use crate::env::{LogFile, Part, poll_ready};
use crate::error::{Damage, ReadError};
use crate::format::file_header::FoundHeader;
use crate::format::{
    CHUNK_HEADER_LENGTH, ChunkHeader, FILE_HEADER_LENGTH, FOOTER_LENGTH, FileHeader,
    INDEX_ENTRY_LENGTH, INDEX_HEADER_LENGTH, IndexEntry, index_entry_position,
};
use crate::limits::COPY_BYTES_MAX;
use crate::segment::{Framing, Step, Window, step};

#[derive(Debug)]
pub(super) struct Store {
    pub(super) base: u64,
    pub(super) file: StoredFile,
    pub(super) framing: Framing,
    pub(super) header_crc: u32,
}

impl Store {
    /// Returns `None` if the file is missing, or has no header yet.
    pub(super) fn open(source: &Source, base: u64) -> Result<Option<Self>, ReadError> {
        let mut store = Self::open_unchecked(source, base)?;
        let damaged = |what| Err(store.damaged(base, 0, what));
        match FileHeader::decode(
            &store.read(0, FILE_HEADER_LENGTH as u64)?,
            ChecksumKind::Crc32c,
        ) {
            Ok(FoundHeader::Whole(header, crc)) if header.base_index == base => {
                store.framing = Framing::of(&header, ValueChecksum::CRC32C);
                store.header_crc = crc;
                Ok(Some(store))
            }
            Ok(FoundHeader::Whole(..)) => damaged("the file belongs to another segment"),
            Ok(FoundHeader::Damaged) => damaged("the file header is corrupt"),
            Ok(FoundHeader::Unwritten) => Ok(None),
            Err(error) => Err(failed(base, 0)(io::Error::other(error))),
        }
    }

    /// Does not read the file header. The checksum of each chunk still shows that it belongs to this segment.
    pub(super) fn open_unchecked(source: &Source, base: u64) -> Result<Self, ReadError> {
        Ok(Self {
            base,
            file: source.file(base, Part::Store).map_err(failed(base, 0))?,
            framing: Framing::new(base, ValueChecksum::CRC32C),
            header_crc: 0,
        })
    }

    /// Returns fewer bytes at the end of the file.
    pub(super) fn read(&self, position: u64, length: u64) -> Result<Bytes, ReadError> {
        let position = position.min(self.file.len());
        let length = usize::try_from(length.min(self.file.len() - position)).unwrap_or(usize::MAX);
        poll_ready(self.file.read_at(position, length)).map_err(failed(self.base, position))
    }

    pub(super) fn chunk_header(&self, position: u64) -> Result<Option<ChunkHeader>, ReadError> {
        let bytes = self.read(position, CHUNK_HEADER_LENGTH as u64)?;
        Ok(ChunkHeader::decode(&bytes, self.framing.seed).map(|(header, _)| header))
    }

    pub(super) fn damaged(&self, index: u64, position: u64, what: &'static str) -> ReadError {
        Damage {
            segment: self.base,
            index,
            position,
            what,
        }
        .into()
    }

    /// The position and the first header of a record. Corruption of earlier records does not matter.
    pub(super) fn find(
        &self,
        source: &Source,
        index: u64,
    ) -> Result<Option<(u64, ChunkHeader)>, ReadError> {
        let mut position = self
            .indexed_position(source, index)
            .unwrap_or(FILE_HEADER_LENGTH as u64);
        let mut window = Window::default();
        let mut stride = u64::MAX;
        while position + CHUNK_HEADER_LENGTH as u64 <= self.file.len() {
            // Between long records, a window would have little else than their values.
            let header = if stride > COPY_BYTES_MAX as u64 {
                self.chunk_header(position)?
            } else {
                let bytes = poll_ready(window.at(&self.file, position, CHUNK_HEADER_LENGTH))
                    .map_err(failed(self.base, position))?;
                // A header has a byte that is not zero.
                let zeros = bytes.iter().take_while(|byte| **byte == 0).count();
                if zeros >= CHUNK_HEADER_LENGTH {
                    position += (zeros + 1 - CHUNK_HEADER_LENGTH) as u64;
                    continue;
                }
                ChunkHeader::decode(bytes, self.framing.seed).map(|(header, _)| header)
            };
            stride = match header {
                Some(header) if begins(&header, index) => return Ok(Some((position, header))),
                Some(header) if header.index >= index => return Ok(None),
                Some(header) => header.stored_length(),
                None => 1,
            };
            position += stride;
        }
        Ok(None)
    }

    /// The position of a record at or shortly before `index`. The index file lags behind the store, and is not trusted.
    fn indexed_position(&self, source: &Source, index: u64) -> Option<u64> {
        let file = source.file(self.base, Part::Index).ok()?;
        let bytes = file
            .len()
            .checked_sub((INDEX_HEADER_LENGTH + FOOTER_LENGTH) as u64)?;
        let number = (bytes / INDEX_ENTRY_LENGTH as u64)
            .checked_sub(1)?
            .min(index - self.base);
        let entry =
            poll_ready(file.read_at(index_entry_position(number), INDEX_ENTRY_LENGTH)).ok()?;
        let position = IndexEntry::decode(&entry, self.base + number)?.position;
        let header = self.chunk_header(position).ok()??;
        (header.is_first() && header.index <= index).then_some(position)
    }
}

/// Whether this is the first chunk of the record `index`, or the gap that has replaced it.
pub(super) fn begins(header: &ChunkHeader, index: u64) -> bool {
    header.is_first() && (header.index..header.end()).contains(&index)
}

/// Reads a record again that was invalid. A writer appends in order, so once later bytes were seen, a record that is still invalid
/// is not merely in progress.
pub(super) fn is_written_now(
    file: &StoredFile,
    place: (u64, u64, u32),
    framing: Framing,
) -> io::Result<bool> {
    let found = poll_ready(step(&mut Window::default(), file, place, framing, true))?;
    Ok(matches!(found, Step::Record(_)))
}

pub(super) fn failed(segment: u64, position: u64) -> impl FnOnce(io::Error) -> ReadError {
    move |source| ReadError::Io {
        segment,
        position,
        source,
    }
}
