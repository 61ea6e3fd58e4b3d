//! Keeps the decompressed records that share groups will need next, for [`Excerpts`](super::Excerpts).

use laminarmq_broker_node::base::budget::Reservation;
use laminarmq_coordinator::groups::OffsetKey;
use laminarmq_kafka::batch::{BatchHeader, Unpacked};
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// A window ends after this time even if it is in use, so that no response waits longer for its memory.
pub(super) const WINDOW_AGE_MAX: Duration = Duration::from_secs(10);
/// One for new jobs, and one for retries and dead letters.
const WINDOWS_PER_READER: usize = 2;

/// A partition and a share group.
pub(super) type Reader = (OffsetKey, Arc<str>);

/// The windows of a node. For each reader, the one that was used last is at the end.
#[derive(Debug, Default)]
pub(super) struct Windows(Mutex<BTreeMap<Reader, Vec<Arc<Window>>>>);

#[derive(Debug)]
pub(super) struct Window {
    pub(super) records: Unpacked,
    pub(super) memory: Reservation,
    /// By the monotonic clock.
    pub(super) created: Duration,
}

impl Windows {
    pub(super) fn expire(&self, now: Duration) {
        self.lock().retain(|_, windows| {
            windows.retain(|window| now < window.created + WINDOW_AGE_MAX);
            !windows.is_empty()
        });
    }

    /// Returns a window with all of these offsets. Those that the reader leaves behind with this request are removed.
    pub(super) fn find(
        &self,
        reader: &Reader,
        header: &BatchHeader,
        span: &Range<i64>,
    ) -> Option<Arc<Window>> {
        let mut all = self.lock();
        let windows = all.get_mut(reader)?;
        let mut found = None;
        windows.retain(|window| {
            let offsets = window.records.offsets();
            let has_start = window.records.header() == header && offsets.contains(&span.start);
            if has_start && span.end <= offsets.end {
                found = Some(Arc::clone(window));
            }
            !has_start
        });
        let unfinished = |window: &Arc<Window>| span.end < window.records.offsets().end;
        windows.extend(found.clone().filter(unfinished));
        found
    }

    pub(super) fn add(&self, reader: &Reader, window: Window) {
        let mut all = self.lock();
        let windows = all.entry(reader.clone()).or_default();
        if windows.len() == WINDOWS_PER_READER {
            windows.remove(0);
        }
        windows.push(Arc::new(window));
    }

    pub(super) fn bytes(&self) -> usize {
        let all = self.lock();
        let windows = all.values().flatten();
        windows.map(|window| window.memory.bytes()).sum()
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<Reader, Vec<Arc<Window>>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
