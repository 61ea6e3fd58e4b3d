//! Decides what a node does with its partitions and directories after changes of the metadata.

use super::state::{Applied, MetadataState, Topic};
use laminarmq_kafka::Uuid;
use laminarmq_replica::{GroupId, ReplicaId};
use laminarmq_types::ids::{NodeId, generation};
use laminarmq_types::moves::Target;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// A step that a node performs. Consecutive changes of one kind share a step, which saves round trips to the shards and syncs.
#[derive(Debug, PartialEq, Eq)]
pub enum LocalChange {
    /// Open the local partitions of new topics.
    Open(Vec<Arc<Topic>>),
    /// Open the partitions that were added.
    OpenAdded(Vec<Arc<Topic>>),
    /// Close the local partitions, and remove their files.
    Delete(Vec<Arc<Topic>>),
    /// Apply the configs to the open partitions.
    Configure(Vec<Arc<Topic>>),
    /// Make the local partitions of these topics match the latest state, see [`OpenReplicas`].
    Reassign(BTreeSet<Uuid>),
    /// Publish the nodes, and pass the target of the metadata group to its shard.
    Nodes,
    /// Replace the replicas of lost data directories; stop if this one is among them.
    ReplaceLost,
    /// Publish the feature level.
    Level,
    /// Apply the configs of brokers, loggers and groups.
    DynamicConfigs,
    /// Publish users, ACLs, quotas and keys.
    Security,
    /// Publish the claims of restore points.
    Backup,
    /// Publish the schedules.
    Schedules,
}

/// Returns the steps for these results of commands, in order.
pub fn local_changes(applied: Vec<Applied>) -> Vec<LocalChange> {
    use LocalChange::{Configure, Delete, Open, OpenAdded, Reassign};
    let mut steps = Vec::new();
    for applied in applied {
        let step = match applied {
            Applied::TopicCreated(topic) => Open(vec![topic]),
            Applied::PartitionsAdded(topic) => OpenAdded(vec![topic]),
            Applied::TopicDeleted(topic) => Delete(vec![topic]),
            Applied::TopicAltered(topic) => Configure(vec![topic]),
            Applied::Reassigned(moved) => Reassign(moved.iter().map(|it| it.topic).collect()),
            Applied::NodeRegistered(_) | Applied::NodesChanged => LocalChange::Nodes,
            Applied::SecondNodeJoined(topics) => {
                steps.extend((!topics.is_empty()).then_some(Configure(topics)));
                LocalChange::Nodes
            }
            Applied::NodeReplaced(_) => LocalChange::ReplaceLost,
            Applied::LevelFinalized(_) => LocalChange::Level,
            Applied::ResourceAltered => LocalChange::DynamicConfigs,
            Applied::Backup => LocalChange::Backup,
            Applied::Security(Ok(())) => LocalChange::Security,
            Applied::Schedule(Ok(())) => LocalChange::Schedules,
            Applied::NodesUnchanged
            | Applied::Schedule(Err(_))
            | Applied::Security(Err(_))
            | Applied::Barrier
            | Applied::Rejected(_)
            | Applied::OtherIncarnation
            | Applied::TopicExists
            | Applied::TopicUnknown
            | Applied::OtherPartitions
            | Applied::ProducerIds(_) => continue,
        };
        match (steps.last_mut(), step) {
            (Some(Open(all)), Open(more))
            | (Some(Delete(all)), Delete(more))
            | (Some(Configure(all)), Configure(more)) => all.extend(more),
            (Some(OpenAdded(all)), OpenAdded(more)) => {
                // The later version of a topic includes the partitions of the earlier one, which must not be opened twice.
                all.retain(|topic| topic.id != more[0].id);
                all.extend(more);
            }
            (Some(Reassign(all)), Reassign(more)) => all.extend(more),
            (Some(last), step) if *last == step => {}
            (_, step) => steps.push(step),
        }
    }
    steps
}

