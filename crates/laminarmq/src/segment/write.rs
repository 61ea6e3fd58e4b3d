//! Appends records to a segment's store, with one write for any number of records.

use std::io::{self, IoSlice};

use super::scratch::{Scratch, Stretch};
use super::{Segment, Summary};
use crate::env::{LogFile, WriteBehind};
use crate::error::is_out_of_descriptors;
use crate::format::{CHUNK_HEADER_LENGTH, ChunkHeader, IndexEntry, chunk};
use crate::limits::COPY_BYTES_MAX;
use crate::record::{Append, Appendable};

/// A failed write of one or more records.
#[derive(Debug)]
pub(crate) enum Run {
    /// The written bytes were removed.
    Undone(io::Error),
    /// The written bytes could not be removed: the store differs from the state in memory.
    Stuck(io::Error),
}

impl<F: LogFile> Segment<F> {
    /// Appends records with one write: all of them or none. After an error the segment is unchanged, unless the
    /// error says otherwise. `durable` is the log's durable index, at most this segment's end. With `behind`, the write may wait.
    pub(crate) async fn append_run<R: Appendable>(
        &mut self,
        records: &[R],
        durable: u64,
        behind: Option<&WriteBehind>,
    ) -> Result<(), Run> {
        let mut scratch = Scratch::take();
        let (length, summary) = self.encode_run(records, durable, &mut scratch);
        if let Err(error) = write(&mut self.files.store, records, &scratch, behind).await {
            return Err(Box::pin(self.undo(error)).await);
        }
        assert_eq!(
            self.files.store.len(),
            length,
            "the store grew by the written bytes"
        );
        self.appended(&scratch.entries, length, summary);
        scratch.recycle();
        Ok(())
    }

    /// Fills `scratch` with the bytes and the index entries of the next records. Returns the length and the summary with them.
    #[inline]
    fn encode_run(
        &self,
        records: &[impl Appendable],
        durable: u64,
        scratch: &mut Scratch,
    ) -> (u64, Summary) {
        let mut summary = self.summary;
        let mut length = self.store_length;
        let first = self.end();
        for (number, given) in records.iter().enumerate() {
            let index = first + number as u64;
            let (record, value_length) = (given.fields(), given.value_bytes());
            let header = ChunkHeader {
                flags: chunk::FIRST | chunk::LAST,
                length: u32::try_from(value_length).expect("callers check the record's length"),
                checksum: self.framing.values.of_record(given),
                ..record.chunk_header(index, durable, summary.last_chunk_crc)
            };
            // In place, because a copy of the header would wait for the stores that have just written it.
            scratch.copy(&[0; CHUNK_HEADER_LENGTH]);
            let place = scratch
                .bytes
                .last_chunk_mut()
                .expect("the buffer ends with the header");
            let crc = header.encode_into(self.framing.seed, place);
            for (piece_number, piece) in given.pieces().as_ref().iter().enumerate() {
                match piece.len() {
                    0 => {}
                    1..=COPY_BYTES_MAX => scratch.copy(piece),
                    _ => scratch.stretches.push(Stretch::Given(number, piece_number)),
                }
            }
            let entry = IndexEntry {
                position: length,
                length: value_length,
                checksum: header.checksum,
                key: record.key,
                max_timestamp: summary.max_timestamp.max(record.timestamp),
                term: record.term,
                kind: record.kind,
                flags: record.flags,
            };
            summary.push(self.count + number as u64 == 0, &entry, (length, crc));
            scratch.entries.push(entry);
            length += CHUNK_HEADER_LENGTH as u64 + value_length;
        }
        (length, summary)
    }

    /// As [`Segment::append_short`], for a store with preallocated, memory-mapped space that accepts the header and
    /// the value without a system call. Returns false, without any change, if there is not enough space.
    #[inline(always)]
    pub(crate) fn append_now(
        &mut self,
        record: &Append<'_>,
        length: u64,
        durable: u64,
        bytes: &mut Vec<u8>,
    ) -> bool {
        let stored = CHUNK_HEADER_LENGTH as u64 + length;
        if stored > self.files.store.room_now() {
            return false;
        }
        let (checksum, crc);
        match record.value {
            [value] => {
                let mut header = [0; CHUNK_HEADER_LENGTH];
                (checksum, crc) = self.encode_beside(record, value, durable, &mut header);
                self.files.store.append_now(&header, value);
            }
            _ if length <= COPY_BYTES_MAX as u64 => {
                (checksum, crc) = self.encode_short(record, length, durable, bytes);
                self.files.store.append_now(bytes, &[]);
            }
            _ => return false,
        }
        self.take_in_short(record, length, checksum, crc);
        true
    }

