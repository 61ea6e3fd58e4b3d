//! The header of a batch: 61 bytes of fixed fields, all big endian.
//!
//! ```text
//!   0         8        12        16 17       21       23        27        35        43
//!   +---------+--------+---------+--+--------+--------+---------+---------+---------+
//!   | base    | batch  | leader  |mg| crc    | attri- | last    | base    | max     |
//!   | offset  | length | epoch   |2 |        | butes  | offset  | time-   | time-   |
//!   |         |        |         |  |        |        | delta   | stamp   | stamp   |
//!   +---------+--------+---------+--+--------+--------+---------+---------+---------+
//!                                            ^ the CRC covers from here to the end of the batch
//!   43        51        53        57       61
//!   +---------+---------+---------+--------+----------------------------------------+
//!   | producer| producer| base    | record | records, compressed as a whole         |
//!   | id      | epoch   | sequence| count  |                                        |
//!   +---------+---------+---------+--------+----------------------------------------+
//! ```
//!
//! `batch length` counts from the leader epoch (byte 12) to the end, so the whole batch is 12 bytes longer.
//!
//! The CRC does not cover base offset, batch length, leader epoch and magic number. A producer does not
//! know the offset and the epoch that its batch will get. A leader sets them without changing the CRC or
//! anything after byte 16, so the producer's own CRC protects the records from the producer to the
//! consumer. A corrupt length is detected too, because the CRC is then computed over other bytes.
//!
//! Log append time, if a topic is configured for it, is inside the covered part (attributes, max
//! timestamp). CRC-32C is linear, so the new CRC follows from the old one and the 40 covered bytes of the
//! header alone, whatever the length of the body: see [`BatchHeader::set_log_append_time`].

use std::ops::Range;

use super::compression::Compression;
use super::error::BatchError;

const fn field(after: &Range<usize>, bytes: usize) -> Range<usize> {
    after.end..after.end + bytes
}

const BASE_OFFSET: Range<usize> = 0..8;
const BATCH_LENGTH: Range<usize> = field(&BASE_OFFSET, 4);
const LEADER_EPOCH: Range<usize> = field(&BATCH_LENGTH, 4);
const MAGIC: Range<usize> = field(&LEADER_EPOCH, 1);
const CRC: Range<usize> = field(&MAGIC, 4);
const ATTRIBUTES: Range<usize> = field(&CRC, 2);
const LAST_OFFSET_DELTA: Range<usize> = field(&ATTRIBUTES, 4);
const BASE_TIMESTAMP: Range<usize> = field(&LAST_OFFSET_DELTA, 8);
const MAX_TIMESTAMP: Range<usize> = field(&BASE_TIMESTAMP, 8);
const PRODUCER_ID: Range<usize> = field(&MAX_TIMESTAMP, 8);
const PRODUCER_EPOCH: Range<usize> = field(&PRODUCER_ID, 2);
const BASE_SEQUENCE: Range<usize> = field(&PRODUCER_EPOCH, 4);
const RECORD_COUNT: Range<usize> = field(&BASE_SEQUENCE, 4);

/// Length of the header in bytes: everything before the records.
pub const HEAD_BYTES: usize = RECORD_COUNT.end;
const _: () = assert!(HEAD_BYTES == 61);

/// Position of the first byte that the CRC covers; it covers everything from there to the end of the batch.
pub const CRC_COVERS_FROM: usize = ATTRIBUTES.start;
const _: () = assert!(CRC_COVERS_FROM == 21);

/// Number of bytes up to the end of the batch length field, which the batch length does not include.
pub(super) const LENGTH_PREFIX_BYTES: usize = BATCH_LENGTH.end;
/// Minimum batch length: a header without records.
const BATCH_LENGTH_MIN: usize = HEAD_BYTES - LENGTH_PREFIX_BYTES;

/// The only supported format.
const MAGIC_V2: u8 = 2;

/// An encoded header.
pub type Head = [u8; HEAD_BYTES];

/// Value of a timestamp field without a timestamp.
pub const NO_TIMESTAMP: i64 = -1;
/// Producer id of a batch from a producer without an id (not idempotent).
pub const NO_PRODUCER_ID: i64 = -1;
/// Base sequence of a batch from a producer without an id.
pub const NO_SEQUENCE: i32 = -1;

/// The attribute bits of a batch.
///
/// ```text
/// 15 ............ 7 | 6              | 5       | 4             | 3               | 2 .. 0
/// reserved          | delete horizon | control | transactional | log append time | codec
/// ```
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Hash)]
pub struct Attributes(pub u16);

