//! The reasons for which a batch is rejected, and their Kafka error codes.

use super::compression::Compression;
use crate::ErrorCode;

/// The reason why bytes are not an acceptable batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum BatchError {
    /// Fewer bytes than a batch header has.
    #[error("{bytes} bytes are too short for the header of a record batch")]
    TooShort {
        /// Number of available bytes.
        bytes: usize,
    },
    /// Not format v2: an old message set (0, 1), or an unknown format.
    #[error("record batch format {0} is not supported; only format 2 is supported")]
    Magic(u8),
    /// The length field is smaller than a batch header.
    #[error("invalid length of a record batch: {0}")]
    Length(i32),
    /// The batch is longer than the available bytes.
    #[error(
        "truncated record batch: its length is {declared} bytes, but only {actual} were received"
    )]
    Truncated {
        /// Size of the batch according to its length field, in bytes.
        declared: usize,
        /// Number of available bytes.
        actual: usize,
    },
    /// More bytes follow, but only one batch is allowed.
    #[error(
        "only one record batch is allowed: it has {declared} bytes, but {actual} were received"
    )]
    MoreThanOneBatch {
        /// Size of the first batch according to its length field, in bytes.
        declared: usize,
        /// Number of available bytes.
        actual: usize,
    },
    /// The size of the batch as received exceeds the limit.
    #[error("the record batch has {size} bytes, more than the maximum of {max}")]
    TooLarge {
        /// Size of the batch in bytes.
        size: usize,
        /// The limit in bytes.
        max: usize,
    },
    /// The checksum does not match.
    #[error(
        "corrupt record batch: its CRC is {stored:#010x}, but the CRC of its bytes is {computed:#010x}"
    )]
    Crc {
        /// The CRC in the batch header.
        stored: u32,
        /// The CRC of the received bytes.
        computed: u32,
    },
    /// The number of the compression codec is unknown.
    #[error("unknown compression codec {0}")]
    UnknownCodec(u8),
    /// Unknown attribute bits, or bits that only brokers may set.
    #[error("invalid attributes of the record batch: {0:#06x}; producers must not set them")]
    Attributes(u16),
    /// Only brokers may write control batches.
    #[error("control batches are not accepted from clients")]
    ControlBatch,
    /// Transactions are not supported yet.
    #[error("a transactional record batch needs a request with a transactional id")]
    Transactional,
    /// The batch has the flag for log append time, which only brokers may set.
    #[error("producers must not set log append time")]
    AppendTimeFromProducer,
    /// The batch has no records, or their number does not match the range of offsets.
    #[error(
        "the record count {record_count} does not match the last offset delta {last_offset_delta}"
    )]
    RecordCount {
        /// Record count in the batch header.
        record_count: i32,
        /// Last offset delta in the batch header.
        last_offset_delta: i32,
    },
    /// The combination of producer id, epoch and sequence number is invalid.
    #[error("invalid producer id {id} with epoch {epoch} and base sequence {sequence}")]
    Producer {
        /// Producer id in the batch header.
        id: i64,
        /// Producer epoch in the batch header.
        epoch: i16,
        /// Base sequence in the batch header.
        sequence: i32,
    },
    /// A record cannot be decoded.
    #[error("record {index}: {fault}")]
    Record {
        /// Index in the batch, from 0.
        index: u32,
        /// The reason.
        fault: RecordFault,
    },
    /// The records' offsets are not consecutive.
    #[error("record {index} has the wrong offset delta {found}")]
    OffsetDelta {
        /// Index in the batch, from 0; also the expected offset delta.
        index: u32,
        /// The actual offset delta.
        found: i32,
    },
    /// The sum of the base timestamp and a record's delta overflows.
    #[error("record {index} has an invalid timestamp")]
    Timestamp {
        /// Index in the batch, from 0.
        index: u32,
    },
    /// Bytes follow the last record.
    #[error("bytes follow the last record of the batch")]
    BytesAfterRecords,
    /// The compressed records cannot be decompressed.
    #[error("{codec} data: {fault}")]
    Compressed {
        /// By the attributes.
        codec: Compression,
        /// The reason.
        fault: CompressedFault,
    },
    /// The decompressed records exceed the limit.
    #[error("the records decompress to more than {max} bytes")]
    DecompressedTooLarge {
        /// The limit in bytes.
        max: u64,
    },
}

/// The reason why a record is invalid.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum RecordFault {
    /// The record is truncated.
    #[error("it is truncated")]
    Truncated,
    /// A variable-length integer exceeds its type.
    #[error("a variable-length integer exceeds its type")]
    Number,
    /// The length of the record is negative, or does not match its fields.
    #[error("its length is wrong")]
    Length,
    /// The length of the key is below -1 or exceeds the record.
    #[error("its key has an invalid length")]
    Key,
    /// The length of the value is below -1 or exceeds the record.
    #[error("its value has an invalid length")]
    Value,
    /// The number of headers is negative, or does not fit into the record.
    #[error("its number of headers is invalid")]
    HeaderCount,
    /// The length of a header's key is negative or exceeds the record.
    #[error("the key of a header has an invalid length")]
    HeaderKey,
    /// The length of a header's value is below -1 or exceeds the record.
    #[error("the value of a header has an invalid length")]
    HeaderValue,
}

/// The reason why compressed data is invalid.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum CompressedFault {
    /// The stream is corrupt, truncated, or not in this codec's format.
    #[error("the stream is corrupt")]
    Damaged,
    /// Bytes follow the end of the compressed stream.
    #[error("bytes follow the end of the stream")]
    BytesAfterEnd,
    /// The stream uses a feature that other clients cannot read, or a newer version: lz4 with linked
    /// blocks or a dictionary, snappy in a newer framing.
    #[error("the stream uses a feature that is not supported")]
    Unsupported,
}

impl BatchError {
    /// Returns the Kafka error code for this error.
    ///
    /// Producers retry after code 2 (corrupted in transit), split the batch after code 10, and fail on
    /// the others.
    #[must_use]
    pub fn error_code(&self) -> ErrorCode {
        match self {
            Self::TooShort { .. } | Self::Length(_) | Self::Truncated { .. } | Self::Crc { .. } => {
                ErrorCode::CORRUPT_MESSAGE
            }
            Self::TooLarge { .. } | Self::DecompressedTooLarge { .. } => {
                ErrorCode::MESSAGE_TOO_LARGE
            }
            Self::AppendTimeFromProducer | Self::Timestamp { .. } => ErrorCode::INVALID_TIMESTAMP,
            Self::Magic(_) | Self::Transactional => ErrorCode::UNSUPPORTED_FOR_MESSAGE_FORMAT,
            Self::UnknownCodec(_) => ErrorCode::UNSUPPORTED_COMPRESSION_TYPE,
            Self::MoreThanOneBatch { .. }
            | Self::Attributes(_)
            | Self::ControlBatch
            | Self::RecordCount { .. }
            | Self::Producer { .. }
            | Self::Record { .. }
            | Self::OffsetDelta { .. }
            | Self::BytesAfterRecords
            | Self::Compressed { .. } => ErrorCode::INVALID_RECORD,
        }
    }
}
