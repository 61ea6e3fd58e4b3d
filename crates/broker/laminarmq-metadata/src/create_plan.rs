//! Validates requests to create and delete topics, before they become commands.
//!
//! [`plan_create`] and [`plan_delete`] are pure functions of the state and the request.

use super::command::{Command, CreateTopic};
use super::state::{MetadataState, Topic};
use crate::queues::former_names::note_rename;
use crate::spread;
use crate::tiering::capacity::TierCapacityError;
use crate::tiering::plan;
use crate::topics::settings::retention_origin::RetentionOrigin;
use crate::topics::settings::{RESTORE_SOURCE, RestoreSource};
use crate::topics::{
    DynamicConfigs, ReplicationOrigin, SettingError, TopicDefaults, TopicSettings, collect_pairs,
};
use laminarmq_kafka::Uuid;
use laminarmq_types::ShardError;
use laminarmq_types::ids::{NodeId, REPLICAS_TO_REPLACE};
use laminarmq_types::limits::{COMMAND_BYTES_MAX, REPLICAS_MAX, TOPIC_PARTITIONS_MAX};
use laminarmq_types::registry::{NodeState, Registry};
use laminarmq_types::topic_names::{NameError, check_name, is_internal};
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

/// A requested topic.
#[derive(Debug, Clone, Default)]
pub struct NewTopic {
    pub name: String,
    /// `None`: the broker's default.
    pub partitions: Option<i32>,
    /// `None`: the broker's default.
    pub replication_factor: Option<i16>,
    /// The nodes of each partition; empty: chosen by the broker.
    pub assignments: Vec<(i32, Vec<i32>)>,
    /// `None`: a client has chosen the factor or the assignments, if there are any.
    pub replication_origin: Option<ReplicationOrigin>,
    pub settings: Vec<(String, Option<String>)>,
    /// An internal topic that the broker creates itself. Limits for clients do not apply.
    pub internal: bool,
    pub restore: Option<RestoreSource>,
}

/// A topic by name, or by id.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TopicRef {
    Name(String),
    Id(Uuid),
}

