//! Shortens the time without a leader, from what the caller knows about the nodes. Only the start of elections depends on this.
//!
//! The raft crate waits for one to two election timeouts in each of these cases.
//!
//! - A leader steps down after one election timeout without messages from a quorum, if the nodes of the others are unreachable.
//! - A follower whose leader is unreachable uses half of the random part of its timeout. If the leader's process has ended,
//!   it also skips the minimum timeout.
//! - A pre-vote is repeated after half an election timeout, because a voter ignores it while the lease of its leader lasts.
//! - Of two replicas whose pre-votes cross, one withdraws. Otherwise both would win the pre-vote, and split the vote.

use std::cmp::Reverse;

use laminarmq::LogEnv;

use super::{Consensus, Role, usize_of};
use crate::{Membership, PeerBody, PeerMessage, ReplicaId};

/// The ticks since a leader last received a message from each peer.
#[derive(Debug, Default)]
pub(super) struct Silences {
    /// Ticks since the start of the leadership.
    now: u64,
    /// The value of `now` at the last message. At most one entry per member of this term.
    heard_at: Vec<(ReplicaId, u64)>,
}

impl Silences {
    pub(super) fn tick(&mut self) {
        self.now += 1;
    }

    fn hear(&mut self, peer: ReplicaId) {
        match self.heard_at.iter_mut().find(|(id, _)| *id == peer) {
            Some((_, at)) => *at = self.now,
            None => self.heard_at.push((peer, self.now)),
        }
    }

    fn of(&self, peer: ReplicaId) -> u64 {
        let heard = self.heard_at.iter().find(|(id, _)| *id == peer);
        self.now - heard.map_or(0, |(_, at)| *at)
    }

    pub(super) fn retain(&mut self, members: &Membership) {
        self.heard_at.retain(|(id, _)| members.contains(*id));
    }
}

impl<E: LogEnv> Consensus<E> {
    /// Precedes a tick while the nodes of some members are unreachable.
    pub(crate) fn suspect(
        &mut self,
        members: &Membership,
        is_unreachable: impl Fn(ReplicaId) -> bool,
    ) {
        let is_reachable = |id| id == self.id || !is_unreachable(id);
        let lease = usize_of(self.election_ticks);
        match self.role() {
            Role::Leader => {
                let responds = |id| self.silences.of(id) < self.election_ticks.into();
                if !members.has_quorum(|id| is_reachable(id) || responds(id)) {
                    self.become_follower();
                }
            }
            Role::Follower => {
                let has_lapsed = self.raw.raft.election_elapsed >= lease;
                if has_lapsed && self.leader().is_some_and(&is_unreachable) {
                    self.end_lease();
                }
            }
            Role::PreCandidate if members.has_quorum(is_reachable) => {
                self.campaign_within(lease / 2);
            }
            Role::PreCandidate | Role::Candidate => {}
        }
    }

    /// As follower: stops waiting for the leader. It grants votes from now on, and campaigns soon.
    pub(crate) fn end_lease(&mut self) {
        let random_part = self.election_timeout - usize_of(self.election_ticks);
        self.campaign_within(random_part / 2);
    }

    fn campaign_within(&mut self, ticks: usize) {
        let elapsed = &mut self.raw.raft.election_elapsed;
        *elapsed = (*elapsed).max(self.election_timeout - ticks);
    }

    /// Precedes the processing of a message.
    pub(super) fn observe(&mut self, from: ReplicaId, message: &PeerMessage) {
        match (self.role(), &message.body) {
            (Role::Leader, _) if self.raw.raft.prs().get(from.get()).is_some() => {
                self.silences.hear(from);
            }
            (Role::PreCandidate, PeerBody::PreVote { last, .. }) if message.term > self.term() => {
                let log = &self.raw.raft.raft_log;
                let own = (log.last_term(), log.last_index(), Reverse(self.id));
                if (last.term.get().into(), last.index.get(), Reverse(from)) > own {
                    self.become_follower();
                }
            }
            _ => {}
        }
    }

    /// Becomes a follower without a leader, in the same term.
    pub(crate) fn become_follower(&mut self) {
        let term = self.raw.raft.term;
        self.raw.raft.become_follower(term, raft::INVALID_ID);
        self.after_call();
    }
}
