//! Checks during a run and at its end.

use laminarmq_core::ids::{METADATA_GROUP, NodeId};
use laminarmq_core::limits::NODE_TIMEOUT_TICKS;
use laminarmq_core::shard::PartitionStatus;
use laminarmq_replica::{ELECTION_TICKS, GroupId, Membership, Replica};

use super::topics::TOPIC;
use super::world::{TICK_MICROS_MAX, World, number};
use crate::checkers::{self, Broken};
use crate::consumer::{fetch, read_all};
use crate::disk::Disk;

impl World {
    fn replica(&self, id: NodeId, group: GroupId) -> Option<&Replica<Disk>> {
        self.engine(id)?.shard.replica(group)
    }

    /// Checks a status that a node publishes, and collects the newly committed records.
    pub(super) fn observe(
        &mut self,
        id: NodeId,
        group: GroupId,
        status: PartitionStatus,
    ) -> Result<(), Broken> {
        if status.leads {
            self.leaders
                .entry(group)
                .or_default()
                .leads(number(id), status.epoch.get())?;
        }
        let Some(partition) =
            (0..self.topics.partitions.len()).find(|it| self.group_of(TOPIC, *it) == Some(group))
        else {
            return Ok(());
        };
        let observed = &self.topics.partitions[partition];
        if status.start_offset.get() > observed.history.to_delete {
            return Err(format!(
                "node {id} has the log start offset {}, but no client requested that deletion",
                status.start_offset
            ));
        }
        let known = observed.records.len() as u64;
        if let Some(replica) = self
            .replica(id, group)
            .filter(|it| it.high_watermark().get() > known)
            && let Some(fetched) = fetch(number(id), replica, known, u64::MAX)?
        {
            self.topics.partitions[partition]
                .records
                .extend(fetched.records);
        }
        Ok(())
    }

    /// The groups that can replace a replica, with their nodes, as the metadata of one node has them.
    fn replicated_groups(&self, id: NodeId) -> Vec<(GroupId, Vec<NodeId>)> {
        let topics = self
            .engine(id)
            .into_iter()
            .flat_map(|it| it.metadata.state().topics());
        let partitions = topics
            .flat_map(|topic| &topic.partitions)
            .filter(|it| it.can_replace());
        let groups = partitions.map(|it| {
            (
                it.group,
                self.ids
                    .iter()
                    .copied()
                    .filter(|id| it.is_on(*id))
                    .collect(),
            )
        });
        groups.chain([(METADATA_GROUP, self.ids.clone())]).collect()
    }

    /// Returns the reason unless all nodes are ready, and every replica knows and has saved that the present ones are the voters.
    pub(super) fn incomplete(&self) -> Option<String> {
        if let Some(id) = self
            .ids
            .iter()
            .find(|id| !self.engine(**id).is_some_and(|it| it.is_ready))
        {
            return Some(format!("node {id} is not ready"));
        }
        for (group, nodes) in self.ids.iter().flat_map(|id| self.replicated_groups(*id)) {
            let want = Membership::of_voters(
                nodes
                    .iter()
                    .map(|id| id.replica(self.nodes[id].directory.facts.incarnation)),
            );
            for id in nodes {
                let saved = self.engine(id).and_then(|it| it.journal.get(group));
                let known = self
                    .replica(id, group)
                    .filter(|it| !it.is_in_doubt())
                    .map(Replica::members);
                if known != Some(&want) || saved.is_none_or(|it| it.membership.members != want) {
                    return Some(format!(
                        "node {id} has the members {known:?} in group {group}, not {want:?}"
                    ));
                }
            }
        }
        None
    }

    /// Returns the reason unless the run may end: all clients have succeeded after the last fault, and all replicas have caught up.
    pub(super) fn unsettled(&self) -> Option<String> {
        if let Some(reason) = self.incomplete() {
            return Some(reason);
        }
        if !self.topics.producers.iter().all(|it| it.is_done)
            || !self.groups.members.iter().all(|it| it.is_done)
        {
            return Some("a client has no acknowledgement".to_owned());
        }
        self.replicated_groups(self.ids[0])
            .into_iter()
            .find_map(|(group, nodes)| {
                let mut replicas = nodes.iter().filter_map(|id| self.replica(*id, group));
                let end = replicas.clone().map(|it| it.log().end_index()).max()?;
                replicas
                    .any(|it| it.applied_index().get() + 1 < end)
                    .then(|| format!("a replica of group {group} is behind"))
            })
    }

    pub(super) fn finish(&mut self) -> Result<(), Broken> {
        let stale_ticks = u64::from(2 * ELECTION_TICKS + NODE_TIMEOUT_TICKS + 1);
        let stale_micros =
            stale_ticks * TICK_MICROS_MAX + self.network.network_faults.longest_delay();
        for (partition, observed) in self.topics.partitions.iter().enumerate() {
            let (history, records) = (&observed.history, &observed.records);
            checkers::sequences(history, records)?;
            self.counts.records += checkers::partition(history, records)?.records;
            let views = checkers::linearizable(history, records, stale_micros)?;
            self.counts.views_newest += views.newest;
            self.counts.views_stale += views.stale;
            let group = self.group_of(TOPIC, partition).expect("it has records");
            for (id, replica) in self
                .ids
                .iter()
                .filter_map(|id| Some((number(*id), self.replica(*id, group)?)))
            {
                let start = replica.start_offset().get();
                checkers::part(id, start, &read_all(id, replica)?, records)?;
                checkers::promised(history, start, replica.high_watermark().get())?;
            }
        }
        let state_of = |id| self.engine(id).expect("a settled run").metadata.state();
        let first = state_of(self.ids[0]);
        for (id, node) in &self.nodes {
            if state_of(*id) != first {
                return Err(format!(
                    "nodes {} and {id} have different metadata",
                    self.ids[0]
                ));
            }
            let is_assigned = |group| {
                first
                    .topics()
                    .flat_map(|it| &it.partitions)
                    .any(|it| it.group == group && it.is_on(*id))
            };
            if let Some(group) = node
                .directory
                .partitions
                .keys()
                .find(|it| **it != METADATA_GROUP && !is_assigned(**it))
            {
                return Err(format!(
                    "node {id} still has the directory of group {group}"
                ));
            }
        }
        Ok(())
    }
}
