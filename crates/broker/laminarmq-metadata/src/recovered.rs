//! The cluster metadata of a stopped cluster, and the commands that create the same topics in a new one.
//!
//! The new cluster has other nodes, so its metadata log is written from the state: same topic ids, names, configs and numbers
//! of partitions, with new group ids.

use super::command::{Command, CreateTopic};
use super::machine::MetadataMachine;
use super::state::{MetadataState, Topic};
use crate::topics::{ReplicationOrigin, Resource};
use crate::{TopicPartition, spread};
use laminarmq_replica::{GroupId, LogIndex};
use laminarmq_types::backup::BackupCommand;
use laminarmq_types::features::FeatureLevel;
use laminarmq_types::ids::NodeId;
use laminarmq_types::limits::{RECOVERED_PRODUCER_IDS, REPLICATION_DEFAULT};
use laminarmq_types::moves::{MoveCommand, MoveStep};
use laminarmq_types::registry::Registry;
use laminarmq_types::retention::EXPIRY_SUSPENDED;
use laminarmq_types::topic_names::is_internal;
use std::collections::BTreeSet;
use std::sync::Arc;

/// See the module's documentation.
pub struct RecoveredMetadata(MetadataMachine);

/// The metadata of the new cluster.
#[derive(Debug)]
pub struct NewMetadata {
    /// The encoded commands, in order.
    pub commands: Vec<Vec<u8>>,
    state: MetadataState,
}

impl RecoveredMetadata {
    /// Prepares to read a log whose first entry is `start`.
    pub fn new(start: LogIndex) -> Self {
        Self(MetadataMachine::for_reading(start))
    }

    /// Applies the next command of the log. An error is human-readable.
    pub fn apply(&mut self, index: LogIndex, command: &[u8]) -> Result<(), String> {
        self.0
            .apply(index, command)
            .map(drop)
            .map_err(|error| error.to_string())
    }

    /// False if the log was trimmed and has no complete checkpoint.
    pub fn is_complete(&self) -> bool {
        self.0.is_complete()
    }

    pub fn topics(&self) -> impl Iterator<Item = &Arc<Topic>> {
        self.0.state().topics()
    }

    pub fn next_producer_id(&self) -> u64 {
        self.0.state().next_producer_id
    }

    /// The URL of the store of the backup. It is empty if there was none.
    pub fn backup_location(&self) -> &str {
        &self.0.state().backup().location
    }

    /// Whether the partition belonged to a topic that was deleted.
    pub fn was_deleted(&self, group: GroupId) -> bool {
        self.0.state().deleted.iter().any(|(it, _)| *it == group)
    }

    /// Returns the metadata of a new cluster of these nodes. Partitions keep their nodes if the new cluster has all nodes of
    /// the topic.
    pub fn renew(self, nodes: &[NodeId]) -> NewMetadata {
        self.rebuild(nodes, self.topics().map(|it| Topic::clone(it)), None)
    }

    /// As [`Self::renew`], for a point of a backup. The new cluster has these of its topics, nothing in them expires, and their schedules are paused. Later points
    /// have used the producer ids below `next_producer_id`.
    pub fn restore(
        self,
        nodes: &[NodeId],
        topics: &[Arc<Topic>],
        next_producer_id: u64,
    ) -> NewMetadata {
        let suspended = topics.iter().map(|old| {
            let mut topic = Topic::clone(old);
            if !is_internal(&topic.name) {
                topic
                    .settings
                    .insert(EXPIRY_SUSPENDED.to_owned(), "true".to_owned());
            }
            topic
        });
        self.rebuild(nodes, suspended, Some(next_producer_id))
    }

