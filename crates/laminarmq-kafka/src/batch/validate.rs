//! Validates every batch that a client sends, before it is processed further.
//!
//! Consumers can decode every batch that passes: there is exactly one batch and nothing after it, the CRC
//! matches, the codec is known, there are as many complete records as the header says, their offset deltas
//! are 0, 1, 2, ..., and the max timestamp is the largest of the records.
//!
//! Uncompressed records are scanned in place, without an allocation. Compressed records are decompressed
//! into a fixed buffer while they are scanned, so they are never in memory as a whole (except for a raw
//! snappy block, whose format has no smaller unit).

use bytes::{Buf, Bytes, BytesMut};

use super::builder::ProducerStamp;
use super::compression::{Compression, Decompressor, transcode};
use super::error::BatchError;
use super::header::{
    Attributes, BatchHeader, HEAD_BYTES, Head, NO_PRODUCER_ID, NO_TIMESTAMP,
    set_base_offset_and_epoch, verify,
};
use super::input::{Input, SliceInput, StreamInput};
use super::record::{self, Fields};
use std::ops::{Range, RangeInclusive};

/// Size limits of a batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BatchLimits {
    /// Maximum size of a batch as received, in bytes, including the header. Kafka's `max.message.bytes`,
    /// with the same default: 1 048 588.
    pub batch_bytes_max: usize,
    /// Maximum size of the decompressed records of a batch in bytes. Default: 32 MiB.
    pub decompressed_bytes_max: u64,
}

impl Default for BatchLimits {
    fn default() -> Self {
        Self {
            batch_bytes_max: (1 << 20) + 12,
            decompressed_bytes_max: 32 << 20,
        }
    }
}

/// A batch that passed [`validate`]: a decoded header, and the body as received.
///
/// Clones are cheap; the body is shared with the received bytes.
#[derive(Debug, Clone)]
pub struct CheckedBatch {
    header: BatchHeader,
    codec: Compression,
    offset_delta_of_max_timestamp: u32,
    has_all_keys: bool,
    most_headers: u32,
    /// The place of a header, which may be outdated, and the body.
    bytes: Bytes,
}

impl PartialEq for CheckedBatch {
    fn eq(&self, other: &Self) -> bool {
        self.header == other.header && self.body() == other.body()
    }
}

impl Eq for CheckedBatch {}

impl CheckedBatch {
    /// The header. Base offset and leader epoch are those from the producer, which have no meaning.
    #[must_use]
    pub fn header(&self) -> &BatchHeader {
        &self.header
    }

    /// Number of records. Before [`Self::without_records`], it is at least 1, and also the number of offsets that they take.
    #[must_use]
    pub fn record_count(&self) -> u32 {
        self.header.record_count.unsigned_abs()
    }

    /// Offset of the last record minus that of the first: the number of records minus 1.
    #[must_use]
    pub fn last_offset_delta(&self) -> u32 {
        self.header.last_offset_delta.unsigned_abs()
    }

    /// Base of the records' timestamp deltas, in milliseconds since the epoch.
    #[must_use]
    pub fn base_timestamp(&self) -> i64 {
        self.header.base_timestamp
    }

    /// The largest timestamp of the records in milliseconds since the epoch, or -1 if they have none; the
    /// log append time after [`Self::set_log_append_time`].
    #[must_use]
    pub fn max_timestamp(&self) -> i64 {
        self.header.max_timestamp
    }

    /// Offset of the first record with the max timestamp, relative to the first record.
    #[must_use]
    pub fn offset_delta_of_max_timestamp(&self) -> u32 {
        self.offset_delta_of_max_timestamp
    }

    /// Id, epoch and first sequence number of an idempotent producer.
    #[must_use]
    #[inline]
    pub fn producer(&self) -> Option<ProducerStamp> {
        (self.header.producer_id != NO_PRODUCER_ID).then_some(ProducerStamp {
            id: self.header.producer_id,
            epoch: self.header.producer_epoch,
            base_sequence: self.header.base_sequence,
        })
    }

    /// Compression codec, type of timestamp, type of batch.
    #[must_use]
    pub fn attributes(&self) -> Attributes {
        self.header.attributes
    }

    /// Compression codec of the records.
    #[must_use]
    pub fn codec(&self) -> Compression {
        self.codec
    }

    /// The CRC-32C of the batch, after corrections.
    #[must_use]
    pub fn crc(&self) -> u32 {
        self.header.crc
    }

