//! Checks during a run and at its end.

use laminarmq_metadata::MetadataState;
use laminarmq_replica::{ELECTION_TICKS, GroupId, Membership, Replica, ReplicaId};
use laminarmq_shard::PartitionStatus;
use laminarmq_types::ids::{METADATA_GROUP, NodeId};
use laminarmq_types::limits::NODE_TIMEOUT_TICKS;
use laminarmq_types::registry::NodeState;
use laminarmq_types::topic_names::is_internal;

use super::topics::TOPIC;
use super::world::{Changes, TICK_MICROS_MAX, World, number};
use crate::checkers::{self, Broken};
use crate::consumer::{fetch, read_all_with};
use crate::disk::Disk;

/// Checks that every drain and removal can end, in whichever order concurrent commands were committed.
pub(super) fn check_guards(state: &MetadataState) -> Result<(), Broken> {
    let registry = state.registry();
    let active = registry.in_state(NodeState::Active).count();
    let of_users = state.topics().filter(|it| !is_internal(&it.name));
    let mut partitions = of_users.flat_map(|it| &it.partitions);
    match partitions.find(|it| registry.is_founded() && it.target_nodes().len() > active) {
        Some(it) => Err(format!("{active} nodes are active, too few for {it:x?}")),
        None => Ok(()),
    }
}

/// Returns the reason unless the internal topics of two nodes have their only voter where the metadata has it.
fn misplaced_voter(state: &MetadataState) -> Option<String> {
    let voter = state.registry().sole_voter()?;
    let internal = state.topics().filter(|it| is_internal(&it.name));
    let mut partitions = internal.flat_map(|it| &it.partitions);
    partitions
        .find(|it| it.nodes.len() > 1 && it.source_voters() != [voter.number()])
        .map(|it| format!("node {voter} is not the only voter of {it:x?}"))
}

impl World {
    pub(super) fn replica(&self, id: NodeId, group: GroupId) -> Option<&Replica<Disk>> {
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
        self.observe_mirror(group, status.readable_end);
        let knows_start = self.knows_start(id, group);
        if knows_start {
            self.record_log_start(group, status.start_offset.get());
        }
        self.observe_queue(id, group, &status)?;
        let Some(partition) =
            (0..self.topics.partitions.len()).find(|it| self.group_of(TOPIC, *it) == Some(group))
        else {
            return Ok(());
        };
        let observed = &self.topics.partitions[partition];
        if knows_start && status.start_offset.get() > observed.history.to_delete {
            return Err(format!(
                "node {id} has the log start offset {}, but no client requested that deletion",
                status.start_offset
            ));
        }
        let known = observed.records.len() as u64;
        if let Some(replica) = self
            .replica(id, group)
            .filter(|it| it.high_watermark().get() > known)
            && let Some(fetched) = self
                .unless_suspect(id, group, fetch(number(id), replica, known, u64::MAX))?
                .flatten()
        {
            self.topics.partitions[partition]
                .records
                .extend(fetched.records);
        }
        Ok(())
    }

    /// The result of a read; `None` if it has failed, and the log may be corrupt.
    pub(super) fn unless_suspect<T>(
        &self,
        id: NodeId,
        group: GroupId,
        read: Result<T, Broken>,
    ) -> Result<Option<T>, Broken> {
        let partition = self.nodes[&id].directory.partitions.get(&group);
        match read {
            Err(_) if partition.is_some_and(|it| it.marks.is_suspect()) => Ok(None),
            read => read.map(Some),
        }
    }

    /// The metadata of a node that is ready.
    pub(super) fn state_of(&self, id: NodeId) -> Option<&MetadataState> {
        self.engine(id)
            .filter(|it| it.is_ready)
            .map(|it| it.metadata.state())
    }

    pub(super) fn record_members(&mut self, id: NodeId, group: GroupId) {
        let known = self.members.get(&group).map(|it| it.index);
        if let Some(newer) = self
            .replica(id, group)
            .map(Replica::membership)
            .filter(|it| Some(it.index) > known)
        {
            let newer = newer.clone();
            self.note(format_args!("g{group} has {newer:x?}"));
            self.members.insert(group, newer);
        }
    }

