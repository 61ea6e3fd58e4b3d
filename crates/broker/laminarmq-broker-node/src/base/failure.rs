//! Stops the broker on the first fatal error, such as a failed data directory. This cannot be undone.

use tokio::sync::watch;

use rustix::io::Errno;
use std::io::ErrorKind;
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

    /// Records a fatal error. Only the first reason is kept.
    pub fn set(&self, reason: &str) {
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
    /// Any other cause.
    Other,
}

impl FailureKind {
    /// Errors of the disk cross threads and crates as text. It has the system's error number, or the kind of the error if a log has
    /// returned it again later.
    fn of_message(message: &str) -> Self {
        let has_errno =
            |errno: Errno| message.contains(&format!("(os error {})", errno.raw_os_error()));
        let has_kind = |kind: ErrorKind| message.contains(&format!("({kind})"));
        let is_disk_full = [Errno::NOSPC, Errno::DQUOT].into_iter().any(has_errno)
            || [ErrorKind::StorageFull, ErrorKind::QuotaExceeded]
                .into_iter()
                .any(has_kind);
        if names_failed_sync(message) {
            Self::FailedSync { is_disk_full }
        } else if has_errno(Errno::NOENT) {
            Self::LostFile
        } else if is_disk_full {
            Self::FullDisk
        } else {
            Self::Other
        }
    }
}

impl BrokerFailure {
    /// A failure with the message of any error, from which its kind follows.
    #[doc(hidden)]
    pub fn new(reason: impl Into<String>) -> Self {
        let reason = reason.into();
        let kind = FailureKind::of_message(&reason);
        Self { reason, kind }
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

    /// Whether the whole data directory has disappeared. The next start would create a new one.
    #[must_use]
    pub fn is_lost_directory(&self) -> bool {
        self.kind == FailureKind::LostDirectory
    }
}

/// Whether an error message is that of a failed sync, or of a log that stopped in an unknown state, which can hide one. The test
/// below ties these phrases to the errors.
pub fn names_failed_sync(message: &str) -> bool {
    const PHRASES: [&str; 6] = [
        "cannot sync ",
        "the log stopped",
        "raft-state: syncing ",
        "journal: syncing ",
        "an earlier sync of this file failed",
        "cannot store the new start of the log",
    ];
    PHRASES.iter().any(|it| message.contains(it))
}

#[cfg(test)]
mod tests {
    use super::*;
    use laminarmq::{AppendError, Poisoned, RewriteError, SyncError, TruncateError};
    use laminarmq_replica::{Fatal, StateWriteError};
    use std::io::{self, ErrorKind};

    #[test]
    fn only_errors_of_syncs_count_as_failed_syncs() {
        let (segment, source) = (0, || io::Error::from(ErrorKind::Other));
        let poisoned = Poisoned {
            during: "syncing",
            kind: ErrorKind::StorageFull,
        };
        let state = |action| Fatal::State(StateWriteError::new(action, source())).to_string();
        for reason in [
            Fatal::Sync(poisoned).to_string(),
            Fatal::Append(poisoned.into()).to_string(),
            state("syncing"),
            state("syncing the directory"),
            SyncError::Io {
                segment,
                source: source(),
            }
            .to_string(),
            RewriteError::Sync {
                segment,
                source: source(),
            }
            .to_string(),
            TruncateError::Io {
                segment,
                source: source(),
            }
            .to_string(),
            TruncateError::StartFile { source: source() }.to_string(),
        ] {
            assert!(names_failed_sync(&reason), "{reason}");
        }
        for reason in [
            AppendError::Io {
                segment,
                source: source(),
            }
            .to_string(),
            state("appending"),
            "the task `ticks` panicked: a sync makes everything durable".to_owned(),
            "cannot open topics/sync-0".to_owned(),
        ] {
            assert!(!names_failed_sync(&reason), "{reason}");
        }
    }
}
