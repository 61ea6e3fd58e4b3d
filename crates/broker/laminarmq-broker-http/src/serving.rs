//! Metrics that a scrape reads from the state of a running broker.
//!
//! A scrape does not wait for shards, the controller or other nodes, and for the group coordinators only up to a timeout. Offsets
//! are those that the shards published last ([`PartitionWatch`](laminarmq_broker_node::base::routing::PartitionWatch)); the other values are
//! existing counts.

use super::Api;
use laminarmq::OpenFiles;
use laminarmq_broker_engine::flusher::Flusher;
use laminarmq_broker_node::base::budget::Descriptors;
use laminarmq_broker_node::disk::space::SpaceNumbers;
use laminarmq_broker_node::limits::GROUP_METRICS_WAIT_MAX;
use laminarmq_broker_node::metrics::exposition::{Exposition, Kind, Labels};
use laminarmq_broker_node::metrics::{Reporter, groups, partitions, peers};
use laminarmq_broker_services::monitoring::{Behind, waits};
use laminarmq_broker_services::{
    NodeContext, RequestContext, backup, clock_checks, metadata, mirrors, queues, tiering,
};
use laminarmq_control::messages::Resource;
use laminarmq_coordinator::groups::GroupLag;
use laminarmq_metadata::cluster::DiskState;
use std::sync::Arc;
use tokio::time::timeout;

#[derive(Debug)]
pub struct Serving {
    pub context: Arc<NodeContext>,
    /// `None` if the API is off.
    pub api: Option<Api>,
    pub flusher: Flusher,
    /// Open files of all partitions.
    pub files: OpenFiles,
    pub descriptors: Descriptors,
}

