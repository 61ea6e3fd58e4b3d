//! State machine of the metadata group: the topics, and the addresses of the nodes.
//!
//! - It depends only on the applied commands: not on a clock, random numbers or the settings of a node.
//! - Group ids and producer ids are never reused, even after a topic is deleted.
//! - A topic name is unique among the existing topics; a topic id is never reused.

mod guards;
mod membership;

use super::command::{Command, CreateTopic};
use super::guard_error::GuardError;
use super::partition::TopicPartition;
use super::security::{SECURITY_LEVEL, SecurityCommand, SecurityRejection, SecurityState};
use crate::queues::schedules::{ScheduleCommand, ScheduleRejection, Schedules};
use crate::topics::settings::ends_tier_without_consent;
use crate::topics::settings::replication_origin::REPLICATION_ORIGIN;
use crate::topics::{DynamicConfigs, Resource};
use laminarmq_kafka::Uuid;
use laminarmq_replica::GroupId;
use laminarmq_types::backup::{BackupClaims, BackupCommand};
use laminarmq_types::features::FeatureLevel;
use laminarmq_types::ids::{Incarnations, METADATA_GROUP, NodeId};
use laminarmq_types::limits::DELETED_PARTITIONS_MAX;
use laminarmq_types::mirrors::MIRROR_SOURCE;
use laminarmq_types::moves::PartitionRevision;
use laminarmq_types::registry::Registry;
use laminarmq_types::topic_names::is_internal;
use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use std::sync::Arc;

/// The address of a node for Kafka clients.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClientAddress {
    pub host: String,
    pub port: u16,
}

/// A topic.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Topic {
    pub id: Uuid,
    pub name: String,
    pub partitions: Vec<TopicPartition>,
    /// Topic configs, as given in the last request that set them.
    pub settings: BTreeMap<String, String>,
}

impl Topic {
    /// Returns its partitions, each with the revision to which commands refer.
    pub fn revisions(&self) -> impl Iterator<Item = (PartitionRevision, &TopicPartition)> {
        (0..).zip(&self.partitions).map(|(partition, state)| {
            (
                PartitionRevision {
                    topic: self.id,
                    partition,
                    revision: state.revision,
                },
                state,
            )
        })
    }

    pub fn is_internal(&self) -> bool {
        is_internal(&self.name)
    }

    /// The highest number of replicas of its partitions, once their moves have ended.
    pub fn replicas(&self) -> usize {
        let targets = self.partitions.iter().map(TopicPartition::target_nodes);
        targets.map(<[u32]>::len).max().unwrap_or(1)
    }

    /// Returns a partition by its number, which may be any value from a request.
    pub fn partition(&self, number: i32) -> Option<&TopicPartition> {
        self.partitions.get(usize::try_from(number).ok()?)
    }

    /// Returns the topic that a command will create, without its group ids: they are assigned when the
    /// command is applied.
    pub fn planned(create: &CreateTopic) -> Self {
        let partition = |nodes: &Vec<u32>| {
            TopicPartition::new(METADATA_GROUP, nodes.clone(), &Incarnations::default())
        };
        Self {
            id: create.topic_id,
            name: create.name.clone(),
            partitions: create.replicas.iter().map(partition).collect(),
            settings: create.settings.clone(),
        }
    }
}

/// The result of applying a command.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Applied {
    TopicCreated(Arc<Topic>),
    /// The name or the id is already used; nothing changed.
    TopicExists,
    TopicDeleted(Arc<Topic>),
    /// The topic after the change.
    TopicAltered(Arc<Topic>),
    /// The topic after the change.
    PartitionsAdded(Arc<Topic>),
    /// The topic does not have the expected number of partitions; nothing changed.
    OtherPartitions,
    /// There is no such topic; nothing changed.
    TopicUnknown,
    /// The producer ids that were allocated.
    ProducerIds(Range<u64>),
    /// The address of this node for Kafka clients was registered.
    NodeRegistered(u32),
    /// A new data directory of this node was registered.
    NodeReplaced(u32),
    /// The incarnation is not the node's next one; nothing changed.
    OtherIncarnation,
    /// The feature level of the cluster after the command.
    LevelFinalized(FeatureLevel),
    /// The dynamic configs of a resource were replaced.
    ResourceAltered,
    /// The registry has changed.
    NodesChanged,
    /// A second node has joined, and the replication factors of these topics follow the cluster from now on.
    SecondNodeJoined(Vec<Arc<Topic>>),
    /// The command does not fit the registry; nothing changed.
    NodesUnchanged,
    /// The partitions whose assignments have changed.
    Reassigned(Vec<PartitionRevision>),
    /// A command that was committed after this one was validated has made it invalid; nothing changed.
    Rejected(GuardError),
    /// The claims of restore points may have changed.
    Backup,
    /// Nothing changed.
    Barrier,
    /// The result of a [`SecurityCommand`].
    Security(Result<(), SecurityRejection>),
    /// The result of a [`ScheduleCommand`] for a topic that exists.
    Schedule(Result<(), ScheduleRejection>),
}

