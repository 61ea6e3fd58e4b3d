//! The decompressed records of a batch, from which a broker takes a few at a time.
//!
//! Offsets never change: an excerpt is the batch without its other records, as after a compaction.

use std::ops::Range;

use bytes::Bytes;

use super::compression::Compression;
use super::error::BatchError;
use super::filter::{KeyFields, each_record, encode, records_of};
use super::header::BatchHeader;
use super::input::{Input, SliceInput};
use super::record;
use super::validate::BatchLimits;

/// Minimum distance between two marks, in bytes. The search for a record scans about this much.
const MARK_DISTANCE_BYTES: usize = 4 << 10;

/// The records in a range of the offsets of a batch. This type is for the broker, and is not part of the stable interface.
#[derive(Debug)]
pub struct Unpacked {
    header: BatchHeader,
    data: Vec<u8>,
    /// Ascending. The first one is at the start of the data, and the last one at its end.
    marks: Vec<Mark>,
}

/// The records from this offset on begin at this position of the data.
#[derive(Debug, Clone, Copy)]
struct Mark {
    offset: i64,
    position: usize,
}

impl Unpacked {
    /// Decompresses and checks all records. `body` has the bytes after the header.
    pub fn new(header: BatchHeader, body: &[u8], limits: &BatchLimits) -> Result<Self, BatchError> {
        let data = records_of(body, &header, limits)?.into_owned();
        let mut marks = vec![Mark {
            offset: header.base_offset,
            position: 0,
        }];
        each_record(&data, &header, |at, key| {
            if at.start - marks[marks.len() - 1].position >= MARK_DISTANCE_BYTES {
                marks.push(Mark {
                    offset: key.offset,
                    position: at.start,
                });
            }
        })?;
        marks.push(Mark {
            offset: header.next_offset(),
            position: data.len(),
        });
        Ok(Self {
            header,
            data,
            marks,
        })
    }

    /// The header of the whole batch.
    #[must_use]
    pub fn header(&self) -> &BatchHeader {
        &self.header
    }

    /// The offsets for which it has all records of the batch.
    #[must_use]
    pub fn offsets(&self) -> Range<i64> {
        self.marks[0].offset..self.marks[self.marks.len() - 1].offset
    }

    /// The size of its records and of their index, in bytes.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.data.len() + size_of_val(&self.marks[..])
    }

    /// Copies at most `bytes_max` bytes of records, from `offset` or shortly before it on.
    #[must_use]
    pub fn part_from(&self, offset: i64, bytes_max: usize) -> Self {
        let marks = &self.marks[self.mark_before(offset)..];
        let start = marks[0].position;
        let marks = &marks[..marks.partition_point(|mark| mark.position - start <= bytes_max)];
        let moved = marks.iter().map(|mark| Mark {
            position: mark.position - start,
            ..*mark
        });
        Self {
            header: self.header,
            data: self.data[start..marks[marks.len() - 1].position].to_vec(),
            marks: moved.collect(),
        }
    }

    /// Returns a batch with its records at the `wanted` offsets, which ascend. `None`: there are none, or they have more than
    /// `bytes_max` bytes before compression.
    pub fn excerpt(
        &self,
        wanted: &[Range<i64>],
        codec: Compression,
        bytes_max: usize,
    ) -> Result<Option<Bytes>, BatchError> {
        let mut header = self.header;
        header.attributes = header.attributes.with_codec(codec);
        header.record_count = 0;
        let mut records = Vec::new();
        let mut position = 0;
        for offsets in wanted {
            position = position.max(self.marks[self.mark_before(offsets.start)].position);
            while position < self.data.len() {
                let (offset, end) = self.record_at(position)?;
                if offset >= offsets.end {
                    break;
                }
                if offset >= offsets.start {
                    if records.len() + (end - position) > bytes_max {
                        return Ok(None);
                    }
                    records.extend_from_slice(&self.data[position..end]);
                    header.record_count += 1;
                }
                position = end;
            }
        }
        (header.record_count > 0)
            .then(|| encode(header, &records))
            .transpose()
    }

    /// The index of the last mark that is not after this offset, or else of the first one.
    fn mark_before(&self, offset: i64) -> usize {
        let after = self.marks.partition_point(|mark| mark.offset <= offset);
        after.saturating_sub(1)
    }

    /// Returns the offset of a record, and the position of its end.
    fn record_at(&self, position: usize) -> Result<(i64, usize), BatchError> {
        let mut input = SliceInput::new(&self.data, position);
        let deltas = record::scan(&mut input, 0, &mut KeyFields::default())?;
        let end =
            usize::try_from(input.position()).expect("a position in a buffer fits into usize");
        Ok((self.header.base_offset + i64::from(deltas.offset), end))
    }
}
