//! A reusable timeout, which avoids registering a timer for each wait.
//!
//! Most waits of a connection end long before their timeout. The timer therefore stays armed for the earliest deadline
//! it was given. When it fires, it is armed again for the deadline of the current wait, unless that has passed.

use std::future::{Future, poll_fn};
use std::pin::{Pin, pin};
use std::task::Poll;
use std::time::Duration;
use tokio::task::unconstrained;
use tokio::time::{Instant, Sleep, sleep_until};

/// Used for timeouts that exceed the range of the clock.
const FAR: Duration = Duration::from_secs(30 * 365 * 24 * 3600);

/// The wait timed out.
#[derive(Debug, PartialEq, Eq)]
pub struct Elapsed;

/// See the module's documentation. The timer is created by the first wait that does not complete immediately.
#[derive(Debug, Default)]
pub struct Timer(Option<Pin<Box<Sleep>>>);

impl Timer {
    /// Waits for a future, for at most `limit`.
    pub async fn limit<F: Future>(
        &mut self,
        limit: Duration,
        future: F,
    ) -> Result<F::Output, Elapsed> {
        let mut future = pin!(future);
        let mut until = None;
        poll_fn(|task| {
            if let Poll::Ready(done) = future.as_mut().poll(task) {
                return Poll::Ready(Ok(done));
            }
            let until = *until.get_or_insert_with(|| after(limit));
            let sleep = self.0.get_or_insert_with(|| Box::pin(sleep_until(until)));
            if sleep.deadline() > until {
                sleep.as_mut().reset(until);
            }
            // Not limited by the task's cooperative budget: otherwise a client that keeps the task busy never times out.
            while pin!(unconstrained(sleep.as_mut())).poll(task).is_ready() {
                if sleep.deadline() >= until {
                    return Poll::Ready(Err(Elapsed));
                }
                sleep.as_mut().reset(until);
            }
            Poll::Pending
        })
        .await
    }
}

fn after(limit: Duration) -> Instant {
    let now = Instant::now();
    now.checked_add(limit).unwrap_or(now + FAR)
}

#[cfg(test)]
mod tests;
