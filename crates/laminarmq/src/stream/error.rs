//! The error of all operations of a stream.

use std::io::{self, ErrorKind};
use std::path::PathBuf;
use std::sync::Arc;

use super::limits::CONSUMERS_MAX;
use crate::error::{
    AppendError, Damage, OpenError, OutOfBounds, Poisoned, ReadError, SyncError, TruncateError,
};
use crate::format::stream_state::NAME_BYTES_MAX;

/// The reason why an operation failed. It converts into [`io::Error`], and the errors of a [`Log`](crate::Log) convert into it.
#[derive(Debug, Clone, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The directory has another writer.
    #[error("{} is in use; drop the stream that has it open and its consumers, or read it with a `Follower`", dir.display())]
    InUse {
        /// The directory of the stream.
        dir: PathBuf,
    },
    /// The directory belongs to a broker, whose entries a stream can neither read nor write.
    #[error("{} is a partition of a broker; read it with a Kafka client, and give the stream a directory of its own", dir.display())]
    BrokerPartition {
        /// The directory of the partition.
        dir: PathBuf,
    },
    /// A consumer has one handle at a time.
    #[error("the consumer {name:?} is open; drop it first")]
    ConsumerInUse {
        /// The name of the consumer.
        name: String,
    },
    /// The name of a consumer is empty or too long.
    #[error("the name of a consumer must have 1 to {NAME_BYTES_MAX} bytes")]
    InvalidName,
    /// The stream cannot have another consumer.
    #[error(
        "the stream has {CONSUMERS_MAX} consumers, which is the limit; remove one with `remove_consumer`"
    )]
    TooManyConsumers,
    /// The caller drops the futures of appends faster than the disk takes their records. This append was not accepted.
    #[error(
        "the buffer is full of appends that are not awaited; await `Stream::ready` and try again"
    )]
    BufferFull,
    /// The stream has reached [`max_unconsumed_bytes`](crate::StreamBuilder::max_unconsumed_bytes). This append was not accepted.
    #[error(
        "the stream has {bytes} unconsumed bytes, and the limit is {max}; await `Stream::ready` while the consumers commit, and try again"
    )]
    Full {
        /// The size of the records that some consumer has not committed.
        bytes: u64,
        /// The limit in bytes.
        max: u64,
    },
    /// [`Stream::append_at`](crate::Stream::append_at) has expected another index. Nothing was appended.
    #[error(
        "the next record gets index {next}, not {expected}; read the records before it, and try again"
    )]
    Conflict {
        /// The index that the caller has expected.
        expected: u64,
        /// The index of the next record. The records before it may not be durable yet.
        next: u64,
    },
    /// A value or a batch exceeds [`max_record_bytes`](crate::StreamBuilder::max_record_bytes). Nothing was appended.
    #[error(
        "the append has at least {bytes} bytes, and the limit is {max}; split the batch, use `value_writer`, or raise `max_record_bytes`"
    )]
    AppendTooLarge {
        /// The size of the append, as far as it was counted.
        bytes: u64,
        /// The limit in bytes.
        max: u64,
    },
    /// A stored value is too long to be read as a whole. A reader stays before it. A consumer that has handled it seeks past it, and commits.
    #[error(
        "record {index} has {bytes} bytes, and the limit is {max}; read it with `value_reader`, and `seek` past it"
    )]
    RecordTooLarge {
        /// The index of the record.
        index: u64,
        /// The length of its value.
        bytes: u64,
        /// The limit in bytes.
        max: u64,
    },
    /// Retention or a trim has deleted records before they were read. A reader continues at `start`.
    #[error(
        "the records from {index} to before {start} were deleted; the stream continues at {start}"
    )]
    Deleted {
        /// The first record that was missed.
        index: u64,
        /// The first record that remains.
        start: u64,
    },
    /// An index is past the durable records.
    #[error("index {index} is not in the stream, which ends before {end}")]
    PastEnd {
        /// The requested index.
        index: u64,
        /// One past the last durable record.
        end: u64,
    },
    /// A durable record is corrupt or missing. A reader stays before it.
    #[error("{0}, or open the stream with `allow_corruption` and `seek` past the record")]
    Corrupt(Damage),
    /// The stream that a [`Follower`](crate::Follower) reads was deleted, created again, or restored from an older copy.
    #[error(
        "the stream was deleted, or replaced by another one or by an older copy; open a new follower"
    )]
    Replaced,
    /// [`Stream::close`](crate::Stream::close) was called.
    #[error("the stream is closed; open it again")]
    Closed,
    /// The handle was copied into a child process by `fork`.
    #[error(
        "the stream was opened before this process was forked; drop its handles, and open it after the fork"
    )]
    Forked,
    /// A sync has failed, or the files were removed. Appends that were not acknowledged may be stored or not.
    #[error(transparent)]
    Stopped(#[from] Poisoned),
    /// Any other failure, such as a full disk or an invalid setting. [`Error::kind`] tells them apart.
    #[error(transparent)]
    Io(Arc<io::Error>),
}

