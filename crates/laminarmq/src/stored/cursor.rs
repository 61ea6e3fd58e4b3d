//! Reads records that are known to be durable from the files of a log, in any process.
//!
//! A cursor keeps no file open between two reads, so a slow reader does not keep the space of deleted segments.

use std::io;

use bytes::Bytes;

use super::StoredLog;
use super::store::{Store, begins, failed};
use crate::error::ReadError;
use crate::format::{CHUNK_HEADER_LENGTH, ChunkHeader, FILE_HEADER_LENGTH};
use crate::limits::{COPY_BYTES_MAX, STREAM_WINDOW_BYTES};
use crate::record::Record;
use crate::segment::{parse_chunk, with_value};

#[derive(Debug, Clone, Copy)]
pub(crate) struct Cursor {
    /// Index of the next record.
    pub(crate) next: u64,
    /// The base index of a segment, and the position in its store at which that record is expected.
    pub(crate) hint: Option<(u64, u64)>,
}

impl Cursor {
    pub(crate) fn at(next: u64) -> Self {
        Self { next, hint: None }
    }

    /// Reads about one window of the records below `end`, and moves past them. The result is empty only at removed records.
    pub(crate) fn read(
        &mut self,
        log: &StoredLog,
        end: u64,
        value_bytes_max: u64,
    ) -> Result<Vec<Record>, ReadError> {
        assert!(self.next < end, "only durable records are read");
        let read = self.open(log).and_then(|chunks| {
            if chunks.head.is_last() {
                self.read_window(&chunks, end, value_bytes_max)
            } else {
                self.read_joined(chunks, value_bytes_max)
            }
        });
        read.map_err(|error| log.unless_deleted(self.next, error))
    }

    /// Opens the value of the next record.
    pub(crate) fn chunks(&self, log: &StoredLog) -> Result<Chunks, ReadError> {
        self.open(log)
            .map_err(|error| log.unless_deleted(self.next, error))
    }

    fn open(&self, log: &StoredLog) -> Result<Chunks, ReadError> {
        let chunks = self.find(log)?;
        // A gap also replaces the records that were deleted from the start of a segment.
        if chunks.head.is_gap()
            && let Some(deleted) = log.deletion_of(self.next).map_err(|error| {
                failed(chunks.store.base, chunks.position)(io::Error::other(error))
            })?
        {
            return Err(deleted.into());
        }
        Ok(chunks)
    }

    fn find(&self, log: &StoredLog) -> Result<Chunks, ReadError> {
        let index = self.next;
        let next_segment = (index, FILE_HEADER_LENGTH as u64);
        for (base, position) in self.hint.into_iter().chain([next_segment]) {
            let store = Store::open_unchecked(&log.source, base)?;
            if let Some(head) = store
                .chunk_header(position)?
                .filter(|head| begins(head, index))
            {
                return Ok(Chunks::new(store, position, head));
            }
        }
        let (_, bases) = log
            .list()
            .map_err(|error| failed(index, 0)(io::Error::other(error)))?;
        let base = bases
            .into_iter()
            .rfind(|base| *base <= index)
            .unwrap_or(index);
        let store = Store::open_unchecked(&log.source, base)?;
        if let Some((position, head)) = store.find(&log.source, index)? {
            return Ok(Chunks::new(store, position, head));
        }
        let position = self.hint.map_or(0, |(_, position)| position);
        Err(store.damaged(
            index,
            position,
            "the record is missing, or its header is corrupt",
        ))
    }

