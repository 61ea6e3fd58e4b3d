//! Retention: periodically asks every partition to delete expired records.
//!
//! The leader decides: a deletion is an entry in the log, so all replicas delete the same records.
//! Partitions are processed one at a time, which keeps the load on other requests low.

use crate::partitions::PartitionService;
use crate::{NodeContext, RequestContext};
use laminarmq_broker_node::limits::URGENT_RETENTION_CHECK;
use laminarmq_metadata::{Image, TopicImage};
use laminarmq_replica::GroupId;
use laminarmq_shard::Scarcity;
use laminarmq_shard::space::DiskSpace;
use laminarmq_types::tiering::LocalRetention;
use laminarmq_types::time::millis;
use std::sync::Arc;
use tokio::time::{Interval, MissedTickBehavior, interval};

/// Why expired records are looked for now.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Check {
    Regular,
    /// One between the regular ones, for what cannot wait.
    Urgent,
}

/// The times of the checks. The first one is regular, and is due at once.
pub(crate) struct Checks {
    regular: Interval,
    urgent: Interval,
}

impl Checks {
    pub(crate) fn new(context: &NodeContext) -> Self {
        let every = |period| {
            let mut ticks = interval(period);
            ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
            ticks
        };
        Self {
            regular: every(context.config.retention_check),
            urgent: every(URGENT_RETENTION_CHECK),
        }
    }

    pub(crate) async fn next(&mut self) -> Check {
        tokio::select! {
            biased;
            _ = self.regular.tick() => {
                self.urgent.reset();
                Check::Regular
            }
            _ = self.urgent.tick() => Check::Urgent,
        }
    }
}

/// Runs the checks until the broker stops.
pub async fn run(context: Arc<NodeContext>) {
    let mut checks = Checks::new(&context);
    loop {
        let check = checks.next().await;
        check_all(&context, check).await;
    }
}

/// Whether this node leads the partition, and it has a segment more than its `retention.bytes`. A topic that sets `segment.bytes` waits for the
/// regular check, as in Kafka.
fn is_too_large(context: &NodeContext, topic: &TopicImage, group: GroupId) -> bool {
    let settings = &topic.settings;
    let limit = settings.retention_in_effect().bytes;
    let limit = limit.filter(|_| !settings.has_own_segment_bytes() && !settings.queue.is_declared);
    limit
        .zip(context.router.route(group))
        .is_some_and(|(limit, route)| {
            let segment = settings.segment_bytes_on(context.disk.space.numbers().measure.total);
            let status = route.watch.status();
            status.leads && status.log_bytes > limit.saturating_add(segment)
        })
}

/// Whether this node leads the partition, and its local limits or damage to its log may evict records before the next regular check.
fn may_evict(context: &NodeContext, local: LocalRetention, group: GroupId) -> bool {
    let Some(route) = context.router.route(group).filter(|_| local.is_tiered) else {
        return false;
    };
    let status = route.watch.status();
    let is_too_large = local.bytes.is_some_and(|limit| status.log_bytes > limit);
    let is_short_lived = local
        .age_ms
        .is_some_and(|age_ms| age_ms < millis(context.config.retention_check));
    let is_damaged =
        status.corrupt_segments > 0 || status.first_local_read > status.local_start_offset;
    status.leads && status.evictable_bytes > 0 && (is_too_large || is_short_lived || is_damaged)
}

/// The size in bytes of the smallest full disk of another node. An unknown size counts as 0.
fn smallest_full_disk(context: &NodeContext, image: &Image) -> Option<u64> {
    let nodes = &image.registry().nodes;
    let size = |id| nodes.get(id).map_or(0, |node| node.profile.disk_bytes);
    context.disk.space.full_nodes().iter().map(size).min()
}

async fn check_all(context: &NodeContext, check: Check) {
    let image = context.image();
    let service = PartitionService::new(RequestContext::internal(context), &image);
    context
        .disk
        .space
        .allow_rolls(smallest_full_disk(context, &image));
    let is_for_all =
        check == Check::Regular || Scarcity::of(&*context.disk.space) == Scarcity::Short;
    for topic in image.topics() {
        let name = &topic.topic.name;
        let retention = topic.settings.retention_in_effect();
        if !is_for_all && retention.bytes.is_none() && !retention.local.is_tiered {
            continue;
        }
        for (number, partition) in topic.topic.partitions.iter().enumerate() {
            if !is_for_all
                && !is_too_large(context, topic, partition.group)
                && !may_evict(context, retention.local, partition.group)
            {
                continue;
            }
            match service.retain(name, partition.group, retention).await {
                Ok(Some(start)) => {
                    tracing::info!(topic = name, partition = number, %start, "deleted expired records; `start` is the new log start offset");
                }
                Ok(None) => {}
                // The partition was deleted or has no leader. The next check handles it.
                Err(error) => {
                    tracing::debug!(topic = name, partition = number, %error, "cannot delete expired records, retrying at the next check");
                }
            }
        }
    }
}
