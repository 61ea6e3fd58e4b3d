//! Metrics of the state that clients leave in memory: consumer groups, transactional ids and idempotent producers.

use super::{counter, gauge, registered};
use laminarmq_coordinator::groups::GROUPS_PARTITIONS;
use laminarmq_coordinator::transactions::TRANSACTIONS_PARTITIONS;
use prometheus::{IntCounter, IntGauge, IntGaugeVec, Opts, Registry};

#[derive(Debug)]
pub struct GroupMemoryMetrics {
    /// By partition of `__consumer_offsets`, because each has its own limit.
    bytes: Vec<IntGauge>,
    limit: IntGauge,
    rejections: IntCounter,
}

impl GroupMemoryMetrics {
    pub(super) fn new(registry: &Registry) -> Self {
        let options = Opts::new(
            "laminarmq_group_state_bytes",
            "Memory of the offsets and members of the groups in a partition of __consumer_offsets.",
        );
        let bytes = registered(registry, IntGaugeVec::new(options, &["partition"]));
        let of_partition = |number: u32| bytes.with_label_values(&[&number.to_string()]);
        Self {
            bytes: (0..GROUPS_PARTITIONS).map(of_partition).collect(),
            limit: gauge(
                registry,
                "laminarmq_group_state_bytes_max",
                "Memory of a partition of __consumer_offsets at which it rejects new groups.",
            ),
            rejections: counter(
                registry,
                "laminarmq_group_state_rejections_total",
                "Requests of groups that were rejected, in whole or in part, because their partition was full.",
            ),
        }
    }

    pub fn set_limit(&self, bytes: u64) {
        set(&self.limit, bytes);
    }

    /// The used bytes and the limit of all partitions together.
    pub fn usage(&self) -> (u64, u64) {
        usage(&self.bytes, &self.limit)
    }

    pub fn record(&self, partition: usize, bytes: u64, new_rejections: u64) {
        if let Some(gauge) = self.bytes.get(partition) {
            set(gauge, bytes);
        }
        self.rejections.inc_by(new_rejections);
    }
}

#[derive(Debug)]
pub struct TransactionMemoryMetrics {
    /// By partition of `__transaction_state`, because each has its own limit.
    bytes: Vec<IntGauge>,
    limit: IntGauge,
}

impl TransactionMemoryMetrics {
    pub(super) fn new(registry: &Registry) -> Self {
        let options = Opts::new(
            "laminarmq_transaction_state_bytes",
            "Memory of the transactional ids in a partition of __transaction_state.",
        );
        let bytes = registered(registry, IntGaugeVec::new(options, &["partition"]));
        let of_partition = |number: u32| bytes.with_label_values(&[&number.to_string()]);
        Self {
            bytes: (0..TRANSACTIONS_PARTITIONS).map(of_partition).collect(),
            limit: gauge(
                registry,
                "laminarmq_transaction_state_bytes_max",
                "Memory of a partition of __transaction_state at which it rejects new transactional ids.",
            ),
        }
    }

    pub fn set_limit(&self, bytes: u64) {
        set(&self.limit, bytes);
    }

    /// The used bytes and the limit of all partitions together.
    pub fn usage(&self) -> (u64, u64) {
        usage(&self.bytes, &self.limit)
    }

    pub fn record(&self, partition: usize, bytes: u64) {
        self.bytes.get(partition).inspect(|gauge| set(gauge, bytes));
    }
}

#[derive(Debug)]
pub struct ProducerMemoryMetrics {
    bytes: IntGauge,
    limit: IntGauge,
    evictions: IntCounter,
    rejections: IntCounter,
}

impl ProducerMemoryMetrics {
    pub(super) fn new(registry: &Registry) -> Self {
        Self {
            bytes: gauge(
                registry,
                "laminarmq_producer_state_bytes",
                "Memory of the state of idempotent producers, in all replicas of this node.",
            ),
            limit: gauge(
                registry,
                "laminarmq_producer_state_bytes_max",
                "Share of the memory for the state of idempotent producers.",
            ),
            evictions: counter(
                registry,
                "laminarmq_producer_state_evictions_total",
                "Idle producers that the leaders on this node evicted to stay within the share.",
            ),
            rejections: counter(
                registry,
                "laminarmq_producer_state_rejections_total",
                "Batches of new producers that were rejected because active producers filled the share.",
            ),
        }
    }

    pub fn set_limit(&self, bytes: u64) {
        set(&self.limit, bytes);
    }

    /// The used bytes and the limit.
    pub fn usage(&self) -> (u64, u64) {
        usage(std::slice::from_ref(&self.bytes), &self.limit)
    }

    pub fn record(&self, bytes: u64, new_evictions: u64, new_rejections: u64) {
        set(&self.bytes, bytes);
        self.evictions.inc_by(new_evictions);
        self.rejections.inc_by(new_rejections);
    }
}

fn set(gauge: &IntGauge, bytes: u64) {
    gauge.set(i64::try_from(bytes).unwrap_or(i64::MAX));
}

fn usage(parts: &[IntGauge], limit_of_each: &IntGauge) -> (u64, u64) {
    let get = |gauge: &IntGauge| gauge.get().unsigned_abs();
    let limit = get(limit_of_each).saturating_mul(parts.len() as u64);
    (parts.iter().map(get).sum(), limit)
}