    fn read_window(
        &mut self,
        first: &Chunks,
        end: u64,
        max: u64,
    ) -> Result<Vec<Record>, ReadError> {
        let Chunks {
            store,
            position,
            head,
            ..
        } = first;
        if u64::from(head.length) > max {
            return Err(ReadError::TooLarge {
                index: self.next,
                bytes: head.length.into(),
                max,
            });
        }
        // Preallocated zeros follow the last record, so the length is estimated from the number of records.
        let others =
            (end - self.next - 1).saturating_mul(head.stored_length().max(COPY_BYTES_MAX as u64));
        let fitting = (STREAM_WINDOW_BYTES as u64 / head.stored_length()).saturating_sub(1);
        let bytes = store.read(
            *position,
            head.stored_length() + others.min(fitting * head.stored_length()),
        )?;
        let expected =
            usize::try_from((fitting + 1).min(end - self.next)).expect("a window has few records");
        let mut records = Vec::with_capacity(expected);
        let mut at = 0;
        let mut link = None;
        while self.next < end {
            match parse_chunk(&bytes, at, self.next, true, link, store.framing) {
                Ok((head, crc, value)) if head.is_last() && u64::from(head.length) <= max => {
                    (at, link) = (value.end, Some(crc));
                    if !head.is_gap() {
                        records.push(with_value(&head, self.next, bytes.slice(value)));
                    }
                    self.next = head.end().min(end);
                }
                Err((_, what)) if at == 0 => return Err(store.damaged(self.next, *position, what)),
                // The next read begins with this record.
                Ok(_) | Err(_) => break,
            }
        }
        self.hint = Some((store.base, position + at as u64));
        Ok(records)
    }

    fn read_joined(&mut self, mut chunks: Chunks, max: u64) -> Result<Vec<Record>, ReadError> {
        let index = self.next;
        let bytes = chunks.value_len()?;
        if bytes > max {
            return Err(ReadError::TooLarge { index, bytes, max });
        }
        let mut value = Vec::with_capacity(usize::try_from(bytes).unwrap_or(0));
        while let Some(chunk) = chunks.next_chunk()? {
            value.extend_from_slice(&chunk);
        }
        (self.next, self.hint) = (index + 1, Some((chunks.store.base, chunks.position)));
        Ok(vec![with_value(&chunks.head, index, value.into())])
    }
}

/// The chunks of one value. The file stays open, so they can be read after the record was deleted.
#[derive(Debug)]
pub(crate) struct Chunks {
    store: Store,
    /// The first header of the record.
    head: ChunkHeader,
    /// Position of the next chunk.
    position: u64,
    /// Checksum of the previous chunk's header.
    link: Option<u32>,
    has_ended: bool,
}

impl Chunks {
    fn new(store: Store, position: u64, head: ChunkHeader) -> Self {
        Self {
            store,
            head,
            position,
            link: None,
            has_ended: false,
        }
    }

    fn header_at(&self, position: u64) -> Result<ChunkHeader, ReadError> {
        let header = self.store.chunk_header(position)?;
        header.ok_or_else(|| {
            self.store
                .damaged(self.head.index, position, "no valid chunk header")
        })
    }

    fn value_len(&self) -> Result<u64, ReadError> {
        let mut position = self.position;
        let mut length = 0;
        loop {
            let header = self.header_at(position)?;
            position += header.stored_length();
            length += u64::from(header.length);
            if header.is_last() {
                return Ok(length);
            }
        }
    }

    /// Returns the next bytes of the value, verified. An error does not move past them.
    pub(crate) fn next_chunk(&mut self) -> Result<Option<Bytes>, ReadError> {
        if self.has_ended {
            return Ok(None);
        }
        let store = &self.store;
        let index = self.head.index;
        let bytes = store.read(
            self.position,
            self.header_at(self.position)?.stored_length(),
        )?;
        let (header, crc, _) = parse_chunk(
            &bytes,
            0,
            index,
            self.link.is_none(),
            self.link,
            store.framing,
        )
        .map_err(|(_, what)| store.damaged(index, self.position, what))?;
        self.position += header.stored_length();
        (self.link, self.has_ended) = (Some(crc), header.is_last());
        Ok(Some(bytes.slice(CHUNK_HEADER_LENGTH..)))
    }
}