    /// Size of the whole batch in bytes.
    #[must_use]
    pub fn size(&self) -> usize {
        self.header.size
    }

    /// Encodes the header with this base offset and leader epoch. The header followed by [`Self::body`] is
    /// the batch.
    #[must_use]
    #[inline]
    pub fn head(&self, base_offset: i64, leader_epoch: i32) -> Head {
        let mut head = self.header.encode();
        set_base_offset_and_epoch(&mut head, base_offset, leader_epoch);
        head
    }

    /// All bytes after the header, shared with the received bytes.
    #[must_use]
    pub fn body(&self) -> &[u8] {
        &self.bytes[HEAD_BYTES..]
    }

    /// Returns the batch with this base offset and leader epoch in two buffers, without copying the body. The first one is empty,
    /// unless the received bytes are shared, so that their header cannot be changed.
    #[must_use]
    #[inline]
    pub fn into_pieces(self, base_offset: i64, leader_epoch: i32) -> [Bytes; 2] {
        let head = self.head(base_offset, leader_epoch);
        match self.bytes.try_into_mut() {
            Ok(mut whole) => {
                whole[..HEAD_BYTES].copy_from_slice(&head);
                [Bytes::new(), whole.freeze()]
            }
            Err(mut body) => {
                body.advance(HEAD_BYTES);
                [Bytes::copy_from_slice(&head), body]
            }
        }
    }

    /// Returns the whole batch with this base offset and leader epoch in one buffer. This copies the body;
    /// use [`Self::into_pieces`] to avoid that.
    #[must_use]
    pub fn to_bytes(&self, base_offset: i64, leader_epoch: i32) -> Bytes {
        let mut bytes = BytesMut::with_capacity(self.size());
        bytes.extend_from_slice(&self.head(base_offset, leader_epoch));
        bytes.extend_from_slice(self.body());
        bytes.freeze()
    }

    /// Whether every record has a key, as compacted topics require.
    #[must_use]
    pub fn has_all_keys(&self) -> bool {
        self.has_all_keys
    }

    /// The largest number of headers that a record had when the batch was validated.
    #[must_use]
    pub fn most_headers(&self) -> u32 {
        self.most_headers
    }

    /// Returns the indexes of at most `most` records without a key. Scans the records again.
    #[must_use]
    pub fn records_without_key(&self, most: usize) -> Vec<u32> {
        let mut found = Vec::new();
        self.scan_again(|record| {
            if !record.has_key && found.len() < most {
                found.push(record.index);
            }
        });
        found
    }

    /// Returns index and timestamp of at most `most` records whose timestamps are after `time_ms`. Scans the
    /// records again.
    #[must_use]
    pub fn records_after(&self, time_ms: i64, most: usize) -> Vec<(u32, i64)> {
        let mut found = Vec::new();
        self.scan_again(|record| {
            if record.timestamp > time_ms && found.len() < most {
                found.push((record.index, record.timestamp));
            }
        });
        found
    }

    /// Like [`Self::records_after`], for the records with a timestamp outside of `valid`. Records without a timestamp are valid.
    #[must_use]
    pub fn records_outside(&self, valid: &RangeInclusive<i64>, most: usize) -> Vec<(u32, i64)> {
        let mut found = Vec::new();
        self.scan_again(|record| {
            let is_valid = valid.contains(&record.timestamp) || record.timestamp == NO_TIMESTAMP;
            if !is_valid && found.len() < most {
                found.push((record.index, record.timestamp));
            }
        });
        found
    }

    /// Returns the same records with another codec, or [`BatchError::TooLarge`] if the new batch exceeds the limit.
    ///
    /// `level` applies to gzip and zstd, and is limited to their range. `None` is the default of the codec, as is a negative
    /// level of gzip. The decompressed records are never in memory as a whole.
    pub fn recompress(
        &self,
        codec: Compression,
        level: Option<i32>,
        limits: &BatchLimits,
    ) -> Result<Self, BatchError> {
        let max = limits.batch_bytes_max.min(i32::MAX.unsigned_abs() as usize);
        let mut batch = transcode(
            (self.codec, self.body()),
            (codec, level),
            vec![0; HEAD_BYTES],
            max,
        )?;
        // Caches count the length of a batch, not the capacity of its buffer.
        batch.shrink_to_fit();
        let mut header = self.header;
        header.attributes = header.attributes.with_codec(codec);
        header.seal(&mut batch);
        Ok(Self {
            header,
            codec,
            bytes: batch.into(),
            ..*self
        })
    }

