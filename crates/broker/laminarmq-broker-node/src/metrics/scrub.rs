//! Metrics of the background verification of segments.

use super::counter;
use prometheus::{IntCounter, Registry};

#[derive(Debug)]
pub struct ScrubMetrics {
    bytes: IntCounter,
    passes: IntCounter,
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
        }
    }

    pub fn verified(&self, bytes: u64) {
        self.bytes.inc_by(bytes);
    }

    pub fn finished_pass(&self) {
        self.passes.inc();
    }
}
