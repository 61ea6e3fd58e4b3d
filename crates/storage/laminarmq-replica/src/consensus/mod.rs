//! The Raft module: the only part of this crate that uses the `raft` crate.
//!
//! [`Consensus`] has this crate's types in its interface. It returns its output as [`RaftReady`]s. Rules:
//!
//! - The data of an entry is a descriptor with its kind, never the batch. It is never
//!   empty, since an empty entry is the leader's no-op.
//! - The limits of the raft crate count only descriptors, so they are not used: each of its appends carries one entry
//!   (`max_size_per_msg` 0). [`flow_control`] and the replica limit the bytes, and [`outbox`] joins small appends.
//! - The election timeout comes from the caller's random source. The crate draws its own at each change of role or
//!   term, so it is overwritten before every tick. (The crate's setter rejects values outside the configured range, so
//!   the range is left at its full width.)
//! - Only a leader proposes, and there is no message that forwards proposals.
//! - A sole voter campaigns immediately, and ticks only if it has learners.
//! - A follower that needs entries before the start of a trimmed log receives a snapshot, which is a small message. It
//!   is reported to the crate as delivered when it is sent (`report_snapshot`), since the crate would otherwise stop
//!   sending to that peer. The next append shows whether it arrived; if not, it is sent again.

mod catch_up;
mod convert;
mod failover;
mod flow_control;
mod outbox;
mod read_ahead;
mod ready;
mod store;
mod withdrawal;

use laminarmq::{Log, LogEnv};
use raft::eraftpb::{Entry, EntryType};
use raft::{Config, ProgressState, RawNode, StateRole};
use slog::Logger;

use crate::config::INFLIGHT_APPENDS_MAX;
use crate::{
    EntryKind, LogIndex, LogPoint, Membership, MembershipChange, PeerError, PeerMessage,
    PeerProgress, ProposeError, RandomSource, ReplicaConfig, ReplicaId, Term,
};

use failover::Silences;
use flow_control::FlowControl;
use ready::Returned;
use store::Store;
use withdrawal::Withdrawal;

pub(crate) use ready::{CommittedEntry, NewEntry, RaftReady};
pub(crate) use store::Saved;

/// The role of a replica in its group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// Follows a leader, or waits for one to be elected.
    Follower,
    /// Runs a pre-vote: asks whether it would win an election.
    PreCandidate,
    /// Runs for election.
    Candidate,
    /// Leads the group and accepts proposals.
    Leader,
}

/// The term and the vote: the part of Raft's hard state that decides elections.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct VoteState {
    pub(crate) term: Term,
    pub(crate) vote: Option<ReplicaId>,
}

pub(crate) struct Consensus<E: LogEnv> {
    raw: RawNode<Store<E>>,
    returned: Returned,
    id: ReplicaId,
    random: Box<dyn RandomSource + Send>,
    election_ticks: u32,
    /// The election timeout in ticks, from the caller's random source; see the module
    /// documentation.
    election_timeout: usize,
    drawn_for: (u64, StateRole),
    vote_state: VoteState,
    flow: FlowControl,
    silences: Silences,
    joined_append_bytes: usize,
    sole_voter: bool,
    /// See [`Self::hold_back`].
    holds_back: bool,
    /// Peers to which the current `Ready` sends a snapshot.
    snapshots: Vec<u64>,
    withdrawn: Option<Withdrawal>,
}

impl<E: LogEnv> Consensus<E> {
    /// Opens the Raft module with the saved state. A sole voter is the leader when this returns.
    pub(crate) fn open(
        config: &ReplicaConfig,
        saved: Saved,
        log: Log<E>,
        random: Box<dyn RandomSource + Send>,
    ) -> Result<Self, String> {
        let raft = Config {
            id: config.replica.get(),
            election_tick: usize_of(config.election_ticks),
            heartbeat_tick: usize_of(config.heartbeat_ticks),
            min_election_tick: usize_of(config.election_ticks),
            max_election_tick: usize_of(config.election_ticks) * 2,
            applied: saved.applied.get(),
            max_size_per_msg: 0,
            max_inflight_msgs: INFLIGHT_APPENDS_MAX,
            check_quorum: true,
            pre_vote: true,
            ..Config::default()
        };
        let vote_state = saved.vote_state;
        let holds_back = saved.holds_back;
        let sole_voter = saved.members.is_sole_voter(config.replica);
        let store = Store::new(log, saved);
        // The log messages of the crate repeat the effects, so they are discarded.
        let logger = Logger::root(slog::Discard, slog::o!());
        let raw = RawNode::new(&raft, store, &logger).map_err(|error| error.to_string())?;
        let mut consensus = Self {
            drawn_for: (raw.raft.term, raw.raft.state),
            returned: Returned::nothing(&raw.raft),
            raw,
            id: config.replica,
            random,
            election_ticks: config.election_ticks,
            election_timeout: 0,
            vote_state,
            flow: FlowControl::new(config.inflight_bytes_max, config.catch_up_bytes),
            silences: Silences::default(),
            joined_append_bytes: config.joined_append_bytes,
            sole_voter,
            holds_back,
            snapshots: Vec::new(),
            withdrawn: None,
        };
        consensus.draw_timeout();
        consensus.campaign_if_sole_voter();
        Ok(consensus)
    }

