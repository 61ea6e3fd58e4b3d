//! The configs of queues and share groups, from their requests to their effect.

use super::*;
use crate::queues::settings::*;
use crate::queues::share_settings::*;
use crate::topics::OffsetReset;
use crate::*;
use laminarmq_types::ids::NodeId;
use laminarmq_types::queues::dead_letter::Content;
use laminarmq_types::queues::limits::{DELIVERIES_MAX, HELD_MAX};
use laminarmq_types::queues::{OnFailure, Order};
use std::time::Duration;

type Pairs<'a> = &'a [(&'a str, &'a str)];
type Changed = Result<(), Box<dyn std::error::Error>>;

const QUEUE: (&str, &str) = (QUEUE_ENABLE, "true");
const ORDERED: (&str, &str) = (QUEUE_ORDER, "key");
const DELAYS: (&str, &str) = (QUEUE_DELAY_MAX, "5");
const DESTINATION: (&str, &str) = (DEAD_LETTERS_ENABLE, "true");

struct Node {
    state: MetadataState,
    policy: CreatePolicy,
}

fn requested(pairs: Pairs<'_>) -> Vec<(String, Option<String>)> {
    pairs
        .iter()
        .map(|&(name, value)| (name.into(), Some(value.into())))
        .collect()
}

fn group(name: &str) -> Resource {
    Resource::Group(name.to_owned())
}

#[track_caller]
fn assert_refused(result: Changed, part: &str) {
    let error = result.unwrap_err().to_string();
    assert!(error.contains(part), "{error}");
}

impl Node {
    fn new() -> Self {
        let level = FeatureLevel::SUPPORTED.0;
        let mut state = MetadataState::new();
        state.apply(Command::FinalizeLevel { level });
        let policy = CreatePolicy {
            node: NodeId::ALONE,
            nodes: vec![NodeId::ALONE],
            registry: Arc::default(),
            without_directory: Vec::new(),
            default_replication: 1,
            default_configs: Default::default(),
            default_partitions: 1,
            defaults: TopicDefaults::default(),
            partitions_max: 100,
            has_backup: true,
        };
        Self { state, policy }
    }

    fn create(&mut self, name: &str, pairs: Pairs<'_>) -> Changed {
        let topic = NewTopic {
            name: name.to_owned(),
            settings: requested(pairs),
            ..NewTopic::default()
        };
        let id = Uuid([u8::try_from(self.state.partitions() + 1)?; 16]);
        let plan = plan_create(&self.state, &self.policy, topic, 0, id)?;
        self.state.apply(Command::CreateTopic(plan.command));
        Ok(())
    }

    fn alter(&mut self, topic: &str, pairs: Pairs<'_>) -> Changed {
        let (topic, change) = (topic.to_owned(), SettingsChange::Replace(requested(pairs)));
        let plan = plan_alter(&self.state, &self.policy, Alteration { topic, change })?;
        self.state.apply(plan.command);
        Ok(())
    }

    fn configure(&mut self, resource: Resource, pairs: Pairs<'_>) -> Changed {
        let change = SettingsChange::Replace(requested(pairs));
        let command = plan_resource(&self.state, ResourceAlteration { resource, change })?;
        self.state.apply(command);
        Ok(())
    }

    fn image(&self) -> Image {
        let (mut image, dynamic) = (
            Image::default(),
            self.state.dynamic_configs(self.policy.node),
        );
        for topic in self.state.topics().cloned() {
            let settings = dynamic
                .resolve(&topic.settings, self.policy.defaults)
                .unwrap();
            image.insert(Arc::new(TopicImage { topic, settings }));
        }
        image.set_level(self.state.level());
        image.set_dynamic_configs(dynamic, Arc::clone(self.state.configs()));
        image
    }

    fn policy(&self, topic: &str, group: &str) -> Policy {
        let image = self.image();
        image.share_policy(image.topic(topic).unwrap(), group)
    }

    fn route(&self, topic: &str, group: &str) -> Option<(String, Content)> {
        let image = self.image();
        let route = image.dead_letter_route(image.topic(topic).unwrap(), group)?;
        Some((route.topic, route.content))
    }

