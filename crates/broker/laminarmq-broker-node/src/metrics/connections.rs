//! Metrics of client connections.

use super::{counter, counters, gauge};
use prometheus::{IntCounter, IntCounterVec, IntGauge, Registry};

#[derive(Debug)]
pub struct ConnectionMetrics {
    open: IntGauge,
    accepted: IntCounter,
    closed: IntCounterVec,
}

impl ConnectionMetrics {
    pub(super) fn new(registry: &Registry) -> Self {
        Self {
            open: gauge(
                registry,
                "laminarmq_connections_open",
                "Open client connections.",
            ),
            accepted: counter(
                registry,
                "laminarmq_connections_accepted_total",
                "Accepted client connections.",
            ),
            closed: counters(
                registry,
                "laminarmq_connections_closed_total",
                "Closed client connections, by reason.",
                &["reason"],
            ),
        }
    }

    /// Counts a connection as open until the result is dropped.
    pub fn opened(&self) -> OpenConnection<'_> {
        self.accepted.inc();
        self.open.inc();
        OpenConnection(self)
    }

    pub fn closed(&self, reason: &'static str) {
        self.closed.with_label_values(&[reason]).inc();
    }
}

/// See [`ConnectionMetrics::opened`]. Dropped also if the task of the connection panics.
#[derive(Debug)]
pub struct OpenConnection<'a>(&'a ConnectionMetrics);

impl Drop for OpenConnection<'_> {
    fn drop(&mut self) {
        self.0.open.dec();
    }
}
