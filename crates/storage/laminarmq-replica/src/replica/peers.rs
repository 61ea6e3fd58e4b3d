//! Replication progress of the other members, as membership changes and producers need it.
//!
//! A new replica joins as a learner, and becomes a voter once it [is caught up](Replica::is_caught_up). Earlier would
//! be safe but useless, since commits would wait for it. A replica that has lost acknowledged entries is replaced in
//! the same way: it joins under a new id, and the membership change that makes the new one a voter removes the old one.
//!
//! Producers may also wait until more replicas than a majority have an entry. The leader learns the progress of the
//! others again in each term, so a new leader may underestimate it, but never overestimates it.

use laminarmq::LogEnv;

use crate::membership::MembershipAt;
use crate::payload_queue::Waiting;
use crate::replica::Replica;
use crate::{EntryKind, Flush, LogIndex, Payload, ProposeError, ReplicaId};

/// A peer that lacks at most this many committed entries counts as caught up.
const CAUGHT_UP_ENTRIES: u64 = 64;

/// The padding of a log waits while this many entries are not committed, so that one call takes only milliseconds.
const PADDING_ENTRIES_MAX: u64 = 4096;

/// The replication progress of a peer, as known to the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PeerProgress {
    /// Entries up to this index (inclusive) are persisted on the peer and match the leader's log.
    pub matched: LogIndex,
    /// The peer's commit index.
    pub commit: LogIndex,
    /// Whether the leader has recently received a message from the peer, and the peer has all
    /// entries or receives pipelined appends.
    pub active: bool,
    /// Whether the leader has recently received a message from the peer.
    pub responds: bool,
}

impl<E: LogEnv> Replica<E> {
    /// The committed members, with the entry that set them. A replica that joins must be opened
    /// with these.
    pub fn membership(&self) -> &MembershipAt {
        &self.members
    }

    /// Whether this replica leads, has applied all membership changes of its log, and is not transferring the leadership.
    pub fn may_change_members(&self) -> bool {
        self.leads_in_full()
            && !self.consensus.has_pending_membership()
            && self.consensus.is_steady()
    }

    /// When entries count as persisted.
    pub fn flush(&self) -> Flush {
        self.config.flush
    }

    /// The progress of another member. `None` if this replica is not the leader, or `peer` is not a
    /// member.
    pub fn progress(&self, peer: ReplicaId) -> Option<PeerProgress> {
        if !self.is_leader() || peer == self.config.replica {
            return None;
        }
        self.consensus.progress(peer)
    }

    /// As leader: whether another member is catching up, since it lacks more than the entries normally in flight to an
    /// in-sync replica.
    pub fn is_behind(&self, peer: ReplicaId) -> bool {
        self.is_leader() && self.consensus.is_behind(peer)
    }

    /// Whether a follower knows the current members, also after a restart. Its commit index alone does not tell: with a full disk,
    /// it applies entries that are only in its memory.
    pub fn knows_members(&self, peer: ReplicaId) -> bool {
        self.progress(peer)
            .is_some_and(|it| it.commit.min(it.matched) >= self.members.index)
    }

    /// As leader: whether a majority has lost the entry of the current members. No follower can then show that it knows them.
    pub fn lacks_members_entry(&self) -> bool {
        self.members.index > self.last_index()
    }

    /// Proposes some of the no-ops that fill the log up to the [lost entry of the members](Self::lacks_members_entry). Until then the
    /// members cannot change, because every replica skips the changes up to that index.
    pub fn pad_to_members_entry(&mut self) -> Result<(), ProposeError> {
        self.may_append(0)?;
        let limit = LogIndex(self.consensus.commit().get() + PADDING_ENTRIES_MAX);
        while self.consensus.last_index() < self.members.index.min(limit) {
            let index = self.consensus.propose(EntryKind::Noop)?;
            let waiting = Waiting::Own(EntryKind::Noop, Payload::default());
            self.enqueue(index, 0, None, waiting);
        }
        Ok(())
    }

    /// Whether a learner can become a voter: it is active, has nearly all committed entries, and
    /// knows that it is a member, so it is ready to vote.
    pub fn is_caught_up(&self, peer: ReplicaId) -> bool {
        self.progress(peer).is_some_and(|progress| {
            progress.active
                && self.knows_members(peer)
                && progress.matched.get() + CAUGHT_UP_ENTRIES >= self.consensus.commit().get()
        })
    }

    /// The last entry that is known to be persisted on at least `replicas` voters. In a joint configuration, this
    /// applies to both the old and the new voters. Index 0 if there are fewer voters; `None` if this replica is not the
    /// leader.
    pub fn durable_on(&self, replicas: usize) -> Option<LogIndex> {
        if !self.is_leader() {
            return None;
        }
        let members = &self.members.members;
        let matched = |id: &ReplicaId| {
            let progress = self.consensus.progress(*id);
            progress.map_or(LogIndex(0), |progress| progress.matched)
        };
        let on = |voters: &[ReplicaId]| {
            let has = |last: &LogIndex| voters.iter().filter(|id| matched(id) >= *last).count();
            let last = voters
                .iter()
                .map(matched)
                .filter(|index| has(index) >= replicas);
            last.max().unwrap_or(LogIndex(0))
        };
        let new = on(&members.voters);
        Some(if members.is_joint() {
            new.min(on(&members.outgoing))
        } else {
            new
        })
    }

    /// The last entry that is committed and persisted on at least `replicas` voters. If that is more than a majority,
    /// only the leader knows it. Index 0 if unknown.
    pub fn visible_on(&self, replicas: usize) -> LogIndex {
        let members = &self.members.members;
        let majority = |voters: &[ReplicaId]| voters.len() / 2 + 1;
        let mut at_least = majority(&members.voters);
        if members.is_joint() {
            at_least = at_least.min(majority(&members.outgoing));
        }
        // An entry that was committed under earlier members was persisted on a majority of those,
        // not of the current ones.
        if replicas <= at_least && self.visible > self.members.index {
            return self.visible;
        }
        let durable = self.durable_on(replicas).unwrap_or(LogIndex(0));
        durable.min(self.visible)
    }
}
