//! Errors of a segmented log, and their conversion from errors of the engine.

use std::error::Error;
use std::fmt::{self, Debug, Display};

use super::files::Aside;
use super::index::IndexError;
use super::segment::SegmentError;
use crate::common::cache::Cache;
use crate::common::serde_compat::SerializationProvider;
use crate::common::stream::StreamUnexpectedLength;
use crate::error::{AppendError, OpenError, SyncError, TruncateError};
use crate::storage::Storage;

/// Errors of a segmented log. `SE` is the error type of the storage, `SDE` of the serialisation, `CE` of the
/// cache.
#[derive(Debug)]
pub enum SegmentedLogError<SE, SDE, CE> {
    /// The storage failed.
    StorageError(SE),
    /// An operation on a segment failed.
    SegmentError(SegmentError<SE, SDE>),
    /// The cache failed. [`NoOpCache`](crate::common::cache::NoOpCache) rejects every entry: use it only if the
    /// indexes of all read segments are cached.
    CacheError(CE),
    /// Never returned: a configuration that needs a cache always has one.
    CacheNotFound,
    /// The stored log begins below `initial_index`.
    BaseIndexLesserThanInitialIndex,
    /// The log stopped because a flush or a repair failed, so the state of the storage is unknown. Close the log,
    /// check the storage, and open the log again.
    WriteSegmentLost,
    /// The log has no record with that index.
    IndexOutOfBounds,
    /// A segment between two others is missing.
    IndexGapEncountered,
    /// The stored log cannot be opened: a durable part is corrupt, or the format is not supported.
    Unreadable(OpenError),
}

/// [`SegmentedLogError`] of a storage, a serialisation and a cache.
pub type LogError<S, SERP, C> = SegmentedLogError<
    <S as Storage>::Error,
    <SERP as SerializationProvider>::Error,
    <C as Cache<usize, ()>>::Error,
>;

impl<SE: Display, SDE: Display, CE: Debug> Display for SegmentedLogError<SE, SDE, CE> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = match self {
            Self::StorageError(error) => return Display::fmt(error, f),
            Self::SegmentError(error) => return Display::fmt(error, f),
            Self::CacheError(error) => return write!(f, "index cache: {error:?}"),
            Self::Unreadable(error) => return Display::fmt(error, f),
            Self::CacheNotFound => "there is no index cache",
            Self::BaseIndexLesserThanInitialIndex => {
                "the stored log begins below initial_index; lower initial_index"
            }
            Self::WriteSegmentLost => {
                "the log stopped after a failure; close it, check the storage, and open it again"
            }
            Self::IndexOutOfBounds => "the log has no record with this index",
            Self::IndexGapEncountered => {
                "a segment between two others is missing; restore it from a backup"
            }
        };
        f.write_str(text)
    }
}

impl<SE: Error, SDE: Error, CE: Debug> Error for SegmentedLogError<SE, SDE, CE> {}

impl<SE, SDE, CE> From<SegmentError<SE, SDE>> for SegmentedLogError<SE, SDE, CE> {
    fn from(error: SegmentError<SE, SDE>) -> Self {
        Self::SegmentError(error)
    }
}

impl<SE, SDE, CE> SegmentedLogError<SE, SDE, CE> {
    pub(super) fn of_open(error: OpenError, aside: &Aside<SE>) -> Self {
        match error {
            OpenError::BelowInitialIndex { .. } => Self::BaseIndexLesserThanInitialIndex,
            OpenError::SegmentMissing { .. } => Self::IndexGapEncountered,
            OpenError::Io { .. } => match aside.take() {
                Some(failure) => Self::StorageError(failure),
                None => Self::Unreadable(error),
            },
            error => Self::Unreadable(error),
        }
    }

    pub(super) fn of_sync(error: &SyncError, aside: &Aside<SE>) -> Self {
        match error {
            SyncError::Io { .. } => Self::of_storage(error, aside),
            SyncError::Poisoned(_) => Self::WriteSegmentLost,
        }
    }

    pub(super) fn of_truncate(error: TruncateError, aside: &Aside<SE>) -> Self {
        match error {
            TruncateError::OutOfBounds(_) => Self::IndexOutOfBounds,
            TruncateError::Read(error) => Self::SegmentError(SegmentError::of_index(error, aside)),
            TruncateError::StartFile { .. }
            | TruncateError::NoRoom { .. }
            | TruncateError::Sparse { .. }
            | TruncateError::Io { .. } => Self::of_storage(&error, aside),
            TruncateError::Poisoned(_) => Self::WriteSegmentLost,
        }
    }

    /// Returns the reason of a failed storage operation.
    pub(super) fn of_storage(error: &dyn Display, aside: &Aside<SE>) -> Self {
        match aside.take() {
            Some(error) => Self::StorageError(error),
            None => {
                tracing::error!(%error, "a number does not fit into the types of the log");
                Self::WriteSegmentLost
            }
        }
    }

    /// Error for an index that the log's index type cannot represent.
    pub(super) fn index_type() -> Self {
        Self::SegmentError(SegmentError::IndexError(IndexError::IncompatibleIdxType))
    }
}

impl<SE: From<StreamUnexpectedLength>, SDE, CE> SegmentedLogError<SE, SDE, CE> {
    pub(super) fn of_append(error: AppendError, aside: &Aside<SE>) -> Self {
        // A log that has stopped reports that from the next call on; this call reports the reason.
        match SegmentError::of_append(error, aside) {
            Some(error) => Self::SegmentError(error),
            None => match aside.take() {
                Some(error) => Self::StorageError(error),
                None => Self::WriteSegmentLost,
            },
        }
    }
}
