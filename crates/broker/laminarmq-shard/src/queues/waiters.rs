//! The workers that wait for jobs of one group. A job wakes one of them, not all.

use super::request::Waiter;
use crate::queues::limits::{WAITERS_MAX, WAKE_TIMEOUT};
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

/// Wakes its waiter when it is dropped, so that none is forgotten.
struct Registration {
    waiter: Arc<dyn Waiter>,
    jobs_wanted: usize,
}

impl Drop for Registration {
    fn drop(&mut self) {
        self.waiter.wake();
    }
}

#[derive(Default)]
pub(super) struct Waiters {
    waiting: VecDeque<Registration>,
    /// The number of jobs for which workers were woken that have not come yet.
    expected: usize,
    /// The steady time from which on they are no longer expected.
    expected_until: Duration,
}

impl Waiters {
    pub(super) fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    pub(super) fn has_present_worker(&self) -> bool {
        self.waiting.iter().any(|it| it.waiter.is_waiting())
    }

    pub(super) fn add(&mut self, waiter: Arc<dyn Waiter>, jobs_wanted: usize) {
        if self.waiting.len() >= WAITERS_MAX {
            self.waiting.pop_front();
        }
        self.waiting.push_back(Registration {
            waiter,
            jobs_wanted,
        });
    }

    /// A worker has asked for so many jobs.
    pub(super) fn arrived(&mut self, jobs_wanted: usize) {
        self.expected = self.expected.saturating_sub(jobs_wanted);
    }

    /// Wakes enough workers for the available jobs. Returns when to do so again, in case they do not come.
    pub(super) fn wake(&mut self, available: usize, now: Duration) -> Option<Duration> {
        if available == 0 || now >= self.expected_until {
            self.expected = 0;
        }
        if self.expected == 0 {
            self.expected_until = now + WAKE_TIMEOUT;
        }
        while self.expected < available {
            let woken = self.waiting.pop_front()?;
            if woken.waiter.is_waiting() {
                self.expected = self.expected.saturating_add(woken.jobs_wanted);
            }
        }
        (available > 0 && !self.is_empty()).then_some(self.expected_until)
    }

    /// Drops the workers that have left.
    pub(super) fn prune(&mut self) {
        self.waiting.retain(|it| it.waiter.is_waiting());
    }
}