    /// Checks a replica whose files were deleted because its partition has moved.
    pub(super) fn check_deleted(
        &mut self,
        group: GroupId,
        replica: ReplicaId,
    ) -> Result<(), Broken> {
        self.counts.moved_replicas += 1;
        self.ids
            .clone()
            .into_iter()
            .for_each(|id| self.record_members(id, group));
        match self.members.get(&group) {
            Some(now) if now.members.is_voter(replica) => Err(format!(
                "voter {replica} of group {group} was deleted: {now:?}"
            )),
            _ => Ok(()),
        }
    }

    /// The groups with their nodes, as the metadata of one node has them; without those that a lost directory takes offline.
    fn replicated_groups(&self, id: NodeId) -> Vec<(GroupId, Vec<NodeId>)> {
        let partitions = self
            .state_of(id)
            .into_iter()
            .flat_map(MetadataState::topics)
            .flat_map(|it| &it.partitions);
        let replicated =
            partitions.filter(|it| it.nodes.len() > 2 || self.changes != Changes::None);
        let groups = replicated.map(|it| {
            (
                it.group,
                it.nodes
                    .iter()
                    .copied()
                    .filter_map(NodeId::from_number)
                    .collect(),
            )
        });
        groups.chain([(METADATA_GROUP, self.ids.clone())]).collect()
    }

    /// The members that a replica knows, and those that it would start with: the saved ones, or newer ones of the metadata.
    fn members_at(&self, id: NodeId, group: GroupId) -> Option<[&Membership; 2]> {
        let known = self.replica(id, group).filter(|it| !it.is_in_doubt())?;
        let saved = &self.engine(id)?.states.get(group)?.membership;
        let mut partitions = self.state_of(id)?.topics().flat_map(|it| &it.partitions);
        let newer = partitions.find(|it| it.group == group && it.members.index > saved.index);
        Some([
            known.members(),
            &newer.map_or(saved, |it| &it.members).members,
        ])
    }

    /// Whether all nodes are ready, and every member that any replica knows exists. Partitions may be moving.
    pub(super) fn tolerates_a_loss(&self) -> bool {
        let is_whole = |group, members: &Membership| {
            let exists = |id: &ReplicaId| {
                NodeId::of(*id)
                    .and_then(|node| self.replica(node, group))
                    .is_some_and(|it| it.id() == *id)
            };
            members
                .voters
                .iter()
                .chain(&members.outgoing)
                .chain(&members.learners)
                .all(exists)
        };
        self.ids.iter().all(|id| {
            self.state_of(*id)
                .is_some_and(|it| it.registry().nodes.keys().all(|it| self.ids.contains(it)))
        }) && self
            .ids
            .iter()
            .flat_map(|id| self.replicated_groups(*id))
            .all(|(group, nodes)| {
                nodes.iter().all(|id| {
                    self.members_at(*id, group)
                        .is_some_and(|both| both.iter().all(|it| is_whole(group, it)))
                })
            })
    }

    /// Of two nodes, only one without any vote may lose its directory.
    pub(super) fn may_lose(&self, id: NodeId) -> bool {
        let votes = |(group, nodes): &(GroupId, Vec<NodeId>)| {
            nodes.contains(&id) && self.should_vote(id, *group)
        };
        self.changes != Changes::Pair
            || (self.incomplete().is_none() && !self.replicated_groups(id).iter().any(votes))
    }

    /// Returns the reason unless all changes that one node knows have ended.
    fn changing(&self, id: NodeId) -> Option<String> {
        let Some(state) = self.state_of(id) else {
            return Some(format!("node {id} is not ready"));
        };
        if self.changes == Changes::None {
            return None;
        }
        let registry = state.registry();
        let mut staying = registry
            .in_state(NodeState::Active)
            .chain(registry.in_state(NodeState::Draining));
        let has_voters = registry.voters.len() == [1, 1, 1, 3, 3, 5][self.ids.len().min(5)];
        if !registry.nodes.keys().eq(&self.ids)
            || staying.nth(self.ids.len() - 1).is_none()
            || !has_voters
        {
            return Some(format!(
                "the nodes are {:?}, and node {id} has {registry:?}",
                self.ids
            ));
        }
        let mut partitions = state.topics().flat_map(|it| &it.partitions);
        let is_active = |node: &u32| registry.state_of(*node) == Some(NodeState::Active);
        partitions
            .find(|it| it.moving.is_some() || !it.nodes.iter().all(is_active))
            .map(|it| format!("not moved: {it:x?}"))
            .or_else(|| misplaced_voter(state))
            .or_else(|| self.lacking_replicas(state))
    }

