//! Iterates over the batches in a fetch response, and over the records in a batch.
//!
//! Keys, values and headers are slices of the batch's own buffer, or of the buffer with its decompressed
//! records. Null and empty values are always distinguished.

use std::borrow::Cow;
use std::ops::Range;

use bytes::Bytes;

use super::compression::{Compression, decompress};
use super::error::BatchError;
use super::header::{BatchHeader, HEAD_BYTES, frame, peek_size, verify};
use super::input::{Input, SliceInput};
use super::record::{self, Fields};
use super::validate::BatchLimits;

/// Maximum number of headers of a record that a broker accepts from a producer.
pub const HEADERS_MAX: u32 = 10_000;

/// Maximum number of a record's own headers in [`Records::bounded`]. It has space for those that a dead letter adds.
const BOUNDED_HEADERS_MAX: u32 = HEADERS_MAX + 32;

/// The key of the header that replaces those which [`Records::bounded`] omits. Its value is their number, in decimal.
pub const OMITTED_HEADERS_KEY: &str = "__omitted.headers";

/// A record, as a consumer receives it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Record {
    /// Its offset in the partition.
    pub offset: i64,
    /// Milliseconds since the epoch: the producer's timestamp, or the log append time if the batch has it;
    /// -1 if there is none.
    pub timestamp: i64,
    /// The key, if there is one.
    pub key: Option<Bytes>,
    /// The value; `None` is a tombstone for compaction.
    pub value: Option<Bytes>,
    /// Headers, in the producer's order; keys may be repeated.
    pub headers: Vec<Header>,
}

/// A header of a record.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Header {
    /// The key: UTF-8 by convention, but not validated.
    pub key: Bytes,
    /// The value, if there is one.
    pub value: Option<Bytes>,
}

impl Header {
    /// The key as text. Invalid UTF-8 is replaced with replacement characters.
    #[must_use]
    pub fn key_text(&self) -> Cow<'_, str> {
        String::from_utf8_lossy(&self.key)
    }
}

/// Returns the records of one batch, with any codec.
///
/// `batch` must be exactly one batch; its CRC is not checked (see [`verify`]). Compressed records are
/// decompressed here, up to the limit.
pub fn records(batch: &Bytes, limits: &BatchLimits) -> Result<Records, BatchError> {
    let header = frame(batch)?;
    let (data, at) = match header.attributes.codec()? {
        Compression::None => (batch.clone(), HEAD_BYTES),
        codec => {
            let limit = limits.decompressed_bytes_max;
            let data = decompress(codec, &batch[HEAD_BYTES..], limit)?;
            (Bytes::from(data), 0)
        }
    };
    Ok(Records {
        header,
        data,
        at,
        index: 0,
        ended: false,
        is_bounded: false,
    })
}

/// Iterates over the records of a batch; see [`records`]. Ends after an error.
#[derive(Debug)]
pub struct Records {
    header: BatchHeader,
    /// The decompressed records, starting at byte `at`.
    data: Bytes,
    at: usize,
    index: u32,
    ended: bool,
    is_bounded: bool,
}

impl Records {
    /// The header of the batch.
    #[must_use]
    pub fn header(&self) -> &BatchHeader {
        &self.header
    }

    /// Limits the memory of each record, since a [`Header`] takes up to 32 times the size of its encoding.
    ///
    /// A record with clearly more than [`HEADERS_MAX`] headers keeps the first and the last ones, where programs add theirs. One
    /// with the key [`OMITTED_HEADERS_KEY`] stands for those in between.
    #[must_use]
    pub fn bounded(mut self) -> Self {
        self.is_bounded = true;
        self
    }

    /// Passes the records before `offset` without building them. It stops before an invalid record, whose error the iterator returns.
    #[doc(hidden)]
    pub fn skip_to(&mut self, offset: i64) -> Skipped {
        let mut skipped = Skipped::default();
        let delta = offset.saturating_sub(self.header.base_offset);
        while delta > 0 && i64::from(self.index) < i64::from(self.header.record_count) {
            let mut input = SliceInput::new(&self.data, self.at);
            let mut with_next = skipped;
            let scanned = record::scan(&mut input, self.index, &mut with_next);
            if !scanned.is_ok_and(|deltas| i64::from(deltas.offset) < delta) {
                break;
            }
            self.at =
                usize::try_from(input.position()).expect("a position in a buffer fits into usize");
            self.index += 1;
            skipped = with_next;
            skipped.records += 1;
        }
        skipped
    }

    fn read(&mut self) -> Result<Record, BatchError> {
        let mut input = SliceInput::new(&self.data, self.at);
        let mut record = Slices {
            data: &self.data,
            key: None,
            value: None,
            headers: Vec::new(),
            is_bounded: self.is_bounded,
            omitted: 0..0,
            next_header: 0,
        };
        let deltas = record::scan(&mut input, self.index, &mut record)?;
        let Slices {
            key,
            value,
            headers,
            ..
        } = record;
        self.at =
            usize::try_from(input.position()).expect("a position in a buffer fits into usize");

        let header = &self.header;
        let out_of_range = BatchError::OffsetDelta {
            index: self.index,
            found: deltas.offset,
        };
        let offset = header
            .base_offset
            .checked_add(i64::from(deltas.offset))
            .ok_or(out_of_range)?;
        let timestamp = if header.attributes.is_log_append_time() {
            header.max_timestamp
        } else {
            header
                .base_timestamp
                .checked_add(deltas.timestamp)
                .ok_or(BatchError::Timestamp { index: self.index })?
        };
        self.index += 1;
        Ok(Record {
            offset,
            timestamp,
            key,
            value,
            headers,
        })
    }
}

