//! Reports the partitions that this node cannot compact.

use super::is_compacted_now;
use crate::monitoring::health::name_for;
use crate::{NodeContext, RequestContext};
use laminarmq_broker_node::base::supervisor::blocking;
use laminarmq_broker_node::limits::DISK_REPORT_WAIT_MAX;
use laminarmq_control::health::{Finding, Kind};
use laminarmq_metadata::Image;
use laminarmq_replica::GroupId;
use std::collections::BTreeMap;
use std::sync::{Arc, MutexGuard};
use tokio::time::timeout;

pub(super) fn lock_failures(node: &NodeContext) -> MutexGuard<'_, BTreeMap<GroupId, Option<u64>>> {
    let failures = &node.monitoring.failed_compactions;
    failures.lock().expect("no holder panics")
}

pub(crate) async fn findings(context: RequestContext<'_>, image: &Image) -> Vec<Finding> {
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
            named.push((format!("{name}/{number}"), copy_bytes));
        }
    }
    describe(context.node.node_id, &named)
}

/// Each partition has the size of the segment for whose copy there is no space, or `None` for another error. Only the lack of
/// space fails health.
fn describe(node: i32, failures: &[(String, Option<u64>)]) -> Vec<Finding> {
    let names = |lacks_space: bool| {
        let chosen = failures
            .iter()
            .filter(|(_, copy_bytes)| copy_bytes.is_some() == lacks_space);
        Vec::from_iter(chosen.map(|(name, _)| name.clone()))
    };
    let largest = failures.iter().filter_map(|(_, bytes)| *bytes).max();
    let without_space = Finding::of_partitions(
        Kind::Compaction,
        format!(
            "partitions that keep old values and deleted keys, because node {node} has no space to compact them"
        ),
        &names(true),
        format!(
            "add space, or trim or delete other topics, until a copy of a segment of {} MiB fits; a lower segment.bytes makes later \
             copies smaller",
            largest.unwrap_or(0).div_ceil(1 << 20)
        ),
    );
    let failed = Finding::of_partitions(
        Kind::Compaction,
        format!("partitions whose last compaction on node {node} has failed"),
        &names(false),
        "the log of the node has the error; it tries again at each check",
    );
    let failed = failed.map(|finding| finding.problem_if(false));
    without_space.into_iter().chain(failed).collect()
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn compaction_fails_health_only_if_it_lacks_space() {
        for copy_bytes in [Some(32 << 20), None] {
            let found = describe(1, &[("state/0".to_owned(), copy_bytes)]);
            assert_eq!(found.len(), 1);
            assert!(found[0].summary.contains("state/0"));
            assert_eq!(found[0].is_problem(), copy_bytes.is_some());
            assert_eq!(found[0].next_step.contains("32 MiB"), copy_bytes.is_some());
        }
    }
}
