//! Looks up the sealed segments of this node by their names, because the next read of one may be days away.
//!
//! A segment that is missing or too short is only a suspect: its replica verifies it, and repairs it if it is corrupt.

use super::scrub::segment;
use crate::NodeContext;
use laminarmq_broker_node::base::env::pause;
use laminarmq_broker_node::base::supervisor::{Work, blocking};
use laminarmq_broker_node::disk::data_dir::{PartitionName, segment_paths};
use laminarmq_replica::{Corruption, GroupId};
use std::io::ErrorKind;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

/// The time between two passes. An idle file is closed meanwhile; through its descriptor, a removed one would still verify.
const PASS_PAUSE: Duration = Duration::from_secs(20);

/// The time between two segments.
const SEGMENT_PAUSE: Duration = Duration::from_millis(10);

/// Runs passes until the broker stops.
#[inline(never)]
pub fn run(node: Arc<NodeContext>) -> Work {
    Box::pin(async move {
        loop {
            pause(PASS_PAUSE).await;
            for (topic, partition, group) in super::logs::all_logs(&node.image()) {
                let status = node.router.route(group).map(|route| route.watch.status());
                // Health already names a corrupt replica.
                if status.is_some_and(|status| status.corrupt_segments == 0) {
                    let name = PartitionName::new(topic, partition).to_string();
                    check_log(&node, group, &node.disk.topics.join(name)).await;
                }
            }
        }
    })
}

async fn check_log(node: &NodeContext, group: GroupId, directory: &Path) {
    let mut next = 0;
    while let Some(info) = segment(node, group, next)
        .await
        .map(|(scrub, _)| *scrub.info())
        && !info.is_write
    {
        next = info.end_index;
        let [store, _] = segment_paths(directory, info.base_index);
        let is_lost = blocking(move || match store.metadata() {
            Ok(file) => file.len() < info.store_bytes,
            Err(error) => error.kind() == ErrorKind::NotFound,
        });
        if is_lost.await == Some(true) {
            node.router
                .report_corruption(group, Corruption::in_segment(info.base_index));
        }
        pause(SEGMENT_PAUSE).await;
    }
}