/// Returns results of commands that lead from one state to a later one. Deletions precede creations, which may reuse the names.
pub(super) fn differences(old: &MetadataState, new: &MetadataState) -> Vec<Applied> {
    let mut changes = Vec::new();
    changes.extend((old.level != new.level).then_some(Applied::LevelFinalized(new.level)));
    changes.extend(new.replaced.keys().copied().map(Applied::NodeReplaced));
    changes.extend(new.nodes.keys().copied().map(Applied::NodeRegistered));
    changes.extend((old.registry != new.registry).then_some(Applied::NodesChanged));
    changes.extend((old.security != new.security).then_some(Applied::Security(Ok(()))));
    changes.extend((old.backup != new.backup).then_some(Applied::Backup));
    changes.extend((old.schedules != new.schedules).then_some(Applied::Schedule(Ok(()))));
    let deleted = old.topics().filter(|it| new.topic_by_id(it.id).is_none());
    changes.extend(deleted.cloned().map(Applied::TopicDeleted));
    for topic in new.topics() {
        let Some(before) = old.topic_by_id(topic.id) else {
            changes.push(Applied::TopicCreated(Arc::clone(topic)));
            continue;
        };
        if before.partitions.len() != topic.partitions.len() {
            changes.push(Applied::PartitionsAdded(Arc::clone(topic)));
        }
        let moved = topic
            .revisions()
            .zip(&before.partitions)
            .filter(|((_, now), before)| now != before);
        let moved: Vec<_> = moved.map(|((of, _), _)| of).collect();
        changes.extend((!moved.is_empty()).then_some(Applied::Reassigned(moved)));
        if before.settings != topic.settings {
            changes.push(Applied::TopicAltered(Arc::clone(topic)));
        }
    }
    changes.extend((old.configs != new.configs).then_some(Applied::ResourceAltered));
    changes
}

/// What becomes of a directory that belongs to no partition of this node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Leftover {
    /// A committed command has deleted its partition, or has moved it away.
    Remove,
    /// Rename and keep it: the metadata may be older than the directory.
    SetAside,
}

/// The replicas of a node that the metadata has deleted: by group, the id of the topic and the last deleted generation.
#[derive(Debug, Default)]
pub struct DeletedGroups(pub BTreeMap<GroupId, (Uuid, u32)>);

impl DeletedGroups {
    pub fn of(state: &MetadataState, node: NodeId) -> Self {
        let deleted = state
            .deleted
            .iter()
            .map(|(group, topic)| (*group, (*topic, u32::MAX)));
        let partitions = state.topics().flat_map(|topic| topic.revisions());
        let moved = partitions.filter(|(_, it)| it.revision > 0 && !it.is_on(node));
        Self(
            deleted
                .chain(moved.map(|(of, it)| (it.group, (of.topic, it.generation))))
                .collect(),
        )
    }

    /// Decides about the directory of a replica. `is_of_topic` says whether the directory names a topic id.
    pub fn leftover(
        &self,
        group: GroupId,
        replica: ReplicaId,
        is_of_topic: impl FnOnce(Uuid) -> bool,
    ) -> Leftover {
        match self.0.get(&group) {
            Some((topic, last)) if is_of_topic(*topic) && generation(replica) <= *last => {
                Leftover::Remove
            }
            _ => Leftover::SetAside,
        }
    }
}

/// The replicas that a node has opened or found offline: the first id of each, and the target that its shard has.
#[derive(Debug, Default)]
pub struct OpenReplicas(BTreeMap<GroupId, (ReplicaId, Option<Target>)>);

/// The numbers of the partitions whose local replicas must be deleted, and then of those that must be opened.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Reassignment {
    pub delete: Vec<u32>,
    pub open: Vec<u32>,
}

impl OpenReplicas {
    pub fn insert(&mut self, group: GroupId, first: ReplicaId) {
        self.0.insert(group, (first, None));
    }

    pub fn remove(&mut self, group: GroupId) {
        self.0.remove(&group);
    }

    /// Compares the open replicas with those that `topic` assigns to `node`.
    pub fn reassignment(&self, topic: &Topic, node: NodeId) -> Reassignment {
        let mut change = Reassignment::default();
        for (number, partition) in (0..).zip(&topic.partitions) {
            let open = self.0.get(&partition.group).map(|it| it.0);
            let assigned = partition.assignment(node).map(|it| it.first);
            if open != assigned {
                change.delete.extend(open.map(|_| number));
                change.open.extend(assigned.map(|_| number));
            }
        }
        change
    }

    /// Returns the targets that the shards do not have yet. `topic` must be the latest one, so that no target goes back.
    pub fn new_targets(&mut self, topic: &Topic) -> Vec<(GroupId, Target)> {
        let mut targets = Vec::new();
        for (of, partition) in topic.revisions() {
            let Some((_, known)) = self.0.get_mut(&partition.group) else {
                continue;
            };
            let target = partition.target(of);
            if known.as_ref() != Some(&target) {
                targets.push((partition.group, known.insert(target).clone()));
            }
        }
        targets
    }
}
