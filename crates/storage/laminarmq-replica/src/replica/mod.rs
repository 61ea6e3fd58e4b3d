//! One replica of one group.
//!
//! ```text
//! start_offset <= local_start_offset <= last_stable_offset <= high_watermark <= end_offset
//! applied <= committed, applied <= last entry that is persisted here
//! visible == committed on a leader, applied elsewhere; high_watermark follows from visible
//! the tail cache, the tracked entries and the log end at the same index after every advance
//! at most one persist job is in flight; `Ready`s are reported as persisted in order, and only when both
//!     the log and the raft-state of each are
//! ```
//!
//! A `Ready` is one batch of output of the Raft module. The caller owns the threads: it calls
//! [`Replica::tick`], [`Replica::step`] and the propose functions, then [`Replica::advance`] once
//! for one or many of these calls, and performs the returned effects.

mod advance;
mod append;
mod caches;
mod check;
mod commands;
mod compacting;
mod compaction_progress;
mod damage;
mod deriving;
mod describe;
mod discard;
mod doubt;
mod early_trim;
mod failover;
mod fetch;
mod in_memory;
mod inspection;
mod invariants;
pub(crate) mod log_facts;
mod offsets;
mod open;
mod peers;
mod persisting;
mod producer_state;
mod quiesce;
mod reopen;
mod repair;
mod repair_source;
mod snapshot;
mod steady;
mod trim;

use std::collections::{BTreeSet, VecDeque};

use bytes::Bytes;
use laminarmq::{Log, LogEnv, poll_ready};

use crate::consensus::{Consensus, VoteState};
use crate::derived::Derived;
use crate::membership::MembershipAt;
use crate::payload_queue::{PayloadQueue, Waiting};
use crate::state::LogStart;
use crate::tail_cache::TailCache;
use crate::unwritten::Unwritten;
use crate::{
    ConfigError, EntryKind, FLAG_MARKER, Fatal, FetchError, GroupId, GroupState, Leadership,
    LogIndex, LogPoint, Membership, MembershipChange, Offset, Payload, PeerError, PeerMessage,
    ProposeError, ReplicaConfig, ReplicaId, Role, Term, Token, Tuning,
};

pub use crate::tiering::replica::CommittedTier;
pub use commands::{OFFSETS_PER_COMMAND, command_offsets};
pub use damage::Damage;
pub use describe::{ProducerDescription, ReplicaDescription};
pub use early_trim::EarlyTrim;
pub use fetch::{FetchPlan, FetchQuery, FileRange, Isolation, Piece, end_of_empty_batch};
pub use in_memory::Reach;
pub use offsets::{FoundOffset, OffsetAnswer, OffsetQuery, OffsetSearch, TimeTarget};
pub use peers::PeerProgress;
pub use producer_state::Proposed;
pub use steady::SteadyState;
pub use trim::TrimProposed;

pub(crate) use append::parse_head;
pub(crate) use snapshot::reset_log;
pub(crate) use trim::drop_prefix;

pub use crate::tiering::losses::OffsetAfterLoss;
use compaction_progress::CompactionProgress;
use damage::DamageState;
pub use doubt::DoubtOutcome;
use doubt::{Askers, Doubt};
use persisting::Persisting;
use quiesce::{HeartbeatKind, Quiescence};
use reopen::Halt;
use snapshot::SnapshotInstall;

/// An entry that is in the log and not committed yet.
#[derive(Clone, Copy, Debug)]
struct Tracked {
    index: LogIndex,
    bytes: u64,
    token: Option<Token>,
    base_offset: Offset,
    next_offset: Offset,
    answered: Answered,
}

/// When a proposal is reported as committed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Answered {
    /// Records: once they are persisted on a quorum.
    Committed,
    /// Entries that change the replica: once this replica has applied them. That can be later than the commit, since a
    /// leader applies only entries that its own disk has.
    Applied,
}

/// Which of the writes that have found the disk full are tried again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Retry {
    All,
    Upkeep,
}

