//! Decides when the segments of a stream are rolled and deleted.

use std::collections::BTreeMap;
use std::time::Duration;

use super::files::Files;
use super::limits::{
    QUEUE_SEGMENT_BYTES_LEAST, SEGMENT_BYTES_FIRST, SEGMENT_BYTES_LEAST, SEGMENT_BYTES_MAX,
};
use super::registry::Registry;
use super::reserve;
use crate::env::{LogEnv, poll_ready};
use crate::limits::{RECLAIMED_BYTES_MIN, RETENTION_PARTS};
use crate::retention::{Policy, Protection};

/// The settings of the builder with these names.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Retention {
    pub(super) policy: Policy,
    pub(super) keeps_unconsumed: bool,
    pub(super) max_unconsumed_bytes: Option<u64>,
    pub(super) segment_bytes: Option<u64>,
}

pub(super) struct Retainer {
    settings: Retention,
    /// The size at which the write segment is rolled.
    segment_bytes: u64,
    /// The free bytes of the disk when a request has found no space, until retention has responded.
    shortage: Option<u64>,
    has_failed: bool,
    /// By the base index of a segment: the uptime at the last append of this process.
    appended_at: BTreeMap<u64, Duration>,
}

impl Retainer {
    pub(super) fn new(settings: Retention) -> Self {
        Self {
            settings,
            segment_bytes: SEGMENT_BYTES_MAX,
            shortage: None,
            has_failed: false,
            appended_at: BTreeMap::new(),
        }
    }

    pub(super) fn segment_bytes(&self) -> u64 {
        self.segment_bytes
    }

    pub(super) fn ran_out_of_room(&mut self, free_bytes: u64) {
        self.shortage = Some(free_bytes);
    }

    pub(super) fn appended<E: LogEnv>(&mut self, files: &Files<E>) {
        if self.settings.policy.max_age_ms.is_some() {
            let write = (files.log.all_segments().back()).expect("a log has a segment");
            self.appended_at.insert(write.base(), files.uptime());
        }
    }

    /// Whether a later call of [`Retainer::apply`] can have work although no caller has changed the stream.
    pub(super) fn needs_time<E: LogEnv>(&self, files: &Files<E>) -> bool {
        let has_records = files.log.start_index() < files.log.end_index();
        self.has_failed
            || self.shortage.is_some()
            || (self.settings.policy.max_age_ms.is_some() && has_records)
    }

    /// A failure that stops the log is reported by its next sync.
    pub(super) fn apply<E: LogEnv>(&mut self, files: &mut Files<E>, registry: &Registry) {
        let needed = self.first_needed(files, registry);
        let uptime = files.uptime();
        let Files { log, dir, .. } = files;
        let protection = Protection {
            needed,
            max_age_of: &|base| Some(uptime.saturating_sub(*self.appended_at.get(&base)?)),
        };
        let make_room = &|| reserve::release(dir);
        let applied = poll_ready(log.finish_clear())
            .map_err(Into::into)
            .and_then(|()| log.apply_retention_with(&self.settings.policy, protection, make_room));
        self.has_failed = applied.is_err();
        if let Err(error) = applied {
            tracing::warn!(%error, dir = %dir.display(), "cannot apply the retention of a stream; retrying in a second");
        }
        let first = log.segments().next().expect("a log has a segment");
        self.appended_at = self.appended_at.split_off(&first.base_index);
        if let Some(free_bytes) = self.shortage {
            let has_ended =
                reserve::free_bytes(dir) > Some(free_bytes.saturating_add(RECLAIMED_BYTES_MIN));
            if has_ended || self.shed_excess(files, needed) {
                self.shortage = None;
            }
        }
        files.refill_reserve();
        self.segment_bytes =
            (self.settings.segment_bytes).unwrap_or_else(|| self.fitting_segment_bytes(files));
    }

    /// Retention leaves up to one segment beyond `max_bytes`, which a full disk may not have space for. This deletes that segment, if half of
    /// `max_bytes` remains. Returns false if it must be tried again.
    fn shed_excess<E: LogEnv>(&self, files: &mut Files<E>, needed: u64) -> bool {
        let Files { log, dir, .. } = files;
        let max_bytes = self.settings.policy.max_bytes.unwrap_or(u64::MAX);
        let total: u64 = log
            .sized_segments()
            .map(|segment| segment.store_bytes)
            .sum();
        let first = log.sized_segments().next().expect("a log has a segment");
        if total <= max_bytes || total - first.store_bytes < max_bytes / 2 {
            return true;
        }
        first.end_index <= needed
            && if first.is_write {
                poll_ready(log.clear_safely(&|| reserve::release(dir))).is_ok()
            } else {
                log.delete_segments_below(first.end_index).is_ok()
            }
    }

    /// A stream that has reached its limit or filled its disk must have several segments, so that deleting old records frees space.
    fn fitting_segment_bytes<E: LogEnv>(&self, files: &Files<E>) -> u64 {
        let total = files.store_bytes();
        let possible = total.saturating_add(reserve::free_bytes(&files.dir).unwrap_or(u64::MAX));
        let max_bytes = self.settings.policy.max_bytes.unwrap_or(u64::MAX);
        let for_limit = if self.settings.keeps_unconsumed {
            // The consumers decide the size, and `max_bytes` does not. Each roll takes several syncs.
            let limit = max_bytes.max(self.settings.max_unconsumed_bytes.unwrap_or(u64::MAX));
            (limit / RETENTION_PARTS).max(QUEUE_SEGMENT_BYTES_LEAST)
        } else {
            max_bytes / RETENTION_PARTS
        };
        let least = for_limit
            .min(possible / RETENTION_PARTS)
            .clamp(SEGMENT_BYTES_LEAST, SEGMENT_BYTES_FIRST);
        (total / RETENTION_PARTS).clamp(least, SEGMENT_BYTES_MAX)
    }

    /// The first record that retention must keep. A position that is not durable yet counts if it is lower, as that of a new consumer is.
    fn first_needed<E: LogEnv>(&self, files: &Files<E>, registry: &Registry) -> u64 {
        if !self.settings.keeps_unconsumed {
            return u64::MAX;
        }
        let durable = files.positions.iter().map(|position| position.next_index);
        durable
            .chain(registry.positions().into_values())
            .min()
            .unwrap_or(0)
    }
}
