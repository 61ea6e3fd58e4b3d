//! Topic and partition metrics: those of kafka_exporter, with its names, and our own.

use super::Reporter;
use super::exposition::{Exposition, Kind, Labels};
use crate::base::routing::Router;
use laminarmq_metadata::{Image, TopicImage};
use laminarmq_replica::GroupId;
use laminarmq_shard::PartitionStatus;
use laminarmq_types::ids::METADATA_GROUP;
use std::sync::Arc;

/// Snapshot of all partitions, taken once so that the metrics of a page are consistent.
pub struct Partitions {
    topics: Vec<(Labels, Arc<TopicImage>)>,
    rows: Vec<Row>,
    /// The oldest open transaction of each partition that this node leads, and when it began.
    transactions: Vec<(Labels, i64)>,
    /// Status of the metadata group.
    metadata: PartitionStatus,
    reporter: Reporter,
}

struct Row {
    labels: Labels,
    /// Whether this node reports the state of the partition, see [`Reporter`].
    is_reported: bool,
    status: PartitionStatus,
    /// Number of assigned replicas.
    replicas: usize,
    /// `min.insync.replicas`, as it applies to this partition.
    min_in_sync: u32,
    preferred: Option<u32>,
    is_moving: bool,
    is_tiered: bool,
}

fn status(router: &Router, group: GroupId) -> Option<PartitionStatus> {
    Some(router.route(group)?.watch.status())
}

impl Partitions {
    /// `known_leader` returns the leader of a partition that has no local replica.
    pub fn look(
        image: &Image,
        router: &Router,
        reporter: Reporter,
        known_leader: impl Fn(GroupId) -> Option<u32>,
    ) -> Self {
        let mut all = Self {
            topics: Vec::new(),
            rows: Vec::new(),
            transactions: Vec::new(),
            metadata: status(router, METADATA_GROUP).unwrap_or_default(),
            reporter,
        };
        let reports_cluster = all.reporter.reports_cluster(&all.metadata);
        for topic in image.topics() {
            let name = topic.topic.name.as_str();
            for (number, partition) in topic.topic.partitions.iter().enumerate() {
                // A partition that is being removed has no route. Its row is kept.
                let status = status(router, partition.group);
                let leader = || known_leader(partition.group);
                let reports =
                    all.reporter
                        .reports_partition(&partition.nodes, status.as_ref(), leader);
                let number = number.to_string();
                if let Some(open) = status
                    .filter(|it| it.leads)
                    .and_then(|it| it.oldest_transaction)
                {
                    let producer = open.transaction.producer_id.to_string();
                    let labels = Labels::of(&[
                        ("topic", name),
                        ("partition", &number),
                        ("producer_id", &producer),
                    ]);
                    all.transactions.push((labels, open.transaction.started_ms));
                }
                all.rows.push(Row {
                    labels: Labels::of(&[("topic", name), ("partition", &number)]),
                    is_reported: reports.unwrap_or(reports_cluster),
                    status: status.unwrap_or_default(),
                    replicas: partition.replication(),
                    min_in_sync: topic.settings.min_in_sync(partition.replication()),
                    is_moving: partition.moving.is_some(),
                    is_tiered: topic.settings.tiering.is_enabled,
                    preferred: partition.nodes.first().copied(),
                });
            }
            let labels = Labels::of(&[("topic", name)]);
            all.topics.push((labels, Arc::clone(topic)));
        }
        all
    }

    pub fn write(&self, out: &mut Exposition) {
        let none = Labels::NONE;
        out.family("laminarmq_topics", Kind::Gauge, "Available topics.")
            .sample(&none, self.topics.len());
        out.family(
            "laminarmq_partitions",
            Kind::Gauge,
            "Partitions of these topics.",
        )
        .sample(&none, self.rows.len());
        let in_doubt = self.rows.iter().filter(|row| row.status.in_doubt);
        out.family(
            "laminarmq_partitions_in_doubt",
            Kind::Gauge,
            "Partitions whose local replica may be missing acknowledged records. It does not vote until it has recovered them.",
        )
        .sample(&none, in_doubt.count());
        if self.metadata.leads {
            out.family(
                "laminarmq_metadata_replicas_in_sync",
                Kind::Gauge,
                "In-sync replicas of the cluster metadata, the leader included; reported by the leader.",
            )
            .sample(&none, self.metadata.in_sync);
        }
        self.each(
            out,
            "laminarmq_partition_log_bytes",
            "Size of the partition's log on this node, all segments included.",
            |row| Some(row.status.log_bytes),
        );
        self.cluster(out);
        self.offsets(out);
        self.replication(out);
        self.transactions(out);
        self.tiers(out);
    }

