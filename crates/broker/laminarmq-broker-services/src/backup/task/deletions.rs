//! Logs the topics in which retention deletes records that no restore point has.

use crate::NodeContext;
use crate::backup::limits::DELETION_CHECK_INTERVAL;
use laminarmq_backup::Agent;
use laminarmq_broker_node::base::env::pause;
use laminarmq_replica::{GroupId, Offset};
use laminarmq_types::topic_names::is_internal;
use std::collections::BTreeMap;
use std::convert::Infallible;

pub(super) async fn report(node: &NodeContext, agent: &Agent) -> Infallible {
    let mut starts = BTreeMap::new();
    loop {
        starts = compare_starts(node, agent, &starts);
        pause(DELETION_CHECK_INTERVAL).await;
    }
}

/// Returns the start offsets of the partitions that this node leads.
fn compare_starts(
    node: &NodeContext,
    agent: &Agent,
    before: &BTreeMap<GroupId, Offset>,
) -> BTreeMap<GroupId, Offset> {
    // While retention waits, only requests delete such records, and they write their own lines.
    let may_delete = !agent.may_hold();
    let mut starts = BTreeMap::new();
    let image = node.image();
    for image in image
        .topics()
        .filter(|image| image.settings.is_backed_up && !is_internal(&image.topic.name))
    {
        let mut offsets = 0;
        for group in image
            .topic
            .partitions
            .iter()
            .map(|partition| partition.group)
        {
            let status = node.router.route(group).map(|route| route.watch.status());
            let Some(start) = status
                .filter(|status| status.leads)
                .map(|status| status.start_offset)
            else {
                continue;
            };
            starts.insert(group, start);
            let known = before.get(&group).copied().unwrap_or(start);
            offsets += start
                .get()
                .saturating_sub(known.max(agent.end_offset(group).unwrap_or_default()).get());
        }
        if may_delete && offsets > 0 {
            tracing::warn!(
                topic = image.topic.name,
                offsets,
                "deleted records that the backup may lack; see `laminarmq backup status`"
            );
        }
    }
    starts
}
