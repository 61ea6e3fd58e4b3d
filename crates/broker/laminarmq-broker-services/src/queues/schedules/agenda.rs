//! The time at which each schedule of a queue must be looked at next. An idle schedule costs nothing else.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Before any due time.
pub(super) const AT_ONCE: i64 = i64::MIN;

/// Times are milliseconds since the Unix epoch.
#[derive(Default)]
pub(super) struct Agenda {
    times: BTreeMap<Arc<str>, i64>,
    by_time: BTreeSet<(i64, Arc<str>)>,
}

impl Agenda {
    /// `None` removes the schedule.
    pub(super) fn set(&mut self, name: &Arc<str>, time_ms: Option<i64>) {
        if let Some(former_ms) = self.times.remove(name) {
            self.by_time.remove(&(former_ms, Arc::clone(name)));
        }
        if let Some(time_ms) = time_ms {
            self.times.insert(Arc::clone(name), time_ms);
            self.by_time.insert((time_ms, Arc::clone(name)));
        }
    }

    pub(super) fn first_ms(&self) -> Option<i64> {
        self.by_time.first().map(|(time_ms, _)| *time_ms)
    }

    pub(super) fn due(&self, now_ms: i64) -> impl Iterator<Item = &Arc<str>> {
        let all = self.by_time.iter();
        all.map_while(move |(time_ms, name)| (*time_ms <= now_ms).then_some(name))
    }
}