    pub(crate) fn log(&self) -> &Log<E> {
        self.raw.store().log()
    }

    pub(crate) fn store_mut(&mut self) -> &mut Store<E> {
        self.raw.mut_store()
    }

    pub(crate) fn store(&self) -> &Store<E> {
        self.raw.store()
    }

    pub(crate) fn into_parts(self) -> (Log<E>, Box<dyn RandomSource + Send>) {
        (self.raw.raft.r.raft_log.store.into_log(), self.random)
    }

    /// Sets whether this replica lets its election timeouts pass. It still votes.
    pub(crate) fn hold_back(&mut self, holds_back: bool) {
        self.holds_back = holds_back;
    }

    /// The ticks since the last message of a leader, or since the last campaign.
    pub(crate) fn ticks_without_leader(&self) -> usize {
        self.raw.raft.election_elapsed
    }

    pub(crate) fn role(&self) -> Role {
        match self.raw.raft.state {
            StateRole::Follower => Role::Follower,
            StateRole::PreCandidate => Role::PreCandidate,
            StateRole::Candidate => Role::Candidate,
            StateRole::Leader => Role::Leader,
        }
    }

    pub(crate) fn term(&self) -> Term {
        convert::term(self.raw.raft.term)
    }

    pub(crate) fn vote_state(&self) -> VoteState {
        self.vote_state
    }

    pub(crate) fn leader(&self) -> Option<ReplicaId> {
        Some(ReplicaId(self.raw.raft.leader_id)).filter(|id| id.get() != 0)
    }

    /// The last entry, including entries that are not in the log yet.
    pub(crate) fn last_index(&self) -> LogIndex {
        LogIndex(self.raw.raft.raft_log.last_index())
    }

    /// The commit index; it may be past the last entry that is persisted on this replica.
    pub(crate) fn commit(&self) -> LogIndex {
        LogIndex(self.raw.raft.raft_log.committed)
    }

    /// Whether the entry at that position is in the log, or about to be appended.
    pub(crate) fn matches(&self, point: LogPoint) -> bool {
        // The crate returns term 0 for an index that it does not have.
        (point.term.get() > 0 || point.index.get() == 0)
            && self
                .raw
                .raft
                .raft_log
                .match_term(point.index.get(), point.term.get().into())
    }

    /// Whether all entries are persisted. A replica must not win an election before that: the crate
    /// asserts it.
    pub(crate) fn is_settled(&self) -> bool {
        self.raw.raft.raft_log.persisted == self.raw.raft.raft_log.last_index()
    }

    /// Advances the clock by one tick.
    ///
    /// Returns whether there is new output.
    pub(crate) fn tick(&mut self) -> bool {
        self.withdrawn.iter_mut().for_each(Withdrawal::tick);
        if self.holds_back && self.role() != Role::Leader {
            self.pass_time();
            return self.has_ready();
        }
        if self.sole_voter {
            self.campaign_if_sole_voter();
            if self.role() != Role::Leader || self.raw.raft.prs().iter().len() == 1 {
                return self.has_ready();
            }
        }
        if self.raw.raft.state != StateRole::Leader && self.term() >= Term::MAX {
            return false;
        }
        let timeout = self.election_timeout;
        self.raw.raft.set_randomized_election_timeout(timeout);
        self.raw.tick();
        self.silences.tick();
        self.flow.tick(&self.raw.raft);
        self.after_call();
        self.has_ready()
    }

    /// Counts ticks towards the election timeout: the node of another member was unreachable for
    /// this long.
    pub(crate) fn missed(&mut self, ticks: u32) {
        let raft = &mut self.raw.raft;
        if raft.state != StateRole::Leader {
            raft.election_elapsed = raft.election_elapsed.max(usize_of(ticks));
        }
    }