    /// Returns the batch without the records at these ascending indexes. It keeps its offsets and sequence numbers, as a compacted
    /// batch does, and may have no record left. The decompressed records are in memory meanwhile, unless all are removed.
    pub fn without_records(&self, indexes: &[u32]) -> Result<Self, BatchError> {
        let mut header = BatchHeader {
            base_offset: 0,
            ..self.header
        };
        if indexes.iter().copied().eq(0..=self.last_offset_delta()) {
            header.record_count = 0;
            header.clear_for_no_records();
            header.seal(&mut [0; HEAD_BYTES]);
            return Ok(Self {
                header,
                codec: Compression::None,
                bytes: Bytes::from_static(&[0; HEAD_BYTES]),
                ..*self
            });
        }
        // The batch was validated against its limits before.
        let limits = BatchLimits {
            batch_bytes_max: usize::MAX,
            decompressed_bytes_max: u32::MAX.into(),
        };
        let body = self.bytes.slice(HEAD_BYTES..);
        let retained = super::retain_records_in(header, &body, &limits, None, |record| {
            indexes
                .binary_search_by_key(&record.offset, |index| (*index).into())
                .is_err()
        })?;
        let Some(batch) = retained else {
            return Ok(self.clone());
        };
        let header = BatchHeader::parse(&batch)?;
        Ok(Self {
            header,
            codec: header.attributes.codec()?,
            // Caches count the length of a batch, not the capacity of its buffer.
            bytes: Bytes::copy_from_slice(&batch),
            ..*self
        })
    }

    fn scan_again(&self, visit: impl FnMut(Scanned)) {
        // The records were validated before, so there is no error.
        let _ = match self.codec {
            Compression::None => {
                each_record(&mut SliceInput::new(self.body(), 0), &self.header, visit)
            }
            codec => Decompressor::new(codec, self.body(), u64::MAX)
                .and_then(|source| each_record(&mut StreamInput::new(source), &self.header, visit)),
        };
    }

    /// Sets the timestamp of all records to `now_ms`, for topics with
    /// `message.timestamp.type=LogAppendTime`. Updates the CRC; the body is neither read nor changed.
    pub fn set_log_append_time(&mut self, now_ms: i64) {
        self.header.set_log_append_time(now_ms);
        self.offset_delta_of_max_timestamp = 0;
    }
}

/// Validates a batch from a client; see the module documentation.
///
/// A max timestamp that does not match the records is corrected (with the CRC) instead of rejected: some
/// clients leave it at -1, and lookups by timestamp depend on it.
pub fn validate(bytes: Bytes, limits: &BatchLimits) -> Result<CheckedBatch, BatchError> {
    validate_as(bytes, limits, Scope::Plain)
}

/// As [`validate`], for a batch of a transaction, which must be marked as transactional and have a producer id.
pub fn validate_transactional(
    bytes: Bytes,
    limits: &BatchLimits,
) -> Result<CheckedBatch, BatchError> {
    validate_as(bytes, limits, Scope::Transaction)
}

/// Whether the request of a batch has a transactional id.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Scope {
    Plain,
    Transaction,
}

fn validate_as(
    bytes: Bytes,
    limits: &BatchLimits,
    scope: Scope,
) -> Result<CheckedBatch, BatchError> {
    if bytes.len() > limits.batch_bytes_max {
        return Err(BatchError::TooLarge {
            size: bytes.len(),
            max: limits.batch_bytes_max,
        });
    }
    let mut header = verify(&bytes)?;
    check_fields(&header, scope)?;
    let codec = header.attributes.codec()?;

    let records = &bytes[HEAD_BYTES..];
    let summary = match codec {
        Compression::None => walk_uncompressed(records, &header)?,
        codec => walk_compressed(codec, records, &header, limits)?,
    };
    if header.max_timestamp != summary.max_timestamp {
        header.correct_max_timestamp(summary.max_timestamp);
    }
    Ok(CheckedBatch {
        header,
        codec,
        offset_delta_of_max_timestamp: summary.offset_delta_of_max,
        has_all_keys: summary.has_all_keys,
        most_headers: summary.most_headers,
        bytes,
    })
}

