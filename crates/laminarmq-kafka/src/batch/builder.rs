//! Builds a batch record by record.

use bytes::{Bytes, BytesMut};

use super::compression::{Compression, compress};
use super::header::{Attributes, BatchHeader, HEAD_BYTES, NO_PRODUCER_ID, NO_SEQUENCE};
use crate::primitives::varint;

/// Identity and sequence number of an idempotent producer's batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ProducerStamp {
    /// Producer id, at least 0.
    pub id: i64,
    /// Producer epoch, at least 0.
    pub epoch: i16,
    /// Sequence number of the first record of the batch, at least 0. The other records have the following
    /// numbers.
    pub base_sequence: i32,
}

/// A record to add to a batch. `None` is null, which is different from empty.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct NewRecord<'a> {
    /// Milliseconds since the epoch, or -1 for none.
    pub timestamp: i64,
    /// The key.
    pub key: Option<&'a [u8]>,
    /// The value.
    pub value: Option<&'a [u8]>,
    /// Headers, as pairs of key and value.
    pub headers: &'a [(&'a str, Option<&'a [u8]>)],
}

/// The reason why a record cannot be added to a batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum PushError {
    /// The batch, or the record, would exceed the maximum size of the format (2 GiB).
    #[error("the record does not fit into a batch")]
    TooLarge,
    /// The timestamp differs from the first record's by more than the format can represent.
    #[error("the timestamp differs too much from that of the first record")]
    Timestamp,
}

/// Maximum size of the uncompressed records in a batch in bytes. Their compressed size then fits the
/// length field, even if compression makes them larger.
const RECORDS_BYTES_MAX: usize = 1 << 30;

/// Collects records and builds batches from them. Buffers are reused for the next batch.
#[derive(Debug)]
pub struct BatchBuilder {
    codec: Compression,
    producer: Option<ProducerStamp>,
    /// Empty if there are no records; otherwise space for the header, followed by the uncompressed
    /// records.
    buffer: BytesMut,
    /// Size of the previous batch in that buffer, as an estimate for the next one.
    expected_size: usize,
    /// A compressed batch with its header, before it is copied to a buffer of its size.
    compressed: Vec<u8>,
    count: i32,
    base_timestamp: i64,
    max_timestamp: i64,
}

impl BatchBuilder {
    /// Creates a builder for batches with this codec, from a producer without an id.
    #[must_use]
    pub fn new(codec: Compression) -> Self {
        Self {
            codec,
            producer: None,
            buffer: BytesMut::new(),
            expected_size: 0,
            compressed: Vec::new(),
            count: 0,
            base_timestamp: 0,
            max_timestamp: 0,
        }
    }

    /// Sets the producer of this batch and the following ones. The sequence number must be updated for
    /// each batch.
    pub fn set_producer(&mut self, producer: Option<ProducerStamp>) -> &mut Self {
        self.producer = producer;
        self
    }

    /// Sets the codec of this batch, including the records that it already has, and of the following ones.
    pub fn set_codec(&mut self, codec: Compression) -> &mut Self {
        self.codec = codec;
        self
    }

    /// Number of records so far.
    #[must_use]
    pub fn record_count(&self) -> usize {
        self.count.unsigned_abs() as usize
    }