/// The dynamic configs of all resources that have some.
pub type ResourceConfigs = BTreeMap<Resource, Arc<BTreeMap<String, String>>>;

/// The directory that replaced a lost one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Replacement {
    pub incarnation: u32,
    /// Id of the data directory.
    pub directory: String,
}

/// See the module's documentation.
#[derive(Debug, PartialEq, Eq)]
pub struct MetadataState {
    topics: BTreeMap<String, Arc<Topic>>,
    names: BTreeMap<Uuid, String>,
    /// Addresses of the nodes for Kafka clients.
    pub(super) nodes: BTreeMap<u32, ClientAddress>,
    /// The nodes that lost their data directories, with their current ones.
    pub(super) replaced: BTreeMap<u32, Replacement>,
    pub(super) registry: Arc<Registry>,
    pub(super) configs: Arc<ResourceConfigs>,
    pub(super) security: SecurityState,
    pub(super) backup: BackupClaims,
    pub(super) schedules: Schedules,
    pub(super) level: FeatureLevel,
    /// Number of registrations of nodes: each start adds one.
    pub(super) registrations: usize,
    pub(super) next_group: u64,
    pub(super) next_producer_id: u64,
    partitions: usize,
    /// Number of topics per [folded](fold) name.
    flattened: BTreeMap<String, u32>,
    /// The partitions that were deleted last, with the ids of their topics; oldest first.
    pub(super) deleted: VecDeque<(GroupId, Uuid)>,
}

impl Default for MetadataState {
    fn default() -> Self {
        Self::new()
    }
}

impl MetadataState {
    pub fn new() -> Self {
        Self {
            topics: BTreeMap::new(),
            names: BTreeMap::new(),
            nodes: BTreeMap::new(),
            replaced: BTreeMap::new(),
            registry: Arc::default(),
            configs: Arc::default(),
            security: SecurityState::default(),
            backup: BackupClaims::default(),
            schedules: Schedules::default(),
            level: FeatureLevel::FIRST,
            registrations: 0,
            next_group: METADATA_GROUP.0 + 1,
            next_producer_id: 0,
            partitions: 0,
            deleted: VecDeque::new(),
            flattened: BTreeMap::new(),
        }
    }

    pub fn topics(&self) -> impl Iterator<Item = &Arc<Topic>> {
        self.topics.values()
    }

    pub fn nodes(&self) -> &BTreeMap<u32, ClientAddress> {
        &self.nodes
    }

    pub fn configs(&self) -> &Arc<ResourceConfigs> {
        &self.configs
    }

    /// Returns the dynamic configs that are set for a resource.
    pub fn configs_of(&self, resource: &Resource) -> Arc<BTreeMap<String, String>> {
        self.configs.get(resource).cloned().unwrap_or_default()
    }

    /// Returns the configs that clients have set for a node.
    pub fn dynamic_configs(&self, node: NodeId) -> DynamicConfigs {
        DynamicConfigs {
            of_start: Arc::default(),
            of_all: self.configs_of(&Resource::Broker(None)),
            of_node: self.configs_of(&Resource::Broker(Some(node.get().unsigned_abs()))),
        }
    }

    pub fn backup(&self) -> &BackupClaims {
        &self.backup
    }

    pub fn schedules(&self) -> &Schedules {
        &self.schedules
    }

    pub fn security(&self) -> &SecurityState {
        &self.security
    }

    /// Returns the finalized feature level.
    pub fn level(&self) -> FeatureLevel {
        self.level
    }

    /// Returns a producer id above all that were allocated.
    pub fn next_producer_id(&self) -> u64 {
        self.next_producer_id
    }

    /// Whether the cluster has not begun: it has neither a finalized level nor a topic.
    pub fn is_new(&self) -> bool {
        self.level == FeatureLevel::FIRST && self.topics.is_empty()
    }

    /// Returns the nodes that lost their data directories, with their current ones.
    pub fn replaced(&self) -> &BTreeMap<u32, Replacement> {
        &self.replaced
    }

    /// Returns how many times each node lost its data directory.
    pub fn incarnations(&self) -> Incarnations {
        let known = self.replaced.iter();
        known
            .filter_map(|(node, now)| Some((NodeId::from_number(*node)?, now.incarnation)))
            .collect()
    }

    pub fn topic(&self, name: &str) -> Option<&Arc<Topic>> {
        self.topics.get(name)
    }

    pub fn topic_by_id(&self, id: Uuid) -> Option<&Arc<Topic>> {
        self.topic(self.names.get(&id)?)
    }