/// One replica of one group; see the module documentation.
pub struct Replica<E: LogEnv> {
    pub(crate) config: ReplicaConfig,
    pub(crate) consensus: Consensus<E>,
    pub(crate) members: MembershipAt,
    pub(crate) start: LogStart,
    /// The highest offset of a trim entry that was applied since the replica was opened. `start` can be that of an early trim.
    committed_start: Offset,
    /// The last trim entry that this replica has proposed since it was opened.
    pub(crate) proposed_trim: LogIndex,
    /// Followers that are sent the start of the log with the next effects.
    start_recipients: Vec<ReplicaId>,
    pub(crate) queue: PayloadQueue,
    tail_cache: TailCache,
    tracked: VecDeque<Tracked>,
    /// Committed entries that are reported once they are applied; in log order, after `applied`.
    applying: VecDeque<Tracked>,
    tracked_bytes: u64,
    /// The offset that the next data entry gets.
    pub(crate) end_offset: Offset,
    /// Committed entries up to this index (inclusive) are persisted and applied on this replica.
    pub(crate) applied: LogIndex,
    /// The commit index that was saved when the replica was opened. A state machine applies its entries again.
    saved_commit: LogIndex,
    /// The commands up to this index were returned before the replica was reopened.
    delivered: LogIndex,
    /// The start of the log, if it has moved past `delivered` when the replica was reopened, until that is reported.
    moved_start: Option<LogStart>,
    /// Entries up to this index (inclusive) are persisted on a quorum: their proposals were
    /// reported as committed, and consumers may read them. A leader need not wait for its own disk,
    /// since a follower that knows the commit index serves these entries already.
    pub(crate) visible: LogIndex,
    pub(crate) high_watermark: Offset,
    /// The no-op entry of this replica's current term as leader.
    own_noop: Option<LogPoint>,
    /// No later entry has a kind that [is not routine](EntryKind::is_routine).
    last_unusual: LogIndex,
    /// All later entries are [plain batches](crate::tail_cache::Cached::is_plain).
    last_special: LogIndex,
    /// Roll the segment before the next entry, if this replica is the leader by then.
    roll_next: bool,
    pub(crate) persisting: Persisting,
    /// A snapshot from the leader that is being installed.
    pub(crate) install: Option<SnapshotInstall>,
    pub(crate) derived: Derived,
    told: Leadership,
    quiescence: Quiescence,
    /// Set while the replica may be missing acknowledged entries.
    doubt: Option<Doubt>,
    doubt_outcome: DoubtOutcome,
    /// The members that may have lost synced entries since the last heartbeat of a leader. That follows the entries with which it skips
    /// offsets.
    pub(crate) lossy_members: BTreeSet<ReplicaId>,
    /// The saved state keeps the doubt until a leader has had the chance to skip offsets, so that a restart before that repeats the doubt.
    /// With [`Flush::Os`](crate::Flush::Os), that one then counts as a power loss.
    pub(crate) awaits_skip: bool,
    askers: Askers,
    compaction: CompactionProgress,
    damage: DamageState<E>,
    /// Set from the time when the log changes beneath the replica until it is reopened.
    halt: Option<Halt>,
    /// See [`Replica::set_reluctant`].
    is_reluctant: bool,
    /// Uninitialized: no state was ever saved, and the group has other voters. The replica neither
    /// sends nor accepts messages until its first state is saved. A log without a saved state
    /// therefore always means that the state was lost.
    uninitialized: bool,
    /// Remaining ticks in which it campaigns to become the group's first leader; see
    /// [`ReplicaConfig::campaigns_first`].
    first_campaign_ticks: u32,
    /// The disk was too full to move the start of the log.
    start_waits: bool,
    /// See [`Replica::allow_uncommitted`].
    uncommitted_bytes_allowed: u64,
    /// There may be free disk space again: retry the pending writes.
    retries: Option<Retry>,
    ended: bool,
}

