//! Decides whether a worker continues after a failed request for jobs, and reports an outage once.

use std::time::Duration;

use laminarmq_control::queues::QueueError;
use laminarmq_text::output::{self, Harmless, human};

use crate::queues::client::Retries;
use crate::queues::target::Queue;

/// A shorter outage is a change of leader, or a connection that was closed while it was idle.
const REPORTED_AFTER: Duration = Duration::from_secs(2);
/// Refusals that end a worker. Fewer may come from a node that has just started, and does not know the queue or the user yet.
const REFUSALS_MAX: u32 = 8;

/// The failed requests since the last successful one.
pub(super) struct Outage {
    retries: Retries,
    refusals: u32,
    is_reported: bool,
}

impl Outage {
    pub(super) fn begin() -> Self {
        Self {
            retries: Retries::begin(),
            refusals: 0,
            is_reported: false,
        }
    }

    /// Waits before the next request. Returns the error if the worker has to end.
    pub(super) async fn endure(
        &mut self,
        queue: &Queue,
        error: QueueError,
    ) -> Result<(), QueueError> {
        let name = &queue.name;
        match error {
            // A job that is too large for a response. The broker has released it.
            QueueError::Invalid(_) => {
                output::warn(Harmless::Retried, format_args!("queue `{name}`: {error}"));
            }
            QueueError::Unavailable(_) | QueueError::Unconfirmed(_) | QueueError::Full(_) => {
                if !self.is_reported && self.retries.elapsed() >= REPORTED_AFTER {
                    self.is_reported = true;
                    output::warn(
                        Harmless::Retried,
                        format_args!("waiting for queue `{name}`: {error}"),
                    );
                }
            }
            _ => {
                self.refusals += 1;
                if self.refusals == REFUSALS_MAX {
                    return Err(error);
                }
                queue.client.change_node();
            }
        }
        self.retries.pause().await;
        Ok(())
    }

    pub(super) fn end(self, queue: &Queue) {
        if self.is_reported {
            let time = human::elapsed(self.retries.elapsed().as_secs());
            output::note(format_args!(
                "queue `{}` is available again after {time}",
                queue.name
            ));
        }
    }
}