    /// As [`Segment::append_run`], for one record whose value has `length` bytes and is short, or a single buffer
    /// for a file in memory. Such a file, and mapped space, copy the header and the value directly from their
    /// buffers. The segment must have records already.
    // Values that are borrowed before the write or created after it are kept in separate functions: an `async` one
    // would store them across the write.
    #[inline]
    pub(crate) async fn append_short(
        &mut self,
        record: &Append<'_>,
        length: u64,
        durable: u64,
        bytes: &mut Vec<u8>,
    ) -> Result<(), Run> {
        let (checksum, crc, written);
        match record.value {
            [value] if F::IN_MEMORY || self.files.store.wants_room() => {
                bytes.resize(CHUNK_HEADER_LENGTH, 0);
                let header = bytes.first_chunk_mut().expect("the buffer has that length");
                (checksum, crc) = self.encode_beside(record, value, durable, header);
                written = self.files.store.append_beside(bytes, value).await;
            }
            _ => {
                (checksum, crc) = self.encode_short(record, length, durable, bytes);
                written = self.files.store.append(&mut [IoSlice::new(bytes)]).await;
            }
        }
        if let Err(error) = written {
            return Err(Box::pin(self.undo(error)).await);
        }
        self.take_in_short(record, length, checksum, crc);
        Ok(())
    }

    /// Encodes the header and the value of the next record into `bytes`; returns the checksums of the value and of
    /// the header.
    #[inline(always)]
    fn encode_short(
        &self,
        record: &Append<'_>,
        length: u64,
        durable: u64,
        bytes: &mut Vec<u8>,
    ) -> (u64, u32) {
        bytes.clear();
        bytes.extend_from_slice(&[0; CHUNK_HEADER_LENGTH]);
        for piece in record.value {
            bytes.extend_from_slice(piece);
        }
        let (header, value) = bytes
            .split_first_chunk_mut()
            .expect("the buffer starts with the bytes of a header");
        let checksum = self.framing.values.of(value);
        let chunk = ChunkHeader {
            flags: chunk::FIRST | chunk::LAST,
            length: u32::try_from(length).expect("the value is short"),
            checksum,
            ..record.chunk_header(self.end(), durable, self.summary.last_chunk_crc)
        };
        let crc = chunk.encode_into(self.framing.seed, header);
        (checksum, crc)
    }

    /// Encodes the header of the next record into `header`; returns the checksums of the value and of the header.
    #[inline(always)]
    fn encode_beside(
        &self,
        record: &Append<'_>,
        value: &[u8],
        durable: u64,
        header: &mut [u8; CHUNK_HEADER_LENGTH],
    ) -> (u64, u32) {
        let checksum = self.framing.values.of(value);
        let chunk = ChunkHeader {
            flags: chunk::FIRST | chunk::LAST,
            length: u32::try_from(value.len()).expect("callers check the record's length"),
            checksum,
            ..record.chunk_header(self.end(), durable, self.summary.last_chunk_crc)
        };
        let crc = chunk.encode_into(self.framing.seed, header);
        (checksum, crc)
    }

    /// Adds the record that was written after the last one.
    #[inline(always)]
    fn take_in_short(&mut self, record: &Append<'_>, length: u64, checksum: u64, crc: u32) {
        let position = self.store_length;
        let end = position + CHUNK_HEADER_LENGTH as u64 + length;
        assert_eq!(
            self.files.store.len(),
            end,
            "the store grew by the written bytes"
        );
        let entry = IndexEntry {
            position,
            length,
            checksum,
            key: record.key,
            max_timestamp: self.summary.max_timestamp.max(record.timestamp),
            term: record.term,
            kind: record.kind,
            flags: record.flags,
        };
        // Not copied from one to the other: a copy would wait for the preceding store to memory.
        let last_chunk = (position, crc);
        self.summary.push(false, &entry, last_chunk);
        self.store_length = end;
        self.count += 1;
        self.entries.push(&entry, end, last_chunk);
    }

    /// Adds records that were written to the store, which now has this `length`.
    pub(crate) fn appended(&mut self, entries: &[IndexEntry], length: u64, summary: Summary) {
        (self.summary, self.store_length) = (summary, length);
        self.count += entries.len() as u64;
        self.entries.extend(entries, self.bounds());
    }

    /// Removes the bytes that a failed write left after the last record.
    pub(crate) async fn undo(&mut self, error: io::Error) -> Run {
        self.undone_writes += 1;
        let is_unchanged = self.files.store.len() == self.store_length;
        match self.files.store.truncate(self.store_length).await {
            Ok(()) => Run::Undone(error),
            // The write could not open the file either.
            Err(cause) if is_unchanged && is_out_of_descriptors(&cause) => Run::Undone(error),
            Err(_) => Run::Stuck(error),
        }
    }
}

async fn write<F: LogFile, R: Appendable>(
    store: &mut F,
    records: &[R],
    scratch: &Scratch,
    behind: Option<&WriteBehind>,
) -> io::Result<()> {
    let slice = |stretch: &Stretch| match stretch {
        Stretch::Copied(range) => IoSlice::new(&scratch.bytes[range.clone()]),
        Stretch::Given(record, piece) => IoSlice::new(records[*record].pieces().as_ref()[*piece]),
    };
    let (mut one, mut several);
    let slices: &mut [IoSlice<'_>] = if let [stretch] = scratch.stretches.as_slice() {
        one = [slice(stretch)];
        &mut one
    } else {
        several = Vec::from_iter(scratch.stretches.iter().map(slice));
        &mut several
    };
    if behind.is_some_and(|limits| store.append_behind(slices, limits)) {
        return Ok(());
    }
    store.append(slices).await
}