impl Iterator for Records {
    type Item = Result<Record, BatchError>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.ended {
            return None;
        }
        if i64::from(self.index) >= i64::from(self.header.record_count) {
            self.ended = true;
            return (self.at < self.data.len()).then_some(Err(BatchError::BytesAfterRecords));
        }
        let record = self.read();
        self.ended = record.is_err();
        Some(record)
    }
}

impl std::iter::FusedIterator for Records {}

/// What [`Records::skip_to`] has passed.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Skipped {
    /// The number of records.
    pub records: u32,
    /// The number of their headers.
    pub headers: usize,
    /// The size of their keys, values and headers.
    pub bytes: usize,
}

impl Skipped {
    #[inline]
    fn add_field(&mut self, at: Option<Range<u64>>) {
        let length = at.map_or(0, |at| at.end - at.start);
        self.bytes += usize::try_from(length).expect("a length in a buffer fits into usize");
    }
}

impl Fields for Skipped {
    fn key(&mut self, at: Option<Range<u64>>) {
        self.add_field(at);
    }

    fn value(&mut self, at: Option<Range<u64>>) {
        self.add_field(at);
    }

    fn header(&mut self, key: Range<u64>, value: Option<Range<u64>>) {
        self.headers += 1;
        self.add_field(Some(key));
        self.add_field(value);
    }
}

/// Creates slices of the shared buffer for the fields of a record.
struct Slices<'a> {
    data: &'a Bytes,
    key: Option<Bytes>,
    value: Option<Bytes>,
    headers: Vec<Header>,
    is_bounded: bool,
    /// The indexes of the headers that are not kept.
    omitted: Range<u32>,
    next_header: u32,
}

impl Slices<'_> {
    fn cut(&self, at: Range<u64>) -> Bytes {
        let index = |at: u64| usize::try_from(at).expect("a position in a buffer fits into usize");
        self.data.slice(index(at.start)..index(at.end))
    }
}

impl Fields for Slices<'_> {
    fn key(&mut self, at: Option<Range<u64>>) {
        self.key = at.map(|at| self.cut(at));
    }

    fn value(&mut self, at: Option<Range<u64>>) {
        self.value = at.map(|at| self.cut(at));
    }

    fn header_count(&mut self, count: u32) {
        if self.is_bounded && count > BOUNDED_HEADERS_MAX {
            // With the replacement, the record stays below the limit, so it can be sent again.
            let kept_at_each_end = HEADERS_MAX / 2 - 1;
            self.omitted = kept_at_each_end..count - kept_at_each_end;
        }
    }

    fn header(&mut self, key: Range<u64>, value: Option<Range<u64>>) {
        let index = self.next_header;
        self.next_header += 1;
        if self.omitted.start <= index && index < self.omitted.end {
            if index == self.omitted.start {
                self.headers.push(Header {
                    key: OMITTED_HEADERS_KEY.into(),
                    value: Some(self.omitted.len().to_string().into()),
                });
            }
            return;
        }
        let header = Header {
            key: self.cut(key),
            value: value.map(|at| self.cut(at)),
        };
        self.headers.push(header);
    }
}

/// Iterates over the consecutive batches in `data`, as in a fetch response or a log.
///
/// An incomplete last batch ends the iteration without an error: brokers truncate responses at a size
/// limit, and the next fetch returns the rest.
#[must_use]
pub fn batches(data: Bytes) -> Batches {
    Batches { data }
}

/// Iterates over batches; see [`batches`]. Ends after an error.
#[derive(Debug, Clone)]
pub struct Batches {
    data: Bytes,
}

impl Iterator for Batches {
    type Item = Result<Batch, BatchError>;

    fn next(&mut self) -> Option<Self::Item> {
        let size = match peek_size(&self.data)? {
            Ok(size) => size,
            Err(error) => return self.fail(error),
        };
        if size > self.data.len() {
            self.data.clear();
            return None;
        }
        match BatchHeader::parse(&self.data) {
            Ok(header) => Some(Ok(Batch {
                header,
                bytes: self.data.split_to(size),
            })),
            Err(error) => self.fail(error),
        }
    }
}

impl Batches {
    fn fail(&mut self, error: BatchError) -> Option<Result<Batch, BatchError>> {
        self.data.clear();
        Some(Err(error))
    }
}

impl std::iter::FusedIterator for Batches {}

/// A complete batch whose CRC and records have not been validated.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Batch {
    header: BatchHeader,
    bytes: Bytes,
}

impl Batch {
    /// The header.
    #[must_use]
    pub fn header(&self) -> &BatchHeader {
        &self.header
    }

    /// The whole batch, including the header.
    #[must_use]
    pub fn bytes(&self) -> &Bytes {
        &self.bytes
    }

    /// Checks the CRC, which reads all bytes once.
    pub fn verify(&self) -> Result<(), BatchError> {
        verify(&self.bytes).map(|_| ())
    }

    /// Returns the records; see [`records`].
    pub fn records(&self, limits: &BatchLimits) -> Result<Records, BatchError> {
        records(&self.bytes, limits)
    }
}