    /// Advances the clock by one tick without starting an election.
    pub(crate) fn pass_time(&mut self) {
        let raft = &mut self.raw.raft;
        raft.election_elapsed = raft.election_elapsed.saturating_add(1);
    }

    /// Corrects the progress of a peer whose log ends with entry `last`, although it acknowledged more. Does nothing
    /// unless this replica is the leader and counts on more.
    pub(crate) fn lost(&mut self, peer: ReplicaId, last: LogIndex) {
        let raft = &mut self.raw.raft;
        if raft.state != StateRole::Leader {
            return;
        }
        let Some(progress) = raft.mut_prs().get_mut(peer.get()) else {
            return;
        };
        if progress.matched > last.get() {
            progress.matched = 0;
            progress.committed_index = progress.committed_index.min(last.get());
            progress.become_probe();
            progress.next_idx = last.get() + 1;
            self.after_call();
        }
    }

    /// Whether no leadership transfer is in progress.
    pub(crate) fn is_steady(&self) -> bool {
        self.raw.raft.lead_transferee.is_none()
    }

    /// As leader: whether the log may have a membership change that is not applied.
    pub(crate) fn has_pending_membership(&self) -> bool {
        self.raw.raft.has_pending_conf()
    }

    pub(crate) fn draw(&mut self) -> u64 {
        self.random.next_u64()
    }

    /// Campaigns if this replica is the only voter and not the leader: it wins without other votes.
    ///
    /// The crate refuses this while committed membership changes are not applied; the replica tries
    /// again afterwards.
    pub(crate) fn campaign_if_sole_voter(&mut self) {
        let leads = self.raw.raft.state == StateRole::Leader;
        if self.sole_voter
            && !leads
            && !self.holds_back
            && self.is_settled()
            && self.term() < Term::MAX
        {
            // `campaign` only fails for messages that it does not send.
            let campaigned = self.raw.campaign();
            debug_assert!(campaigned.is_ok(), "campaigning alone: {campaigned:?}");
            self.after_call();
        }
    }

    /// Proposes an entry, whose payload the caller then queues. It does what the crate does for a `MsgPropose`, without the cost of
    /// building one.
    pub(crate) fn propose(&mut self, kind: EntryKind) -> Result<LogIndex, ProposeError> {
        self.must_lead()?;
        let mut entries = [Entry {
            data: convert::descriptor(kind),
            ..Entry::default()
        }];
        // The crate also rejects the proposals of a leader that was removed, but `apply_membership` lets that one step down.
        if !self.is_steady() || !self.raw.raft.append_entry(&mut entries) {
            return Err(ProposeError::HandingOver);
        }
        if !self.leads_alone() {
            self.raw.raft.bcast_append();
            self.after_call();
        }
        Ok(LogIndex(entries[0].index))
    }

    /// Proposes a membership change, whose payload the caller then queues.
    pub(crate) fn propose_membership(
        &mut self,
        change: &MembershipChange,
    ) -> Result<LogIndex, ProposeError> {
        self.must_lead()?;
        if self.raw.raft.has_pending_conf() {
            return Err(ProposeError::MembershipBusy);
        }
        let joint = !self
            .raw
            .raft
            .prs()
            .conf()
            .to_conf_state()
            .voters_outgoing
            .is_empty();
        if joint != matches!(change, MembershipChange::Leave) {
            let what = if joint {
                "leave the joint configuration first"
            } else {
                "nothing to leave"
            };
            return Err(ProposeError::Membership(what.to_owned()));
        }
        let descriptor = convert::descriptor(EntryKind::Membership).to_vec();
        self.raw
            .propose_conf_change(descriptor, convert::change(change))
            .map_err(|_| ProposeError::HandingOver)?;
        self.after_call();
        Ok(self.last_index())
    }

    fn must_lead(&self) -> Result<(), ProposeError> {
        if self.raw.raft.state == StateRole::Leader {
            Ok(())
        } else {
            Err(ProposeError::NotLeader {
                leader: self.leader(),
            })
        }
    }

    /// Processes a validated message. The caller then queues the payloads of the entries that were new and accepted.
    pub(crate) fn step(&mut self, from: ReplicaId, message: &PeerMessage) -> Result<(), PeerError> {
        if self.undoes_withdrawal(message) {
            return Ok(());
        }
        self.observe(from, message);
        let message = convert::incoming(from, self.id, message);
        let result = self.raw.step(message);
        self.after_call();
        result.map_err(|_| PeerError::NotMember(from))
    }

