//! The jobs that the client of a connection works on. It sends nothing meanwhile, but it is not idle.
//!
//! The count is too high if an outcome has failed or has come over another connection. So it counts only until the last lock or lease ends.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::time::Instant;

#[derive(Debug, Default)]
pub struct HeldJobs(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    count: u64,
    /// The end of the last lock or lease.
    until: Option<Instant>,
}

impl HeldJobs {
    pub fn record_delivery(&self, count: u64, duration: Duration) {
        if count > 0 {
            let mut state = self.state();
            state.count = state.count.saturating_add(count);
            state.until = state.until.max(Some(Instant::now() + duration));
        }
    }

    /// The job may have been delivered over another connection.
    pub fn record_extension(&self, duration: Duration) {
        let mut state = self.state();
        state.count = state.count.max(1);
        state.until = state.until.max(Some(Instant::now() + duration));
    }

    pub fn record_outcomes(&self, count: u64) {
        let mut state = self.state();
        state.count = state.count.saturating_sub(count);
        if state.count == 0 {
            state.until = None;
        }
    }

    pub fn any(&self) -> bool {
        let until = self.state().until;
        until.is_some_and(|until| Instant::now() < until)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
