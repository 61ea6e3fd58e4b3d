//! Metrics of the reads from tiers. Those of single partitions are with the other metrics of partitions.

use super::TierCounters;
use laminarmq_broker_node::metrics::exposition::{Exposition, Kind, Labels};

pub fn write(counters: TierCounters, out: &mut Exposition) {
    let mut write = |name, kind, help, value: u64| {
        out.family(name, kind, help).sample(&Labels::NONE, value);
    };
    write(
        "laminarmq_tier_downloaded_bytes_total",
        Kind::Counter,
        "Bytes of records that this node has downloaded from tiered storage.",
        counters.downloaded_bytes,
    );
    write(
        "laminarmq_tier_downloads_total",
        Kind::Counter,
        "Requests for such records, including the repeats of slow ones.",
        counters.requests,
    );
    write(
        "laminarmq_tier_download_errors_total",
        Kind::Counter,
        "Downloads that have failed.",
        counters.errors,
    );
    write(
        "laminarmq_tier_cache_bytes",
        Kind::Gauge,
        "Memory for downloaded records, including the downloads in progress.",
        counters.cache_bytes,
    );
    write(
        "laminarmq_tier_cache_bytes_max",
        Kind::Gauge,
        "Limit of that memory.",
        counters.cache_bytes_max,
    );
}
