//! Metrics of the flusher.

use super::{SECONDS, counter, gauge, histogram};
use prometheus::{Histogram, IntCounter, IntGauge, Registry};
use std::time::Duration;

/// Buckets of the number of log entries per sync.
const ENTRIES: &[f64] = &[
    1.0, 2.0, 4.0, 8.0, 16.0, 32.0, 64.0, 128.0, 256.0, 512.0, 1024.0, 4096.0,
];

#[derive(Debug)]
pub struct FlushMetrics {
    jobs: IntCounter,
    sync_seconds: Histogram,
    entries: Histogram,
    save_seconds: Histogram,
    saved_groups: IntCounter,
    journaled: IntCounter,
    journal_refused: IntCounter,
    journal_bytes: IntGauge,
    buffered_bytes: IntGauge,
}

impl FlushMetrics {
    pub(super) fn new(registry: &Registry) -> Self {
        Self {
            jobs: counter(
                registry,
                "laminarmq_flush_jobs_total",
                "Completed flush jobs: a sync of a log, a save of a group's Raft state, or both.",
            ),
            sync_seconds: histogram(
                registry,
                "laminarmq_flush_duration_seconds",
                "Duration of the sync of one partition's log, or of the journal (fdatasync).",
                SECONDS,
            ),
            entries: histogram(
                registry,
                "laminarmq_flush_entries",
                "Log entries (batches) per sync: the size of a group commit.",
                ENTRIES,
            ),
            save_seconds: histogram(
                registry,
                "laminarmq_raft_state_save_duration_seconds",
                "Duration of one write and sync of the raft-state file.",
                SECONDS,
            ),
            journaled: counter(
                registry,
                "laminarmq_journal_entries_total",
                "Log entries (batches) that became durable in the journal.",
            ),
            journal_refused: counter(
                registry,
                "laminarmq_journal_refused_entries_total",
                "Small log entries that were synced in their segments because the journal had no space.",
            ),
            journal_bytes: gauge(
                registry,
                "laminarmq_journal_bytes",
                "Size of the journal that a start after a crash would replay.",
            ),
            buffered_bytes: gauge(
                registry,
                "laminarmq_write_behind_bytes",
                "Memory of the batches that wait for their write to a segment.",
            ),
            saved_groups: counter(
                registry,
                "laminarmq_raft_state_saved_groups_total",
                "Raft states saved to the raft-state file; one write can save several.",
            ),
        }
    }

    pub fn job(&self) {
        self.jobs.inc();
    }

    pub fn synced(&self, entries: u64, took: Duration) {
        self.sync_seconds.observe(took.as_secs_f64());
        #[expect(clippy::cast_precision_loss, reason = "far below 2^53")]
        self.entries.observe(entries as f64);
    }

    pub fn journaled(&self, entries: u64, refused: u64, took: Duration) {
        self.journal_refused.inc_by(refused);
        if entries > 0 {
            self.journaled.inc_by(entries);
            self.synced(entries, took);
        }
    }

    pub fn set_journal_bytes(&self, bytes: u64) {
        self.journal_bytes.set(bytes.cast_signed());
    }

    pub fn set_buffered_bytes(&self, bytes: usize) {
        self.buffered_bytes.set((bytes as u64).cast_signed());
    }

    pub fn saved(&self, groups: usize, took: Duration) {
        self.save_seconds.observe(took.as_secs_f64());
        self.saved_groups.inc_by(groups as u64);
    }
}
