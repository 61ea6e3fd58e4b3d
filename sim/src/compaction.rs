//! Compacts the logs: each node by itself, at its own times, one segment after the other.
//!
//! The key of a record is a part of its value, so that clients are the same with and without compaction. Between the
//! time when a segment is written and the time when it is installed, anything can happen to the node.

use std::collections::VecDeque;

use laminarmq::{Rewrite, RewriteError, RewrittenSegment, SegmentRewrite};
use laminarmq_kafka::batch::{BatchLimits, retain_records};
use laminarmq_replica::Replica;
use laminarmq_replica::compaction::{
    Backlog, CompactionPolicy, Pass, PassError, PassRules, Tombstones, merge_small,
};
use laminarmq_shard::CompactableSegments;

use crate::checkers::Broken;
use crate::cluster::{Cluster, Event};
use crate::disk::Disk;

/// Number of keys that are in use at a time: few, so that most records are superseded.
const KEYS: u64 = 12;
/// Number of requests after which other keys are used, so that some tombstones are never superseded.
const REQUESTS_PER_KEY_SET: u64 = 60;

/// Small, so that a log has several merged segments.
const MERGED_BYTES_MAX: u64 = 8 << 10;

const ALWAYS: CompactionPolicy = CompactionPolicy {
    min_dirty_millionths: 0,
    min_lag_ms: 0,
    max_lag_ms: 0,
};

/// A value begins with the number of its request.
pub(crate) fn request_of(value: &str) -> u64 {
    let number = value.split('.').next().and_then(|it| it.parse().ok());
    number.unwrap_or_default()
}

/// The key of a record with this value.
pub(crate) fn key_of(value: &str) -> u64 {
    let request = request_of(value);
    request / REQUESTS_PER_KEY_SET * KEYS + request % KEYS
}

/// Whether the record with this value is sent as a tombstone.
pub(crate) fn is_tombstone(value: &str) -> bool {
    request_of(value) % 5 == 4
}

/// A pass, and the segments that it has not rewritten yet.
pub(crate) struct Compacting {
    pass: Pass,
    segments: VecDeque<SegmentRewrite<Disk>>,
}

impl Compacting {
    fn begin(replica: &mut Replica<Disk>) -> Result<Self, PassError> {
        Self::of(CompactableSegments {
            segments: replica.compactable(),
            compacted_by_all: replica.compacted_by_all(),
            checkpoint: replica.durable_checkpoint(),
            start: replica.start_index(),
            is_start_final: true,
            aborts: replica.abort_search(),
            unsynced: None,
        })
    }

    pub(crate) fn of(offered: CompactableSegments<Disk>) -> Result<Self, PassError> {
        let mut segments = offered.segments;
        let backlog = Backlog::of(segments.iter().map(SegmentRewrite::info), &ALWAYS, 0);
        let rules = PassRules {
            now_ms: 0,
            delete_retention_ms: 0,
            compacted_by_all: offered.compacted_by_all,
            checkpoint: offered.checkpoint,
            limits: BatchLimits::default(),
            memory: 1 << 20,
            secret: [1, 2],
        };
        let pass = Pass::begin(
            &segments,
            offered.aborts,
            &backlog,
            None,
            rules,
            &mut |_| true,
        )?;
        segments.truncate(pass.segments());
        Ok(Self {
            pass,
            segments: merge_small(segments, MERGED_BYTES_MAX).collect(),
        })
    }

    /// Writes the next segment that changes. The canary removes all records.
    pub(crate) fn next(&mut self, is_canary: bool) -> Result<Option<RewrittenSegment>, PassError> {
        while let Some(segment) = self.segments.pop_front() {
            if is_canary {
                return Ok(Some(segment.run(true, |record| {
                    let emptied =
                        retain_records(record.value, &BatchLimits::default(), None, |_| false);
                    emptied
                        .ok()
                        .flatten()
                        .map_or(Rewrite::Keep, Rewrite::Replace)
                })?));
            }
            if let Some(rewritten) = self.pass.rewrite(segment, &mut |_| true)? {
                return Ok(Some(rewritten.segment));
            }
        }
        Ok(None)
    }

    fn tombstones(self) -> Option<Tombstones> {
        self.pass.tombstones()
    }
}

impl Cluster {
    pub(crate) fn plan_compaction(&mut self) {
        if let Some(every) = self.plan.compact_every_millis {
            let pause = self.compactions.between(every / 4, every * 2) * 1000;
            self.clock.in_micros(pause, Event::Compact);
        }
    }

    /// Continues the compaction of a node: writes a segment, or installs the one that was written.
    pub(crate) fn compact(&mut self) -> Result<(), Broken> {
        self.plan_compaction();
        let ids: Vec<_> = self.nodes.keys().copied().collect();
        let id = self.compactions.pick(&ids);
        let Some(up) = self.nodes.get_mut(&id).and_then(|node| node.up.as_mut()) else {
            return Ok(());
        };
        if let Some(compacted) = up.compacted.take() {
            let base = compacted.base_index();
            let is_used = match up.replica.install_compacted(compacted) {
                Ok(is_used) => is_used,
                Err(error) => return self.ended(id, &error.to_string()),
            };
            up.pass.take_if(|_| !is_used);
            let counts = &mut self.counts;
            *if is_used {
                &mut counts.compacted
            } else {
                &mut counts.compacted_for_nothing
            } += 1;
            self.note(format_args!(
                "{id} installs the compacted segment {base}: {is_used}"
            ));
            return self.pump(id);
        }
        if let Some(ticket) = up.replica.sync_sealed()
            && let Err(error) = up.replica.on_sealed_synced(ticket.run())
        {
            return self.ended(id, &error.to_string());
        }
        up.replica.report_compaction();
        let written = match up.pass.take() {
            Some(pass) if !pass.segments.is_empty() => Ok(pass),
            finished => {
                let by_all = up.replica.compacted_by_all();
                let left = finished.and_then(Compacting::tombstones);
                self.counts.tombstone_removals +=
                    u64::from(left.is_some_and(|it| it.are_expired(0, by_all)));
                Compacting::begin(&mut up.replica)
            }
        }
        .and_then(|pass| up.pass.insert(pass).next(self.plan.removes_newest));
        match written {
            Ok(compacted) => up.compacted = compacted,
            Err(error) => {
                up.pass = None;
                match &error {
                    PassError::Rewrite(error) if error.is_out_of_room() => {
                        self.counts.compactions_on_full_disk += 1;
                    }
                    PassError::Rewrite(RewriteError::Sync { .. } | RewriteError::Io { .. }) => {
                        return self.ended(id, &error.to_string());
                    }
                    // The segment was deleted or changed since the pass began.
                    _ => self.counts.compacted_for_nothing += 1,
                }
                self.note(format_args!("{id} stops compacting: {error}"));
            }
        }
        self.pump(id)
    }
}
