//! Reports the partitions that this node cannot compact.

use super::is_compacted_now;
use crate::monitoring::health::name_for;
use crate::{NodeContext, RequestContext};
use laminarmq_broker_node::base::supervisor::blocking;
use laminarmq_broker_node::limits::DISK_REPORT_WAIT_MAX;
use laminarmq_control::health::FailedCompaction;
use laminarmq_metadata::Image;
use laminarmq_replica::GroupId;
use std::collections::BTreeMap;
use std::sync::{Arc, MutexGuard};
use tokio::time::timeout;

/// Maximum number of partitions in the report of a node.
const REPORTED_MAX: usize = 1000;

pub(super) fn lock_failures(node: &NodeContext) -> MutexGuard<'_, BTreeMap<GroupId, Option<u64>>> {
    let failures = &node.monitoring.failed_compactions;
    failures.lock().expect("no holder panics")
}

pub(crate) async fn failures(context: RequestContext<'_>, image: &Image) -> Vec<FailedCompaction> {
    let failures = unresolved_failures(context.node).await;
    let mut named = Vec::new();
    let topics = image.topics();
    for compacted in topics.filter(|topic| is_compacted_now(&topic.settings)) {
        let topic = &compacted.topic;
        for (number, placed) in topic.partitions.iter().enumerate() {
            let Some(&copy_bytes) = failures.get(&placed.group) else {
                continue;
            };
            let name = name_for(context, image, &topic.name);
            named.push(FailedCompaction {
                partition: format!("{name}/{number}"),
                copy_bytes,
            });
        }
    }
    named.truncate(REPORTED_MAX);
    named
}

/// Leaves out the copies that fit by now, so that health recovers before the next check.
async fn unresolved_failures(node: &NodeContext) -> BTreeMap<GroupId, Option<u64>> {
    let failures = lock_failures(node).clone();
    if failures.is_empty() {
        return failures;
    }
    let space = Arc::clone(&node.disk.space);
    let mut unresolved = failures.clone();
    let measuring = blocking(move || {
        unresolved.retain(|_, copy| copy.is_none_or(|bytes| !space.would_fit_copy(bytes, 0)));
        unresolved
    });
    let measured = timeout(DISK_REPORT_WAIT_MAX, measuring).await;
    measured.ok().flatten().unwrap_or(failures)
}
