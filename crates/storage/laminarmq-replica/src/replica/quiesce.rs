//! Idle groups are quiesced: they send no heartbeats, and their election timers are stopped.
//!
//! Once every member has every entry, knows that all of them are committed, and has applied them, a heartbeat only
//! shows that the leader is alive. Nodes exchange one heartbeat for all their groups instead:
//!
//! - If all members are up to date and the leader was idle for an election timeout, it sends [`PeerBody::Quiesce`] in
//!   place of a heartbeat, which proposes to quiesce. A member that is up to date and idle quiesces and replies with
//!   [`PeerBody::QuiesceReply`]. Any other member replies as to a heartbeat.
//! - The leader quiesces once all members have agreed since it started to propose this. If one does not, the others
//!   become active again soon.
//! - Any other message or proposal makes the replica that receives it active again. An active leader sends heartbeats,
//!   which make the other members active.
//! - Quiescence is limited in time. For the leader it ends after [`ReplicaConfig::quiesce_ticks`] and up to half as
//!   much more; then the leader proposes it again. For a member it ends after twice the leader's maximum: if the leader
//!   has lost track of the member for any reason, the member is a normal follower again.
//! - The caller detects unreachable nodes, and calls [`Replica::unquiesce`] for the groups that have a member on such a
//!   node. A failed leader is therefore detected as fast as without quiescence, and a leader that is partitioned from
//!   the others steps down.
//!
//! Only the start of elections depends on this: votes, commits and replies do not.

use std::collections::BTreeSet;

use laminarmq::LogEnv;

use crate::replica::Replica;
use crate::{PeerBody, PeerMessage, ReplicaId, Role, Term};

/// Quiescence of a replica.
#[derive(Debug, Default)]
pub(super) struct Quiescence {
    /// Consecutive ticks without activity.
    still: u32,
    /// Whether the next heartbeats propose to quiesce.
    offers: bool,
    /// Whether the last heartbeats did. Otherwise they make the members active, whatever a delayed reply says.
    has_offered: bool,
    /// Members that have quiesced since the leader started to propose it.
    agreed: BTreeSet<ReplicaId>,
    /// Remaining ticks of quiescence; `None` if the replica is active.
    left: Option<u32>,
}

impl Quiescence {
    /// Makes the replica active.
    fn end(&mut self) {
        self.still = 0;
        self.offers = false;
        self.has_offered = false;
        self.left = None;
    }
}

impl<E: LogEnv> Replica<E> {
    /// Whether the replica is quiesced: its group is idle and its election timer is stopped. See
    /// [`ReplicaConfig::quiesce_ticks`].
    ///
    /// [`ReplicaConfig::quiesce_ticks`]: crate::ReplicaConfig::quiesce_ticks
    pub fn is_quiesced(&self) -> bool {
        self.quiescence.left.is_some()
    }

    /// Makes a quiesced replica active, since the node of another member is unreachable. The `missed` ticks without a
    /// heartbeat from that node count towards the election timeout.
    pub fn unquiesce(&mut self, missed: u32) {
        if self.is_quiesced() {
            self.quiescence.end();
            self.consensus.missed(missed);
        }
    }

    /// Records activity, which ends quiescence.
    pub(super) fn record_activity(&mut self) {
        self.quiescence.end();
    }

    /// Processes a tick. Returns true if the replica is quiesced, so that the Raft module must not
    /// see the tick.
    pub(super) fn tick_quiescence(&mut self) -> bool {
        if self.config.quiesce_ticks == 0 {
            return false;
        }
        match &mut self.quiescence.left {
            Some(0) => self.quiescence.left = None,
            Some(left) => {
                *left -= 1;
                return true;
            }
            None => {}
        }
        self.quiescence.still = self.quiescence.still.saturating_add(1);
        let offers =
            self.quiescence.still > self.config.election_ticks && self.all_are_up_to_date();
        if offers && !self.quiescence.offers {
            self.quiescence.agreed.clear();
        }
        self.quiescence.offers = offers;
        false
    }

