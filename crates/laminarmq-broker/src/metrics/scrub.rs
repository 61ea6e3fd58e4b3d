//! Metrics of the background verification of segments.

use super::{counter, gauge};
use prometheus::{IntCounter, IntGauge, Registry};

#[derive(Debug)]
pub(crate) struct ScrubMetrics {
    bytes: IntCounter,
    passes: IntCounter,
    corrupt: IntGauge,
}

impl ScrubMetrics {
    pub(super) fn new(registry: &Registry) -> Self {
        Self {
            bytes: counter(
                registry,
                "laminarmq_scrubbed_bytes_total",
                "Bytes of segments whose checksums were verified in the background.",
            ),
            passes: counter(
                registry,
                "laminarmq_scrub_passes_total",
                "Completed passes of the background verification.",
            ),
            corrupt: gauge(
                registry,
                "laminarmq_corrupt_segments",
                "Segments that failed the background verification.",
            ),
        }
    }

    pub(crate) fn verified(&self, bytes: u64) {
        self.bytes.inc_by(bytes);
    }

    /// The current pass has found this number of corrupt segments. The gauge falls only at the end of a pass.
    pub(crate) fn found_corrupt(&self, segments: i64) {
        self.corrupt.set(segments.max(self.corrupt.get()));
    }

    pub(crate) fn finished_pass(&self, corrupt_segments: i64) {
        self.corrupt.set(corrupt_segments);
        self.passes.inc();
    }
}