impl<E: LogEnv> Replica<E> {
    /// Proposes a command for the group's state machine. It must not be empty.
    pub fn propose_command(&mut self, command: Bytes, token: Token) -> Result<(), ProposeError> {
        assert!(!command.is_empty(), "a command has bytes");
        self.may_propose(command.len() as u64)?;
        let waiting = Waiting::Own(EntryKind::Command, Payload::whole(command));
        self.propose(EntryKind::Command, 0, token, waiting)
    }

    /// Proposes a membership change. [`MembershipChange::Enter`] creates a joint configuration; the
    /// caller must propose [`MembershipChange::Leave`] once it is committed.
    pub fn propose_membership(
        &mut self,
        change: &MembershipChange,
        token: Token,
    ) -> Result<(), ProposeError> {
        let bad = |error: crate::MembershipError| ProposeError::Membership(error.to_string());
        change.check().map_err(bad)?;
        let bytes = Bytes::from(change.encode());
        self.may_append(bytes.len() as u64)?;
        let index = self.consensus.propose_membership(change)?;
        let waiting = Waiting::Own(EntryKind::Membership, Payload::whole(bytes));
        self.enqueue(index, 0, Some(token), waiting);
        Ok(())
    }

    /// `bytes` is 0 for the replica's own entries, which do not wait behind uncommitted batches and commands.
    pub(crate) fn may_propose(&self, bytes: u64) -> Result<(), ProposeError> {
        self.may_append(bytes)?;
        if bytes > 0 {
            self.must_have_room(bytes)?;
        }
        self.must_know_derived_state()
    }

    pub(crate) fn must_know_derived_state(&self) -> Result<(), ProposeError> {
        if self.awaits_producers() || self.ambiguous_transactions().next().is_some() {
            return Err(ProposeError::HandingOver);
        }
        Ok(())
    }

    pub(crate) fn may_append(&self, bytes: u64) -> Result<(), ProposeError> {
        if self.ended {
            return Err(ProposeError::Ended);
        }
        if self.role() != Role::Leader {
            return Err(ProposeError::NotLeader {
                leader: self.leader(),
            });
        }
        let max = self.config.entry_bytes_max;
        if bytes > u64::from(max) {
            return Err(ProposeError::TooLarge { bytes, max });
        }
        if self.consensus.store().unwritten().is_some() {
            return Err(ProposeError::NoRoom);
        }
        Ok(())
    }

    pub(crate) fn must_have_room(&self, bytes: u64) -> Result<(), ProposeError> {
        let uncommitted = self.uncommitted_bytes();
        let max = (self.config.uncommitted_bytes_max).max(self.uncommitted_bytes_allowed);
        if uncommitted > 0 && uncommitted + bytes > max {
            return Err(ProposeError::Full { uncommitted, max });
        }
        Ok(())
    }

    pub(crate) fn propose(
        &mut self,
        kind: EntryKind,
        records: u64,
        token: Token,
        waiting: Waiting,
    ) -> Result<(), ProposeError> {
        let index = self.consensus.propose(kind)?;
        self.enqueue(index, records, Some(token), waiting);
        Ok(())
    }

    #[inline]
    pub(crate) fn enqueue(
        &mut self,
        index: LogIndex,
        records: u64,
        token: Option<Token>,
        waiting: Waiting,
    ) {
        let at = LogPoint {
            index,
            term: self.consensus.term(),
        };
        let before = self.queue.last_offset().unwrap_or(self.end_offset);
        self.record_activity();
        self.queue
            .push(at, Offset(before.get() + records), token, waiting);
    }

    /// As leader: rolls the write segment before the next entry, whatever its size. Does nothing if the segment is
    /// empty.
    pub fn roll_next(&mut self) {
        let last = self.log().segments().last();
        let is_empty = last.is_none_or(|segment| segment.base_index == segment.end_index);
        self.roll_next = !self.ended && self.is_leader() && !is_empty;
    }