    fn described(&self, group: &str, config: &str) -> String {
        let mut all = self.image().describe_group_configs(group).into_iter();
        all.find(|it| it.name == config).unwrap().value
    }
}

#[test]
fn only_the_group_of_a_queue_has_its_defaults() {
    let mut node = Node::new();
    node.create("q", &[QUEUE]).unwrap();
    node.create("t", &[]).unwrap();
    node.configure(
        group("q"),
        &[(OFFSET_RESET, "latest"), (DEAD_LETTER_COPY, "false")],
    )
    .unwrap();
    assert_eq!(node.policy("q", "q"), Policy::QUEUE);
    assert_eq!(
        node.policy("q", "t"),
        Policy {
            has_delays: true,
            ..Policy::PLAIN
        }
    );
    assert_eq!(
        [node.policy("t", "t"), node.policy("t", "q")],
        [Policy::PLAIN; 2]
    );
    assert_eq!(
        node.image().share_settings("q").offset_reset,
        OffsetReset::Earliest
    );
    assert_eq!(
        node.route("q", "q"),
        Some(("dlq.q".to_owned(), Content::Record))
    );
    let described = |group| {
        [OFFSET_RESET, ISOLATION, BACKOFF, DEAD_LETTER_TOPIC].map(|it| node.described(group, it))
    };
    assert_eq!(
        described("q"),
        ["earliest", "read_committed", "1000", "dlq.q"]
    );
    assert_eq!(described("t"), ["latest", "read_uncommitted", "0", ""]);
}

#[test]
fn dead_letters_never_move_on() {
    let mut node = Node::new();
    node.create("t", &[]).unwrap();
    node.create("dlq.t", &[QUEUE, DESTINATION]).unwrap();
    for (name, on_failure) in [("g", OnFailure::Drop), ("dlq.t", OnFailure::Retry)] {
        node.configure(group(name), &[(DEAD_LETTER_TOPIC, "dlq.T")])
            .unwrap();
        assert_eq!(
            node.route("t", name),
            Some(("dlq.T".to_owned(), Content::Reference))
        );
        assert_eq!(
            (
                node.policy("dlq.t", name).on_failure,
                node.route("dlq.t", name)
            ),
            (on_failure, None)
        );
    }
    assert_refused(
        node.configure(group("g"), &[(DEAD_LETTER_TOPIC, "t")]),
        "starts with",
    );
    assert_refused(node.create(&"q".repeat(246), &[QUEUE]), "245 bytes");
}

#[test]
fn jobs_are_never_compacted() {
    for config in [QUEUE, DELAYS, DESTINATION] {
        let (mut node, compacted) = (Node::new(), [config, ("cleanup.policy", "compact,delete")]);
        assert_refused(node.create("q", &compacted), config.0);
        node.create("q", &[config]).unwrap();
        assert_refused(node.alter("q", &compacted), config.0);
        node.configure(Resource::Broker(None), &[("log.cleanup.policy", "compact")])
            .unwrap();
        node.create("later", &[config]).unwrap();
        node.create("table", &[]).unwrap();
        assert_refused(node.alter("table", &[config]), config.0);
        node.alter("table", &[config, ("cleanup.policy", "delete")])
            .unwrap();
        assert!(
            node.image()
                .topics()
                .all(|it| !it.settings.cleanup.compacts())
        );
    }
}

#[test]
fn an_ordered_queue_has_no_delays_and_does_not_grow() {
    let mut node = Node::new();
    assert_refused(node.create("q", &[ORDERED]), QUEUE_ENABLE);
    assert_refused(node.create("q", &[QUEUE, ORDERED, DELAYS]), QUEUE_DELAY_MAX);
    node.create("q", &[QUEUE, ORDERED]).unwrap();
    assert_eq!(
        node.policy("q", "q"),
        Policy {
            order: Order::Key,
            has_delays: false,
            ..Policy::QUEUE
        }
    );
    let growth = Growth {
        topic: "q".to_owned(),
        count: 2,
        assignments: None,
    };
    assert_eq!(
        plan_grow(&node.state, &node.policy, &growth, 1, 0),
        Err(GrowError::Ordered)
    );
}

