//! Descriptions of replicas for administrative tools.

use laminarmq::LogEnv;

use crate::import::{ImportState, MirrorState};
use crate::replica::Replica;
use crate::{Damage, LogIndex, Membership, OpenTransaction, ReplicaId, Term};

/// The state of a replica and its group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplicaDescription {
    /// See [`Replica::import_state`].
    pub import: Option<ImportState>,
    /// See [`Replica::mirror_state`].
    pub mirror: Option<MirrorState>,
    /// The current term.
    pub term: Term,
    /// Whether this replica is the leader.
    pub is_leader: bool,
    /// The leader, if it is known.
    pub leader: Option<ReplicaId>,
    /// The last committed entry.
    pub commit: LogIndex,
    /// The voters, with the last entry that each is known to have. Only the leader knows that of the others.
    pub voters: Vec<(ReplicaId, Option<LogIndex>)>,
    /// The learners, likewise.
    pub learners: Vec<(ReplicaId, Option<LogIndex>)>,
    /// The members, if this replica [may change them](Replica::may_change_members).
    pub settled_members: Option<Membership>,
    /// The idempotent producers, ordered by id.
    pub producers: Vec<ProducerDescription>,
    /// The open transactions, the oldest first.
    pub transactions: Vec<OpenTransaction>,
    /// Set if the log is known to be corrupt.
    pub damage: Option<Damage>,
}

/// An idempotent producer, as of its last batch in the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProducerDescription {
    /// Its id.
    pub id: i64,
    /// Its epoch.
    pub epoch: i16,
    /// Sequence number of its last record.
    pub last_sequence: i32,
    /// Max timestamp of its last batch, in milliseconds.
    pub last_timestamp: i64,
}

impl<E: LogEnv> Replica<E> {
    /// Describes the replica.
    pub fn describe(&self) -> ReplicaDescription {
        let me = self.config.replica;
        let last_of = |id: &ReplicaId| {
            if *id == me {
                Some(self.last_index())
            } else {
                self.progress(*id).map(|progress| progress.matched)
            }
        };
        let voters = self.members().voters.iter();
        ReplicaDescription {
            import: self.import_state(),
            mirror: self.mirror_state(),
            term: self.leader_epoch(),
            is_leader: self.is_leader(),
            leader: self.leader(),
            commit: self.consensus.commit(),
            voters: voters.map(|id| (*id, last_of(id))).collect(),
            learners: self
                .members()
                .learners
                .iter()
                .map(|id| (*id, last_of(id)))
                .collect(),
            settled_members: self.may_change_members().then(|| self.members().clone()),
            producers: self.derived.producers.table().describe(),
            transactions: self.open_transactions().copied().collect(),
            damage: self.damage(),
        }
    }
}