    /// Returns a topic whose name differs from `name` at most in dots and underscores.
    pub fn lookalike(&self, name: &str) -> Option<&Arc<Topic>> {
        self.like(name, |other| flatten(other) == flatten(name))
    }

    /// Returns another topic whose name differs from `name` only in case.
    pub fn differs_in_case(&self, name: &str) -> Option<&Arc<Topic>> {
        self.like(name, |other| {
            other != name && other.eq_ignore_ascii_case(name)
        })
    }

    fn like(&self, name: &str, is_like: impl Fn(&str) -> bool) -> Option<&Arc<Topic>> {
        // The common case without a match avoids a scan of all topics.
        self.flattened.get(&fold(name))?;
        self.topics().find(|topic| is_like(&topic.name))
    }

    /// Returns the number of partitions of all topics.
    pub fn partitions(&self) -> usize {
        self.partitions
    }

    pub fn apply(&mut self, command: Command) -> Applied {
        match command {
            Command::CreateTopic(create) => self.create_topic(create),
            Command::DeleteTopic { topic_id } => self.delete_topic(topic_id),
            Command::AllocateProducerIds { node: _, count } => self.allocate_producer_ids(0, count),
            Command::AllocateProducerIdsFrom { floor, count } => {
                self.allocate_producer_ids(floor, count)
            }
            Command::AlterTopic { topic_id, settings } => self.alter_topic(topic_id, settings),
            Command::SwapTopicConfigs {
                topic_id,
                expected,
                settings,
            } => self.swap_configs(topic_id, &expected, settings),
            Command::RegisterNode { node, .. } if self.was_removed(node) => Applied::NodesUnchanged,
            Command::RegisterNode { node, host, port } => {
                self.nodes.insert(node, ClientAddress { host, port });
                self.registrations += 1;
                Applied::NodeRegistered(node)
            }
            Command::ReplaceNode {
                node,
                incarnation,
                directory,
            } => self.replace_node(node, incarnation, directory),
            Command::AddPartitions {
                topic_id,
                present,
                replicas,
            } => self.add_partitions(topic_id, present, replicas),
            Command::AlterResource { resource, settings } => {
                let configs = Arc::make_mut(&mut self.configs);
                if settings.is_empty() {
                    configs.remove(&resource);
                } else {
                    configs.insert(resource, Arc::new(settings));
                }
                Applied::ResourceAltered
            }
            Command::Backup(BackupCommand::Barrier) => Applied::Barrier,
            Command::Backup(command) => {
                self.backup.apply(command);
                Applied::Backup
            }
            Command::Security(command) => Applied::Security(self.change_security(command)),
            Command::Schedule(command) => self.change_schedule(command),
            Command::Nodes(command) => self.change_nodes(command),
            Command::Moves(moves) => self.reassign(moves, |_, _| true),
            Command::Guarded(command) => self.apply_guarded(*command),
            Command::FinalizeLevel { level } => {
                self.level = self.level.max(FeatureLevel(level));
                Applied::LevelFinalized(self.level)
            }
        }
    }

    fn allocate_producer_ids(&mut self, floor: u64, count: u64) -> Applied {
        // The protocol allows 2^63 ids, which is enough for the lifetime of any cluster.
        let end = i64::MAX.unsigned_abs();
        let first = self.next_producer_id.max(floor).min(end);
        self.next_producer_id = first.saturating_add(count).min(end);
        Applied::ProducerIds(first..self.next_producer_id)
    }

    fn change_schedule(&mut self, command: ScheduleCommand) -> Applied {
        if self.topic_by_id(command.topic_id).is_none() {
            return Applied::TopicUnknown;
        }
        Applied::Schedule(self.schedules.apply(command))
    }

    fn change_security(&mut self, command: SecurityCommand) -> Result<(), SecurityRejection> {
        // A checkpoint of an earlier level could not store the result.
        if self.level < SECURITY_LEVEL {
            return Err(SecurityRejection::Level);
        }
        if let SecurityCommand::NodeKeys(it) = &command {
            it.check(&self.registry)?;
        }
        self.security.apply(command)?;
        self.require_tls_if_due();
        Ok(())
    }

    /// Follows the registration of the last key, or the removal of the last node without one.
    fn require_tls_if_due(&mut self) {
        if self.security.node_keys.is_requirement_due(&self.registry) {
            Arc::make_mut(&mut self.security.node_keys).require_tls();
        }
    }

    fn create_topic(&mut self, create: CreateTopic) -> Applied {
        let CreateTopic {
            topic_id,
            name,
            replicas,
            settings,
        } = create;
        if self.topics.contains_key(&name) || self.names.contains_key(&topic_id) {
            return Applied::TopicExists;
        }
        let partitions = self.new_partitions(replicas);
        let topic = Arc::new(Topic {
            id: topic_id,
            name,
            partitions,
            settings,
        });
        self.insert(Arc::clone(&topic));
        Applied::TopicCreated(topic)
    }