#[test]
fn values_of_earlier_versions_stay_and_are_clamped() {
    let old = [
        (DELIVERY_LIMIT, "2147483647"),
        (LOCK_DURATION, "1"),
        (LOCKS_MAX, "100000"),
        (OFFSET_RESET, "by_duration:Px"),
    ];
    let mut node = Node::new();
    node.create("t", &[]).unwrap();
    for pair in old {
        assert_refused(node.configure(group("g"), &[pair]), pair.0);
    }
    let settings = old
        .map(|(name, value)| (name.to_owned(), value.to_owned()))
        .into();
    node.state.apply(Command::AlterResource {
        resource: group("g"),
        settings,
    });
    node.configure(group("g"), &[&old[..], &[(RENEWAL, "false")]].concat())
        .unwrap();
    let lock_duration = Duration::from_secs(1);
    assert_eq!(
        node.policy("t", "g"),
        Policy {
            deliveries_max: DELIVERIES_MAX,
            lock_duration,
            held_max: HELD_MAX,
            ..Policy::PLAIN
        }
    );
    assert_eq!(
        node.image().share_settings("g"),
        ShareSettings {
            offset_reset: OffsetReset::Earliest,
            lock_duration,
            allows_renewal: false
        }
    );
    assert_eq!(node.described("g", LOCK_DURATION), "1000");
}

const TIERED: (&str, &str) = ("remote.storage.enable", "true");

#[test]
fn tiering_begins_only_with_a_backup_and_ends_only_with_consent() {
    let mut node = Node::new();
    node.create("t", &[TIERED]).unwrap();
    node.create("local", &[]).unwrap();
    node.policy.has_backup = false;
    assert_refused(node.create("new", &[TIERED]), "--backup");
    assert_refused(node.alter("local", &[TIERED]), "--backup");
    let consent = ("remote.log.delete.on.disable", "true");
    node.alter("t", &[TIERED, consent]).unwrap();
    assert_refused(node.alter("t", &[]), consent.0);
    assert_refused(node.alter("t", &[(TIERED.0, "false")]), consent.0);
    node.alter("t", &[consent]).unwrap();
}

#[test]
fn change_that_was_planned_before_tiering_began_does_not_end_it() {
    let mut node = Node::new();
    node.create("t", &[]).unwrap();
    let alteration = Alteration {
        topic: "t".to_owned(),
        change: SettingsChange::Replace(Vec::new()),
    };
    let outdated = plan_alter(&node.state, &node.policy, alteration).unwrap();
    node.alter("t", &[TIERED]).unwrap();
    node.state.apply(outdated.command);
    assert!(node.image().topic("t").unwrap().settings.tiering.is_enabled);
}

#[test]
fn no_default_compacts_a_tiered_topic() {
    let mut node = Node::new();
    let (compact, own_policy) = (
        ("log.cleanup.policy", "compact"),
        ("cleanup.policy", "delete"),
    );
    node.create("t", &[TIERED]).unwrap();
    for broker in [None, Some(1)] {
        assert_refused(
            node.configure(Resource::Broker(broker), &[compact]),
            "tiered topics",
        );
    }
    // A default from the start of a node passes no check.
    let defaults = DynamicConfigs {
        of_start: Arc::new([(compact.0.to_owned(), compact.1.to_owned())].into()),
        ..Default::default()
    };
    let pairs = &node.state.topic("t").unwrap().settings;
    let cleanup = defaults
        .resolve(pairs, node.policy.defaults)
        .unwrap()
        .cleanup;
    assert!(!cleanup.compacts() && !cleanup.deletes());

    node.alter("t", &[TIERED, own_policy]).unwrap();
    node.configure(Resource::Broker(None), &[compact]).unwrap();
    assert_refused(node.alter("t", &[TIERED]), "inherits");
    assert_refused(node.create("new", &[TIERED]), "inherits");
}