impl Error {
    /// The kind of the [`io::Error`] that this error converts into. A full disk is [`ErrorKind::StorageFull`].
    #[must_use]
    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::InUse { .. } | Self::ConsumerInUse { .. } => ErrorKind::ResourceBusy,
            Self::BrokerPartition { .. }
            | Self::InvalidName
            | Self::TooManyConsumers
            | Self::AppendTooLarge { .. }
            | Self::RecordTooLarge { .. } => ErrorKind::InvalidInput,
            Self::BufferFull | Self::Full { .. } => ErrorKind::WouldBlock,
            Self::Conflict { .. } => ErrorKind::AlreadyExists,
            Self::Deleted { .. } | Self::PastEnd { .. } | Self::Replaced => ErrorKind::NotFound,
            Self::Corrupt(_) => ErrorKind::InvalidData,
            Self::Closed | Self::Forked => ErrorKind::BrokenPipe,
            Self::Stopped(_) => ErrorKind::Other,
            Self::Io(error) => error.kind(),
        }
    }

    pub(super) fn of_kind(
        kind: ErrorKind,
        cause: impl Into<Box<dyn std::error::Error + Send + Sync>>,
    ) -> Self {
        io::Error::new(kind, cause).into()
    }

    /// Adds the failed operation to an error of the system.
    pub(super) fn cannot(what: impl std::fmt::Display) -> impl FnOnce(io::Error) -> Self {
        move |error| Self::of_kind(error.kind(), format!("cannot {what}: {error}"))
    }
}

impl From<Error> for io::Error {
    fn from(error: Error) -> Self {
        Self::new(error.kind(), error)
    }
}

impl From<io::Error> for Error {
    fn from(error: io::Error) -> Self {
        error
            .downcast()
            .unwrap_or_else(|error| Self::Io(Arc::new(error)))
    }
}

impl From<OutOfBounds> for Error {
    fn from(OutOfBounds { index, start, end }: OutOfBounds) -> Self {
        if index < start {
            Self::Deleted { index, start }
        } else {
            Self::PastEnd { index, end }
        }
    }
}

impl From<OpenError> for Error {
    fn from(error: OpenError) -> Self {
        match error {
            OpenError::InUse { dir } => Self::InUse { dir },
            OpenError::Damaged(damage) => Self::Corrupt(damage),
            OpenError::SegmentMissing { end, .. } => Self::Corrupt(Damage {
                segment: end,
                index: end,
                position: 0,
                what: "the segment is missing",
            }),
            OpenError::Io { ref source, .. } => Self::of_kind(source.kind(), error),
            OpenError::Options(_) => Self::of_kind(ErrorKind::InvalidInput, error),
            _ => Self::of_kind(ErrorKind::InvalidData, error),
        }
    }
}

impl From<AppendError> for Error {
    fn from(error: AppendError) -> Self {
        match error {
            AppendError::TooLarge { bytes, max } => Self::AppendTooLarge { bytes, max },
            AppendError::Poisoned(poisoned) => poisoned.into(),
            AppendError::Io { ref source, .. } => Self::of_kind(source.kind(), error),
            _ => Self::of_kind(ErrorKind::InvalidInput, error),
        }
    }
}

impl From<ReadError> for Error {
    fn from(error: ReadError) -> Self {
        match error {
            ReadError::OutOfBounds(bounds) => bounds.into(),
            ReadError::Damaged(damage) => Self::Corrupt(damage),
            ReadError::TooLarge { index, bytes, max } => Self::RecordTooLarge { index, bytes, max },
            ReadError::Io { ref source, .. } => Self::of_kind(source.kind(), error),
            ReadError::Truncated => Self::of_kind(ErrorKind::Other, error),
        }
    }
}

impl From<TruncateError> for Error {
    fn from(error: TruncateError) -> Self {
        match error {
            TruncateError::OutOfBounds(bounds) => bounds.into(),
            TruncateError::Read(error) => error.into(),
            TruncateError::Poisoned(poisoned) => poisoned.into(),
            TruncateError::StartFile { ref source }
            | TruncateError::NoRoom { ref source, .. }
            | TruncateError::Io { ref source, .. } => Self::of_kind(source.kind(), error),
            TruncateError::Sparse { .. } => Self::of_kind(ErrorKind::InvalidInput, error),
        }
    }
}

impl From<SyncError> for Error {
    fn from(error: SyncError) -> Self {
        match error {
            SyncError::Poisoned(poisoned) => poisoned.into(),
            SyncError::Io { source, .. } => Poisoned {
                during: "syncing",
                kind: source.kind(),
            }
            .into(),
        }
    }
}
