//! Validates changes of existing topics: topic configs and additional partitions. [`plan_alter`] and
//! [`plan_grow`] are pure functions of the state and the request.

use super::command::Command;
use super::create_plan::CreatePolicy;
use super::guard_error::GuardError;
use super::state::{MetadataState, Topic};
use crate::tiering::capacity::TierCapacityError;
use crate::tiering::plan;
use crate::topics::settings::replace::{is_own, replace_pairs};
use crate::topics::settings::retention_origin::RetentionOrigin;
use crate::topics::settings::{RESTORE_SOURCE, RETENTION_MS};
use crate::topics::{Edit, Operation, SettingError, TopicSettings, edit_pairs};
use laminarmq_types::ShardError;
use laminarmq_types::limits::{COMMAND_BYTES_MAX, REPLICAS_MAX, TOPIC_PARTITIONS_MAX};
use laminarmq_types::queues::Order;
use laminarmq_types::queues::partitioning::partitioner_in;
use laminarmq_types::topic_names::is_internal;
use std::collections::BTreeMap;
use std::sync::Arc;

/// A requested change of topic configs.
#[derive(Debug, Clone)]
pub struct Alteration {
    pub topic: String,
    pub change: SettingsChange,
}

/// The requested configs of a topic.
#[derive(Debug, Clone)]
pub enum SettingsChange {
    /// Sets these configs and resets Kafka's other ones to their defaults.
    Replace(Vec<(String, Option<String>)>),
    /// Edits these configs and keeps all others.
    Edit(Vec<Edit>),
}

impl SettingsChange {
    /// The values that these configs would have after the change, without any validation. `None`: it does not concern them. They
    /// must be no lists.
    pub fn after(
        &self,
        before: &BTreeMap<String, String>,
        names: &[&str],
    ) -> Option<BTreeMap<String, String>> {
        let requested = |name: &str| match self {
            Self::Replace(pairs) => match pairs.iter().find(|(given, _)| given == name) {
                Some((_, value)) => Some(value.as_ref()),
                None => (!is_own(name)).then_some(None),
            },
            Self::Edit(edits) => {
                let edit = edits.iter().find(|edit| edit.name == name)?;
                Some(
                    edit.value
                        .as_ref()
                        .filter(|_| edit.operation != Operation::Reset),
                )
            }
        };
        let pairs = names.iter().filter_map(|name| {
            let value = requested(name).unwrap_or(before.get(*name))?;
            Some(((*name).to_owned(), value.trim().to_owned()))
        });
        names
            .iter()
            .any(|name| requested(name).is_some())
            .then(|| pairs.collect())
    }
}

