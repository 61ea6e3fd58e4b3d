//! Whether this node has caught up since its start, so that another node may be stopped.
//!
//! - A replica has caught up once it is in sync, and has reached an end offset that its leader reported after the start. The ISR
//!   alone is not enough: it can still list the node from before its restart.
//! - The metadata comes first, because it says which partitions the node has. A node that cannot reach a majority stays behind.
//! - The node does not wait for replicas without a vote, or for partitions that cannot have a leader.
//! - The result is final. Otherwise the loss of one node could make all the others fail their probes.

use super::in_sync::is_in_sync;
use super::state::{Behind, CatchUp};
use crate::RequestContext;
use crate::metadata::leader;
use laminarmq_broker_node::base::env::pause;
use laminarmq_broker_node::cluster::{Cluster, LogBound, end_offset};
use laminarmq_broker_node::limits::{CATCH_UP_CHECK_INTERVAL, CATCH_UP_ELECTION_CHECKS};
use laminarmq_metadata::TopicPartition;
use laminarmq_replica::{GroupId, Offset, Term};
use laminarmq_shard::PartitionStatus;
use laminarmq_types::ids::{METADATA_GROUP, NodeId};
use std::collections::BTreeMap;
use std::sync::Mutex;

impl Default for CatchUp {
    fn default() -> Self {
        Self(Mutex::new(Err(Behind::Metadata)))
    }
}

impl CatchUp {
    /// The result of the last check. Waits for nothing.
    pub fn get(&self, context: RequestContext<'_>) -> Result<(), Behind> {
        if context.node.cluster.has_port {
            self.0.lock().expect("no holder panics").clone()
        } else {
            Ok(())
        }
    }

    /// Returns once the node has caught up.
    pub async fn follow(&self, context: RequestContext<'_>, cluster: &Cluster) {
        if self.get(context).is_ok() {
            return;
        }
        let mut checks = Checks {
            context,
            cluster,
            replicas: BTreeMap::new(),
        };
        while !checks.has_metadata().await {
            pause(CATCH_UP_CHECK_INTERVAL).await;
        }
        loop {
            // The first pause lets the controller apply the metadata.
            pause(CATCH_UP_CHECK_INTERVAL).await;
            let result = checks.check_partitions().await;
            *self.0.lock().expect("no holder panics") = result.clone();
            if result.is_ok() {
                return tracing::info!("this node has caught up with the cluster");
            }
        }
    }
}

/// What the checks remember about a local replica.
#[derive(Debug, Default)]
struct Progress {
    /// The first end offset that the leader of this term has reported. A later leader may have a shorter log.
    target: Option<(Term, Offset)>,
    has_caught_up: bool,
    /// Consecutive checks that found no leader.
    without_leader: u32,
}

impl Progress {
    /// Whether the replica has the records that its leader had.
    fn has_records(&self, status: &PartitionStatus) -> bool {
        let is_reached = |(term, end)| term == status.epoch && end_offset(status) >= Some(end);
        match status.leader {
            _ if status.in_doubt => false,
            _ if status.leads => status.high_watermark.is_some(),
            Some(_) => self.target.is_some_and(is_reached),
            None => false,
        }
    }
}

struct Checks<'a> {
    context: RequestContext<'a>,
    cluster: &'a Cluster,
    replicas: BTreeMap<GroupId, Progress>,
}

