//! What all changes of the metadata have in common: a limit on their size, and on the time that the caller waits.

use laminarmq_broker_node::limits::TOPICS_PER_CHANGE_MAX;
use laminarmq_types::ShardError;
use std::time::Duration;
use tokio::time::timeout;

/// Why a change has no result for any of its parts.
#[derive(Debug, Clone, thiserror::Error)]
pub enum ChangeError {
    #[error("{count} {what} in one request, the maximum is {TOPICS_PER_CHANGE_MAX}")]
    TooMany { count: usize, what: &'static str },
    /// The change may still take effect; the text says which.
    #[error("timed out; {0}")]
    TimedOut(&'static str),
    #[error(transparent)]
    Refused(#[from] ShardError),
}

impl ChangeError {
    /// `what` is the plural of what is counted.
    pub fn check_count(count: usize, what: &'static str) -> Result<(), Self> {
        if count > TOPICS_PER_CHANGE_MAX {
            Err(Self::TooMany { count, what })
        } else {
            Ok(())
        }
    }
}

/// One result for each part of a change, in the order of the request.
pub(super) type Changed<T, E> = Result<Vec<Result<T, E>>, ChangeError>;

/// Waits for the controller at most this long. `ongoing` says what continues afterwards.
pub(super) async fn within<T>(
    wait: Duration,
    ongoing: &'static str,
    change: impl Future<Output = T>,
) -> Result<T, ChangeError> {
    let result = timeout(wait, change).await;
    result.map_err(|_| ChangeError::TimedOut(ongoing))
}
