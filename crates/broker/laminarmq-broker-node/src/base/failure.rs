//! Stops the broker on the first fatal error, such as a failed data directory. This cannot be undone.
//!
//! The [`FailureKind`] follows from the types in the error's chain of sources. So an error that can hold one of the disk must keep it as its
//! `source`, and a call that syncs a file must mark its error with [`FailedSync::mark`].

use tokio::sync::watch;

use laminarmq::{AppendError, FailedSync, Poisoned, RewriteError, SyncError, TruncateError};
use std::error::Error;
use std::io::{self, ErrorKind};
use std::iter::successors;
use std::sync::Arc;

#[derive(Debug, Clone)]
pub struct FailStop(Arc<watch::Sender<Option<BrokerFailure>>>);

impl Default for FailStop {
    fn default() -> Self {
        Self::new()
    }
}

impl FailStop {
    pub fn new() -> Self {
        Self(Arc::new(watch::Sender::new(None)))
    }

    /// Records a fatal error. Only the first one is kept.
    pub fn set(&self, error: &(dyn Error + 'static)) {
        self.stop(&BrokerFailure::of(error));
    }

    /// As [`Self::set`], for a failure that no error of the disk has caused.
    pub fn set_other(&self, reason: &str) {
        self.stop(&BrokerFailure::new(reason));
    }

    /// As [`Self::set`], for a failure whose kind the caller knows.
    pub fn stop(&self, cause: &BrokerFailure) {
        let first = self.0.send_if_modified(|failure| {
            let first = failure.is_none();
            if first {
                *failure = Some(cause.clone());
            }
            first
        });
        if first {
            tracing::error!(
                reason = cause.reason.as_str(),
                "fatal error, shutting down: no further requests are acknowledged; fix the cause in `reason`, then restart the broker"
            );
        }
    }

    pub fn is_set(&self) -> bool {
        self.0.borrow().is_some()
    }

    pub fn get(&self) -> Option<BrokerFailure> {
        self.0.borrow().clone()
    }

    /// Returns once there is a fatal error.
    pub async fn wait(&self) -> BrokerFailure {
        let mut receiver = self.0.subscribe();
        let failure = receiver
            .wait_for(Option::is_some)
            .await
            .expect("self holds the sender");
        failure.clone().expect("waited for it")
    }
}

/// A running broker lost its data directory (a sync failed), or one of its components stopped. It
/// acknowledges nothing from then on; the process must exit.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("the broker failed: {reason}")]
pub struct BrokerFailure {
    /// Human-readable reason.
    pub reason: String,
    /// What the operator must do before the next start depends on this.
    pub kind: FailureKind,
}

/// The cause of a [`BrokerFailure`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum FailureKind {
    /// A sync failed, so that the state of the disk is unknown.
    FailedSync {
        /// Whether it failed for lack of space.
        is_disk_full: bool,
    },
    /// A write failed for lack of space, and could not be repeated.
    FullDisk,
    /// A file of the data directory has disappeared, or another program has changed it.
    LostFile,
    /// The whole data directory has disappeared.
    LostDirectory,
    /// The node was removed from its cluster.
    Removed,
    /// The node has stopped cleanly, but its cluster has ended without a last restore point.
    IncompleteBackup,
    /// Any other cause.
    Other,
}

impl FailureKind {
    fn of(error: &(dyn Error + 'static)) -> Self {
        let kinds: Vec<_> = causes(error).filter_map(io_kind).collect();
        let is_disk_full =
            kinds.contains(&ErrorKind::StorageFull) || kinds.contains(&ErrorKind::QuotaExceeded);
        if causes(error).any(leaves_disk_unknown) {
            Self::FailedSync { is_disk_full }
        } else if kinds.contains(&ErrorKind::NotFound) {
            Self::LostFile
        } else if is_disk_full {
            Self::FullDisk
        } else {
            Self::Other
        }
    }
}

impl BrokerFailure {
    /// A failure that no error of the disk has caused.
    #[doc(hidden)]
    pub fn new(reason: impl Into<String>) -> Self {
        Self {
            reason: reason.into(),
            kind: FailureKind::Other,
        }
    }

