use super::*;
use crate::topics::{Edit, Operation};
use crate::{
    Alteration, CreatePolicy, CreateTopic, NewTopic, SettingsChange, plan_alter, plan_create,
};
use laminarmq_kafka::Uuid;
use laminarmq_types::ids::NodeId;

const DAY: u64 = 86_400_000;
const WEEK: u64 = 7 * DAY;
const MONTH: u64 = 30 * DAY;

/// The metadata, and a node with a default retention.
struct Node {
    state: MetadataState,
    defaults: RetentionDefaults,
    default: Option<u64>,
}

impl Node {
    fn new() -> Self {
        let mut node = Self {
            state: MetadataState::new(),
            defaults: RetentionDefaults::default(),
            default: None,
        };
        node.follow(Some(WEEK));
        node
    }

    fn policy(&self) -> CreatePolicy {
        let node = NodeId::new(1).unwrap();
        CreatePolicy {
            node,
            nodes: vec![node],
            registry: Default::default(),
            without_directory: Vec::new(),
            default_replication: 1,
            default_configs: Default::default(),
            default_partitions: 1,
            defaults: TopicDefaults {
                retention_ms: self.default,
                ..TopicDefaults::default()
            },
            partitions_max: 100,
            has_backup: false,
        }
    }

    fn create(&mut self, name: &str, chosen: Option<u64>) {
        let command = self.creation(name, chosen);
        self.state.apply(Command::CreateTopic(command));
    }

    /// As a cluster below feature level 26 has stored it.
    fn create_without_origin(&mut self, name: &str, ms: u64) {
        let mut command = self.creation(name, Some(ms));
        command.settings.retain(|name, _| name == RETENTION_MS);
        self.state.apply(Command::CreateTopic(command));
    }

    fn creation(&self, name: &str, chosen: Option<u64>) -> CreateTopic {
        let pair = |ms: u64| (RETENTION_MS.to_owned(), Some(ms.to_string()));
        let requested = NewTopic {
            name: name.to_owned(),
            settings: Vec::from_iter(chosen.map(pair)),
            ..NewTopic::default()
        };
        let id = Uuid([u8::try_from(self.state.topics().count() + 1).unwrap(); 16]);
        let plan = plan_create(&self.state, &self.policy(), requested, 0, id);
        plan.unwrap().command
    }

    fn alter(&mut self, topic: &str, change: SettingsChange) {
        let topic = topic.to_owned();
        let plan = plan_alter(&self.state, &self.policy(), Alteration { topic, change });
        self.state.apply(plan.unwrap().command);
    }

    /// `None` resets the retention.
    fn choose(&mut self, topic: &str, ms: Option<u64>) {
        let edit = Edit {
            name: RETENTION_MS.to_owned(),
            operation: ms.map_or(Operation::Reset, |_| Operation::Set),
            value: ms.map(|ms| ms.to_string()),
        };
        self.alter(topic, SettingsChange::Edit(vec![edit]));
    }

    fn follow(&mut self, default: Option<u64>) {
        self.default = default;
        self.defaults.add(default);
        for _ in 0..self.state.topics().count() {
            if let Some(command) = self.defaults.next_command(&self.state, default) {
                self.state.apply(command);
            }
        }
        assert_eq!(self.defaults.next_command(&self.state, default), None);
        self.defaults.forget_unused(&self.state, default);
    }

    /// In the order of the names of the topics.
    fn stored(&self) -> Vec<Option<u64>> {
        let topics = self.state.topics();
        topics.map(|topic| topic.stored_retention()).collect()
    }
}

#[test]
fn default_only_lengthens_inherited_retentions() {
    let mut node = Node::new();
    node.create("a", None);
    node.create("b", Some(WEEK));
    node.create("c", None);
    node.choose("c", Some(WEEK));
    node.create("d", Some(DAY));
    node.choose("d", None);
    node.follow(Some(MONTH));
    let raised = [Some(MONTH), Some(WEEK), Some(WEEK), Some(MONTH)];
    assert_eq!(node.stored(), raised);
    node.follow(Some(DAY));
    node.alter("a", SettingsChange::Replace(Vec::new()));
    assert_eq!(node.stored(), raised);
    node.follow(None);
    node.create("e", None);
    node.follow(Some(DAY));
    assert_eq!(node.stored(), [None, Some(WEEK), Some(WEEK), None, None]);
}

#[test]
fn topic_from_a_point_without_origins_follows_if_it_has_the_built_in_default() {
    for (ms, origin) in [(WEEK, Some(RetentionOrigin::Default)), (DAY, None)] {
        let mut restored = vec![(RETENTION_MS.to_owned(), Some(ms.to_string()))];
        assert_eq!(RetentionOrigin::of_new_topic(&mut restored, true), origin);
    }
}

#[test]
fn former_default_identifies_topics_without_an_origin() {
    let mut node = Node::new();
    node.defaults.add(Some(DAY));
    node.create_without_origin("a", WEEK);
    node.create_without_origin("b", 2 * DAY);
    node.create_without_origin("c", DAY);
    node.create_without_origin("d", DAY);
    node.choose("d", Some(WEEK));
    node.follow(Some(MONTH));
    let raised = [Some(MONTH), Some(2 * DAY), Some(MONTH), Some(WEEK)];
    assert_eq!(node.stored(), raised);

    // Their origins are recorded now.
    node.defaults = RetentionDefaults::default();
    node.follow(None);
    assert_eq!(node.stored(), [None, Some(2 * DAY), None, Some(WEEK)]);
}

#[test]
fn origin_is_recorded_although_the_default_has_not_changed() {
    let mut node = Node::new();
    node.create_without_origin("a", WEEK);
    assert!(RetentionDefaults::are_needed(&node.state));
    node.follow(Some(WEEK));
    assert!(!RetentionDefaults::are_needed(&node.state));
}

#[test]
fn longer_default_is_in_effect_before_its_command() {
    let mut node = Node::new();
    node.create("a", None);
    node.create_without_origin("b", WEEK);
    for topic in node.state.topics() {
        for (default, expected) in [
            (Some(MONTH), Some(MONTH)),
            (Some(DAY), Some(WEEK)),
            (None, None),
        ] {
            let resolved = TopicSettings::resolve(&topic.settings, TopicDefaults::default());
            let mut settings = resolved.unwrap();
            RetentionDefaults::assume(default, default).lengthen(topic, &mut settings, default);
            assert_eq!(settings.retention.age_ms, expected);
        }
    }
}

#[test]
fn late_command_changes_neither_a_choice_nor_a_longer_retention() {
    let mut node = Node::new();
    node.create("a", None);
    let late = node.defaults.next_command(&node.state, Some(2 * WEEK));
    node.follow(Some(MONTH));
    node.state.apply(late.unwrap());
    assert_eq!(node.stored(), [Some(MONTH)]);
    let late = node.defaults.next_command(&node.state, None);
    node.choose("a", Some(MONTH));
    node.state.apply(late.unwrap());
    assert_eq!(node.stored(), [Some(MONTH)]);
}