impl Serving {
    fn internal(&self) -> RequestContext<'_> {
        RequestContext::internal(&self.context)
    }

    /// Whether the node has caught up with its cluster since its start.
    pub(super) fn caught_up(&self) -> Result<(), Behind> {
        self.context.monitoring.catch_up.get(self.internal())
    }

    /// Returns the groups that this node coordinates, or `None` if the coordinators do not respond before the timeout.
    pub async fn groups(&self) -> Option<Vec<GroupLag>> {
        let lag = laminarmq_broker_services::groups::lag(
            self.internal(),
            &self.context.monitoring.end_offsets,
        );
        timeout(GROUP_METRICS_WAIT_MAX, lag).await.ok()?.ok()
    }

    pub fn write(&self, groups: Option<&[GroupLag]>, out: &mut Exposition) {
        self.bounds(out);
        self.waits(out);
        self.clock(out);
        self.shards(out);
        self.storage(out);
        self.disk(out);
        self.disk_faults(out);
        let report = backup::report(self.internal());
        let abandoned = backup::abandoned_location(self.internal().node);
        backup::metrics::write(report.as_ref(), abandoned.as_deref(), out);
        tiering::metrics::write(self.context.tiering.counters(), out);
        let cluster = &self.context.cluster;
        let counts = cluster.peers.counts();
        peers::write(&counts, out);
        self.partitions(out);
        out.family(
            "laminarmq_partitions_without_directory",
            Kind::Gauge,
            "Partitions of this node that are offline because their records are lost, or in a data directory that is missing.",
        )
        .sample(
            &Labels::NONE,
            cluster.leaders.offline.own_count(),
        );
        groups::write(groups, out);
        mirrors::metrics::write(&self.context, out);
        queues::schedules::monitoring::write_metrics(&self.context, out);
        queues::metrics::write(
            &self.context.queues.reports.latest(),
            self.context.env.now_ms(),
            out,
        );
    }

    fn partitions(&self, out: &mut Exposition) {
        let context = self.internal();
        let me = self.context.node_id;
        let mut brokers = metadata::brokers(context);
        let unreachable = metadata::unreachable_nodes(context);
        brokers.retain(|broker| unreachable.iter().all(|node| node.get() != broker.id));
        let reporter = Reporter {
            me: me.cast_unsigned(),
            reachable: brokers.iter().map(|it| it.id.cast_unsigned()).collect(),
        };
        let leader = |group| Some(metadata::leader(context, group)?.0.cast_unsigned());
        let image = self.context.image();
        partitions::Partitions::look(&image, &self.context.router, reporter, leader).write(out);
        let mut info = out.family(
            "kafka_broker_info",
            Kind::Gauge,
            "Always 1; the labels contain the id of this node and its address for clients.",
        );
        if let Some(own) = brokers.iter().find(|it| it.id == me) {
            let id = me.to_string();
            let address = own.address.to_string();
            info.sample(&Labels::of(&[("id", &id), ("address", &address)]), 1);
        }
    }

    fn bounds(&self, out: &mut Exposition) {
        let limits = &self.context.config.limits;
        let mut gauge = |name, help, value: u64| {
            out.family(name, Kind::Gauge, help)
                .sample(&Labels::NONE, value);
        };
        gauge(
            "laminarmq_connections_max",
            "Limit of client connections; at the limit, a new one replaces an idle one, or waits.",
            self.descriptors.connections as u64,
        );
        gauge(
            "laminarmq_request_bytes_in_flight",
            "Bytes of requests in memory, until they have run or their batches are written.",
            self.context.budgets.requests.used_bytes(),
        );
        gauge(
            "laminarmq_request_bytes_in_flight_max",
            "Limit of request bytes in flight; at the limit, only small requests are read.",
            limits.bytes_in_flight.into(),
        );
        gauge(
            "laminarmq_fetch_bytes_in_flight",
            "Bytes of responses in memory, until they are written.",
            self.context.budgets.responses.used_bytes(),
        );
        gauge(
            "laminarmq_fetch_bytes_in_flight_max",
            "Limit of response bytes in flight; towards the limit, fetches return less.",
            limits.fetch_bytes_in_flight.into(),
        );
        let catalog = &self.context.schemas.catalog;
        let registry = self.context.schemas.catalog.read();
        gauge(
            "laminarmq_schemas",
            "Schemas in the registry.",
            registry.schema_count() as u64,
        );
        gauge(
            "laminarmq_schema_state_bytes",
            "Memory of the schemas and subjects.",
            registry.bytes() as u64,
        );
        gauge(
            "laminarmq_schema_state_bytes_max",
            "Memory of the schemas and subjects at which the node rejects new ones.",
            catalog.bytes_max() as u64,
        );
    }

    fn waits(&self, out: &mut Exposition) {
        let labels = |resource: Resource| Labels::of(&[("resource", resource.name())]);
        let mut longest = out.family(
            "laminarmq_request_wait_seconds",
            Kind::Gauge,
            "Longest time for which a request is waiting for a resource of the node.",
        );
        for (resource, wait) in waits::longest(&self.context) {
            longest.sample(&labels(resource), wait.as_secs());
        }
        let budgets = &self.context.budgets;
        let mut evictions = out.family(
            "laminarmq_connections_evicted_total",
            Kind::Counter,
            "Connections of slow clients that were closed because others waited for their memory.",
        );
        evictions.sample(
            &labels(Resource::RequestMemory),
            budgets.requests.evictions(),
        );
        evictions.sample(
            &labels(Resource::ResponseMemory),
            budgets.responses.evictions(),
        );
    }

    fn clock(&self, out: &mut Exposition) {
        let disagreement = self.context.time.disagreement();
        out.family(
            "laminarmq_clock_difference_seconds",
            Kind::Gauge,
            "How far the clock is ahead of those of the other nodes; 0 while they agree within a minute.",
        )
        .sample(&Labels::NONE, disagreement.map_or(0, |it| it.ahead_ms() / 1000));
        let report = clock_checks::report(&self.context);
        out.family(
            "laminarmq_partitions_retention_held",
            Kind::Gauge,
            "Partitions that keep expired records because the time is not confirmed.",
        )
        .sample(&Labels::NONE, report.map_or(0, |it| it.held_partitions));
    }

    fn shards(&self, out: &mut Exposition) {
        let shards: Vec<_> = (0..)
            .zip(self.context.router.shards())
            .map(|(number, load): (usize, _)| (Labels::of(&[("shard", &number.to_string())]), load))
            .collect();
        let mut depth = out.family(
            "laminarmq_shard_mailbox_depth",
            Kind::Gauge,
            "Inputs queued for the shard.",
        );
        for (labels, load) in &shards {
            depth.sample(labels, load.waiting);
        }
        let mut most = out.family(
            "laminarmq_shard_mailbox_depth_max",
            Kind::Gauge,
            "Capacity of the shard's queue; if it is full, senders wait.",
        );
        for (labels, load) in &shards {
            most.sample(labels, load.waiting_max);
        }
        let mut partitions = out.family(
            "laminarmq_shard_partitions",
            Kind::Gauge,
            "Partitions that the shard owns, the metadata partition included.",
        );
        for (labels, load) in &shards {
            partitions.sample(labels, load.partitions);
        }
    }

    fn disk(&self, out: &mut Exposition) {
        let SpaceNumbers {
            measure,
            reserve,
            is_open,
        } = self.context.disk.space.numbers();
        let mut gauge = |name, help, value: u64| {
            out.family(name, Kind::Gauge, help)
                .sample(&Labels::NONE, value);
        };
        gauge(
            "laminarmq_disk_free_bytes",
            "Free space of the data directory's file system, without the reserve.",
            measure.free,
        );
        gauge(
            "laminarmq_disk_total_bytes",
            "Size of the data directory's file system.",
            measure.total,
        );
        gauge(
            "laminarmq_disk_reserved_bytes",
            "Space reserved for deletions.",
            reserve,
        );
        gauge(
            "laminarmq_disk_accepts_writes",
            "1 while produce requests are accepted, 0 while they are rejected because the disk is full.",
            u64::from(is_open),
        );
    }

    fn disk_faults(&self, out: &mut Exposition) {
        let router = &self.context.router;
        let state = router.disk.state();
        let statuses = router.status();
        let mut gauge = |name, help, value: u64| {
            out.family(name, Kind::Gauge, help)
                .sample(&Labels::NONE, value);
        };
        gauge(
            "laminarmq_disk_slow",
            "1 while the disk hangs, and during the wait after that in which this node takes no leaderships.",
            u64::from(state != DiskState::Working),
        );
        gauge(
            "laminarmq_disk_hung_seconds",
            "Age of the oldest disk operation that hangs; 0 if none does.",
            match state {
                DiskState::Hung => router.disk.hang().duration.as_secs(),
                DiskState::Working | DiskState::Recovering => 0,
            },
        );
        gauge(
            "laminarmq_corrupt_segments",
            "Segments that are known to be corrupt, and are not repaired yet.",
            statuses
                .iter()
                .map(|(_, it)| u64::from(it.corrupt_segments))
                .sum(),
        );
    }

    fn storage(&self, out: &mut Exposition) {
        let mut gauge = |name, help, value: usize| {
            out.family(name, Kind::Gauge, help)
                .sample(&Labels::NONE, value);
        };
        gauge(
            "laminarmq_flush_queue_depth",
            "Flush jobs that wait for a thread.",
            self.flusher.waiting(),
        );
        gauge(
            "laminarmq_sealed_files_open",
            "Open partition files that can be closed at any time.",
            self.files.count(),
        );
        gauge(
            "laminarmq_sealed_files_open_max",
            "Limit of open partition files; above it, the least recently used are closed.",
            self.files.limit(),
        );
        gauge(
            "laminarmq_log_files_open",
            "Open files and directories of partitions, those with unsynced writes included.",
            self.files.open_now(),
        );
        gauge(
            "laminarmq_log_files_open_max",
            "Limit of open partition files; above it, files are synced and closed.",
            self.files.limit(),
        );
    }
}