impl Attributes {
    const CODEC: u16 = 0b111;
    const LOG_APPEND_TIME: u16 = 1 << 3;
    const TRANSACTIONAL: u16 = 1 << 4;
    const CONTROL: u16 = 1 << 5;
    const DELETE_HORIZON: u16 = 1 << 6;
    const KNOWN: u16 = Self::CODEC
        | Self::LOG_APPEND_TIME
        | Self::TRANSACTIONAL
        | Self::CONTROL
        | Self::DELETE_HORIZON;

    /// Attributes of a normal batch with this codec.
    #[must_use]
    pub fn of(codec: Compression) -> Self {
        Self(u16::from(codec.id()))
    }

    pub(super) fn with_codec(self, codec: Compression) -> Self {
        Self(self.0 & !Self::CODEC | Self::of(codec).0)
    }

    /// Returns the compression codec of the records, or an error with the number if it is unknown.
    pub fn codec(self) -> Result<Compression, BatchError> {
        let id = (self.0 & Self::CODEC) as u8;
        Compression::from_id(id).ok_or(BatchError::UnknownCodec(id))
    }

    /// Whether all records have the log append time, which is the max timestamp of the header.
    #[must_use]
    pub fn is_log_append_time(self) -> bool {
        self.0 & Self::LOG_APPEND_TIME != 0
    }

    /// Whether the batch belongs to a transaction.
    #[must_use]
    pub fn is_transactional(self) -> bool {
        self.0 & Self::TRANSACTIONAL != 0
    }

    pub(super) fn with_transaction(self) -> Self {
        Self(self.0 | Self::TRANSACTIONAL)
    }

    pub(super) fn of_marker() -> Self {
        Self(Self::TRANSACTIONAL | Self::CONTROL)
    }

    /// Whether this is a control batch, which contains markers (of transactions) instead of user records.
    #[must_use]
    pub fn is_control(self) -> bool {
        self.0 & Self::CONTROL != 0
    }

    /// Whether compaction has replaced the base timestamp with the delete horizon of tombstones.
    #[must_use]
    pub fn has_delete_horizon(self) -> bool {
        self.0 & Self::DELETE_HORIZON != 0
    }

    /// Unknown attribute bits.
    #[must_use]
    pub fn unknown(self) -> u16 {
        self.0 & !Self::KNOWN
    }
}

/// The fields of a batch header.
///
/// Parsing validates only the framing: enough bytes, magic number 2, and a length that is not less than the
/// header. All other fields are returned as the sender wrote them. The magic number is not included,
/// because it is always 2.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BatchHeader {
    /// Offset of the first record; set by the leader.
    pub base_offset: i64,
    /// Size of the whole batch in bytes, including the bytes that the length field does not count. At least
    /// [`HEAD_BYTES`].
    pub size: usize,
    /// Epoch (term) of the leader that appended the batch; set by the leader.
    pub partition_leader_epoch: i32,
    /// CRC-32C of all bytes after this field.
    pub crc: u32,
    /// Compression codec, type of timestamp, type of batch.
    pub attributes: Attributes,
    /// Offset of the last record minus the base offset.
    pub last_offset_delta: i32,
    /// Base of the records' timestamp deltas, in milliseconds since the epoch. Compaction replaces it with the delete
    /// horizon.
    pub base_timestamp: i64,
    /// The largest timestamp of the records, or the log append time.
    pub max_timestamp: i64,
    /// Id of an idempotent producer, or [`NO_PRODUCER_ID`].
    pub producer_id: i64,
    /// Epoch of that producer, or -1.
    pub producer_epoch: i16,
    /// Sequence number of the first record, or [`NO_SEQUENCE`].
    pub base_sequence: i32,
    /// Number of records.
    pub record_count: i32,
}

impl BatchHeader {
    /// Decodes the header at the start of `bytes`. The bytes after it are not read.
    pub fn parse(bytes: &[u8]) -> Result<Self, BatchError> {
        let Some(head) = bytes.first_chunk::<HEAD_BYTES>() else {
            return Err(BatchError::TooShort { bytes: bytes.len() });
        };
        let magic = head[MAGIC.start];
        if magic != MAGIC_V2 {
            return Err(BatchError::Magic(magic));
        }
        Ok(Self {
            base_offset: i64::from_be_bytes(get(head, BASE_OFFSET)),
            size: total_size(i32::from_be_bytes(get(head, BATCH_LENGTH)))?,
            partition_leader_epoch: i32::from_be_bytes(get(head, LEADER_EPOCH)),
            crc: u32::from_be_bytes(get(head, CRC)),
            attributes: Attributes(u16::from_be_bytes(get(head, ATTRIBUTES))),
            last_offset_delta: i32::from_be_bytes(get(head, LAST_OFFSET_DELTA)),
            base_timestamp: i64::from_be_bytes(get(head, BASE_TIMESTAMP)),
            max_timestamp: i64::from_be_bytes(get(head, MAX_TIMESTAMP)),
            producer_id: i64::from_be_bytes(get(head, PRODUCER_ID)),
            producer_epoch: i16::from_be_bytes(get(head, PRODUCER_EPOCH)),
            base_sequence: i32::from_be_bytes(get(head, BASE_SEQUENCE)),
            record_count: i32::from_be_bytes(get(head, RECORD_COUNT)),
        })
    }