    fn tiers(&self, out: &mut Exposition) {
        self.each(
            out,
            "laminarmq_partition_remote_bytes",
            "Size of a tiered partition in the store; reported by the leader.",
            |row| row.is_tiered.then_some(row.led()?.tier_bytes),
        );
        self.each(
            out,
            "laminarmq_partition_local_start_offset",
            "First offset of a tiered partition that is on the disk; reported by the leader.",
            |row| row.is_tiered.then_some(row.led()?.local_start_offset.0),
        );
        self.each(
            out,
            "laminarmq_partition_evictable_bytes",
            "The part of a tiered partition's log on this node that may be evicted.",
            |row| row.is_tiered.then_some(row.status.evictable_bytes),
        );
    }

    fn transactions(&self, out: &mut Exposition) {
        let mut family = out.family(
            "laminarmq_partition_open_transaction_start_time_seconds",
            Kind::Gauge,
            "When the open transaction that holds back consumers with read_committed began, in seconds since the Unix epoch.",
        );
        for (labels, started_ms) in &self.transactions {
            family.sample(labels, started_ms / 1000);
        }
    }

    fn cluster(&self, out: &mut Exposition) {
        let is_reported = self.reporter.reports_cluster(&self.metadata);
        let mut family = out.family(
            "kafka_brokers",
            Kind::Gauge,
            "Reachable brokers of the cluster.",
        );
        if is_reported {
            family.sample(&Labels::NONE, self.reporter.reachable.len());
        }
        let mut family = out.family(
            "kafka_topic_partitions",
            Kind::Gauge,
            "Partitions of the topic.",
        );
        for (labels, image) in self.topics.iter().filter(|_| is_reported) {
            family.sample(labels, image.topic.partitions.len());
        }
    }

    fn offsets(&self, out: &mut Exposition) {
        self.each(
            out,
            "kafka_topic_partition_current_offset",
            "High watermark: the offset after the last record that consumers can read.",
            |row| Some(row.led()?.high_watermark?.0),
        );
        self.each(
            out,
            "kafka_topic_partition_oldest_offset",
            "Log start offset: the first offset that can be read.",
            |row| Some(row.led()?.start_offset.0),
        );
    }

    fn replication(&self, out: &mut Exposition) {
        let node = self.reporter.me;
        self.each(
            out,
            "laminarmq_partition_moving",
            "1 while the partition moves to other nodes.",
            |row| Some(u8::from(row.is_moving)),
        );
        self.each(
            out,
            "kafka_topic_partition_leader",
            "Node id of the partition's leader.",
            |row| row.led().map(|_| node),
        );
        self.each(
            out,
            "kafka_topic_partition_replicas",
            "Replication factor of the partition.",
            |row| row.is_reported.then_some(row.replicas),
        );
        self.each(
            out,
            "kafka_topic_partition_in_sync_replica",
            "In-sync replicas, the leader included; 0 if there is no leader.",
            Row::in_sync,
        );
        self.each(
            out,
            "kafka_topic_partition_leader_is_preferred",
            "1 if the leader is the preferred one: the first replica of the partition.",
            |row| {
                let is_preferred = row.status.leads && row.preferred == Some(node);
                row.is_reported.then_some(u8::from(is_preferred))
            },
        );
        self.each(
            out,
            "kafka_topic_partition_under_replicated_partition",
            "1 if there are fewer in-sync replicas than the replication factor.",
            |row| Some(u8::from(row.in_sync()? < row.replicas)),
        );
        self.each(
            out,
            "laminarmq_partition_under_min_in_sync",
            "1 if there are fewer in-sync replicas than min.insync.replicas: produce requests with acks=all are rejected.",
            |row| Some(u8::from(row.in_sync()? < row.min_in_sync as usize)),
        );
    }

    fn each<V: std::fmt::Display>(
        &self,
        out: &mut Exposition,
        name: &'static str,
        help: &str,
        value: impl Fn(&Row) -> Option<V>,
    ) {
        let mut family = out.family(name, Kind::Gauge, help);
        for row in &self.rows {
            if let Some(value) = value(row) {
                family.sample(&row.labels, value);
            }
        }
    }
}

impl Row {
    /// Returns the status if this node is the leader.
    fn led(&self) -> Option<&PartitionStatus> {
        self.status.leads.then_some(&self.status)
    }

    /// Returns the number of in-sync replicas, if this node reports it: 0 without a leader.
    fn in_sync(&self) -> Option<usize> {
        self.is_reported.then_some(self.status.in_sync as usize)
    }
}
