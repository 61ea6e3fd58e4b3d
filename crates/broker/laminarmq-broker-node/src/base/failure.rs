//! Stops the broker on the first fatal error, such as a failed data directory. This cannot be undone.

use tokio::sync::watch;

use std::sync::Arc;

/// Follows the path of a file in the reason of a failure.
pub(crate) const LOST_FILE: &str = "was removed, replaced or changed by another program";
/// Follows the path of the data directory.
pub(crate) const LOST_DIRECTORY: &str =
    "is no longer the data directory of this node: it was removed, moved or emptied";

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
        let first = self.0.send_if_modified(|failure| {
            let first = failure.is_none();
            if first {
                *failure = Some(BrokerFailure {
                    reason: reason.to_owned(),
                });
            }
            first
        });
        if first {
            tracing::error!(
                reason,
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
}

impl BrokerFailure {
    /// Whether a sync failed, so that the state of the disk is unknown. It should be checked before the broker starts again.
    #[must_use]
    pub fn is_failed_sync(&self) -> bool {
        names_failed_sync(&self.reason)
    }

    /// Whether a file of the data directory has disappeared. After a shutdown, the next start repairs that or reports what is lost.
    #[must_use]
    pub fn is_lost_file(&self) -> bool {
        let not_found = format!("(os error {})", rustix::io::Errno::NOENT.raw_os_error());
        let is_named = self.reason.contains(LOST_FILE) || self.reason.contains(&not_found);
        is_named && !self.is_failed_sync()
    }

    /// Whether the whole data directory has disappeared. The next start would create a new one.
    #[must_use]
    pub fn is_lost_directory(&self) -> bool {
        self.reason.contains(LOST_DIRECTORY)
    }
}

/// Whether an error message is that of a failed sync, or of a log that stopped in an unknown state, which can hide one. Failures
/// cross the threads and crates as text; the test below ties these phrases to the errors.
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
