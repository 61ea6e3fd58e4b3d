//! Metrics of the compaction.

use super::{counter, gauge};
use prometheus::{IntCounter, IntGauge, Registry};

#[derive(Debug)]
pub struct CompactionMetrics {
    segments: IntCounter,
    records: IntCounter,
    freed: IntCounter,
    failures: IntCounter,
    uncompacted: IntGauge,
}

impl CompactionMetrics {
    pub(super) fn new(registry: &Registry) -> Self {
        Self {
            segments: counter(
                registry,
                "laminarmq_compacted_segments_total",
                "Segments that compaction has rewritten.",
            ),
            records: counter(
                registry,
                "laminarmq_compaction_removed_records_total",
                "Superseded records and expired tombstones that compaction has removed.",
            ),
            freed: counter(
                registry,
                "laminarmq_compaction_freed_bytes_total",
                "Disk space that compaction has freed, in bytes.",
            ),
            failures: counter(
                registry,
                "laminarmq_compaction_failures_total",
                "Compactions of a partition that failed; they are retried.",
            ),
            uncompacted: gauge(
                registry,
                "laminarmq_uncompacted_bytes",
                "Size of the full segments of compacted topics that are not compacted yet, in bytes.",
            ),
        }
    }

    /// Counts a rewritten segment.
    pub fn rewrote(&self, freed_bytes: u64, removed_records: u64) {
        self.segments.inc();
        self.records.inc_by(removed_records);
        self.freed.inc_by(freed_bytes);
    }

    pub fn failed(&self) {
        self.failures.inc();
    }

    pub fn set_uncompacted(&self, bytes: u64) {
        self.uncompacted
            .set(i64::try_from(bytes).unwrap_or(i64::MAX));
    }
}