    /// A batch without records and without a producer, which moves consumers past its offsets.
    #[must_use]
    pub fn empty_batch(base_offset: i64, last_offset_delta: i32, leader_epoch: i32) -> Head {
        let mut header = Self {
            base_offset,
            size: HEAD_BYTES,
            partition_leader_epoch: leader_epoch,
            crc: 0,
            attributes: Attributes(0),
            last_offset_delta,
            base_timestamp: NO_TIMESTAMP,
            max_timestamp: NO_TIMESTAMP,
            producer_id: NO_PRODUCER_ID,
            producer_epoch: -1,
            base_sequence: NO_SEQUENCE,
            record_count: 0,
        };
        let mut batch = [0; HEAD_BYTES];
        header.seal(&mut batch);
        batch
    }

    /// Encodes the header.
    ///
    /// # Panics
    /// If `size` is not the size of a valid batch (below [`HEAD_BYTES`], or with a length above
    /// `i32::MAX`). The size in a parsed header is always valid.
    #[must_use]
    #[inline]
    pub fn encode(&self) -> Head {
        assert!(self.size >= HEAD_BYTES, "a batch contains its header");
        let length = i32::try_from(self.size - LENGTH_PREFIX_BYTES)
            .expect("the length of a batch fits its field");
        let mut head = [0; HEAD_BYTES];
        head[BASE_OFFSET].copy_from_slice(&self.base_offset.to_be_bytes());
        head[BATCH_LENGTH].copy_from_slice(&length.to_be_bytes());
        head[LEADER_EPOCH].copy_from_slice(&self.partition_leader_epoch.to_be_bytes());
        head[MAGIC.start] = MAGIC_V2;
        head[CRC].copy_from_slice(&self.crc.to_be_bytes());
        head[ATTRIBUTES].copy_from_slice(&self.attributes.0.to_be_bytes());
        head[LAST_OFFSET_DELTA].copy_from_slice(&self.last_offset_delta.to_be_bytes());
        head[BASE_TIMESTAMP].copy_from_slice(&self.base_timestamp.to_be_bytes());
        head[MAX_TIMESTAMP].copy_from_slice(&self.max_timestamp.to_be_bytes());
        head[PRODUCER_ID].copy_from_slice(&self.producer_id.to_be_bytes());
        head[PRODUCER_EPOCH].copy_from_slice(&self.producer_epoch.to_be_bytes());
        head[BASE_SEQUENCE].copy_from_slice(&self.base_sequence.to_be_bytes());
        head[RECORD_COUNT].copy_from_slice(&self.record_count.to_be_bytes());
        head
    }

    /// Sets the size and the CRC to those of `batch`, and writes the header before its records.
    pub(super) fn seal(&mut self, batch: &mut [u8]) {
        self.size = batch.len();
        batch[..HEAD_BYTES].copy_from_slice(&self.encode());
        self.crc = crc_of(batch);
        batch[..HEAD_BYTES].copy_from_slice(&self.encode());
    }

    /// Offset of the last record.
    #[must_use]
    pub fn last_offset(&self) -> i64 {
        self.base_offset
            .saturating_add(i64::from(self.last_offset_delta))
    }

    /// The offset after the last record.
    #[must_use]
    pub fn next_offset(&self) -> i64 {
        self.last_offset().saturating_add(1)
    }

    /// Length of the body after the header in bytes.
    #[must_use]
    pub fn body_size(&self) -> usize {
        self.size - HEAD_BYTES
    }

    /// The time from which compaction may remove the tombstones of the batch, in milliseconds since the epoch; `None` if it
    /// has not been set yet.
    #[must_use]
    pub fn delete_horizon_ms(&self) -> Option<i64> {
        let is_set = self.attributes.has_delete_horizon();
        is_set.then_some(self.base_timestamp)
    }

    /// Sets the delete horizon. The timestamp deltas of the records must be relative to it.
    pub(super) fn set_delete_horizon(&mut self, horizon_ms: i64) {
        self.attributes.0 |= Attributes::DELETE_HORIZON;
        self.base_timestamp = horizon_ms;
    }