impl Checks<'_> {
    async fn has_metadata(&mut self) -> bool {
        let group = METADATA_GROUP;
        self.update_targets(&[group]).await;
        self.has_records(group) && (is_in_sync(self.context, group) || !self.votes(group).await)
    }

    async fn check_partitions(&mut self) -> Result<(), Behind> {
        let image = self.context.node.image();
        let me = self.cluster.me.number();
        let mut pending = Vec::new();
        for topic in image.topics() {
            for (number, it) in topic.topic.partitions.iter().enumerate() {
                if it.nodes.contains(&me) && !self.progress(it.group).has_caught_up {
                    pending.push((&topic.topic.name, number, it));
                }
            }
        }
        let groups: Vec<_> = pending.iter().map(|(.., it)| it.group).collect();
        self.update_targets(&groups).await;
        let mut behind = Vec::new();
        for (topic, number, partition) in pending {
            let group = partition.group;
            if self.has_records(group) && is_in_sync(self.context, group) {
                self.progress(group).has_caught_up = true;
            } else if !self.is_unavailable(partition) && self.votes(group).await {
                behind.push((topic, number));
            }
        }
        // To an isolated node, every partition looks unavailable.
        if self.cluster.has_lost_quorum() {
            return Err(Behind::Metadata);
        }
        behind.first().map_or(Ok(()), |(topic, number)| {
            let count = behind.len();
            let example = format!("{topic}-{number}");
            Err(Behind::Partitions { count, example })
        })
    }

    fn progress(&mut self, group: GroupId) -> &mut Progress {
        self.replicas.entry(group).or_default()
    }

    fn status(&self, group: GroupId) -> Option<PartitionStatus> {
        Some(self.context.node.router.route(group)?.watch.status())
    }

    /// Asks for the end offsets of those of `groups` that have no target in their current term.
    async fn update_targets(&mut self, groups: &[GroupId]) {
        let outdated = |group: &GroupId| {
            let term = self.status(*group)?.epoch;
            let target = self.replicas.get(group).and_then(|replica| replica.target);
            let is_outdated = target.is_none_or(|(of, _)| of != term);
            is_outdated.then_some((*group, term))
        };
        let terms: BTreeMap<_, _> = groups.iter().filter_map(outdated).collect();
        for (group, end) in self
            .cluster
            .offsets(LogBound::End, terms.keys().copied())
            .await
        {
            self.progress(group).target = Some((terms[&group], end));
        }
    }

    fn has_records(&mut self, group: GroupId) -> bool {
        let Some(status) = self.status(group) else {
            return false;
        };
        self.progress(group).has_records(&status)
    }

    /// Whether the group counts on a vote of this node. So it does while a new replica here replaces a lost one.
    async fn votes(&self, group: GroupId) -> bool {
        let Ok(replica) = self.context.node.describe_replica(group).await else {
            return true;
        };
        let mut voters = replica.voters.iter();
        voters.any(|(id, _)| NodeId::of(*id) == Some(self.cluster.me))
    }

    /// Whether the partition has no leader, and will not get one by waiting.
    fn is_unavailable(&mut self, partition: &TopicPartition) -> bool {
        let cluster = self.cluster;
        let group = partition.group;
        let unreachable = cluster.liveness.unreachable_nodes();
        let is_up = |node: u32| unreachable.iter().all(|other| other.number() != node);
        let leader = leader(self.context, group).map(|(node, _)| node.cast_unsigned());
        let checks = &mut self.progress(group).without_leader;
        *checks = leader.map_or(checks.saturating_add(1), |_| 0);
        let up = partition.nodes.iter().filter(|it| is_up(**it)).count();
        let lacks_majority = 2 * up <= partition.nodes.len() && !leader.is_some_and(is_up);
        let is_offline = !cluster
            .leaders
            .offline
            .nodes_of(group, cluster.me)
            .is_empty();
        // Replicas in doubt may wait for a node that is down.
        lacks_majority || is_offline || *checks > CATCH_UP_ELECTION_CHECKS
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use laminarmq_replica::ReplicaId;

    #[test]
    fn follower_is_behind_until_it_reaches_the_end_offset_of_its_leader() {
        let follower = |term, end| PartitionStatus {
            epoch: Term(term),
            leader: Some(ReplicaId(2)),
            high_watermark: Some(Offset(end)),
            readable_end: Offset(end),
            ..PartitionStatus::default()
        };
        let mut progress = Progress::default();
        assert!(!progress.has_records(&follower(3, 10)), "no target");
        progress.target = Some((Term(3), Offset(10)));
        assert!(!progress.has_records(&follower(3, 9)));
        assert!(progress.has_records(&follower(3, 10)));
        assert!(!progress.has_records(&follower(4, 10)), "a new term");
        let [mut in_doubt, mut without_leader] = [follower(3, 10); 2];
        (in_doubt.in_doubt, without_leader.leader) = (true, None);
        assert!(!progress.has_records(&in_doubt));
        assert!(!progress.has_records(&without_leader));
    }
}
