//! Decides how long a request may be silent before it is repeated: a few times as long as recent requests have taken.
//!
//! After the last write of a large request, megabytes may still be in the buffers of a slow link. So a timeout lengthens the next wait.

use crate::limits::{SILENCE_FACTOR, SILENCE_STEPS};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// For requests of one class of sizes.
#[derive(Debug)]
pub(super) struct SilenceLimit {
    longest: Duration,
    /// The longest duration of the recent requests.
    recent: Mutex<Duration>,
}

impl SilenceLimit {
    pub(super) fn up_to(longest: Duration) -> Self {
        Self {
            longest,
            recent: Mutex::default(),
        }
    }

    /// It has few values, because each needs its own connections.
    pub(super) fn current(&self) -> Duration {
        let wanted = *self.recent() * SILENCE_FACTOR;
        let step = SILENCE_STEPS.into_iter().find(|step| *step >= wanted);
        step.unwrap_or(self.longest).min(self.longest)
    }

    pub(super) fn succeeded(&self, duration: Duration) {
        let mut recent = self.recent();
        *recent = duration.max(*recent * 7 / 8);
    }

    /// A failure before the `limit` of its request says nothing about the speed.
    pub(super) fn failed(&self, duration: Duration, limit: Duration) {
        if duration >= limit {
            let mut recent = self.recent();
            *recent = (limit * 4 / 5).max(*recent);
        }
    }

    fn recent(&self) -> MutexGuard<'_, Duration> {
        self.recent.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limit_grows_with_timeouts_and_shrinks_with_quick_responses() {
        let limit = SilenceLimit::up_to(Duration::from_secs(120));
        limit.failed(Duration::ZERO, limit.current());
        let seconds = [(); 5].map(|()| {
            let current = limit.current();
            limit.failed(current, current);
            current.as_secs()
        });
        assert_eq!(seconds, [4, 10, 30, 120, 120]);
        (0..40).for_each(|_| limit.succeeded(Duration::from_millis(100)));
        assert_eq!(limit.current().as_secs(), 4);
        limit.succeeded(Duration::from_secs(8));
        assert_eq!(limit.current().as_secs(), 30);
    }
}