/// Why topic configs were not changed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum AlterError {
    #[error("there is no such topic")]
    Unknown,
    #[error("the topic belongs to the broker")]
    Internal,
    #[error("the topic is named twice in this request")]
    Twice,
    #[error(transparent)]
    Setting(#[from] SettingError),
    #[error(transparent)]
    TierCapacity(#[from] TierCapacityError),
    /// Another change has come first.
    #[error(transparent)]
    Outdated(GuardError),
    #[error(transparent)]
    Refused(#[from] ShardError),
}

/// A request for more partitions.
#[derive(Debug, Clone)]
pub struct Growth {
    pub topic: String,
    /// The new total number of partitions.
    pub count: i32,
    /// The nodes of each new partition; `None`: chosen by the broker.
    pub assignments: Option<Vec<Vec<i32>>>,
}

/// Why no partitions were added.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum GrowError {
    #[error("there is no such topic")]
    Unknown,
    #[error("the topic belongs to the broker")]
    Internal,
    #[error("the topic is named twice in this request")]
    Twice,
    #[error("the topic already has {present} partitions; a new count of {wanted} is not higher")]
    NotMore { present: usize, wanted: i32 },
    #[error("{0} partitions, at most {TOPIC_PARTITIONS_MAX} are allowed")]
    TooMany(i32),
    #[error(
        "the queue is ordered by key, and further partitions would change the partition of a key; when it has no unfinished jobs, \
         set queue.order=none and queue.partitioner=any, add the partitions, and set both again"
    )]
    Ordered,
    #[error(
        "the queue checks the partitions of jobs with ids, and further partitions would change those; set \
         queue.partitioner=any first. Jobs from before the change can then be stored a second time"
    )]
    Partitioned,
    #[error(
        "the queue has a rate, which needs one partition, because the leaders of partitions do not coordinate; first lift it with \
         `laminarmq queue alter --rate 0`"
    )]
    Rate,
    #[error(
        "the limit of held jobs of the queue is {held_max}, and each of {wanted} partitions would need at least one; \
         first raise that limit with `laminarmq queue alter --max-held`"
    )]
    HeldLimit { held_max: usize, wanted: usize },
    #[error(
        "the node would have {wanted} partitions, at most {max} are allowed; delete topics, or give a node with little memory a higher --memory"
    )]
    TooManyOnNode { wanted: usize, max: usize },
    #[error(transparent)]
    TierCapacity(#[from] TierCapacityError),
    #[error("{0}")]
    Assignment(String),
    #[error("the new partitions could not be opened: {0}; fix the cause, then retry")]
    Open(String),
    #[error(transparent)]
    Refused(#[from] ShardError),
}

/// A valid change: the command to propose, and the resulting settings.
#[derive(Debug, PartialEq, Eq)]
pub struct AlterPlan {
    pub command: Command,
    pub settings: TopicSettings,
}

/// Validates a change of topic configs.
pub fn plan_alter(
    state: &MetadataState,
    policy: &CreatePolicy,
    requested: Alteration,
) -> Result<AlterPlan, AlterError> {
    let topic = state.topic(&requested.topic).ok_or(AlterError::Unknown)?;
    if is_internal(&topic.name) {
        return Err(AlterError::Internal);
    }
    // The command has all configs, so it would start a restore again that has just ended.
    if topic.settings.contains_key(RESTORE_SOURCE) {
        return Err(ShardError::RestoreInProgress.into());
    }
    let sets_retention = matches!(&requested.change, SettingsChange::Edit(edits)
        if edits.iter().any(|edit| edit.name == RETENTION_MS));
    let mut pairs = match requested.change {
        SettingsChange::Replace(pairs) => replace_pairs(&topic.settings, pairs)?,
        SettingsChange::Edit(edits) => edit_pairs(&topic.settings, edits)?,
    };
    let origin = RetentionOrigin::after_change(&topic.settings, &pairs, sets_retention);
    let dynamic = policy.inherited_configs(state);
    dynamic
        .over(policy.defaults)
        .fix_again(&topic.settings, &mut pairs);
    RetentionOrigin::store(origin, &mut pairs);
    let settings = dynamic.resolve(&pairs, policy.defaults)?;
    settings.check_queue_name(&topic.name)?;
    settings.check_rate(topic.partitions.len())?;
    // The end of an inherited compaction starts the deletion of old records, so it must be requested.
    if !pairs.contains_key("cleanup.policy") && !topic.settings.contains_key("cleanup.policy") {
        settings.check_cleanup_of(&dynamic.resolve(&topic.settings, policy.defaults)?)?;
    }
    plan::check_topic(policy, &dynamic, &topic.settings, &pairs)?;
    let command = Command::AlterTopic {
        topic_id: topic.id,
        settings: pairs,
    };
    Ok(AlterPlan { command, settings })
}

/// A valid request for more partitions.
#[derive(Debug, PartialEq, Eq)]
pub enum GrowPlan {
    Add(Command),
    /// The partitions exist in the state but could not be opened earlier.
    Open(Arc<Topic>),
}

/// Validates a request for more partitions. Returns the plan and the number of added partitions. `open` is
/// the number of open partitions of the topic; `reserved` is the number of partitions that the same request
/// adds to other topics.
pub fn plan_grow(
    state: &MetadataState,
    policy: &CreatePolicy,
    requested: &Growth,
    open: usize,
    reserved: usize,
) -> Result<(GrowPlan, usize), GrowError> {
    let topic = state.topic(&requested.topic).ok_or(GrowError::Unknown)?;
    if is_internal(&topic.name) {
        return Err(GrowError::Internal);
    }
    let present = topic.partitions.len();
    let wanted = usize::try_from(requested.count).unwrap_or(0);
    let not_more = || GrowError::NotMore {
        present,
        wanted: requested.count,
    };
    if wanted == present && open < present {
        return Ok((GrowPlan::Open(Arc::clone(topic)), 0));
    }
    if topic.settings.contains_key(RESTORE_SOURCE) {
        return Err(ShardError::RestoreInProgress.into());
    }
    let added = wanted
        .checked_sub(present)
        .filter(|added| *added > 0)
        .ok_or_else(not_more)?;
    if wanted > TOPIC_PARTITIONS_MAX as usize {
        return Err(GrowError::TooMany(requested.count));
    }
    if let Ok(TopicSettings { queue, .. }) =
        TopicSettings::resolve(&topic.settings, policy.defaults)
    {
        if queue.order == Order::Key {
            return Err(GrowError::Ordered);
        }
        if queue.rate.is_limit() {
            return Err(GrowError::Rate);
        }
        let held_max = queue.held_max;
        if queue.is_declared && (1..wanted).contains(&held_max) {
            return Err(GrowError::HeldLimit { held_max, wanted });
        }
    }
    if partitioner_in(&topic.settings).is_some() {
        return Err(GrowError::Partitioned);
    }
    let on_node = state.partitions() + reserved + added;
    if on_node > policy.partitions_max {
        return Err(GrowError::TooManyOnNode {
            wanted: on_node,
            max: policy.partitions_max,
        });
    }
    let replicas = match &requested.assignments {
        Some(assignments) => check_assignments(policy, assignments, added)?,
        None => {
            let number = |count: usize| u32::try_from(count).expect("a limited number");
            let replication = topic
                .partitions
                .first()
                .map_or(1, |p| p.target_nodes().len());
            let added = number(present)..number(wanted);
            let placed = policy.place(topic.id, added, replication);
            placed.map_err(GrowError::Assignment)?
        }
    };
    let command = Command::AddPartitions {
        topic_id: topic.id,
        present: u32::try_from(present).expect("a limited number"),
        replicas,
    };
    Ok((GrowPlan::Add(command), added))
}

fn check_assignments(
    policy: &CreatePolicy,
    assignments: &[Vec<i32>],
    added: usize,
) -> Result<Vec<Vec<u32>>, GrowError> {
    if assignments.len() != added {
        let given = assignments.len();
        let reason = format!("{given} assignments are given for {added} new partitions");
        return Err(GrowError::Assignment(reason));
    }
    let check = |nodes: &Vec<i32>| policy.check_nodes(nodes).map_err(GrowError::Assignment);
    assignments.iter().map(check).collect()
}

// Each added partition takes four bytes of the command, plus four for each of its replicas.
const _: () =
    assert!(TOPIC_PARTITIONS_MAX as usize * 4 * (1 + REPLICAS_MAX) + 64 <= COMMAND_BYTES_MAX);

#[cfg(test)]
mod tests {
    use super::super::create_plan::{DeleteError, NewTopic, TopicRef, plan_create, plan_delete};
    use super::*;
    use crate::topics::TopicDefaults;
    use laminarmq_kafka::Uuid;
    use laminarmq_types::ids::NodeId;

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
            partitions_max: 13,
            has_backup: true,
        }
    }

    fn state() -> MetadataState {
        let mut state = MetadataState::new();
        for (id, name) in [(1, "t"), (2, "__consumer_offsets")] {
            let requested = NewTopic {
                name: name.to_owned(),
                settings: vec![("flush".to_owned(), Some("os".to_owned()))],
                internal: is_internal(name),
                ..NewTopic::default()
            };
            let plan = plan_create(&state, &policy(), requested, 0, Uuid([id; 16])).unwrap();
            state.apply(Command::CreateTopic(plan.command));
        }
        state
    }

    #[test]
    fn internal_topics_cannot_be_changed() {
        let topic = || "__consumer_offsets".to_owned();
        let change = SettingsChange::Replace(Vec::new());
        assert_eq!(alter(&topic(), change), Err(AlterError::Internal));
        let requested = Growth {
            topic: topic(),
            count: 9,
            assignments: None,
        };
        assert_eq!(
            plan_grow(&state(), &policy(), &requested, 3, 0),
            Err(GrowError::Internal)
        );
        for topic in [TopicRef::Name(topic()), TopicRef::Id(Uuid([2; 16]))] {
            let refused = plan_delete(&state(), &topic).map(|_| ());
            assert_eq!(refused, Err(DeleteError::Internal));
        }
    }

    fn alter(topic: &str, change: SettingsChange) -> Result<Vec<(String, String)>, AlterError> {
        let topic = topic.to_owned();
        let plan = plan_alter(&state(), &policy(), Alteration { topic, change })?;
        let Command::AlterTopic { topic_id, settings } = plan.command else {
            panic!("{plan:?}");
        };
        assert_eq!(topic_id, Uuid([1; 16]));
        let resolved = TopicSettings::resolve(&settings, policy().defaults);
        assert_eq!(resolved, Ok(plan.settings));
        Ok(settings.into_iter().collect())
    }

    fn pair(name: &str, value: &str) -> (String, String) {
        (name.to_owned(), value.to_owned())
    }

    #[test]
    fn replacing_configs_resets_only_those_of_kafka() {
        let bytes = pair("segment.bytes", "5000");
        let replace = SettingsChange::Replace(vec![(bytes.0.clone(), Some(bytes.1.clone()))]);
        // The default retention that was stored with the topic is stored again.
        let retention = pair("retention.ms", "604800000");
        let origin = pair("retention.origin", "default");
        let mut expected = vec![pair("flush", "os"), retention, origin, bytes.clone()];
        assert_eq!(alter("t", replace), Ok(expected.clone()));
        let edit = SettingsChange::Edit(vec![Edit {
            name: bytes.0,
            operation: Operation::Set,
            value: Some(bytes.1),
        }]);
        // An edit repeats all stored configs. After a replacement, the state machine keeps this one.
        expected.insert(1, pair("replication.origin", "default"));
        assert_eq!(alter("t", edit), Ok(expected));
    }

    #[test]
    fn invalid_config_changes_are_rejected() {
        let none = || SettingsChange::Replace(Vec::new());
        assert_eq!(alter("u", none()), Err(AlterError::Unknown));
        let wrong = |name: &str, value: &str| {
            SettingsChange::Replace(vec![(name.to_owned(), Some(value.to_owned()))])
        };
        for (name, value) in [("cleanup.policy", "compress"), ("retention.ms", "-2")] {
            assert!(matches!(
                alter("t", wrong(name, value)),
                Err(AlterError::Setting(SettingError::Invalid { .. }))
            ));
        }
        assert_eq!(
            alter("t", wrong("flash", "os")),
            Err(AlterError::Setting(SettingError::Unknown(
                "flash".to_owned()
            )))
        );
    }

    fn grow(
        count: i32,
        assignments: Option<Vec<Vec<i32>>>,
        open: usize,
        reserved: usize,
    ) -> Result<(GrowPlan, usize), GrowError> {
        let requested = Growth {
            topic: "t".to_owned(),
            count,
            assignments,
        };
        plan_grow(&state(), &policy(), &requested, open, reserved)
    }

    fn add(count: usize) -> Result<(GrowPlan, usize), GrowError> {
        let command = Command::AddPartitions {
            topic_id: Uuid([1; 16]),
            present: 3,
            replicas: vec![vec![1]; count],
        };
        Ok((GrowPlan::Add(command), count))
    }

    #[test]
    fn partition_count_can_only_increase() {
        assert_eq!(grow(5, None, 3, 0), add(2));
        for wanted in [3, 2, 0, -1] {
            let present = 3;
            assert_eq!(
                grow(wanted, None, 3, 0),
                Err(GrowError::NotMore { present, wanted })
            );
        }
        assert_eq!(grow(4097, None, 3, 0), Err(GrowError::TooMany(4097)));
        assert_eq!(grow(10, None, 3, 0), add(7));
        let full = GrowError::TooManyOnNode {
            wanted: 14,
            max: 13,
        };
        assert_eq!(grow(11, None, 3, 0), Err(full.clone()));
        assert_eq!(grow(10, None, 3, 1), Err(full));
        let requested = Growth {
            topic: "u".to_owned(),
            count: 5,
            assignments: None,
        };
        let unknown = plan_grow(&state(), &policy(), &requested, 0, 0);
        assert_eq!(unknown, Err(GrowError::Unknown));
    }

    #[test]
    fn retry_opens_missing_partitions() {
        let topic = Arc::clone(state().topic("t").unwrap());
        assert_eq!(grow(3, None, 2, 0), Ok((GrowPlan::Open(topic), 0)));
        assert!(matches!(
            grow(2, None, 2, 0),
            Err(GrowError::NotMore { .. })
        ));
    }

    #[test]
    fn invalid_assignments_are_rejected() {
        assert_eq!(grow(5, Some(vec![vec![1]; 2]), 3, 0), add(2));
        for wrong in [
            vec![vec![1]],
            vec![vec![1]; 3],
            vec![vec![1], vec![2]],
            vec![],
        ] {
            let refused = grow(5, Some(wrong.clone()), 3, 0);
            assert!(
                matches!(refused, Err(GrowError::Assignment(_))),
                "{wrong:?}"
            );
        }
    }

    #[test]
    fn added_partitions_may_have_fewer_replicas_than_min_insync_replicas() {
        let mut policy = policy();
        policy.nodes = [1, 2].map(|node| NodeId::new(node).unwrap()).to_vec();
        let mut state = MetadataState::new();
        let requested = NewTopic {
            name: "t".to_owned(),
            replication_factor: Some(2),
            settings: vec![("min.insync.replicas".to_owned(), Some("2".to_owned()))],
            ..NewTopic::default()
        };
        let plan = plan_create(&state, &policy, requested, 0, Uuid([1; 16])).unwrap();
        state.apply(Command::CreateTopic(plan.command));
        let grow = |nodes: &[i32]| {
            let requested = Growth {
                topic: "t".to_owned(),
                count: 4,
                assignments: Some(vec![nodes.to_vec()]),
            };
            plan_grow(&state, &policy, &requested, 3, 0).map(|(_, added)| added)
        };
        assert_eq!(grow(&[2, 1]), Ok(1));
        assert_eq!(grow(&[2]), Ok(1));
    }

    #[test]
    fn largest_partition_change_fits_into_a_command() {
        let command = Command::AddPartitions {
            topic_id: Uuid([1; 16]),
            present: 0,
            replicas: vec![vec![1]; TOPIC_PARTITIONS_MAX as usize],
        };
        assert!(command.encode().len() <= COMMAND_BYTES_MAX);
        let settings = BTreeMap::new();
        let topic_id = Uuid([1; 16]);
        let empty = Command::AlterTopic { topic_id, settings };
        assert!(empty.encode().len() <= COMMAND_BYTES_MAX);
    }
}