    /// Changes settings while the replica is open. Earlier proposals are not checked again. After a change to
    /// [`Flush::Sync`](crate::Flush::Sync), the next sync covers everything that was written before.
    pub fn tune(&mut self, tuning: Tuning) -> Result<(), ConfigError> {
        let mut config = self.config.clone();
        config.tune(tuning);
        config.validate()?;
        self.config = config;
        Ok(())
    }

    /// See [`Log::set_write_ahead`].
    pub fn set_write_ahead(&mut self, write_ahead: bool) {
        self.consensus
            .store_mut()
            .log_mut()
            .set_write_ahead(write_ahead);
    }

    /// Ensures that the appended entries survive the end of the process, also those that are not persisted.
    pub(crate) fn write_buffer(&mut self) -> Result<(), Fatal> {
        let written = self.consensus.store_mut().log_mut().write_buffer();
        self.ended |= written.is_err();
        Ok(written?)
    }

    /// See [`Log::release_spare_blocks`].
    pub fn release_spare_blocks(&mut self) -> Result<(), Fatal> {
        let released = poll_ready(self.consensus.store_mut().log_mut().release_spare_blocks());
        self.ended |= released.is_err();
        Ok(released?)
    }

    /// Advances the clock by one tick. The caller chooses the length of a tick, which must be equal
    /// on all replicas.
    ///
    /// Returns whether there is anything to do. If not, as for a quiesced replica, the caller need
    /// not call [`advance`](Self::advance).
    pub fn tick(&mut self) -> bool {
        if !self.takes_part() {
            return false;
        }
        if self.abandon_orphaned_data() {
            return true;
        }
        let tends = self.tick_damage();
        if let Some(is_due) = self.tick_doubt() {
            return is_due || tends;
        }
        self.tick_first_campaign();
        (!self.tick_quiescence() && self.consensus.tick()) || tends
    }

    fn tick_first_campaign(&mut self) {
        if self.first_campaign_ticks > 0 {
            self.first_campaign_ticks -= 1;
            if self.leader_epoch() == Term(0) {
                // The longest possible election timeout has passed.
                self.consensus.missed(2 * self.config.election_ticks);
            }
        }
    }

    /// Processes a message from another replica. On an error that is not
    /// [harmless](PeerError::is_harmless), the caller should close the connection.
    pub fn step(&mut self, from: ReplicaId, message: PeerMessage) -> Result<(), PeerError> {
        if self.ended {
            return Err(PeerError::Ended);
        }
        if self.uninitialized || self.install.is_some() || self.halt.is_some() {
            return Err(PeerError::Busy);
        }
        let kind = HeartbeatKind::of(&message);
        let term = message.term;
        let before = self.leadership();
        let wakes = !compaction_progress::is_progress(&message.body) && !message.body.is_repair();
        self.step_checked(from, message)?;
        if wakes {
            self.update_quiescence(from, term, kind, before);
        }
        Ok(())
    }

    /// As leader: transfers the leadership to `to`. Proposals are rejected meanwhile.
    pub fn transfer_leadership(&mut self, to: ReplicaId) {
        if !self.ended && self.members.members.voters.contains(&to) {
            self.record_activity();
            self.consensus.transfer(to);
        }
    }

    /// Whether something is waiting for free disk space: writing entries or the group's state, or deleting files. It is
    /// retried after [`Replica::retry`].
    pub fn waits_for_room(&self) -> bool {
        self.consensus.store().unwritten().is_some() || self.upkeep_waits_for_room()
    }

    /// Whether record batches are among the entries that wait for free disk space.
    pub fn has_unwritten_data(&self) -> bool {
        let unwritten = self.consensus.store().unwritten();
        unwritten.is_some_and(|entries| entries.iter().any(|entry| entry.cached.kind.has_offsets()))
    }

    /// Whether batches may be among the entries that no quorum has stored yet.
    pub fn has_uncommitted_data(&self) -> bool {
        (self.high_watermark < self.end_offset || self.has_unwritten_data())
            && self.consensus.commit() < self.last_index()
    }