    pub(super) fn insert(&mut self, topic: Arc<Topic>) {
        self.partitions += topic.partitions.len();
        *self.flattened.entry(fold(&topic.name)).or_default() += 1;
        self.names.insert(topic.id, topic.name.clone());
        self.topics.insert(topic.name.clone(), topic);
    }

    fn replace_node(&mut self, node: u32, incarnation: u32, directory: String) -> Applied {
        let present = self.replaced.get(&node).map_or(0, |now| now.incarnation);
        if present.checked_add(1) != Some(incarnation) {
            return Applied::OtherIncarnation;
        }
        let now = Replacement {
            incarnation,
            directory,
        };
        self.replaced.insert(node, now);
        self.replace_replicas(node, incarnation);
        Applied::NodeReplaced(node)
    }

    /// Creates partitions on these nodes and assigns the next group ids.
    fn new_partitions(&mut self, replicas: Vec<Vec<u32>>) -> Vec<TopicPartition> {
        let groups = self.next_group..;
        let incarnations = self.incarnations();
        let partitions: Vec<_> = groups
            .zip(replicas)
            .map(|(group, nodes)| TopicPartition::new(GroupId(group), nodes, &incarnations))
            .collect();
        self.next_group += partitions.len() as u64;
        partitions
    }

    fn topic_mut(&mut self, id: Uuid) -> Option<&mut Arc<Topic>> {
        self.topics.get_mut(self.names.get(&id)?)
    }

    fn alter_topic(&mut self, id: Uuid, mut settings: BTreeMap<String, String>) -> Applied {
        let Some(topic) = self.topic_mut(id) else {
            return Applied::TopicUnknown;
        };
        // The node that has planned the command did not know yet that the topic is tiered.
        if ends_tier_without_consent(&topic.settings, &settings) {
            return Applied::Rejected(GuardError::Tiered);
        }
        // The command has all configs from the time of its request, and must not undo a promotion or a choice of replicas since then.
        for name in [MIRROR_SOURCE, REPLICATION_ORIGIN] {
            if let Some(value) = topic.settings.get(name) {
                settings.insert(name.to_owned(), value.clone());
            }
        }
        Arc::make_mut(topic).settings = settings;
        Applied::TopicAltered(Arc::clone(topic))
    }

    fn swap_configs(
        &mut self,
        id: Uuid,
        expected: &BTreeMap<String, String>,
        new: BTreeMap<String, String>,
    ) -> Applied {
        let Some(topic) = self.topic_mut(id) else {
            return Applied::TopicUnknown;
        };
        if new
            .keys()
            .all(|name| topic.settings.get(name) == expected.get(name))
        {
            Arc::make_mut(topic).settings.extend(new);
        }
        Applied::TopicAltered(Arc::clone(topic))
    }

    fn add_partitions(&mut self, id: Uuid, present: u32, replicas: Vec<Vec<u32>>) -> Applied {
        let Some(topic) = self.topic_by_id(id) else {
            return Applied::TopicUnknown;
        };
        if topic.partitions.len() != present as usize {
            return Applied::OtherPartitions;
        }
        let added = self.new_partitions(replicas);
        self.partitions += added.len();
        let topic = self.topic_mut(id).expect("it was there above");
        Arc::make_mut(topic).partitions.extend(added);
        Applied::PartitionsAdded(Arc::clone(topic))
    }

    fn delete_topic(&mut self, id: Uuid) -> Applied {
        let Some(name) = self.names.remove(&id) else {
            return Applied::TopicUnknown;
        };
        let topic = self
            .topics
            .remove(&name)
            .expect("each id has its name's topic");
        self.partitions -= topic.partitions.len();
        self.schedules.remove_topic(id);
        self.deleted
            .extend(topic.partitions.iter().map(|it| (it.group, id)));
        self.deleted
            .drain(..self.deleted.len().saturating_sub(DELETED_PARTITIONS_MAX));
        let flat = fold(&name);
        let like_it = self
            .flattened
            .get_mut(&flat)
            .expect("counted when it was made");
        *like_it -= 1;
        if *like_it == 0 {
            self.flattened.remove(&flat);
        }
        Applied::TopicDeleted(topic)
    }
}

/// Replaces dots by underscores, as many tools do in the names of metrics.
pub fn flatten(name: &str) -> String {
    name.replace('.', "_")
}

/// Like [`flatten`], and converts the name to lower case.
fn fold(name: &str) -> String {
    flatten(name).to_ascii_lowercase()
}

#[cfg(test)]
mod tests;