    /// Transfers the leadership to `to`. Does nothing unless this replica is the leader.
    pub(crate) fn transfer(&mut self, to: ReplicaId) {
        if self.raw.raft.state == StateRole::Leader {
            self.raw.transfer_leader(to.get());
            self.after_call();
        }
    }

    /// Reports that the connection to a peer was lost: messages in flight count as lost.
    pub(crate) fn unreachable(&mut self, peer: ReplicaId) {
        self.raw.report_unreachable(peer.get());
        self.after_call();
    }

    /// Whether a peer is catching up; known only to the leader.
    pub(crate) fn is_behind(&self, peer: ReplicaId) -> bool {
        self.flow.is_behind(peer)
    }

    /// The replication progress of a peer; known only to the leader.
    pub(crate) fn progress(&self, peer: ReplicaId) -> Option<PeerProgress> {
        let raft = &self.raw.raft;
        let progress = raft.prs().get(peer.get())?;
        // A peer that was unreachable stays in the probe state until the next entry. It is up to
        // date until then.
        let follows = progress.state == ProgressState::Replicate
            || progress.matched >= raft.raft_log.last_index();
        Some(PeerProgress {
            matched: LogIndex(progress.matched),
            commit: LogIndex(progress.committed_index),
            active: progress.recent_active && follows,
            responds: progress.recent_active,
        })
    }

    /// The first entry that a follower lacks; known only to the leader.
    pub(crate) fn first_unreplicated(&self) -> Option<LogIndex> {
        let raft = &self.raw.raft;
        if self.leads_alone() {
            return None;
        }
        let followers = raft.prs().iter().filter(|(id, _)| **id != raft.id);
        followers.map(|(_, it)| LogIndex(it.matched + 1)).min()
    }

    pub(crate) fn free_spare_capacity(&mut self) {
        /// Enough for the requests that one producer has in flight.
        const KEPT_LEN: usize = 8;
        let unstable = &mut self.raw.raft.raft_log.unstable.entries;
        if unstable.is_empty() && unstable.capacity() > KEPT_LEN {
            *unstable = Vec::new();
        }
    }

    /// Whether an accepted snapshot waits for its `Ready`.
    pub(crate) fn has_snapshot(&self) -> bool {
        self.raw.snap().is_some()
    }

    /// The members of an installed snapshot are in effect.
    pub(crate) fn snapshot_installed(&mut self, members: &Membership) {
        self.sole_voter = members.is_sole_voter(self.id);
        self.after_call();
    }

    /// All entries up to this one are applied.
    pub(crate) fn applied(&mut self, index: LogIndex) {
        self.raw.advance_apply_to(index.get());
    }

    /// Applies a committed membership change. Returns the new members, or `None` if the change is
    /// invalid for the current ones. All replicas then skip it alike.
    pub(crate) fn apply_membership(&mut self, change: &MembershipChange) -> Option<Membership> {
        let state = self.raw.apply_conf_change(&convert::change(change)).ok()?;
        let members = convert::members(&state);
        self.sole_voter = members.is_sole_voter(self.id);
        if self.role() != Role::Follower && !members.is_voter(self.id) {
            // The crate would go on leading. It happens to a leader that inherits its own demotion.
            self.become_follower();
        }
        self.silences.retain(&members);
        self.after_call();
        Some(members)
    }

    /// Must follow any call that may have changed the role, the term or the progress of peers.
    fn after_call(&mut self) {
        let now = (self.raw.raft.term, self.raw.raft.state);
        if now != self.drawn_for {
            self.drawn_for = now;
            self.draw_timeout();
            if self.raw.raft.state == StateRole::Leader {
                // The last entry is the no-op that starts the term; nothing was proposed after it
                // yet.
                self.flow.lead(self.raw.raft.raft_log.last_index());
                self.silences = Silences::default();
            }
        }
        self.flow.settle(&mut self.raw.raft);
    }

    fn draw_timeout(&mut self) {
        let spread = self.random.next_u64() % u64::from(self.election_ticks);
        let spread = usize::try_from(spread).expect("below election_ticks, a u32");
        self.election_timeout = usize_of(self.election_ticks) + spread;
    }
}

fn usize_of(ticks: u32) -> usize {
    usize::try_from(ticks).expect("ticks are bounded by ELECTION_TICKS_MAX")
}

/// Whether the raft crate treats this entry as a membership change.
fn is_membership(entry: &Entry) -> bool {
    entry.entry_type != EntryType::EntryNormal
}

#[cfg(test)]
mod tests;