/// Why a topic was not created.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CreateError {
    #[error(transparent)]
    Name(#[from] NameError),
    #[error("the topic exists already")]
    Exists,
    #[error(
        "the name differs from that of {0:?} only in dots and underscores, which many tools treat as the same"
    )]
    Lookalike(String),
    #[error(
        "the topic {topic:?} exists, and the file system of node {node} ignores case: the two names would share a directory; \
         choose a name that differs in more than case"
    )]
    SameButForCase { topic: String, node: u32 },
    #[error("the topic is named twice in this request")]
    Twice,
    #[error("{0} partitions, 1 to {TOPIC_PARTITIONS_MAX} are allowed")]
    Partitions(i64),
    #[error(
        "the node would have {wanted} partitions, at most {max} are allowed; delete topics, or give a node with little memory a higher --memory"
    )]
    TooManyPartitions { wanted: usize, max: usize },
    #[error(transparent)]
    TierCapacity(#[from] TierCapacityError),
    #[error("a replication factor of {wanted}, but there {}", are(*nodes))]
    ReplicationFactor { wanted: i16, nodes: usize },
    #[error("{0}")]
    Assignment(String),
    #[error(transparent)]
    Setting(#[from] SettingError),
    #[error("the topic's description is too large")]
    TooLarge,
    /// The caller lacks a right that the configs need.
    #[error("{0}")]
    Denied(String),
    #[error("its partitions could not be opened: {0}")]
    Open(String),
    #[error(transparent)]
    Refused(#[from] ShardError),
}

/// Why a topic was not deleted.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum DeleteError {
    #[error("there is no such topic")]
    Unknown,
    #[error("there is no topic with this id")]
    UnknownId,
    #[error("the topic belongs to the broker")]
    Internal,
    #[error(transparent)]
    Refused(#[from] ShardError),
}

fn are(count: usize) -> String {
    match count {
        1 => "is one node".to_owned(),
        count => format!("are {count} nodes"),
    }
}

/// A node's configuration for new topics.
#[derive(Debug, Clone)]
pub struct CreatePolicy {
    /// This node.
    pub node: NodeId,
    /// The nodes that get new partitions.
    pub nodes: Vec<NodeId>,
    /// Their racks and disks.
    pub registry: Arc<Registry>,
    /// Nodes with partitions that are offline until a data directory returns. They get no new partition that would be offline
    /// after that.
    pub without_directory: Vec<NodeId>,
    /// Default replication factor: at least 1. It is lowered to the number of nodes.
    pub default_replication: usize,
    pub default_partitions: u32,
    pub defaults: TopicDefaults,
    /// Further defaults, by the names of their broker configs.
    pub default_configs: Arc<BTreeMap<String, String>>,
    /// Limit for the partitions of all topics together.
    pub partitions_max: usize,
    /// Whether this node has a backup, which tiered topics need.
    pub has_backup: bool,
}

/// A valid request to create a topic.
#[derive(Debug, PartialEq, Eq)]
pub struct CreatePlan {
    pub command: CreateTopic,
    pub settings: TopicSettings,
}

/// Validates a request to create a topic. `reserved` is the number of partitions of other topics in the same
/// request.
pub fn plan_create(
    state: &MetadataState,
    policy: &CreatePolicy,
    mut requested: NewTopic,
    reserved: usize,
    topic_id: Uuid,
) -> Result<CreatePlan, CreateError> {
    check_name(&requested.name)?;
    if is_internal(&requested.name) && !requested.internal {
        return Err(NameError::Reserved.into());
    }
    if state.topic(&requested.name).is_some() {
        return Err(CreateError::Exists);
    }
    let lookalike = state.lookalike(&requested.name);
    if let Some(other) = lookalike.filter(|_| !requested.internal) {
        return Err(CreateError::Lookalike(other.name.clone()));
    }
    let replicas = match first_node_of_internal(state).filter(|_| requested.internal) {
        Some(node) => {
            let alone = CreatePolicy {
                nodes: vec![node],
                ..policy.clone()
            };
            choose_replicas(&alone, &requested, topic_id)?
        }
        None => choose_replicas(policy, &requested, topic_id)?,
    };
    let replication_origin = origin_of_replication(policy, &requested);
    let wanted = state.partitions() + reserved + replicas.len();
    if wanted > policy.partitions_max && !requested.internal {
        return Err(CreateError::TooManyPartitions {
            wanted,
            max: policy.partitions_max,
        });
    }
    let is_restored = requested.restore.is_some();
    let origin = RetentionOrigin::of_new_topic(&mut requested.settings, is_restored);
    let mut pairs = collect_pairs(requested.settings.into_iter())?;
    if let Some(source) = &requested.restore {
        note_rename(&mut pairs, &source.topic, &requested.name);
    }
    pairs.extend(
        requested
            .restore
            .map(|it| (RESTORE_SOURCE.to_owned(), it.to_string())),
    );
    let dynamic = policy.inherited_configs(state).for_topic(&requested.name);
    if !requested.internal {
        dynamic.over(policy.defaults).fix(&mut pairs);
        RetentionOrigin::store(origin, &mut pairs);
    }
    let settings = dynamic.resolve(&pairs, policy.defaults)?;
    dynamic.fix_cleanup(&settings, &mut pairs);
    settings.check_queue_name(&requested.name)?;
    settings.check_rate(replicas.len())?;
    if !requested.internal {
        replication_origin.store(&mut pairs);
    }
    plan::check_topic(policy, &dynamic, &BTreeMap::new(), &pairs)?;
    let command = CreateTopic {
        topic_id,
        name: requested.name,
        replicas,
        settings: pairs,
    };
    if Command::CreateTopic(command.clone())
        .guarded()
        .encode()
        .len()
        > COMMAND_BYTES_MAX
    {
        return Err(CreateError::TooLarge);
    }
    Ok(CreatePlan { command, settings })
}

/// Many clients must name a factor, and a single node accepts only 1, so that is no choice.
fn origin_of_replication(policy: &CreatePolicy, requested: &NewTopic) -> ReplicationOrigin {
    let is_given = requested.replication_factor.is_some() || !requested.assignments.is_empty();
    if is_given && policy.nodes.len() > 1 {
        (requested.replication_origin).unwrap_or(ReplicationOrigin::Client)
    } else {
        ReplicationOrigin::Default
    }
}

/// With two nodes, an internal topic starts on the voter of the metadata alone, so that it does not depend on the other node. The
/// balancer adds the copy there.
fn first_node_of_internal(state: &MetadataState) -> Option<NodeId> {
    let registry = state.registry();
    registry
        .sole_voter()
        .filter(|node| registry.state_of(node.number()) == Some(NodeState::Active))
}

/// Returns the nodes of each partition.
fn choose_replicas(
    policy: &CreatePolicy,
    requested: &NewTopic,
    topic: Uuid,
) -> Result<Vec<Vec<u32>>, CreateError> {
    let in_range = |count: i64| match u32::try_from(count) {
        Ok(count @ 1..=TOPIC_PARTITIONS_MAX) => Ok(count),
        _ => Err(CreateError::Partitions(count)),
    };
    if requested.assignments.is_empty() {
        let replication = match requested.replication_factor {
            None => policy.default_replication.min(policy.nodes.len()),
            Some(wanted) => usize::try_from(wanted)
                .ok()
                .filter(|wanted| (1..=policy.nodes.len()).contains(wanted))
                .ok_or(CreateError::ReplicationFactor {
                    wanted,
                    nodes: policy.nodes.len(),
                })?,
        };
        let partitions = requested
            .partitions
            .map_or(policy.default_partitions.into(), i64::from);
        let placed = policy.place(topic, 0..in_range(partitions)?, replication);
        return placed.map_err(CreateError::Assignment);
    }
    if requested.partitions.is_some() || requested.replication_factor.is_some() {
        let reason = "specify either counts or assignments, not both";
        return Err(CreateError::Assignment(reason.to_owned()));
    }
    let count = in_range(i64::try_from(requested.assignments.len()).unwrap_or(i64::MAX))?;
    let mut replicas = vec![Vec::new(); count as usize];
    for (partition, nodes) in &requested.assignments {
        match usize::try_from(*partition)
            .ok()
            .and_then(|n| replicas.get_mut(n))
        {
            Some(given) if given.is_empty() => {
                *given = policy.check_nodes(nodes).map_err(CreateError::Assignment)?;
            }
            _ => {
                let reason = "partitions must be numbered from 0, without gaps or duplicates";
                return Err(CreateError::Assignment(reason.to_owned()));
            }
        }
    }
    if replicas
        .iter()
        .any(|nodes| nodes.len() != replicas[0].len())
    {
        let reason = "all partitions of a topic must have the same number of replicas";
        return Err(CreateError::Assignment(reason.to_owned()));
    }
    Ok(replicas)
}

/// Returns the reason if a partition may not have this many replicas.
fn check_replication(replication: usize) -> Result<(), String> {
    if replication > REPLICAS_MAX {
        return Err(format!(
            "a partition can have at most {REPLICAS_MAX} replicas"
        ));
    }
    Ok(())
}

impl CreatePolicy {
    /// The broker configs from which the topics of this node get their defaults.
    pub fn inherited_configs(&self, state: &MetadataState) -> DynamicConfigs {
        DynamicConfigs {
            of_start: Arc::clone(&self.default_configs),
            ..state.dynamic_configs(self.node)
        }
    }

    /// Takes the nodes from the registry of the metadata, if there is one.
    pub fn follow(&mut self, registry: &Arc<Registry>) {
        if registry.is_founded() {
            self.nodes = registry.in_state(NodeState::Active).collect();
            self.registry = Arc::clone(registry);
        }
    }

    /// Assigns nodes to each of these partitions of a topic. Returns the reason if there are too few.
    pub fn place(
        &self,
        topic: Uuid,
        partitions: Range<u32>,
        replication: usize,
    ) -> Result<Vec<Vec<u32>>, String> {
        check_replication(replication)?;
        let number = |node: NodeId| node.get().unsigned_abs();
        let is_usable = |node: &NodeId| self.check_directory(*node, replication).is_ok();
        let usable: Vec<_> = self.nodes.iter().copied().filter(is_usable).collect();
        if usable.len() < replication {
            let mut checks = self.nodes.iter();
            checks.try_for_each(|node| self.check_directory(*node, replication))?;
        }
        let spread = spread(topic, partitions, &usable, &self.registry, replication).into_iter();
        Ok(spread
            .map(|nodes| nodes.into_iter().map(number).collect())
            .collect())
    }

    /// Rejects a node for a partition with so few replicas that it would be offline when a missing data directory of the node
    /// returns.
    fn check_directory(&self, node: NodeId, replication: usize) -> Result<(), String> {
        if replication > REPLICAS_TO_REPLACE || !self.without_directory.contains(&node) {
            return Ok(());
        }
        Err(format!(
            "node {node} gets no partitions with fewer than {} replicas while it has partitions that are offline; start it with its \
             previous data directory, or use `laminarmq cluster recover` if that is lost; see `laminarmq cluster health`",
            REPLICAS_TO_REPLACE + 1
        ))
    }

    /// Validates the nodes that a request assigns to a partition. Returns the reason if they are invalid.
    pub fn check_nodes(&self, chosen: &[i32]) -> Result<Vec<u32>, String> {
        check_replication(chosen.len())?;
        let is_node = |id: &i32| self.nodes.iter().any(|node| node.get() == *id);
        if let Some(unknown) = chosen.iter().find(|id| !is_node(id)) {
            let there: Vec<_> = self.nodes.iter().map(NodeId::to_string).collect();
            let there = there.join(", ");
            return Err(match self.nodes.len() {
                1 => format!("unknown node {unknown}; the only node is {there}"),
                _ => format!("unknown node {unknown}; the nodes are {there}"),
            });
        }
        if chosen.is_empty() {
            return Err("a partition must have at least one replica".to_owned());
        }
        let twice = |(n, id): (usize, &i32)| chosen[..n].contains(id);
        if chosen.iter().enumerate().any(twice) {
            return Err("a node can have only one replica of a partition".to_owned());
        }
        for node in chosen.iter().copied().filter_map(NodeId::new) {
            self.check_directory(node, chosen.len())?;
        }
        Ok(chosen.iter().map(|id| id.unsigned_abs()).collect())
    }
}

/// Validates a request to delete a topic.
pub fn plan_delete<'a>(
    state: &'a MetadataState,
    topic: &TopicRef,
) -> Result<&'a Arc<Topic>, DeleteError> {
    let topic = match topic {
        TopicRef::Name(name) => state.topic(name).ok_or(DeleteError::Unknown)?,
        TopicRef::Id(id) => state.topic_by_id(*id).ok_or(DeleteError::UnknownId)?,
    };
    if is_internal(&topic.name) {
        return Err(DeleteError::Internal);
    }
    Ok(topic)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn policy() -> CreatePolicy {
        let node = NodeId::new(1).unwrap();
        CreatePolicy {
            node,
            nodes: vec![node],
            registry: Default::default(),
            without_directory: Vec::new(),
            default_replication: 1,
            default_configs: Default::default(),
            default_partitions: 3,
            defaults: TopicDefaults::default(),
            partitions_max: 10,
            has_backup: true,
        }
    }

    fn named(name: &str) -> NewTopic {
        NewTopic {
            name: name.to_owned(),
            ..NewTopic::default()
        }
    }

    fn plan(requested: NewTopic) -> Result<usize, CreateError> {
        let mut state = MetadataState::new();
        let old = plan_create(&state, &policy(), named("old"), 0, Uuid([1; 16])).unwrap();
        state.apply(Command::CreateTopic(old.command));
        let plan = plan_create(&state, &policy(), requested, 0, Uuid([2; 16]))?;
        assert!(plan.command.replicas.iter().all(|nodes| *nodes == [1]));
        Ok(plan.command.replicas.len())
    }

    #[test]
    fn counts_default_to_the_policy() {
        assert_eq!(plan(named("t")), Ok(3));
        let requested = NewTopic {
            partitions: Some(5),
            replication_factor: Some(1),
            ..named("t")
        };
        assert_eq!(plan(requested), Ok(5));
    }

    #[test]
    fn internal_topics_get_no_default_retention() {
        let retention = |requested| {
            let plan = plan_create(
                &MetadataState::new(),
                &policy(),
                requested,
                0,
                Uuid([1; 16]),
            );
            let mut command = plan.unwrap().command;
            command.settings.remove("retention.ms")
        };
        assert_eq!(retention(named("t")).as_deref(), Some("604800000"));
        let internal = NewTopic {
            internal: true,
            ..named("__consumer_offsets")
        };
        assert_eq!(retention(internal), None);
    }

    #[test]
    fn invalid_topics_are_rejected_with_the_reason() {
        assert_eq!(plan(named("old")), Err(CreateError::Exists));
        assert!(matches!(plan(named("a/b")), Err(CreateError::Name(_))));
        for count in [0, -1, -7, 4097] {
            let requested = NewTopic {
                partitions: Some(count),
                ..named("t")
            };
            assert_eq!(plan(requested), Err(CreateError::Partitions(count.into())));
        }
        let requested = NewTopic {
            replication_factor: Some(3),
            ..named("t")
        };
        let (wanted, nodes) = (3, 1);
        assert_eq!(
            plan(requested),
            Err(CreateError::ReplicationFactor { wanted, nodes })
        );
        let requested = NewTopic {
            partitions: Some(8),
            ..named("t")
        };
        assert_eq!(
            plan(requested),
            Err(CreateError::TooManyPartitions {
                wanted: 11,
                max: 10
            })
        );
        for (name, value) in [("preallocate", "yes"), ("retention.ms", "-2")] {
            let settings = vec![(name.to_owned(), Some(value.to_owned()))];
            assert!(matches!(
                plan(NewTopic {
                    settings,
                    ..named("t")
                }),
                Err(CreateError::Setting(SettingError::Invalid { .. }))
            ));
        }
    }

    #[test]
    fn invalid_assignments_are_rejected() {
        let with = |assignments: &[(i32, &[i32])]| NewTopic {
            assignments: assignments
                .iter()
                .map(|(p, nodes)| (*p, nodes.to_vec()))
                .collect(),
            ..named("t")
        };
        assert_eq!(plan(with(&[(1, &[1]), (0, &[1])])), Ok(2));
        for wrong in [
            with(&[(0, &[1]), (0, &[1])]),
            with(&[(1, &[1])]),
            with(&[(0, &[2])]),
        ] {
            assert!(matches!(plan(wrong), Err(CreateError::Assignment(_))));
        }
        let both = NewTopic {
            partitions: Some(1),
            ..with(&[(0, &[1])])
        };
        assert!(matches!(plan(both), Err(CreateError::Assignment(_))));
    }
}
