//! Periodically describes each share group in the partitions that this node leads, and applies the retention of declared queues.
//!
//! A description also starts the dispatcher of a new leader, so leases end and dead letters move without any worker.

use super::local::LocalPartition;
use crate::NodeContext;
use crate::queues::limits::{CHECK_INTERVAL, CHECK_WAIT_MAX, CHECKS_AT_ONCE};
use crate::queues::reports::QueueReport;
use crate::queues::signals::SharedPartition;
use futures_util::{StreamExt, stream};
use laminarmq_broker_engine::shards::QueueObserver;
use laminarmq_metadata::{Image, TopicImage};
use laminarmq_shard::queues::{Answer, Request};
use std::sync::Arc;
use tokio::time::timeout;

/// Runs until the broker stops.
pub async fn check(node: Arc<NodeContext>) {
    let mut images = node.image.clone();
    let mut was_rejecting = false;
    loop {
        let image = Arc::clone(&images.borrow_and_update());
        node.queues.windows.expire(node.env.monotonic());
        check_all(&node, image).await;
        let is_rejecting = node.is_disk_kept_for_jobs();
        if !std::mem::replace(&mut was_rejecting, is_rejecting) && is_rejecting {
            tracing::warn!(
                "queues reject new jobs, because the rest of the disk is needed to finish those that they have; run workers, or make the disk larger"
            );
        }
        // The limits of a new queue apply at once.
        if let Ok(Err(_closed)) = timeout(CHECK_INTERVAL, images.changed()).await {
            return std::future::pending().await;
        }
    }
}

async fn check_all(node: &NodeContext, image: Arc<Image>) {
    let may_be_shared = |topic: &&TopicImage| {
        topic.settings.queue.is_declared || node.queues.signals.has_share_groups()
    };
    let checks: Vec<_> = (image.topics().map(Arc::as_ref).filter(may_be_shared))
        .flat_map(|topic| LocalPartition::of_topic(node, &image, topic))
        .filter(is_shared)
        .map(check_partition)
        .collect();
    let reports = stream::iter(checks)
        .buffer_unordered(CHECKS_AT_ONCE)
        .concat()
        .await;
    let before = node.queues.reports.latest();
    node.queues.reports.publish(reports);
    log_dropped(&before, &node.queues.reports.latest());
}

fn is_shared(partition: &LocalPartition<'_>) -> bool {
    let router = &partition.node.router;
    let has_groups = || {
        router
            .route(partition.id)
            .is_some_and(|route| route.watch.status().has_share_groups)
    };
    partition.topic.settings.queue.is_declared || has_groups()
}

async fn check_partition(partition: LocalPartition<'_>) -> Vec<(SharedPartition, QueueReport)> {
    let name = partition.topic_name();
    let settings = &partition.topic.settings;
    let retaining = async {
        // On followers too, so that they know the limits when they become leaders.
        if settings.queue.is_declared {
            let _ = partition
                .service()
                .retain(name, partition.id, settings.retention_in_effect())
                .await;
        }
    };
    // The next check repeats what fails or takes too long.
    let (_, reports) = tokio::join!(
        timeout(CHECK_WAIT_MAX, retaining),
        timeout(CHECK_WAIT_MAX, describe(partition))
    );
    reports.unwrap_or_default()
}

async fn describe(partition: LocalPartition<'_>) -> Vec<(SharedPartition, QueueReport)> {
    let name = partition.topic_name();
    let mut groups = partition.groups().await;
    let mut reports = Vec::new();
    if partition.topic.settings.queue.is_declared && !groups.iter().any(|group| **group == *name) {
        groups.push(name.into());
    }
    for group in groups {
        let Ok(Answer::Progress(Some(progress))) = partition.ask(&group, Request::Describe).await
        else {
            continue;
        };
        let source = (partition.id, Arc::clone(&group));
        if progress.failed > 0 {
            partition
                .node
                .queues
                .signals
                .report_failures(partition.id, Arc::clone(&group));
        }
        let report = QueueReport {
            topic: name.to_owned(),
            partition: partition.number,
            kind: partition.image.share_policy(partition.topic, &group).kind,
            group,
            progress,
            dead_letter_error: None,
        };
        reports.push((source, report));
    }
    reports
}

fn log_dropped(before: &[QueueReport], now: &[QueueReport]) {
    for report in now {
        let earlier = before.binary_search_by_key(&report.key(), QueueReport::key);
        let earlier = earlier.map_or(0, |at| before[at].progress.totals.dropped);
        let total = report.progress.totals.dropped;
        // The totals start again with each leadership.
        let records = total.checked_sub(earlier).unwrap_or(total);
        if records > 0 {
            let (topic, partition, group) = report.key();
            tracing::warn!(
                topic,
                partition,
                group,
                records,
                "a share group has dropped unfinished records, which were trimmed, or failed without a topic for dead letters; see docs/guides/queues.md for how to keep them"
            );
        }
    }
}