    /// As leader: whether every member has applied all entries, and the leader knows it.
    fn all_are_up_to_date(&self) -> bool {
        let is_up_to_date = |id: &ReplicaId| {
            *id == self.config.replica
                || self.progress(*id).is_some_and(|progress| {
                    progress.active
                        && progress.matched == self.applied
                        && progress.commit == self.applied
                })
        };
        let members = &self.members.members;
        self.leads_in_full()
            && self.has_nothing_to_do()
            && members.outgoing.is_empty()
            && self.consensus.is_steady()
            && members.voters.iter().all(is_up_to_date)
            && members.learners.iter().all(is_up_to_date)
    }

    /// Whether all entries are committed, persisted and applied, and nothing is pending.
    fn has_nothing_to_do(&self) -> bool {
        let last = self.last_index();
        self.applied == last
            && self.consensus.commit() == last
            && self.consensus.last_index() == last
            && self.queue.is_empty()
            && self.persisting.is_over()
            && self.install.is_none()
            && self.doubt.is_none()
            && self.halt.is_none()
    }

    /// Updates quiescence after a valid message was processed. `before` is the leadership before
    /// the message.
    pub(super) fn update_quiescence(
        &mut self,
        from: ReplicaId,
        term: Term,
        kind: HeartbeatKind,
        before: crate::Leadership,
    ) {
        if self.leadership() != before {
            self.quiescence.end();
            return;
        }
        let is_present = term == self.leader_epoch();
        match kind {
            HeartbeatKind::Quiesce
                if is_present && self.leader() == Some(from) && self.has_nothing_to_do() =>
            {
                // Twice the longest time for which the leader quiesces.
                self.quiescence.left = Some(self.config.quiesce_ticks.saturating_mul(3));
            }
            HeartbeatKind::QuiesceReply
                if is_present && self.role() == Role::Leader && self.quiescence.offers =>
            {
                self.quiescence.agreed.insert(from);
                self.quiesce_if_all_agree();
            }
            // Delayed replies from before this replica quiesced or became active.
            HeartbeatKind::HeartbeatReply | HeartbeatKind::QuiesceReply => {}
            HeartbeatKind::Quiesce | HeartbeatKind::None => self.quiescence.end(),
        }
    }

    fn quiesce_if_all_agree(&mut self) {
        let members = &self.members.members;
        let agrees =
            |id: &ReplicaId| *id == self.config.replica || self.quiescence.agreed.contains(id);
        let mut all = members.voters.iter().chain(&members.learners);
        if self.quiescence.has_offered && all.all(agrees) && self.all_are_up_to_date() {
            // Spread the groups of a node, so that they do not all become active at the same tick.
            let spread = u64::from(self.config.quiesce_ticks / 2) + 1;
            let more = u32::try_from(self.consensus.draw() % spread).expect("below a u32");
            self.quiescence.offers = false;
            self.quiescence.left = Some(self.config.quiesce_ticks.saturating_add(more));
        }
    }

    /// Adds the quiescence state to an outgoing heartbeat or heartbeat reply.
    pub(super) fn add_quiescence(&mut self, message: &mut PeerMessage) {
        match message.body {
            // The last reply may have arrived between the tick and its heartbeat.
            PeerBody::Heartbeat { commit } if self.quiescence.offers || self.is_quiesced() => {
                self.quiescence.has_offered = true;
                message.body = PeerBody::Quiesce { commit };
            }
            PeerBody::Heartbeat { .. } => self.quiescence.has_offered = false,
            PeerBody::HeartbeatReply { commit } if self.is_quiesced() => {
                message.body = PeerBody::QuiesceReply { commit };
            }
            _ => {}
        }
    }
}

/// Classifies messages by their effect on quiescence.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum HeartbeatKind {
    /// Other messages, and heartbeats of an active leader. They end quiescence.
    None,
    /// A heartbeat reply, which does not change quiescence.
    HeartbeatReply,
    /// The leader proposes to quiesce.
    Quiesce,
    /// A member has quiesced.
    QuiesceReply,
}

impl HeartbeatKind {
    pub(super) fn of(message: &PeerMessage) -> Self {
        match message.body {
            PeerBody::Quiesce { .. } => Self::Quiesce,
            PeerBody::QuiesceReply { .. } => Self::QuiesceReply,
            PeerBody::HeartbeatReply { .. } => Self::HeartbeatReply,
            _ => Self::None,
        }
    }
}
