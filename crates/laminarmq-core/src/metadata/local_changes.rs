//! Decides what a node does with its partitions and directories after changes of the metadata.

use super::state::{Applied, MetadataState, Topic};
use laminarmq_kafka::Uuid;
use laminarmq_replica::GroupId;
use std::collections::BTreeMap;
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
    /// Publish the addresses of the nodes.
    Nodes,
    /// Replace the replicas of lost data directories; stop if this one is among them.
    ReplaceLost,
    /// Publish the feature level.
    Level,
    /// Apply the configs of brokers, loggers and groups.
    DynamicConfigs,
}

/// Returns the steps for these results of commands, in order.
pub fn local_changes(applied: Vec<Applied>) -> Vec<LocalChange> {
    use LocalChange::{Configure, Delete, Open, OpenAdded};
    let mut steps = Vec::new();
    for applied in applied {
        let step = match applied {
            Applied::TopicCreated(topic) => Open(vec![topic]),
            Applied::PartitionsAdded(topic) => OpenAdded(vec![topic]),
            Applied::TopicDeleted(topic) => Delete(vec![topic]),
            Applied::TopicAltered(topic) => Configure(vec![topic]),
            Applied::NodeRegistered(_) => LocalChange::Nodes,
            Applied::NodeReplaced(_) => LocalChange::ReplaceLost,
            Applied::LevelFinalized(_) => LocalChange::Level,
            Applied::ResourceAltered => LocalChange::DynamicConfigs,
            Applied::OtherIncarnation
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
    /// A committed command has deleted its partition.
    Remove,
    /// Rename and keep it: the metadata may be older than the directory.
    SetAside,
}

/// The partitions of deleted topics, with the ids of their topics.
#[derive(Debug, Default)]
pub struct DeletedGroups(pub BTreeMap<GroupId, Uuid>);

impl DeletedGroups {
    pub fn of(state: &MetadataState) -> Self {
        Self(state.deleted.iter().copied().collect())
    }

    /// Decides about the directory of a group. `is_of_topic` says whether the directory names a topic id.
    pub fn leftover(&self, group: GroupId, is_of_topic: impl FnOnce(Uuid) -> bool) -> Leftover {
        if self.0.get(&group).copied().is_some_and(is_of_topic) {
            Leftover::Remove
        } else {
            Leftover::SetAside
        }
    }
}
