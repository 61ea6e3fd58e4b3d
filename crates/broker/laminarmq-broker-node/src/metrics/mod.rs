//! Metrics of the broker, for `/metrics`.
//!
//! - Counters on the request path are created at startup. Updating one takes a few atomic additions, without locks,
//!   lookups or allocations. Only errors (an error code, a closed connection) look up their counter.
//! - State such as offsets, queue lengths and bytes in flight is not copied here. A scrape reads it from its source,
//!   see `serving` of `laminarmq-broker-http`. No scrape goes through the mailbox of a shard.
//! - Label values are bounded: APIs, error codes, reasons, shards, and existing topics, partitions and groups. Text
//!   from a client becomes a label only if it is the name of one of these.
//! - Each metric is documented in `docs/reference/metrics.md`. A test compares the names and types with the code.

mod compaction;
mod connections;
mod data;
pub mod exposition;
mod flush;
pub mod groups;
mod memory;
pub mod partitions;
pub mod peers;
mod process;
mod register;
mod reporter;
mod requests;
mod scrub;
mod security;

pub(crate) use compaction::CompactionMetrics;
pub(crate) use connections::ConnectionMetrics;
pub use data::Amount;
pub(crate) use data::DataMetrics;
pub(crate) use flush::FlushMetrics;
use memory::{GroupMemoryMetrics, ProducerMemoryMetrics, TransactionMemoryMetrics};
pub use process::resident_bytes;
use register::{SECONDS, counter, counters, gauge, histogram, registered, seconds};
pub use reporter::Reporter;
pub(crate) use requests::RequestMetrics;
pub(crate) use scrub::ScrubMetrics;
use security::SecurityMetrics;

use crate::base::env::Env;
use crate::config::BuildInfo;
use exposition::{Exposition, Kind, Labels};
use prometheus::{Registry, TextEncoder};
use std::fmt;
use std::time::Duration;

/// All metrics of one broker. Brokers in the same process do not share them.
pub struct Metrics {
    env: Env,
    build: BuildInfo,
    started_ms: i64,
    registry: Registry,
    pub connections: ConnectionMetrics,
    pub requests: RequestMetrics,
    pub data: DataMetrics,
    pub flush: FlushMetrics,
    pub group_memory: GroupMemoryMetrics,
    pub transaction_memory: TransactionMemoryMetrics,
    pub producer_memory: ProducerMemoryMetrics,
    pub compaction: CompactionMetrics,
    pub scrub: ScrubMetrics,
    pub security: SecurityMetrics,
}

impl fmt::Debug for Metrics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Metrics").finish_non_exhaustive()
    }
}

/// A point in time, from [`Metrics::now`].
#[derive(Debug, Clone, Copy)]
pub struct Moment(Duration);

impl Moment {
    /// Returns the time since an earlier moment.
    pub fn duration_since(self, earlier: Self) -> Duration {
        self.0.saturating_sub(earlier.0)
    }
}

impl Metrics {
    pub fn new(env: &Env, build: BuildInfo) -> Self {
        let registry = Registry::new();
        Self {
            env: env.clone(),
            build,
            started_ms: env.now_ms(),
            connections: ConnectionMetrics::new(&registry),
            requests: RequestMetrics::new(&registry),
            data: DataMetrics::new(&registry),
            flush: FlushMetrics::new(&registry),
            group_memory: GroupMemoryMetrics::new(&registry),
            transaction_memory: TransactionMemoryMetrics::new(&registry),
            producer_memory: ProducerMemoryMetrics::new(&registry),
            compaction: CompactionMetrics::new(&registry),
            scrub: ScrubMetrics::new(&registry),
            security: SecurityMetrics::new(&registry),
            registry,
        }
    }

    pub fn now(&self) -> Moment {
        Moment(self.env.monotonic())
    }

    /// Returns the time since a moment.
    pub fn since(&self, moment: Moment) -> Duration {
        self.env.monotonic().saturating_sub(moment.0)
    }

    /// Returns all metrics in the Prometheus text format. `serving` is set once the broker has started.
    pub fn render(&self, ready: bool, state: impl FnOnce(&mut Exposition)) -> String {
        let mut text = String::with_capacity(64 << 10);
        TextEncoder::new()
            .encode_utf8(&self.registry.gather(), &mut text)
            .expect("all families were checked when they were registered");
        let mut out = Exposition::after(text);
        self.own_state(ready, &mut out);
        process::write(&mut out);
        state(&mut out);
        out.into_text()
    }

    fn own_state(&self, ready: bool, out: &mut Exposition) {
        let labels = Labels::of(&[
            ("version", self.build.version.as_str()),
            ("commit", self.build.commit.as_str()),
        ]);
        out.family(
            "laminarmq_build_info",
            Kind::Gauge,
            "Always 1; the labels contain the version and the commit of the build.",
        )
        .sample(&labels, 1);
        out.family(
            "laminarmq_start_time_seconds",
            Kind::Gauge,
            "Start time of the broker, in seconds since the Unix epoch.",
        )
        .sample(&Labels::NONE, seconds(self.started_ms));
        out.family(
            "laminarmq_ready",
            Kind::Gauge,
            "1 while the broker accepts clients, 0 during startup and shutdown and after a fatal error.",
        )
        .sample(&Labels::NONE, u8::from(ready));
    }
}

#[cfg(test)]
mod tests;
