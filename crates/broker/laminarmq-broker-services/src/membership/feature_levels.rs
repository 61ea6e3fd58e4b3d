//! Finalizes [feature levels](laminarmq_types::features) once all nodes support them, and keeps out nodes that do not.

use crate::NodeContext;
use laminarmq_broker_engine::controller::{LevelError, LevelRequest};
use laminarmq_broker_node::cluster::common_level;
use laminarmq_broker_node::limits::FEATURE_CHECK_EVERY;
use laminarmq_types::features::FeatureLevel;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{MissedTickBehavior, interval};

/// Why the version of a node cannot serve at the finalized level.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum WrongVersion {
    #[error(
        "the version of this node does not support feature level {0} of the cluster; upgrade it, and start it again"
    )]
    TooOld(FeatureLevel),
    #[error(
        "the version of this node cannot be mixed with a cluster at feature level {0}; start it with the version of the others, \
         or upgrade them and run `laminarmq cluster finalize-upgrade` first"
    )]
    TooNew(FeatureLevel),
}

/// A node that cannot serve must not become a member: it would exit, and each upgrade waits for all members.
///
/// A release serves at the highest level that it supports, and at the one below.
pub(super) fn check_joining_node(
    supported: FeatureLevel,
    finalized: FeatureLevel,
) -> Result<(), WrongVersion> {
    match supported.0.checked_sub(finalized.0) {
        None => Err(WrongVersion::TooOld(finalized)),
        Some(0 | 1) => Ok(()),
        Some(_) => Err(WrongVersion::TooNew(finalized)),
    }
}

/// Measures for how long all nodes have supported a level that is not finalized.
#[derive(Debug)]
struct Upgrade {
    delay: Duration,
    since: Option<(FeatureLevel, Duration)>,
}

impl Upgrade {
    fn new(delay: Duration) -> Self {
        Self { delay, since: None }
    }

    /// Returns the level if all nodes have supported it for the delay.
    fn due(&mut self, common: Option<FeatureLevel>, now: Duration) -> Option<FeatureLevel> {
        let since = self.since.filter(|(level, _)| Some(*level) == common);
        self.since = since.or(common.map(|level| (level, now)));
        let (level, since) = self.since?;
        (now.saturating_sub(since) >= self.delay).then_some(level)
    }
}

/// Finalizes the highest level some time after the last node was upgraded.
pub async fn run(context: Arc<NodeContext>) {
    let Some(delay) = context.config.finalize_upgrade_delay else {
        return;
    };
    let mut upgrade = Upgrade::new(delay);
    let mut pace = interval(FEATURE_CHECK_EVERY);
    pace.set_missed_tick_behavior(MissedTickBehavior::Delay);
    while context.image().level() < FeatureLevel::SUPPORTED {
        pace.tick().await;
        let common = common_level(&context.cluster).ok();
        let common = common.filter(|level| *level > context.image().level());
        let Some(level) = upgrade.due(common, context.env.monotonic()) else {
            continue;
        };
        let requested = LevelRequest::Finalize(level);
        if let Err(LevelError::Refused(error)) = context.controller.finalize_level(requested).await
        {
            tracing::debug!(%error, "cannot finalize the feature level yet");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_joins_only_at_its_own_level_and_the_one_below() {
        let finalized = FeatureLevel(7);
        let check = |supported| check_joining_node(FeatureLevel(supported), finalized);
        assert_eq!(check(6), Err(WrongVersion::TooOld(finalized)));
        assert_eq!([check(7), check(8)], [Ok(()), Ok(())]);
        assert_eq!(check(9), Err(WrongVersion::TooNew(finalized)));
    }

    #[test]
    fn a_level_is_due_a_day_after_the_last_node_supports_it() {
        let mut upgrade = Upgrade::new(laminarmq_broker_node::limits::FINALIZE_AFTER);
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
