//! Finds out whether workers of the source are active. Those that use HTTP are no members of a group.

use std::collections::BTreeMap;

use laminarmq_client::Missing;
use laminarmq_control::mirrors::{MirrorView, PartitionId};

use super::describe;
use crate::mirrors::context::Mirror;
use crate::mirrors::hold::Hold;

/// What the workers of a group have done in a topic. It changes with each delivery and outcome.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub(in crate::mirrors) struct Work {
    finished: u64,
    deliveries: u64,
    /// Whether one holds a job, or waits for one.
    pub(in crate::mirrors) has_workers: bool,
}

/// By the selected groups. The source must be a laminarmq cluster.
pub(in crate::mirrors) async fn work_in(
    mirror: &Mirror,
    view: &MirrorView,
) -> Result<BTreeMap<String, Work>, Hold> {
    let topic = &view.topic;
    let mut all = BTreeMap::<_, Work>::new();
    for number in mirror
        .source
        .client
        .topic(topic, Missing::Refuse)
        .await?
        .numbers()
    {
        let partition = PartitionId {
            topic_id: view.source.topic_id,
            number,
        };
        for (group, ledger) in describe(&mirror.source, topic, partition, None)
            .await?
            .ledgers
        {
            if mirror.groups.has(&group) || (view.is_queue && group == *topic) {
                let work = all.entry(group).or_default();
                work.finished += ledger.finished;
                work.deliveries += ledger.deliveries;
                work.has_workers |= ledger.has_workers;
            }
        }
    }
    Ok(all)
}
