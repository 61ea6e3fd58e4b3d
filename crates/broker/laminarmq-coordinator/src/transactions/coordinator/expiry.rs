//! Removes the transactional ids that have expired, and evicts others when their memory is nearly full.
//!
//! Only ids with at most one transaction are evicted, the oldest first: Flink takes a new one for each checkpoint. An id stays while
//! a partition has not confirmed its marker.

use super::Coordinator;
use crate::transactions::command::Change;
use crate::transactions::state::{ID_BYTES_MAX, id_bytes};
use laminarmq_types::limits::{
    GROUP_EXPIRY_INTERVAL, GROUP_QUEUED_MAX, TRANSACTIONAL_ID_EVICTION_AGE,
};
use laminarmq_types::time::Now;
use laminarmq_types::transactions::TransactionError;
use std::sync::Arc;
use std::time::Duration;

/// Maximum number of ids that are removed at a time, so that their commands leave room for requests.
const REMOVED_MAX: usize = GROUP_QUEUED_MAX / 2;
/// The time between two checks while ids wait for their removal, or the memory is nearly full.
const BUSY_INTERVAL: Duration = Duration::from_secs(2);

/// A clock that may be wrong does not lengthen it.
fn time_since(then_ms: i64, now: Now) -> Duration {
    Duration::from_millis(u64::try_from(now.expiry_ms.saturating_sub(then_ms)).unwrap_or(0))
}

impl<R> Coordinator<R> {
    /// Whether this coordinator rejects new ids, and can remove none.
    pub fn is_full(&self) -> bool {
        self.check_active().is_ok()
            && self.is_exhausted
            && self.state.bytes() + ID_BYTES_MAX > self.config.state_bytes
    }

    /// The bytes to evict. An eighth of the memory is kept free for the ids that arrive between two checks.
    fn excess(&self) -> u64 {
        self.state
            .bytes()
            .saturating_sub(self.config.state_bytes / 8 * 7)
    }

    pub(super) fn expiry_interval(&self) -> Duration {
        match self.excess() {
            0 => self
                .config
                .id_expiry
                .clamp(BUSY_INTERVAL, GROUP_EXPIRY_INTERVAL),
            _ => BUSY_INTERVAL,
        }
    }

    /// Returns the error for a new id that does not fit. Its client retries if other ids are being removed.
    pub(super) fn make_room(&mut self, now: Now) -> TransactionError {
        if self.expiry_due <= now.mono || !self.is_exhausted && self.host.is_quiet() {
            self.expire(now);
        }
        if self.is_exhausted {
            TransactionError::TooManyIds
        } else {
            TransactionError::Concurrent
        }
    }

    pub(super) fn expire(&mut self, now: Now) {
        let removed = self.removable(now);
        let foreign = self.state.foreign().iter();
        let foreign =
            foreign.filter(|(_, it)| time_since(it.stored_ms, now) >= self.config.id_expiry);
        let foreign = foreign.map(|(id, _)| id.to_string());
        let foreign = Vec::from_iter(foreign.take(REMOVED_MAX - removed.len()));
        let wait = if removed.len() + foreign.len() == REMOVED_MAX {
            BUSY_INTERVAL
        } else {
            self.expiry_interval()
        };
        self.expiry_due = now.mono.saturating_add(wait);
        self.is_exhausted = removed.is_empty() && self.excess() > 0;
        for id in removed {
            self.host.propose(Change::Remove { id: id.to_string() });
            self.activities.entry(id).or_default().is_writing = true;
        }
        for id in foreign {
            self.host.propose(Change::RemoveForeign { id });
        }
    }

    fn removable(&self, now: Now) -> Vec<Arc<str>> {
        let mut excess = self.excess();
        let expiry = self.config.id_expiry;
        let mut candidates = Vec::new();
        for (id, stored) in self.state.all() {
            let idle = time_since(stored.record.updated_ms, now);
            let is_evictable =
                excess > 0 && stored.record.number <= 1 && idle >= TRANSACTIONAL_ID_EVICTION_AGE;
            if (idle >= expiry || is_evictable) && !self.activities.contains_key(id) {
                candidates.push((idle, id));
            }
        }
        candidates.sort_unstable();
        let mut removed = Vec::new();
        for (idle, id) in candidates.into_iter().rev().take(REMOVED_MAX) {
            if idle < expiry && excess == 0 {
                break;
            }
            excess = excess.saturating_sub(id_bytes(id));
            removed.push(Arc::clone(id));
        }
        removed
    }
}