    /// Reports that there may be free disk space again: the next [`Replica::advance`] retries the pending writes.
    pub fn retry(&mut self) {
        self.retries = Some(Retry::All);
    }

    /// As [`Replica::retry`], but batches keep waiting: the space is meant for deletions.
    pub fn retry_upkeep(&mut self) {
        self.retries.get_or_insert(Retry::Upkeep);
    }

    /// Whether [`Replica::retry_upkeep`] has something to write.
    pub fn upkeep_waits_for_room(&self) -> bool {
        let has_unwritten = self.consensus.store().unwritten().is_some();
        self.persisting.waits_for_room()
            || self.start_waits
            || self.halt.as_ref().is_some_and(Halt::waits_for_room)
            || (has_unwritten && !self.has_unwritten_records())
    }

    /// As [`Replica::has_unwritten_data`], without the markers of transactions.
    fn has_unwritten_records(&self) -> bool {
        let mut entries = self
            .consensus
            .store()
            .unwritten()
            .into_iter()
            .flat_map(Unwritten::iter);
        entries
            .any(|entry| entry.cached.kind.has_offsets() && entry.cached.flags & FLAG_MARKER == 0)
    }

    /// Closes the replica. Returns the log and the state; if both are saved, the next start is
    /// faster.
    #[must_use]
    pub fn close(self) -> (Log<E>, GroupState) {
        let state = self.closing_state();
        (self.consensus.into_parts().0, state)
    }

    fn group_state(&self) -> GroupState {
        let VoteState { term, vote } = self.consensus.vote_state();
        self.with_snapshot(GroupState {
            group: self.config.group,
            replica: self.config.replica,
            term,
            vote,
            commit: self.applied.max(self.saved_commit),
            membership: self.members.clone(),
            start: self.start,
            in_doubt: self.is_in_doubt() || self.awaits_skip,
        })
    }

    /// The id of the group.
    pub fn group(&self) -> GroupId {
        self.config.group
    }

    /// The id of this replica in the group.
    pub fn id(&self) -> ReplicaId {
        self.config.replica
    }

    /// The committed members of the group.
    pub fn members(&self) -> &Membership {
        &self.members.members
    }

    /// The current role.
    pub fn role(&self) -> Role {
        self.consensus.role()
    }

    /// Whether this replica is the leader, which accepts proposals.
    pub fn is_leader(&self) -> bool {
        self.role() == Role::Leader
    }

    /// The current leader, if known.
    pub fn leader(&self) -> Option<ReplicaId> {
        self.consensus.leader()
    }

    /// The current term, equal to Kafka's leader epoch.
    pub fn leader_epoch(&self) -> Term {
        self.consensus.term()
    }

    /// The first readable offset, which may be in the tier.
    pub fn start_offset(&self) -> Offset {
        let local = self.start.offset;
        self.tier().map_or(local, |tier| tier.start.min(local))
    }

    /// The first offset of the local log.
    pub fn local_start_offset(&self) -> Offset {
        self.start.offset
    }

    /// The offset of the next record.
    pub fn end_offset(&self) -> Offset {
        self.end_offset
    }

    /// The offset after the last record that is known to be persisted on a quorum. It never
    /// decreases while the replica is open. On a new leader it is valid only once
    /// [`Replica::is_watermark_known`] returns true.
    pub fn high_watermark(&self) -> Offset {
        self.high_watermark
    }

    /// False on a new leader until the first entry of its term is committed. Until then its high
    /// watermark may be lower than one that consumers have already seen.
    pub fn is_watermark_known(&self) -> bool {
        let known = |noop: LogPoint| noop.term == self.leader_epoch() && noop.index <= self.visible;
        !self.is_leader() || self.own_noop.is_some_and(known)
    }

    /// Whether this replica is the leader and has returned all committed commands from earlier
    /// terms.
    pub fn leads_in_full(&self) -> bool {
        let handed_out =
            |noop: LogPoint| noop.term == self.leader_epoch() && noop.index <= self.applied;
        self.is_leader() && self.own_noop.is_some_and(handed_out)
    }

