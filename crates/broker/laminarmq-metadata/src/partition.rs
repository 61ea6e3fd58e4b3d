//! The replicas of a partition, and how moves and lost data directories change them.

use laminarmq_replica::{GroupId, LogIndex, Membership, MembershipAt, ReplicaId, Term};
use laminarmq_types::features::FeatureLevel;
use laminarmq_types::ids::{Incarnations, NodeId, REPLICAS_TO_REPLACE, generation};
use laminarmq_types::limits::REPLICAS_MAX;
use laminarmq_types::moves::{
    Goal, LeaderReport, MoveStep, PartitionRevision, Placement, Target, Voting,
};

/// From this level on, a checkpoint says which replicas vote.
pub(super) const VOTING_LEVEL: FeatureLevel = FeatureLevel(6);

/// A partition of a topic.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TopicPartition {
    pub group: GroupId,
    /// The nodes that have a replica, preferred leader first. During a move: the old and the new ones.
    pub nodes: Vec<u32>,
    /// During a move: that of the old nodes.
    pub voting: Voting,
    /// One per node, in any order.
    pub replicas: Vec<Assignment>,
    /// Committed members, as of the last move. New replicas start from these.
    pub members: MembershipAt,
    /// Number of requests to move it.
    pub revision: u32,
    /// The highest generation of its replica ids, deleted ones included.
    pub generation: u32,
    /// The term of the last leader that claimed a move.
    pub term: Term,
    pub placement: Placement,
    pub moving: Option<Box<Move>>,
}

/// The replica of a partition on one node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Assignment {
    /// Its id when it was assigned. Files with a lower one are from an earlier assignment.
    pub first: ReplicaId,
    pub id: ReplicaId,
    /// The incarnation of the node when it got `id`.
    pub incarnation: u32,
}

/// A move in progress.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Move {
    /// The nodes to which a cancellation returns.
    pub from: Vec<u32>,
    pub to: Vec<u32>,
    /// That of the new nodes.
    pub voting: Voting,
    /// The last revision that a leader has claimed. `None`: the members have not changed yet.
    pub claimed: Option<u32>,
}

impl Assignment {
    fn new(node: NodeId, generation: u32, incarnations: &Incarnations) -> Self {
        let id = node.replica(generation);
        Self {
            first: id,
            id,
            incarnation: incarnations.of(node),
        }
    }

    fn node(&self) -> u32 {
        NodeId::of(self.id).map_or(0, NodeId::number)
    }
}

impl TopicPartition {
    pub fn new(group: GroupId, nodes: Vec<u32>, incarnations: &Incarnations) -> Self {
        let ids = nodes.iter().copied().filter_map(NodeId::from_number);
        let replicas: Vec<_> = ids
            .map(|node| Assignment::new(node, incarnations.of(node), incarnations))
            .collect();
        Self {
            group,
            nodes,
            voting: Voting::All,
            members: MembershipAt {
                index: LogIndex(0),
                members: Membership::of_voters(replicas.iter().map(|it| it.id)),
            },
            revision: 0,
            generation: replicas.iter().map(|it| it.incarnation).max().unwrap_or(0),
            replicas,
            term: Term(0),
            placement: Placement::Automatic,
            moving: None,
        }
    }

    /// A partition that began with the replicas `founders` and has never moved, after its nodes have reached `incarnations`.
    pub(super) fn unmoved(
        group: GroupId,
        nodes: Vec<u32>,
        founders: &[ReplicaId],
        incarnations: &Incarnations,
    ) -> Self {
        let at_start = |id: &ReplicaId| Some((NodeId::of(*id)?, generation(*id)));
        let mut partition = Self::new(
            group,
            nodes,
            &founders.iter().filter_map(at_start).collect(),
        );
        for (node, first) in founders.iter().filter_map(at_start) {
            let now = incarnations.of(node);
            partition.replace(node, now, now.saturating_sub(first));
        }
        partition
    }

    pub fn assignment(&self, node: NodeId) -> Option<Assignment> {
        self.replicas
            .iter()
            .copied()
            .find(|it| it.node() == node.number())
    }

    /// Whether `node` has a replica.
    pub fn is_on(&self, node: NodeId) -> bool {
        self.nodes.contains(&node.number())
    }

    /// Its nodes before the move in progress, if there is one.
    pub fn source_nodes(&self) -> &[u32] {
        self.moving.as_ref().map_or(&self.nodes, |it| &it.from)
    }

    /// Its nodes after the move in progress, if there is one.
    pub fn target_nodes(&self) -> &[u32] {
        self.moving.as_ref().map_or(&self.nodes, |it| &it.to)
    }

    /// The nodes that get a replica by the move in progress.
    pub fn added_nodes(&self) -> impl Iterator<Item = u32> + Clone {
        let target = self.target_nodes().iter().copied();
        target.filter(|node| !self.source_nodes().contains(node))
    }

    /// Which of [`Self::target_nodes`] vote.
    pub fn target_voting(&self) -> Voting {
        self.moving.as_ref().map_or(self.voting, |it| it.voting)
    }

    /// The nodes that vote before the move in progress, if there is one.
    pub fn source_voters(&self) -> &[u32] {
        self.voting.split(self.source_nodes()).0
    }

    /// The nodes that vote after the move in progress, if there is one.
    pub fn target_voters(&self) -> &[u32] {
        self.target_voting().split(self.target_nodes()).0
    }

    /// Whether `node` has a replica, or is about to get one.
    pub fn needs(&self, node: NodeId) -> bool {
        self.is_on(node) || self.target_nodes().contains(&node.number())
    }

    /// The replication factor; while it changes, the lower one.
    pub fn replication(&self) -> usize {
        self.source_nodes().len().min(self.target_nodes().len())
    }