    /// Replaces the delete horizon. The timestamp deltas of the records must be relative to the new base timestamp.
    pub(super) fn clear_delete_horizon(&mut self, base_timestamp: i64) {
        self.attributes.0 &= !Attributes::DELETE_HORIZON;
        self.base_timestamp = base_timestamp;
    }

    /// Removes what describes the records: their codec and their base timestamp.
    pub(super) fn clear_for_no_records(&mut self) {
        self.attributes.0 &= !(Attributes::CODEC | Attributes::DELETE_HORIZON);
        self.base_timestamp = NO_TIMESTAMP;
    }

    /// Sets the timestamp of all records to `now_ms`, as topics with `message.timestamp.type=LogAppendTime`
    /// require, and updates the CRC. The body is not read.
    pub fn set_log_append_time(&mut self, now_ms: i64) {
        self.change_covered(|header| {
            header.attributes.0 |= Attributes::LOG_APPEND_TIME;
            header.max_timestamp = now_ms;
        });
    }

    /// Sets the max timestamp and updates the CRC. The body is not read.
    pub(super) fn correct_max_timestamp(&mut self, max_timestamp: i64) {
        self.change_covered(|header| header.max_timestamp = max_timestamp);
    }

    /// Changes fields that the CRC covers, and updates the CRC.
    ///
    /// For the covered part `a` of a header and a body `b`, crc(a b) = shift(crc(a), |b|) xor crc(b), and
    /// shift is linear. So if the header changes from a to c, the CRC changes by shift(crc(a) xor crc(c),
    /// |b|), whatever b contains.
    fn change_covered(&mut self, change: impl FnOnce(&mut Self)) {
        let before = crc32c::crc32c(&self.encode()[CRC_COVERS_FROM..]);
        change(self);
        let after = crc32c::crc32c(&self.encode()[CRC_COVERS_FROM..]);
        self.crc ^= crc32c::crc32c_combine(before ^ after, 0, self.body_size());
    }
}

/// Sets the two fields that a leader assigns to a batch. The CRC covers neither, so it stays valid.
#[inline]
pub fn set_base_offset_and_epoch(head: &mut Head, base_offset: i64, leader_epoch: i32) {
    head[BASE_OFFSET].copy_from_slice(&base_offset.to_be_bytes());
    head[LEADER_EPOCH].copy_from_slice(&leader_epoch.to_be_bytes());
}

/// Checks that `batch` is exactly one batch and that its CRC matches, without reading the records.
///
/// For bytes that were validated when they were received: from the local disk, from the leader, from a
/// broker.
pub fn verify(batch: &[u8]) -> Result<BatchHeader, BatchError> {
    let header = frame(batch)?;
    let computed = crc_of(batch);
    if computed != header.crc {
        return Err(BatchError::Crc {
            stored: header.crc,
            computed,
        });
    }
    Ok(header)
}

/// Decodes the header of exactly one batch, without checking the CRC.
pub(super) fn frame(batch: &[u8]) -> Result<BatchHeader, BatchError> {
    let header = BatchHeader::parse(batch)?;
    if header.size > batch.len() {
        return Err(BatchError::Truncated {
            declared: header.size,
            actual: batch.len(),
        });
    }
    if header.size < batch.len() {
        return Err(BatchError::MoreThanOneBatch {
            declared: header.size,
            actual: batch.len(),
        });
    }
    Ok(header)
}

/// Computes the CRC of a whole batch.
pub(super) fn crc_of(batch: &[u8]) -> u32 {
    /// Up to this size, the preparations of the faster library take longer than it saves.
    const SHORT_BYTES_MAX: usize = 2 << 10;
    match &batch[CRC_COVERS_FROM..] {
        short if short.len() <= SHORT_BYTES_MAX => crc32c::crc32c(short),
        long => crc_fast::crc32_iscsi(long),
    }
}

/// Returns the size of the batch at the start of `bytes` from its length field, or `None` if the length
/// field is incomplete.
pub(super) fn peek_size(bytes: &[u8]) -> Option<Result<usize, BatchError>> {
    let prefix = bytes.first_chunk::<LENGTH_PREFIX_BYTES>()?;
    let length = prefix.last_chunk().expect("the length ends the prefix");
    Some(total_size(i32::from_be_bytes(*length)))
}

fn total_size(batch_length: i32) -> Result<usize, BatchError> {
    match usize::try_from(batch_length) {
        Ok(length) if length >= BATCH_LENGTH_MIN => Ok(length + LENGTH_PREFIX_BYTES),
        _ => Err(BatchError::Length(batch_length)),
    }
}

fn get<const N: usize>(head: &Head, at: Range<usize>) -> [u8; N] {
    head[at].try_into().expect("a field has its width")
}

#[cfg(test)]
mod tests;
