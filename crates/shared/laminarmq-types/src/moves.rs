//! The protocol between the metadata group and the leader of a partition that moves; see `docs/adr/0028-moves.md`.
//!
//! ```text
//! metadata  Request          Claim: assigns the new replicas                 Finish: deletes the old replicas
//! leader              ▶ claims ▶ learners ▶ joint change ▶ removes the old ▶ finishes
//! ```

use laminarmq_kafka::Uuid;
use laminarmq_replica::{MembershipAt, ReplicaId, Term};

/// A partition at one revision of its assignment. Commands about another revision have no effect.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PartitionRevision {
    pub topic: Uuid,
    pub partition: u32,
    pub revision: u32,
}

/// A change of the assignment of a partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MoveCommand {
    pub of: PartitionRevision,
    pub step: MoveStep,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum MoveStep {
    /// Sets the nodes, preferred leader first. Replaces a move in progress.
    Request { to: Vec<u32>, placement: Placement },
    /// As `Request`, and only the first node votes.
    RequestOneVoter { to: Vec<u32>, placement: Placement },
    /// A leader asks to carry the move out. Leaders of earlier terms may not afterwards.
    Claim(LeaderReport),
    /// As `Claim`, and the new replicas start again: they may have entries that a sole voter lost in a host crash.
    Restart(LeaderReport),
    /// The old replicas are no members any more, and the new ones know that.
    Finish(LeaderReport),
    /// The log is from a cluster that was recovered: its membership changes up to this index do not apply.
    Recovered(u64),
}

impl MoveStep {
    pub fn request(to: Vec<u32>, placement: Placement, voting: Voting) -> Self {
        match voting {
            Voting::All => Self::Request { to, placement },
            Voting::First => Self::RequestOneVoter { to, placement },
        }
    }

    /// The nodes that a request asks for. `None`: it is another step.
    pub fn requested_nodes(&self) -> Option<&[u32]> {
        match self {
            Self::Request { to, .. } | Self::RequestOneVoter { to, .. } => Some(to),
            Self::Claim(_) | Self::Restart(_) | Self::Finish(_) | Self::Recovered(_) => None,
        }
    }
}

/// Which nodes of a partition vote. The numbers are those of checkpoints.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Voting {
    All = 0,
    /// The others have a copy as learners, so their loss does not stop the partition.
    First = 1,
}

impl Voting {
    /// Splits the nodes of a partition into voters and learners.
    pub fn split(self, nodes: &[u32]) -> (&[u32], &[u32]) {
        match self {
            Self::All => (nodes, &[]),
            Self::First => nodes.split_at(nodes.len().min(1)),
        }
    }
}

/// Who chooses the nodes of a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Placement {
    #[default]
    Automatic,
    /// An operator has chosen them. The balancer only replaces nodes that leave or are lost.
    Pinned,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LeaderReport {
    pub leader: ReplicaId,
    pub term: Term,
    pub members: MembershipAt,
}

/// The members that a group should have, according to the metadata of one node, which may lag.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Target {
    /// The current ids of its replicas. They replace earlier ones on the same nodes; nothing else changes.
    Stable(Vec<ReplicaId>),
    /// Only the leader of the term in `claimed` may change the members.
    Move {
        of: PartitionRevision,
        claimed: Option<Term>,
        goal: Goal,
    },
    /// The metadata group. It deletes no files, so any leader may change its members.
    Metadata(Goal),
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Goal {
    /// Preferred leader first.
    pub voters: Vec<ReplicaId>,
    /// Learners that stay.
    pub learners: Vec<ReplicaId>,
    /// The replicas that the move adds. The old replicas stay until these are in sync.
    pub added: Vec<ReplicaId>,
}