    /// `next_producer_id` is set for a point of a backup.
    fn rebuild(
        &self,
        nodes: &[NodeId],
        topics: impl Iterator<Item = Topic>,
        next_producer_id: Option<u64>,
    ) -> NewMetadata {
        let is_restored = next_producer_id.is_some();
        let first = nodes[0].get().unsigned_abs();
        let allocate = |count| Command::AllocateProducerIds { node: first, count };
        // The lost nodes may have allocated more.
        let used = self
            .next_producer_id()
            .max(next_producer_id.unwrap_or(0))
            .saturating_add(RECOVERED_PRODUCER_IDS);
        let mut commands = vec![allocate(used)];
        let level = self.0.state().level().max(FeatureLevel::PREVIOUS);
        let was_single = self.0.state().registry().nodes.len() <= 1;
        let mut schedules = Vec::new();
        for mut topic in topics {
            schedules.extend((self.0.state().schedules()).copies(topic.id, topic.id, is_restored));
            // A single node offers no choice of a replication factor.
            let is_unchosen = was_single && topic.replicas() == 1 && !topic.is_internal();
            if is_unchosen {
                ReplicationOrigin::Default.store(&mut topic.settings);
            }
            commands.push(Command::CreateTopic(CreateTopic {
                topic_id: topic.id,
                replicas: placement(&topic, nodes, is_unchosen),
                name: topic.name,
                settings: topic.settings,
            }));
        }
        commands.push(Command::FinalizeLevel { level: level.0 });
        for (resource, settings) in self.0.state().configs().iter() {
            if let Resource::Broker(Some(of)) | Resource::Loggers(of) = resource
                && !nodes.iter().any(|node| node.get().unsigned_abs() == *of)
            {
                continue;
            }
            commands.push(Command::AlterResource {
                resource: resource.clone(),
                settings: (**settings).clone(),
            });
        }
        let security = self.0.state().security().without_nodes();
        commands.extend(security.map(Command::Security));
        commands.extend(schedules.into_iter().map(Command::Schedule));
        let encoded = commands.iter().map(Command::encode).collect();
        let mut state = MetadataState::new();
        for command in commands {
            state.apply(command);
        }
        NewMetadata {
            commands: encoded,
            state,
        }
    }
}

impl NewMetadata {
    pub fn security(&self) -> &super::SecurityState {
        self.state.security()
    }

    /// Records the last index of each recovered log, in the order of the topics and their partitions. Later replicas thus skip
    /// the membership changes of the old cluster.
    pub fn set_last_indexes(&mut self, last: impl Iterator<Item = u64>) {
        let partitions = self.state.topics().flat_map(|it| it.revisions()).zip(last);
        let moves: Vec<_> = partitions
            .map(|((of, _), last)| MoveCommand {
                of,
                step: MoveStep::Recovered(last),
            })
            .collect();
        self.commands
            .extend(Command::of_moves(&moves).map(|it| it.encode()));
    }

    /// Lets the new cluster begin with this history, in which a restore has marked the tiers that it borrows.
    pub fn begin_history(&mut self, history: u64, location: String) {
        let begin = Command::Backup(BackupCommand::Begin {
            previous: 0,
            history,
            location,
        });
        self.commands.push(begin.encode());
        self.state.apply(begin);
    }

    pub fn topic(&self, name: &str) -> Option<&Arc<Topic>> {
        self.state.topic(name)
    }
}

/// Returns the nodes of each partition. A topic whose factor `is_unchosen` gets the default at once, which spares the new cluster
/// a time without redundancy.
fn placement(topic: &Topic, nodes: &[NodeId], is_unchosen: bool) -> Vec<Vec<u32>> {
    let grows = is_unchosen && nodes.len() >= REPLICATION_DEFAULT;
    let number = |node: &NodeId| node.get().unsigned_abs();
    let known: BTreeSet<u32> = nodes.iter().map(number).collect();
    let before = topic.partitions.iter().map(TopicPartition::target_nodes);
    if !grows && before.clone().flatten().all(|node| known.contains(node)) {
        return before.map(<[u32]>::to_vec).collect();
    }
    let replicas = if grows {
        REPLICATION_DEFAULT
    } else {
        topic.replicas()
    };
    let count = u32::try_from(topic.partitions.len()).expect("topics have a limited size");
    let placed = spread(
        topic.id,
        0..count,
        nodes,
        &Registry::default(),
        replicas.min(nodes.len()),
    );
    let numbers = |nodes: &Vec<NodeId>| nodes.iter().map(number).collect();
    placed.iter().map(numbers).collect()
}

#[cfg(test)]
mod tests;