    /// Whether its voters are certain to be on `nodes`.
    pub fn is_stable(&self) -> bool {
        self.moving.as_ref().is_none_or(|it| it.claimed.is_none())
    }

    /// Whether it has a single replica, and no other one can have joined it.
    pub fn is_alone(&self) -> bool {
        self.is_stable() && self.nodes.len() == 1
    }

    fn ids_on<'a>(&self, nodes: impl IntoIterator<Item = &'a u32>) -> Vec<ReplicaId> {
        let id = |node: &u32| Some(self.assignment(NodeId::from_number(*node)?)?.id);
        nodes.into_iter().filter_map(id).collect()
    }

    /// What its leader works towards.
    pub fn target(&self, of: PartitionRevision) -> Target {
        let Some(moving) = &self.moving else {
            return Target::Stable(self.ids_on(&self.nodes));
        };
        let (voters, learners) = moving.voting.split(&moving.to);
        Target::Move {
            of,
            claimed: (moving.claimed == Some(self.revision)).then_some(self.term),
            goal: Goal {
                voters: self.ids_on(voters),
                learners: self.ids_on(learners),
                added: self.ids_on(moving.to.iter().filter(|it| !moving.from.contains(it))),
            },
        }
    }

    /// A node has registered `count` other data directories. Its replica gets a new id, unless the group needs its vote to replace it:
    /// in such a group no other replica of the node can have voted.
    pub(super) fn replace(&mut self, node: NodeId, incarnation: u32, count: u32) {
        if self.is_stable() && self.source_voters().len() == REPLICAS_TO_REPLACE {
            return;
        }
        for replica in self
            .replicas
            .iter_mut()
            .filter(|it| it.node() == node.number())
        {
            let next = generation(replica.id).saturating_add(count);
            (replica.id, replica.incarnation) = (node.replica(next), incarnation);
            self.generation = self.generation.max(next);
        }
    }

    /// Applies a step about the current revision. Returns whether it had an effect.
    pub(super) fn apply(&mut self, step: MoveStep, incarnations: &Incarnations) -> bool {
        match step {
            MoveStep::Request { to, placement } => self.request(to, placement, Voting::All),
            MoveStep::RequestOneVoter { to, placement } => {
                to.len() > 1 && self.request(to, placement, Voting::First)
            }
            MoveStep::Claim(report) => self.claim(report, incarnations, |_| false),
            MoveStep::Restart(report) => {
                let leader = report.leader;
                let is_new_term = report.term > self.term;
                self.claim(report, incarnations, |id| is_new_term && id != leader)
            }
            MoveStep::Finish(report) => self.finish(report),
            MoveStep::Recovered(index) => {
                self.members.index = LogIndex(index);
                true
            }
        }
    }

    fn request(&mut self, to: Vec<u32>, placement: Placement, voting: Voting) -> bool {
        let is_distinct = (0..to.len()).all(|at| !to[..at].contains(&to[at]));
        let added = to.iter().filter(|node| !self.nodes.contains(node)).count();
        // Replaced moves leave replicas behind until one finishes.
        if !is_distinct
            || !(1..=REPLICAS_MAX).contains(&to.len())
            || self.nodes.len() + added > 2 * REPLICAS_MAX
        {
            return false;
        }
        (self.revision, self.placement) = (self.revision.wrapping_add(1), placement);
        let keeps_members = added == 0
            && to.len() == self.nodes.len()
            && voting == self.voting
            && (voting == Voting::All || to.first() == self.nodes.first());
        if self.is_stable() && keeps_members {
            (self.nodes, self.moving) = (to, None);
        } else if let Some(moving) = &mut self.moving {
            (moving.to, moving.voting) = (to, voting);
        } else {
            self.moving = Some(Box::new(Move {
                from: self.nodes.clone(),
                to,
                voting,
                claimed: None,
            }));
        }
        true
    }

    fn claim(
        &mut self,
        report: LeaderReport,
        incarnations: &Incarnations,
        restarts: impl Fn(ReplicaId) -> bool,
    ) -> bool {
        let Some(moving) = &mut self.moving else {
            return false;
        };
        let is_repeated = report.term == self.term && moving.claimed == Some(self.revision);
        if report.term < self.term
            || is_repeated
            || !self.replicas.iter().any(|it| it.id == report.leader)
        {
            return false;
        }
        moving.claimed = Some(self.revision);
        (self.term, self.members) = (report.term, report.members);
        self.generation = self.generation.saturating_add(1);
        self.replicas.retain(|it| !restarts(it.id));
        for node in &moving.to {
            if !self.nodes.contains(node) {
                self.nodes.push(*node);
            }
        }
        for node in self.nodes.iter().copied().filter_map(NodeId::from_number) {
            if self.assignment(node).is_none() {
                self.replicas
                    .push(Assignment::new(node, self.generation, incarnations));
            }
        }
        true
    }

    fn finish(&mut self, report: LeaderReport) -> bool {
        let (voters, learners) = self.target_voting().split(self.target_nodes());
        let mut wanted = Membership::of_voters(self.ids_on(voters));
        wanted.learners = self.ids_on(learners);
        wanted.learners.sort_unstable();
        let is_reached = report.members.members == wanted;
        let may_finish = |moving: &mut Box<Move>| {
            is_reached && (moving.claimed, self.term) == (Some(self.revision), report.term)
        };
        let Some(moving) = self.moving.take_if(may_finish) else {
            return false;
        };
        self.replicas.retain(|it| moving.to.contains(&it.node()));
        (self.nodes, self.voting, self.members) = (moving.to, moving.voting, report.members);
        if self.is_alone() {
            // No other leader is left to fence, and a backup would return with an earlier term.
            self.term = Term(0);
        }
        true
    }
}

#[cfg(test)]
mod tests;