    /// Whether a node should vote in a group, according to the first node.
    fn should_vote(&self, id: NodeId, group: GroupId) -> bool {
        let first = self.ids[0];
        if group == METADATA_GROUP {
            return self.nodes[&first]
                .directory
                .book
                .registry
                .voters
                .contains(&id);
        }
        let topics = self
            .state_of(first)
            .into_iter()
            .flat_map(MetadataState::topics);
        let found = topics
            .flat_map(|it| &it.partitions)
            .find(|it| it.group == group);
        found.is_none_or(|it| it.source_voters().contains(&id.number()))
    }

    /// Returns the reason unless every replica knows and has saved that the present ones are the members.
    pub(super) fn incomplete(&self) -> Option<String> {
        if let Some(reason) = self
            .ids
            .iter()
            .find_map(|id| self.changing(*id).or_else(|| self.is_busy(*id)))
        {
            return Some(reason);
        }
        for (group, nodes) in self.ids.iter().flat_map(|id| self.replicated_groups(*id)) {
            let present = |votes: bool| {
                let nodes = nodes
                    .iter()
                    .filter(|id| self.should_vote(**id, group) == votes);
                Membership::of_voters(nodes.filter_map(|id| Some(self.replica(*id, group)?.id())))
            };
            let want = Membership {
                learners: present(false).voters,
                ..present(true)
            };
            if let Some(id) = nodes
                .iter()
                .find(|id| self.members_at(**id, group) != Some([&want; 2]))
            {
                return Some(format!(
                    "node {id} has the members {:x?} in group {group}, not {want:x?}",
                    self.members_at(*id, group)
                ));
            }
        }
        None
    }

    fn is_busy(&self, id: NodeId) -> Option<String> {
        self.engine(id)?
            .must_reassign
            .then(|| format!("node {id} has changes to perform"))
    }

    pub(super) fn are_clients_done(&self) -> bool {
        self.topics.producers.iter().all(|it| it.is_done)
            && self.groups.members.iter().all(|it| it.is_done)
            && self.transactions.are_done()
            && self.mirrors.are_done()
    }

    /// Returns the reason unless the run may end: all clients have succeeded after the last fault, and all replicas have caught up.
    pub(super) fn unsettled(&self) -> Option<String> {
        if let Some(reason) = self.incomplete() {
            return Some(reason);
        }
        if self.has_suspects() {
            return Some("a log is corrupt".to_owned());
        }
        if let Some(reason) = self.full_disk().or_else(|| self.unfinished_load()) {
            return Some(reason);
        }
        if !self.are_clients_done() {
            return Some("a client has no acknowledgement".to_owned());
        }
        if let Some(reason) = self.open_transaction().or_else(|| self.unstable_group()) {
            return Some(reason);
        }
        if let Some(reason) = self.unfinished_job().or_else(|| self.missing_point()) {
            return Some(reason);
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
        self.read_all_tiers()?;
        self.check_transactions()?;
        self.check_reader()?;
        self.check_queues()?;
        self.check_mirrors()?;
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
                let read = read_all_with(id, replica, &|plan| self.fill_from_tier(plan))?;
                checkers::part(id, start, &read, records)?;
                checkers::promised(history, start, replica.high_watermark().get())?;
            }
        }
        let state_of = |id| self.engine(id).expect("a settled run").metadata.state();
        let first = state_of(self.ids[0]);
        for (id, node) in self.ids.iter().map(|id| (id, &self.nodes[id])) {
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