    /// Whether the group has a state machine; see [`ReplicaConfig::state_machine`].
    pub fn has_state_machine(&self) -> bool {
        self.config.state_machine
    }

    /// See [`ReplicaConfig::has_copies`].
    pub fn has_copies(&self) -> bool {
        self.config.has_copies
    }

    /// Whether the entry at `index` is persisted on a quorum, so that it can be acknowledged.
    pub fn is_visible(&self, index: LogIndex) -> bool {
        index <= self.visible
    }

    /// The last committed index that is persisted and applied on this replica.
    pub fn applied_index(&self) -> LogIndex {
        self.applied
    }

    /// Size in bytes of the entries that are proposed or in the log, and not committed.
    pub fn uncommitted_bytes(&self) -> u64 {
        self.queue.bytes() + self.tracked_bytes
    }

    /// The number of entries that are proposed or in the log, and not committed.
    pub fn uncommitted_entries(&self) -> u64 {
        (self.consensus.last_index().get()).saturating_sub(self.consensus.commit().get())
    }

    /// Accepts proposals up to this size of the uncommitted entries, if it exceeds
    /// [`uncommitted_bytes_max`](crate::ReplicaConfig::uncommitted_bytes_max). It holds until the next call.
    pub fn allow_uncommitted(&mut self, bytes: u64) {
        self.uncommitted_bytes_allowed = bytes;
    }

    /// Whether the replica has stopped after a fatal error; see [`Fatal`].
    pub fn has_ended(&self) -> bool {
        self.ended
    }

    /// The log.
    pub fn log(&self) -> &Log<E> {
        self.consensus.log()
    }

    /// Whether a persist job is in flight.
    pub fn is_persisting(&self) -> bool {
        self.persisting.is_out()
    }

    fn leadership(&self) -> Leadership {
        Leadership {
            role: self.role(),
            term: self.leader_epoch(),
            leader: self.leader(),
        }
    }

    /// The index of the last entry, including entries that are not written yet.
    pub(crate) fn last_index(&self) -> LogIndex {
        LogIndex(self.consensus.store().terms().end().get() - 1)
    }

    /// The index of the last entry that is written to the log.
    fn last_written(&self) -> LogIndex {
        LogIndex(self.consensus.store().written_end().get() - 1)
    }

    /// The offset of an entry's first record. For an internal entry: the offset of the next record.
    fn base_offset_of(&self, index: LogIndex) -> Result<Offset, laminarmq::ReadError> {
        let unwritten = self.consensus.store().unwritten();
        if let Some(entry) = unwritten.and_then(|it| it.get(index)) {
            return Ok(entry.cached.base_offset);
        }
        let store = self.consensus.store();
        if let Some(lost) = store.losses.range_at(index.get()) {
            return Ok(lost.offsets.start);
        }
        if let Some(cached) = self.tail_cache.get(index) {
            return Ok(cached.base_offset);
        }
        let entry = poll_ready(self.log().entry(index.get()));
        Ok(Offset(entry.inspect_err(|error| store.suspect(error))?.key))
    }

    /// The offset of the first record after the entry at `index`, which may be the entry just
    /// before the start of the log.
    pub(crate) fn offset_after(&self, index: LogIndex) -> Result<Offset, laminarmq::ReadError> {
        if index >= self.last_index() {
            return Ok(self.end_offset);
        }
        if self.begins_uncommitted_gap(index) {
            return self.base_offset_of(index);
        }
        // Keys are base offsets; the key of an internal entry is the offset of the next record.
        self.base_offset_of(LogIndex(index.get() + 1))
    }

    fn must_know_watermark(&self) -> Result<(), FetchError> {
        if self.is_watermark_known() {
            Ok(())
        } else {
            Err(FetchError::NotAvailable)
        }
    }

    fn must_not_have_ended(&self) -> Result<(), Fatal> {
        if self.ended {
            Err(Fatal::Ended)
        } else {
            Ok(())
        }
    }
}
