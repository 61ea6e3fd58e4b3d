//! Decides what the leader of the metadata group proposes by itself, and when.

use super::plan::{Scope, plan, startable};
use super::view::{ClusterView, Condition};
use super::voters;
use crate::{Command, Image};
use laminarmq_replica::Membership;
use laminarmq_types::ids::NodeId;
use laminarmq_types::limits::BALANCE_IDLE_INTERVAL;
use laminarmq_types::registry::{NodeCommand, NodeState};
use laminarmq_types::topic_names::{GROUPS_TOPIC, SCHEMAS_TOPIC, TRANSACTIONS_TOPIC, is_internal};
use std::collections::BTreeMap;
use std::time::Duration;

#[derive(Debug, Clone, Copy)]
pub struct BalanceSettings {
    /// Time for which the cluster must be uneven before partitions move. `None`: only on request.
    pub delay: Option<Duration>,
    /// Time after which a node that is down counts as lost. `None`: never.
    pub node_timeout: Option<Duration>,
}

/// The timers of one leadership. All times are monotonic.
#[derive(Debug)]
pub struct Balancer {
    settings: BalanceSettings,
    down_since: BTreeMap<u32, Duration>,
    uneven_since: Option<Duration>,
    /// The time and the input of the last step, if it found nothing to do.
    idle: Option<(Duration, Urgent)>,
}

/// The parts of the metadata whose changes are planned for without delay.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Urgent {
    registry_revision: u64,
    /// With two nodes, that topic is created without its second copy.
    internal_topics: usize,
}

impl Balancer {
    pub fn new(settings: BalanceSettings) -> Self {
        Self {
            settings,
            down_since: BTreeMap::new(),
            uneven_since: None,
            idle: None,
        }
    }

    /// Whether a step is worth collecting the sizes of all partitions.
    pub fn is_due(&self, image: &Image, now: Duration) -> bool {
        let urgent = Urgent {
            registry_revision: image.registry().revision,
            internal_topics: [GROUPS_TOPIC, TRANSACTIONS_TOPIC, SCHEMAS_TOPIC]
                .iter()
                .filter_map(|it| image.topic(it))
                .count(),
        };
        self.idle
            .is_none_or(|(at, seen)| seen != urgent || now >= at + BALANCE_IDLE_INTERVAL)
    }

    /// Returns the commands to propose. `members` are those of the metadata group; `None` while they are changing.
    pub fn step(
        &mut self,
        mut view: ClusterView<'_>,
        members: Option<&Membership>,
        now: Duration,
    ) -> Vec<Command> {
        self.find_lost(&mut view, now);
        let mut commands = Vec::from_iter(
            members
                .and_then(|it| node_command(&view, it))
                .map(Command::Nodes),
        );
        let mut moves = plan(
            &view,
            if self.settings.delay.is_some() {
                Scope::Balance
            } else {
                Scope::Required
            },
        );
        let is_moving = view
            .topics
            .iter()
            .flat_map(|it| &it.partitions)
            .any(|it| it.moving.is_some());
        let is_even = moves.is_empty() && !is_moving;
        self.uneven_since = self.uneven_since.or(Some(now)).filter(|_| !is_even);
        if self
            .uneven_since
            .zip(self.settings.delay)
            .is_some_and(|(since, delay)| now - since < delay)
        {
            moves = plan(&view, Scope::Required);
        }
        commands.extend(Command::of_moves(&startable(&view, moves)));
        let is_leaving = view.registry.in_state(NodeState::Leaving).next().is_some();
        let is_idle = is_even && commands.is_empty() && members.is_some() && !is_leaving;
        let urgent = Urgent {
            registry_revision: view.registry.revision,
            internal_topics: view
                .topics
                .iter()
                .filter(|it| is_internal(&it.name))
                .count(),
        };
        self.idle = is_idle.then_some((now, urgent));
        commands
    }

    fn find_lost(&mut self, view: &mut ClusterView<'_>, now: Duration) {
        self.down_since
            .retain(|node, _| view.condition(*node) == Condition::Down);
        for (node, condition) in view
            .conditions
            .iter_mut()
            .filter(|(_, it)| **it == Condition::Down)
        {
            let since = *self.down_since.entry(*node).or_insert(now);
            if self
                .settings
                .node_timeout
                .is_some_and(|timeout| now - since >= timeout)
            {
                *condition = Condition::Lost;
            }
        }
    }
}

/// Changes the voters, or removes a node that nothing depends on any more.
fn node_command(view: &ClusterView<'_>, members: &Membership) -> Option<NodeCommand> {
    let actual: Vec<_> = members
        .voters
        .iter()
        .copied()
        .filter_map(NodeId::of)
        .collect();
    if members.is_joint() {
        return None;
    }
    if let Some(voters) = voters::choose(view, &actual).filter(|it| *it != view.registry.voters) {
        return Some(NodeCommand::SetVoters(voters));
    }
    let is_needed = |node: &NodeId| {
        let mut partitions = view.topics.iter().flat_map(|topic| &topic.partitions);
        actual.contains(node)
            || view.registry.voters.contains(node)
            || partitions.any(|partition| partition.needs(*node))
    };
    view.registry
        .in_state(NodeState::Leaving)
        .find(|node| !is_needed(node))
        .map(NodeCommand::Remove)
}