    /// A failure whose kind follows from the error and its sources.
    #[doc(hidden)]
    pub fn of(error: &(dyn Error + 'static)) -> Self {
        Self {
            reason: error.to_string(),
            kind: FailureKind::of(error),
        }
    }

    /// Whether a sync failed, so that the state of the disk is unknown. It should be checked before the broker starts again.
    #[must_use]
    pub fn is_failed_sync(&self) -> bool {
        matches!(self.kind, FailureKind::FailedSync { .. })
    }

    /// Whether a file of the data directory has disappeared. After a shutdown, the next start repairs that or reports what is lost.
    #[must_use]
    pub fn is_lost_file(&self) -> bool {
        self.kind == FailureKind::LostFile
    }
}

/// The error and its sources, including the payloads of I/O errors, which `source` skips.
fn causes<'a>(error: &'a (dyn Error + 'static)) -> impl Iterator<Item = &'a (dyn Error + 'static)> {
    successors(Some(error), |&cause| {
        match cause.downcast_ref::<io::Error>() {
            Some(outer) => outer.get_ref().map(|inner| inner as &(dyn Error + 'static)),
            None => cause.source(),
        }
    })
}

/// Whether a sync has failed, or a log has stopped in an unknown state, which can hide a failed sync.
fn leaves_disk_unknown(cause: &(dyn Error + 'static)) -> bool {
    cause.is::<FailedSync>()
        || cause.is::<SyncError>()
        || poisoned(cause).is_some()
        || matches!(
            cause.downcast_ref::<RewriteError>(),
            Some(RewriteError::Sync { .. })
        )
        || matches!(
            cause.downcast_ref::<TruncateError>(),
            Some(TruncateError::Io { .. } | TruncateError::StartFile { .. })
        )
}

/// The errors of a log hold [`Poisoned`] transparently, so it is not among their sources.
fn poisoned(cause: &(dyn Error + 'static)) -> Option<Poisoned> {
    if let Some(AppendError::Poisoned(poisoned)) = cause.downcast_ref::<AppendError>() {
        Some(*poisoned)
    } else if let Some(SyncError::Poisoned(poisoned)) = cause.downcast_ref::<SyncError>() {
        Some(*poisoned)
    } else if let Some(TruncateError::Poisoned(poisoned)) = cause.downcast_ref::<TruncateError>() {
        Some(*poisoned)
    } else if let Some(RewriteError::Poisoned(poisoned)) = cause.downcast_ref::<RewriteError>() {
        Some(*poisoned)
    } else {
        cause.downcast_ref::<Poisoned>().copied()
    }
}

fn io_kind(cause: &(dyn Error + 'static)) -> Option<ErrorKind> {
    match cause.downcast_ref::<io::Error>() {
        Some(error) => Some(error.kind()),
        None => poisoned(cause).map(|poisoned| poisoned.kind),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::data_dir::DataDirError;
    use laminarmq_replica::{Fatal, OpenError, StateError, StateWriteError};
    use laminarmq_shard::ShardFailure;
    use laminarmq_types::ids::METADATA_GROUP;
    use std::path::Path;

    /// What a shard reports after a sync has failed with `kind`.
    fn failed_syncs_of_replicas(kind: ErrorKind) -> Vec<Fatal> {
        let segment = 0;
        let source = || io::Error::from(kind);
        let during = "syncing";
        let poisoned = Poisoned { during, kind };
        vec![
            Fatal::Sync(poisoned),
            Fatal::Append(poisoned.into()),
            Fatal::Truncate(poisoned.into()),
            Fatal::Truncate(TruncateError::Io {
                segment,
                source: source(),
            }),
            Fatal::Truncate(TruncateError::StartFile { source: source() }),
            Fatal::Repair(poisoned.into()),
            Fatal::Repair(RewriteError::Sync {
                segment,
                source: source(),
            }),
            Fatal::State(StateWriteError::new(during, FailedSync::mark(source()))),
            Fatal::Reopen(OpenError::Sync(poisoned.into())),
            Fatal::Reopen(OpenError::Sync(SyncError::Io {
                segment,
                source: source(),
            })),
            Fatal::Reopen(OpenError::Skip(poisoned.into())),
            Fatal::Reopen(OpenError::Seal(poisoned.into())),
        ]
    }

    /// What a start, a shutdown and the threads of the disk report after a sync has failed with `kind`.
    fn other_failed_syncs(kind: ErrorKind) -> Vec<Box<dyn Error>> {
        let marked = || FailedSync::mark(kind.into());
        let of_state = || StateWriteError::new("syncing", marked());
        let of_data_dir = |source| DataDirError::io("write", Path::new("/data"), source);
        let of_log = SyncError::Io {
            segment: 0,
            source: kind.into(),
        };
        vec![
            Box::new(ShardFailure::Close(METADATA_GROUP, of_log)),
            Box::new(of_state()),
            Box::new(StateError::Write(of_state())),
            Box::new(io::Error::other(marked())),
            Box::new(of_data_dir(marked())),
            Box::new(of_data_dir(io::Error::other(of_state()))),
            Box::new(laminarmq::OpenError::Io {
                what: "open".to_owned(),
                source: marked(),
            }),
        ]
    }

    #[test]
    fn failed_sync_is_recognized_in_each_error_that_holds_it() {
        for (kind, is_disk_full) in [
            (ErrorKind::Other, false),
            (ErrorKind::NotFound, false),
            (ErrorKind::StorageFull, true),
            (ErrorKind::QuotaExceeded, true),
        ] {
            let mut errors = other_failed_syncs(kind);
            for fatal in failed_syncs_of_replicas(kind) {
                errors.push(Box::new(ShardFailure::Replica(METADATA_GROUP, fatal)));
            }
            for error in errors {
                let expected = FailureKind::FailedSync { is_disk_full };
                assert_eq!(FailureKind::of(&*error), expected, "{error:?}");
            }
        }
    }

    #[test]
    fn failed_write_is_no_failed_sync_whatever_its_message() {
        for (kind, expected) in [
            (ErrorKind::Other, FailureKind::Other),
            (ErrorKind::NotFound, FailureKind::LostFile),
            (ErrorKind::StorageFull, FailureKind::FullDisk),
        ] {
            let source = || io::Error::new(kind, "topics/cannot sync the log stopped");
            for fatal in [
                Fatal::Append(AppendError::Io {
                    segment: 0,
                    source: source(),
                }),
                Fatal::State(StateWriteError::new("appending", source())),
            ] {
                assert_eq!(FailureKind::of(&fatal), expected, "{fatal}");
            }
        }
    }
}
