//! Feature levels: which additions to the metadata log, the partitions and the topic configs may be written.
//!
//! - Nodes stop on metadata commands, log entries and topic configs that they do not know. So each addition belongs to a level,
//!   and is written only once the cluster has finalized that level. Until then, nodes can return to the previous version.
//! - Each node sends the highest level that its program supports when it connects to another node.
//! - A level is finalized by a command of the metadata group, never lowered, and only while all nodes support it: at once in a
//!   new cluster or a new data directory of a single node, otherwise on request, or after all nodes have supported it for a day.
//! - Nodes whose program does not support the finalized level are not connected.
//!
//! To add a feature: add it to [`Feature`], and check [`FeatureLevel::has`] before it is written.

use crate::cluster::{Cluster, NodeId};
use crate::context::Context;
use crate::controller::{LevelError, LevelRequest};
use crate::limits::{FEATURE_CHECK_EVERY, FINALIZE_AFTER};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{MissedTickBehavior, interval};

/// Name of the level in the Kafka protocol (ApiVersions, UpdateFeatures).
pub(crate) const NAME: &str = "laminarmq.level";

/// A feature level. Level 1 is the first version, which cannot finalize a level.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct FeatureLevel(pub(crate) u16);

/// An addition since the first version that earlier programs do not know.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Feature {
    /// Requests between nodes about offline replicas.
    OfflineReplicas,
    /// Requests between nodes about their addresses for clients.
    ClientAddresses,
    /// Topics with `cleanup.policy=compact`, and batches without some of their records.
    Compaction,
    /// Requests between nodes about the epochs of their data directories.
    DirectoryEpochs,
    /// All topic configs of Kafka 4 with other values than their defaults.
    AllTopicConfigs,
    /// Broker configs that clients change.
    DynamicConfigs,
    /// Sparse segments, filler entries, and messages between replicas about the progress of compaction.
    SparseSegments,
    /// Configs of groups, and log levels that clients change.
    GroupAndLoggerConfigs,
}

impl Feature {
    /// The level that the feature belongs to.
    pub(crate) const fn level(self) -> FeatureLevel {
        match self {
            Self::OfflineReplicas
            | Self::ClientAddresses
            | Self::Compaction
            | Self::DirectoryEpochs => FeatureLevel(2),
            Self::AllTopicConfigs | Self::DynamicConfigs => FeatureLevel(3),
            Self::SparseSegments | Self::GroupAndLoggerConfigs => FeatureLevel(4),
        }
    }
}

impl FeatureLevel {
    /// The level of the first version, and of every cluster until another one is finalized.
    pub(crate) const FIRST: Self = Self(1);
    /// The highest level that this program supports.
    pub(crate) const SUPPORTED: Self = Self(4);

    /// Whether the feature is part of this level.
    pub(crate) const fn has(self, feature: Feature) -> bool {
        feature.level().0 <= self.0
    }
}

impl Default for FeatureLevel {
    fn default() -> Self {
        Self::FIRST
    }
}

impl fmt::Display for FeatureLevel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// Returns the highest level that all nodes support, or a node that cannot be reached.
pub(crate) fn common_level(cluster: Option<&Cluster>) -> Result<FeatureLevel, NodeId> {
    let Some(cluster) = cluster else {
        return Ok(FeatureLevel::SUPPORTED);
    };
    let unreachable = cluster.liveness.unreachable_nodes();
    let mut common = FeatureLevel::SUPPORTED;
    for node in cluster.others() {
        let level = cluster.peers.feature_level(node);
        let level = level.filter(|_| !unreachable.contains(&node));
        common = common.min(FeatureLevel(level.ok_or(node)?));
    }
    Ok(common)
}

/// Measures for how long all nodes have supported a level that is not finalized.
#[derive(Debug, Default)]
struct Upgrade {
    since: Option<(FeatureLevel, Duration)>,
}

impl Upgrade {
    /// Returns the level if all nodes have supported it for [`FINALIZE_AFTER`].
    fn due(&mut self, common: Option<FeatureLevel>, now: Duration) -> Option<FeatureLevel> {
        let since = self.since.filter(|(level, _)| Some(*level) == common);
        self.since = since.or(common.map(|level| (level, now)));
        let (level, since) = self.since?;
        (now.saturating_sub(since) >= FINALIZE_AFTER).then_some(level)
    }
}

/// Finalizes the highest level a day after the last node was upgraded, and at once in a new cluster.
pub(crate) async fn run(context: Arc<Context>) {
    let mut stopping = context.stopping.clone();
    let upgrading = async {
        let mut upgrade = Upgrade::default();
        let mut pace = interval(FEATURE_CHECK_EVERY);
        pace.set_missed_tick_behavior(MissedTickBehavior::Delay);
        while context.image().level() < FeatureLevel::SUPPORTED {
            pace.tick().await;
            let common = common_level(context.cluster.as_ref()).ok();
            let common = common.filter(|level| *level > context.image().level());
            let due = upgrade.due(common, context.env.monotonic());
            let Some(level) = common else { continue };
            let requested = match due {
                Some(_) => LevelRequest::Finalize(level),
                None => LevelRequest::FinalizeIfNew(level),
            };
            if let Err(LevelError::Refused(error)) =
                context.controller.finalize_level(requested).await
            {
                tracing::debug!(%error, "cannot finalize the feature level yet");
            }
        }
    };
    tokio::select! {
        () = upgrading => {}
        _ = stopping.wait_for(|stop| *stop) => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_level_is_due_a_day_after_the_last_node_supports_it() {
        let mut upgrade = Upgrade::default();
        let [two, three] = [2, 3].map(|level| Some(FeatureLevel(level)));
        let hours = |hours: u64| Duration::from_secs(hours * 3600);
        assert_eq!(upgrade.due(None, hours(1)), None);
        assert_eq!(upgrade.due(two, hours(2)), None);
        assert_eq!(upgrade.due(two, hours(25)), None);
        // A node returned to the previous version, or could not be reached.
        assert_eq!(upgrade.due(None, hours(25)), None);
        assert_eq!(upgrade.due(two, hours(26)), None);
        assert_eq!(upgrade.due(two, hours(50)), two);
        assert_eq!(upgrade.due(three, hours(50)), None);
    }
}