/// Validates the fields of the header that do not depend on the records.
fn check_fields(header: &BatchHeader, scope: Scope) -> Result<(), BatchError> {
    let attributes = header.attributes;
    if attributes.is_control() {
        return Err(BatchError::ControlBatch);
    }
    match (scope, attributes.is_transactional()) {
        (Scope::Plain, true) => return Err(BatchError::Transactional),
        (Scope::Transaction, false) => return Err(BatchError::Attributes(attributes.0)),
        _ => {}
    }
    if attributes.is_log_append_time() {
        return Err(BatchError::AppendTimeFromProducer);
    }
    if attributes.has_delete_horizon() || attributes.unknown() != 0 {
        return Err(BatchError::Attributes(attributes.0));
    }
    if header.record_count < 1 || header.last_offset_delta != header.record_count - 1 {
        return Err(BatchError::RecordCount {
            record_count: header.record_count,
            last_offset_delta: header.last_offset_delta,
        });
    }
    let valid = match header.producer_id {
        // The other two fields then have no meaning, and clients set them to different values.
        NO_PRODUCER_ID => scope == Scope::Plain,
        id => id >= 0 && header.producer_epoch >= 0 && header.base_sequence >= 0,
    };
    if !valid {
        return Err(BatchError::Producer {
            id: header.producer_id,
            epoch: header.producer_epoch,
            sequence: header.base_sequence,
        });
    }
    Ok(())
}

struct Summary {
    max_timestamp: i64,
    offset_delta_of_max: u32,
    has_all_keys: bool,
    most_headers: u32,
}

// Not inlined, so that the loop has all registers.
#[inline(never)]
fn walk_uncompressed(records: &[u8], header: &BatchHeader) -> Result<Summary, BatchError> {
    walk(SliceInput::new(records, 0), header)
}

// Not inlined, so that other batches need no stack for its buffer.
#[inline(never)]
fn walk_compressed(
    codec: Compression,
    records: &[u8],
    header: &BatchHeader,
    limits: &BatchLimits,
) -> Result<Summary, BatchError> {
    let source = Decompressor::new(codec, records, limits.decompressed_bytes_max)?;
    walk(StreamInput::new(source), header)
}

/// Scans all records, to the end of the input.
#[inline(always)]
fn walk(mut input: impl Input, header: &BatchHeader) -> Result<Summary, BatchError> {
    let mut summary = Summary {
        max_timestamp: i64::MIN,
        offset_delta_of_max: 0,
        has_all_keys: true,
        most_headers: 0,
    };
    each_record(&mut input, header, |record| {
        if record.timestamp > summary.max_timestamp {
            summary.max_timestamp = record.timestamp;
            summary.offset_delta_of_max = record.index;
        }
        summary.has_all_keys &= record.has_key;
        summary.most_headers = summary.most_headers.max(record.headers);
    })?;
    if !input.peek()?.is_empty() {
        return Err(BatchError::BytesAfterRecords);
    }
    Ok(summary)
}

/// A record that was scanned.
struct Scanned {
    index: u32,
    timestamp: i64,
    has_key: bool,
    headers: u32,
}

#[derive(Default)]
struct Outline {
    has_key: bool,
    headers: u32,
}

impl Fields for Outline {
    #[inline]
    fn key(&mut self, at: Option<Range<u64>>) {
        self.has_key = at.is_some();
    }
    #[inline]
    fn header_count(&mut self, count: u32) {
        self.headers = count;
    }
    #[inline]
    fn value(&mut self, _: Option<Range<u64>>) {}
    #[inline]
    fn header(&mut self, _: Range<u64>, _: Option<Range<u64>>) {}
}

/// Scans the records, and passes each to `visit`.
#[inline(always)]
fn each_record(
    input: &mut impl Input,
    header: &BatchHeader,
    mut visit: impl FnMut(Scanned),
) -> Result<(), BatchError> {
    for index in 0..header.record_count.unsigned_abs() {
        let mut outline = Outline::default();
        let deltas = record::scan(input, index, &mut outline)?;
        if deltas.offset != index.cast_signed() {
            return Err(BatchError::OffsetDelta {
                index,
                found: deltas.offset,
            });
        }
        let Some(timestamp) = header.base_timestamp.checked_add(deltas.timestamp) else {
            return Err(BatchError::Timestamp { index });
        };
        visit(Scanned {
            index,
            timestamp,
            has_key: outline.has_key,
            headers: outline.headers,
        });
    }
    Ok(())
}