    /// Whether there are no records yet.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.count == 0
    }

    /// Current size of the batch in bytes: exact without compression, otherwise its uncompressed size.
    #[must_use]
    pub fn estimated_size(&self) -> usize {
        self.buffer.len().max(HEAD_BYTES)
    }

    /// Value of [`Self::estimated_size`] after adding one more record.
    #[must_use]
    pub fn estimated_size_with(&self, record: &NewRecord<'_>) -> usize {
        let body = body_size(
            record,
            self.timestamp_delta(record).unwrap_or(0),
            self.count,
        );
        self.estimated_size() + length_size(body) + body
    }

    /// Timestamp relative to that of the first record, which may be this one.
    fn timestamp_delta(&self, record: &NewRecord<'_>) -> Option<i64> {
        if self.is_empty() {
            return Some(0);
        }
        record.timestamp.checked_sub(self.base_timestamp)
    }

    /// Adds a record with the next offset of the batch.
    pub fn push(&mut self, record: &NewRecord<'_>) -> Result<(), PushError> {
        let timestamp_delta = self.timestamp_delta(record).ok_or(PushError::Timestamp)?;
        let body = body_size(record, timestamp_delta, self.count);
        let records = self.estimated_size() - HEAD_BYTES;
        if records + length_size(body) + body > RECORDS_BYTES_MAX {
            return Err(PushError::TooLarge);
        }

        let out = &mut self.buffer;
        if out.is_empty() {
            out.reserve(self.expected_size);
            out.resize(HEAD_BYTES, 0);
        }
        out.reserve(body + varint::U32_BYTES_MAX);
        put_length(out, body);
        out.extend_from_slice(&[0]);
        varint::put_i64(out, timestamp_delta);
        varint::put_i32(out, self.count);
        put_nullable(out, record.key);
        put_nullable(out, record.value);
        put_length(out, record.headers.len());
        for (key, value) in record.headers {
            put_nullable(out, Some(key.as_bytes()));
            put_nullable(out, *value);
        }
        if self.count == 0 {
            self.base_timestamp = record.timestamp;
            self.max_timestamp = record.timestamp;
        }
        self.max_timestamp = self.max_timestamp.max(record.timestamp);
        self.count += 1;
        Ok(())
    }

    /// Builds a batch from all records, with base offset 0, and empties the builder.
    ///
    /// # Panics
    /// If there are no records.
    #[must_use]
    pub fn build(&mut self) -> Bytes {
        self.build_with(Attributes::of(self.codec))
    }

    pub(super) fn build_with(&mut self, attributes: Attributes) -> Bytes {
        assert!(!self.is_empty(), "a batch has at least one record");
        self.expected_size = self.buffer.len();
        let batch = if self.codec == Compression::None {
            let mut batch = self.buffer.split();
            self.seal(attributes, &mut batch);
            batch.freeze()
        } else {
            let mut batch = std::mem::take(&mut self.compressed);
            batch.clear();
            batch.resize(HEAD_BYTES, 0);
            compress(self.codec, &self.buffer[HEAD_BYTES..], &mut batch);
            self.seal(attributes, &mut batch);
            self.compressed = batch;
            Bytes::copy_from_slice(&self.compressed)
        };
        self.clear();
        batch
    }

    /// As [`Self::build`], for a batch of a transaction. It must have a [producer](Self::set_producer).
    #[must_use]
    pub fn build_transactional(&mut self) -> Bytes {
        self.build_with(Attributes::of(self.codec).with_transaction())
    }

    /// Writes the header before the records.
    fn seal(&self, attributes: Attributes, batch: &mut [u8]) {
        let producer = self.producer.unwrap_or(ProducerStamp {
            id: NO_PRODUCER_ID,
            epoch: -1,
            base_sequence: NO_SEQUENCE,
        });
        let mut header = BatchHeader {
            base_offset: 0,
            size: batch.len(),
            partition_leader_epoch: -1,
            crc: 0,
            attributes,
            last_offset_delta: self.count - 1,
            base_timestamp: self.base_timestamp,
            max_timestamp: self.max_timestamp,
            producer_id: producer.id,
            producer_epoch: producer.epoch,
            base_sequence: producer.base_sequence,
            record_count: self.count,
        };
        header.seal(batch);
    }

    /// Removes all records.
    pub fn clear(&mut self) {
        self.buffer.clear();
        self.count = 0;
        self.base_timestamp = 0;
        self.max_timestamp = 0;
    }
}

/// Size of a record after its length field in bytes.
fn body_size(record: &NewRecord<'_>, timestamp_delta: i64, offset_delta: i32) -> usize {
    let headers: usize = record
        .headers
        .iter()
        .map(|(key, value)| nullable_size(Some(key.as_bytes())) + nullable_size(*value))
        .sum();
    1 + varint::len_i64(timestamp_delta)
        + varint::len_i32(offset_delta)
        + nullable_size(record.key)
        + nullable_size(record.value)
        + length_size(record.headers.len())
        + headers
}

fn nullable_size(bytes: Option<&[u8]>) -> usize {
    match bytes {
        None => 1,
        Some(bytes) => length_size(bytes.len()) + bytes.len(),
    }
}

/// Number of bytes that [`put_length`] writes. Correct for any length, so that the sum for a record that
/// is too large also exceeds the limit.
fn length_size(length: usize) -> usize {
    varint::len_u64((length as u64) << 1)
}

fn put_nullable(out: &mut BytesMut, bytes: Option<&[u8]>) {
    match bytes {
        None => varint::put_i32(out, -1),
        Some(bytes) => {
            put_length(out, bytes.len());
            out.extend_from_slice(bytes);
        }
    }
}

fn put_length(out: &mut BytesMut, length: usize) {
    varint::put_i32(
        out,
        i32::try_from(length).expect("bounded by the records' limit"),
    );
}
