//! The health, the retention and the special roles of a topic. They come from the state of this node, without a request to another.

use laminarmq_broker_services::metadata::unreachable_nodes;
use laminarmq_broker_services::monitoring::health::partitions_of;
use laminarmq_broker_services::security::access::{Cluster, Permit, Topic, op};
use laminarmq_broker_services::{RequestContext, mirrors};
use laminarmq_metadata::TopicImage;
use laminarmq_metadata::topics::TopicSettings;
use schemars::JsonSchema;
use serde::Serialize;
use std::collections::BTreeSet;

/// Numbers of partitions. One partition can count in all of them.
#[derive(Default, PartialEq, Eq, Serialize, JsonSchema)]
pub(super) struct TopicHealth {
    /// They can be neither read nor written.
    leaderless: usize,
    /// They have fewer in-sync replicas than `min.insync.replicas`, and reject writes with `acks=all`.
    below_min_in_sync: usize,
    /// They have a replica that is behind, or whose node is down.
    under_replicated: usize,
}

/// The nodes that are unreachable, or have not responded to a request.
pub(super) struct NodesDown(BTreeSet<i32>);

impl NodesDown {
    pub(super) fn of(context: RequestContext<'_>, mut silent: BTreeSet<i32>) -> Self {
        silent.extend(unreachable_nodes(context).iter().map(|node| node.get()));
        Self(silent)
    }

    pub(super) fn contains(&self, node: i32) -> bool {
        self.0.contains(&node)
    }
}

impl TopicHealth {
    /// Uses the rules of the health of the cluster.
    pub(super) fn of<'a>(
        context: RequestContext<'a>,
        permit: Permit<op::Describe, Topic<&'a TopicImage>>,
        down: &NodesDown,
    ) -> Self {
        let image = permit.resource().0;
        let is_up = |node: &i32| !down.contains(*node);
        let mut health = Self::default();
        for view in partitions_of(context.node, image) {
            let in_sync = view.in_sync.iter().filter(|node| is_up(node)).count();
            let needed = image.settings.min_in_sync(view.wanted) as usize;
            health.leaderless += usize::from(view.is_leaderless(is_up));
            health.below_min_in_sync += usize::from(in_sync < needed);
            health.under_replicated += usize::from(view.is_under_replicated(is_up));
        }
        health
    }

    /// Metadata still names a leader that has restarted or lost its majority, so partitions that no node claims have none.
    pub(super) fn with_unclaimed(self, unclaimed: usize) -> Self {
        Self {
            leaderless: self.leaderless.max(unclaimed),
            ..self
        }
    }

    pub(super) fn has_problem(&self) -> bool {
        *self != Self::default()
    }
}

/// The limits in effect. Each is null if there is none.
#[derive(Serialize, JsonSchema)]
pub(super) struct TopicRetention {
    ms: Option<u64>,
    /// Of each partition.
    bytes: Option<u64>,
    /// The parts of `cleanup.policy`.
    cleanup_policy: Vec<Cleanup>,
    /// Whether `expiry.suspended` keeps all records, as it does after a restore.
    suspended: bool,
}

#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(inline)]
enum Cleanup {
    Compact,
    Delete,
}

impl TopicRetention {
    pub(super) fn of(permit: Permit<op::DescribeConfigs, Topic<&TopicImage>>) -> Self {
        let settings = &permit.resource().0.settings;
        let retention = settings.retention_in_effect();
        let policy = [
            settings.cleanup.compacts().then_some(Cleanup::Compact),
            settings.cleanup.deletes().then_some(Cleanup::Delete),
        ];
        Self {
            ms: retention.age_ms,
            bytes: retention.bytes,
            cleanup_policy: policy.into_iter().flatten().collect(),
            suspended: retention.is_suspended,
        }
    }
}

#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub(super) enum TopicTrait {
    /// It is in `/v1/queues`.
    Queue,
    /// It takes the failed jobs of other topics.
    DeadLetters,
    /// It follows another cluster, and rejects producers.
    Mirror,
    /// Its older records move to tiered storage.
    Tiered,
    /// Its restore from a backup is not complete, and it rejects producers.
    BeingRestored,
}

impl TopicTrait {
    pub(super) fn all_of(settings: &TopicSettings) -> Vec<Self> {
        let traits = [
            settings.queue.is_declared.then_some(Self::Queue),
            (settings.queue.takes_dead_letters).then_some(Self::DeadLetters),
            settings.is_mirror().then_some(Self::Mirror),
            settings.tiering.is_enabled.then_some(Self::Tiered),
            settings.restore.is_some().then_some(Self::BeingRestored),
        ];
        traits.into_iter().flatten().collect()
    }
}

#[derive(Serialize, JsonSchema)]
pub(in crate::api) struct TopicMirror {
    /// As in `/v1/mirrors`.
    state: &'static str,
    pub(super) healthy: bool,
}

impl TopicMirror {
    pub(in crate::api) fn of(context: RequestContext<'_>, topic: &TopicImage) -> Option<Self> {
        topic.settings.mirror.as_ref()?;
        let permit = context.may(op::Describe, Cluster)?;
        let view = mirrors::describe(context.node, permit, topic)?;
        Some(Self {
            state: view.state().name(),
            healthy: view.is_healthy(),
        })
    }
}
