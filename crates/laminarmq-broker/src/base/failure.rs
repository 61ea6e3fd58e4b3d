//! Stops the broker on the first fatal error, such as a failed data directory. This cannot be undone.

use tokio::sync::watch;

use std::sync::Arc;

#[derive(Debug, Clone)]
pub(crate) struct FailStop(Arc<watch::Sender<Option<BrokerFailure>>>);

impl FailStop {
    pub(crate) fn new() -> Self {
        Self(Arc::new(watch::Sender::new(None)))
    }

    /// Records a fatal error. Only the first reason is kept.
    pub(crate) fn set(&self, reason: &str) {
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

    pub(crate) fn is_set(&self) -> bool {
        self.0.borrow().is_some()
    }

    pub(crate) fn get(&self) -> Option<BrokerFailure> {
        self.0.borrow().clone()
    }

    /// Returns once there is a fatal error.
    pub(crate) async fn wait(&self) -> BrokerFailure {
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
