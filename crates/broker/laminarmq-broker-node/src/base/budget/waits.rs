//! Measures how long requests wait for a resource of the node. A request that does not wait costs nothing.

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::pin::pin;
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;
use tokio::time::Instant;

/// Health fails once a request has waited this long. It is the default request timeout of Kafka's clients.
pub const WAIT_HEALTHY_MAX: Duration = Duration::from_secs(30);

/// Time for which such a wait is still reported after its end. Clients that time out and retry begin a new wait each time.
const LONG_WAIT_REPORTED_FOR: Duration = WAIT_HEALTHY_MAX;

/// The requests that wait for one resource.
#[derive(Debug, Default)]
pub struct Waits(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    /// The start of each wait, by ascending numbers.
    pending: BTreeMap<u64, Instant>,
    next_number: u64,
    /// The start and the end of the last wait that was too long.
    last_long: Option<(Instant, Instant)>,
}

struct Wait<'a> {
    waits: &'a Waits,
    number: u64,
}

impl Waits {
    /// Counts the time for which a future is pending as a wait.
    pub async fn during<F: Future>(&self, future: F) -> F::Output {
        while_pending(future, || self.begin()).await
    }

    /// The age of the oldest wait, or the length of a long one that has just ended.
    pub fn longest(&self) -> Duration {
        let state = self.lock();
        let oldest = state.pending.first_key_value();
        let pending = oldest.map(|(_, start)| start.elapsed());
        let ended = state
            .last_long
            .filter(|(_, end)| end.elapsed() < LONG_WAIT_REPORTED_FOR)
            .map(|(start, end)| end - start);
        pending.max(ended).unwrap_or_default()
    }

    fn begin(&self) -> Wait<'_> {
        let mut state = self.lock();
        let number = state.next_number;
        state.next_number += 1;
        state.pending.insert(number, Instant::now());
        Wait {
            waits: self,
            number,
        }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().expect("no holder panics")
    }
}

impl Drop for Wait<'_> {
    fn drop(&mut self) {
        let mut state = self.waits.lock();
        let start = state.pending.remove(&self.number);
        if let Some(start) = start.filter(|start| start.elapsed() >= WAIT_HEALTHY_MAX) {
            state.last_long = Some((start, Instant::now()));
        }
    }
}

/// Runs a future. If it is not ready at once, keeps the result of `guard` until it is.
pub(super) async fn while_pending<F: Future, G>(future: F, guard: impl Fn() -> G) -> F::Output {
    let mut future = pin!(future);
    let mut kept = None;
    poll_fn(|task| {
        let polled = future.as_mut().poll(task);
        if polled.is_pending() {
            kept.get_or_insert_with(&guard);
        }
        polled
    })
    .await
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::env::pause;

    #[tokio::test(start_paused = true)]
    async fn only_a_long_wait_is_reported_after_its_end() {
        let waits = Waits::default();
        let second = Duration::from_secs(1);
        let looking = async {
            pause(second).await;
            waits.longest()
        };
        let ((), seen) = tokio::join!(waits.during(pause(2 * second)), looking);
        assert_eq!(seen, second);
        assert_eq!(waits.longest(), Duration::ZERO);

        waits.during(pause(WAIT_HEALTHY_MAX)).await;
        assert_eq!(waits.longest(), WAIT_HEALTHY_MAX);
        pause(LONG_WAIT_REPORTED_FOR).await;
        assert_eq!(waits.longest(), Duration::ZERO);
    }
}
