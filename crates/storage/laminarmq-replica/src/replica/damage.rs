//! The rules for a replica whose log is damaged.
//!
//! - It keeps its vote and its intact entries, since it knows its last entry. If it does not, it drops the lost entries at the end
//!   of its log, and is in doubt. A sole voter keeps them.
//! - It does not lead while a whole replica can: it campaigns late, and as leader it hands over.
//! - It *stalls* before a lost entry that it may have to apply: it applies nothing from there on, and does not campaign.
//! - As leader it accepts no records while lost batches may be missing in its producer state, unless no replica has them.
//! - It takes no appends among its lost entries, and does not compact its log.
//! - Only the offsets of lost entries are unreadable, and with `read_committed` those of a transaction that a lost marker may abort.
//! - It accepts no records or markers while a transaction is [ambiguous](crate::transactions::lost_markers).

use std::collections::BTreeMap;
use std::ops::Range;

use laminarmq::{EntryInfo, LogEnv, poll_ready};

use crate::jobs::{Outcome, Work};
use crate::kind::Effect;
use crate::replica::Replica;
use crate::replica::reopen::{Change, Halt};
use crate::replica::repair::Repair;
use crate::transactions::lost_markers::{LostAbort, LostMarkers};
use crate::{
    DiskJob, Effects, EntryKind, Fatal, FetchError, JobDone, LogIndex, Offset, OpenTransaction,
    PeerBody, PeerMessage, ReplicaId, Role, Term,
};

/// A reluctant replica campaigns after this many minimum election timeouts, which is twice the longest one.
const LATE_TIMEOUTS: u32 = 4;

/// What a replica knows about the corruption of its log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Damage {
    /// The number of corrupt segments.
    pub segments: u32,
    /// The offsets that cannot be read, in order. A range is empty if only internal entries are lost.
    pub lost: Vec<Range<Offset>>,
    /// Whether all other members have replied that they have no copy.
    pub has_no_copy: bool,
    /// Whether the replica cannot apply entries, and so cannot lead, until it is repaired.
    pub is_stalled: bool,
    /// The number of transactions that a discard treats as aborted, because their outcome is lost.
    pub undecided_transactions: u32,
}

/// The state of inspections and repairs, also those of other replicas.
pub(super) struct DamageState<E: LogEnv> {
    /// Identifies the current run of the replica in jobs, requests and replies.
    pub(super) nonce: u64,
    pub(super) is_inspecting: bool,
    /// Set while segments are known to be corrupt.
    pub(super) repair: Option<Box<Repair<E>>>,
    /// The members that are damaged, with the ticks until that is forgotten.
    pub(super) peers: BTreeMap<ReplicaId, u32>,
    /// The number of jobs in flight that read copies for them.
    pub(super) copying: usize,
    /// The follower that should take over the leadership of this term, which this replica had before it was reopened.
    pub(super) successor: Option<(Term, ReplicaId)>,
    /// Whether the end offset was known when the replica was reopened.
    pub(super) knows_end: bool,
    /// As of the time when the replica was opened.
    pub(super) markers: LostMarkers,
    /// For the next effects.
    pub(super) jobs: Vec<Work<E>>,
    pub(super) messages: Vec<(ReplicaId, PeerBody)>,
    /// Ticks for which it has led without a commit in its term.
    stuck: u32,
}

impl<E: LogEnv> DamageState<E> {
    pub(super) fn new(nonce: u64, markers: LostMarkers) -> Self {
        Self {
            nonce,
            markers,
            is_inspecting: false,
            repair: None,
            peers: BTreeMap::new(),
            copying: 0,
            successor: None,
            knows_end: false,
            jobs: Vec::new(),
            messages: Vec::new(),
            stuck: 0,
        }
    }
}

impl<E: LogEnv> Replica<E> {
    /// Whether segments of the log are known to be corrupt.
    pub fn is_damaged(&self) -> bool {
        self.damage.repair.is_some()
    }

    /// The number of segments that are known to be corrupt.
    pub fn corrupt_segments(&self) -> u32 {
        let count = |_| u32::try_from(self.log().damaged_segments().count()).unwrap_or(u32::MAX);
        self.damage.repair.as_ref().map_or(0, count)
    }

    /// Whether another member has recently reported that its log is damaged.
    pub fn is_damaged_peer(&self, peer: ReplicaId) -> bool {
        self.damage.peers.contains_key(&peer)
    }

    /// What is known about the corruption of the log.
    pub fn damage(&self) -> Option<Damage> {
        let repair = self.damage.repair.as_ref()?;
        let ranges = self.consensus.store().losses.ranges.iter();
        let readable = |it: &Range<Offset>| it.start.max(self.start.offset).min(it.end)..it.end;
        Some(Damage {
            segments: self.corrupt_segments(),
            lost: ranges.map(|it| readable(&it.offsets)).collect(),
            has_no_copy: repair.has_no_copy,
            is_stalled: self.stall().is_some(),
            undecided_transactions: self.undecided_transactions(),
        })
    }

    fn undecided_transactions(&self) -> u32 {
        let ended = self.lost_aborts().filter(|it| it.is_undecided).count();
        u32::try_from(ended + self.ambiguous_transactions().count()).unwrap_or(u32::MAX)
    }

    /// Those that still have records.
    pub(super) fn lost_aborts(&self) -> impl Iterator<Item = &LostAbort> {
        let all = self.damage.markers.aborts.iter();
        all.filter(|it| it.offsets.start.max(self.start.offset) < it.offsets.end)
    }

    /// Those that no visible marker has ended since the replica was opened.
    pub(super) fn ambiguous_transactions(&self) -> impl Iterator<Item = &OpenTransaction> {
        let all = self.damage.markers.ambiguous.iter();
        all.filter(|it| self.is_damaged() && self.derived.transactions.is_unstable(it))
    }

    /// Shortens a read of the intact entries from `first` to `end`. A consumer cannot skip a transaction without its marker.
    pub(super) fn end_before_lost_abort(
        &self,
        first: &EntryInfo,
        end: u64,
    ) -> Result<u64, FetchError> {
        let ahead = self
            .lost_aborts()
            .filter(|it| first.key < it.offsets.end.get());
        let Some(next) = ahead.min_by_key(|it| it.offsets.start) else {
            return Ok(end);
        };
        if next.offsets.start.get() <= first.key {
            return Err(FetchError::Lost(next.offsets.clone()));
        }
        let last = poll_ready(
            self.log()
                .last_with_key_at_most(next.offsets.start.get() - 1),
        )?;
        Ok(end.min(last.map_or(first.index, |it| it.index) + 1))
    }

    /// Whether the group has no other member, not even a learner.
    pub fn is_only_member(&self) -> bool {
        let members = &self.members.members;
        members.is_sole_voter(self.config.replica) && members.learners.is_empty()
    }

    /// The first entry that the replica cannot apply.
    pub(super) fn stall(&self) -> Option<LogIndex> {
        let losses = &self.consensus.store().losses;
        // Nothing depends on an entry that no other replica has applied, unless it is a command.
        if losses.is_empty() || (self.is_only_member() && !self.config.state_machine) {
            return None;
        }
        losses.first_with(self.applied.get() + 1, Effect::OnCommit)
    }

    /// Whether the producer state may lack batches that a repair can bring back. A leader would then store retries twice, and pass the
    /// wrong state on in its checkpoints.
    pub(crate) fn awaits_producers(&self) -> bool {
        let lost = || {
            self.consensus
                .store()
                .losses
                .first_with(self.derived.first_needed().get(), Effect::OnAppend)
        };
        self.damage
            .repair
            .as_ref()
            .is_some_and(|it| !it.has_no_copy && lost().is_some())
    }

    /// Whether the base offset of the first entry is known, which a snapshot needs. The start offset may be inside that entry.
    pub(super) fn can_describe_start(&self) -> bool {
        let store = self.consensus.store();
        !store.losses.is_unknown(store.start().index)
    }

    /// The last step of opening a replica.
    pub(super) fn begin_with_damage(&mut self) {
        let Some(segments) = std::num::NonZero::new(self.log().damaged_segments().count()) else {
            return;
        };
        self.damage.repair = Some(Box::new(Repair::new()));
        let losses = &self.consensus.store().losses;
        let last = self.last_index();
        let lost = losses
            .ranges
            .iter()
            .map(|it| it.entries.end - it.entries.start)
            .sum::<u64>();
        let what = if self.is_only_member() && lost > 0 {
            "segments are corrupt, and there is no other replica: see `laminarmq cluster health`, and check the disk"
        } else {
            "segments are corrupt: repairing them; check the disk"
        };
        tracing::error!(
            group = self.config.group.get(),
            segments,
            lost_entries = lost,
            "{what}"
        );
        let knows_end = self.damage.knows_end && !losses.is_unknown(last);
        if let Some(at_end) = losses.range_at(last.get())
            && !knows_end
            && !self.members.members.is_sole_voter(self.config.replica)
        {
            // The end offset may be a guess.
            self.high_watermark = self.high_watermark.min(at_end.offsets.start);
            return self.halt(Change::Cut(LogIndex(at_end.entries.start)));
        }
        self.decide_campaigns();
        self.consensus.campaign_if_sole_voter();
    }

    /// Whether a message must wait for the repair: the replica can neither compare it with lost entries nor continue among them.
    pub(super) fn touches_lost(&self, message: &PeerMessage) -> bool {
        let losses = &self.consensus.store().losses;
        match &message.body {
            _ if losses.is_empty() => false,
            PeerBody::Append { prev, entries, .. } if prev.index >= self.consensus.commit() => {
                let first = prev.index.get() + u64::from(!losses.is_unknown(prev.index));
                let last = prev.index.get() + entries.len() as u64;
                losses
                    .run_from(first)
                    .is_some_and(|it| it.records.start <= last && first <= last)
            }
            PeerBody::Snapshot { at, .. } => losses.is_unknown(at.index),
            PeerBody::TimeoutNow => self.stall().is_some(),
            _ => false,
        }
    }

    /// Processes a tick. Returns whether there is anything to do.
    pub(super) fn tick_damage(&mut self) -> bool {
        self.damage.peers.retain(|_, left| {
            *left -= 1;
            *left > 0
        });
        self.decide_campaigns();
        if let Some((term, successor)) = self.damage.successor {
            let waits = self.consensus.ticks_without_leader() < self.config.election_ticks as usize;
            if waits && term == self.leader_epoch() {
                self.damage.messages.push((successor, PeerBody::TimeoutNow));
            } else {
                self.damage.successor = None;
            }
        }
        if self.is_damaged() {
            self.tick_repair();
            self.hand_over();
        }
        self.is_damaged() || !self.damage.messages.is_empty()
    }

    fn decide_campaigns(&mut self) {
        let is_reluctant = (self.is_damaged() || self.is_reluctant) && !self.is_only_member();
        let late = (LATE_TIMEOUTS * self.config.election_ticks) as usize;
        let is_early =
            self.role() == Role::Follower && self.consensus.ticks_without_leader() < late;
        let holds_back = (is_reluctant && is_early) || self.stall().is_some();
        self.consensus.hold_back(holds_back);
    }

    /// As damaged leader: transfers the leadership to a whole voter. Steps down if it cannot commit, because the others may lack a
    /// lost entry that was never committed.
    fn hand_over(&mut self) {
        let is_stuck =
            !self.is_watermark_known() && !self.members.members.is_sole_voter(self.config.replica);
        self.damage.stuck = (self.damage.stuck + 1) * u32::from(is_stuck);
        if self.damage.stuck > LATE_TIMEOUTS * self.config.election_ticks {
            return self.consensus.become_follower();
        }
        let is_whole = |member: &ReplicaId| {
            self.damage
                .repair
                .as_ref()
                .is_some_and(|repair| repair.is_whole(*member))
        };
        if let Some(successor) = self.best_successor().filter(is_whole) {
            self.transfer_leadership(successor);
        }
    }

    /// As leader: the active voter with the longest log among those that are not damaged, if it has all committed entries.
    pub(super) fn best_successor(&self) -> Option<ReplicaId> {
        let voters = self
            .members
            .members
            .voters
            .iter()
            .filter(|it| !self.is_damaged_peer(**it));
        let known = voters.filter_map(|voter| Some((self.progress(*voter)?, *voter)));
        let ready = known.filter(|(it, _)| it.active && it.matched >= self.visible);
        ready
            .max_by_key(|(it, _)| it.matched)
            .map(|(_, voter)| voter)
    }

    /// Whether [`Self::tend_damage`] may have work.
    pub(super) fn has_damage_work(&self) -> bool {
        self.halt.is_some()
            || self.is_damaged()
            || !self.damage.jobs.is_empty()
            || !self.damage.messages.is_empty()
            || !self.consensus.store().suspects.borrow().is_empty()
    }

    /// Continues inspections, repairs and a halt.
    #[cold]
    pub(super) fn tend_damage(&mut self, effects: &mut Effects<E>) -> Result<(), Fatal> {
        self.retry_halt();
        let is_inspected = self.halt.as_ref().is_none_or(Halt::needs_inspection);
        if is_inspected && !self.consensus.store_mut().suspects.get_mut().is_empty() {
            self.inspect_next();
        }
        if self.is_damaged() && self.takes_part() {
            self.continue_repair();
        }
        if self.halt.is_some() {
            let is_writing = self
                .damage
                .repair
                .as_ref()
                .is_some_and(|it| it.is_writing());
            self.continue_halt(!self.damage.is_inspecting && !is_writing, effects)?;
        }
        let run = self.damage.nonce;
        let term = self.leader_epoch().max(Term(1));
        let jobs = self.damage.jobs.drain(..);
        effects.jobs.extend(jobs.map(|work| DiskJob {
            run,
            work: Box::new(work),
        }));
        let messages = self.damage.messages.drain(..);
        effects
            .messages
            .extend(messages.map(|(to, body)| (to, PeerMessage { term, body })));
        Ok(())
    }

    /// Processes the result of a [`DiskJob`]; call [`Replica::advance`] next. An error is fatal.
    pub fn on_job_done(&mut self, done: JobDone<E>) -> Result<(), Fatal> {
        self.must_not_have_ended()?;
        let result = self.take_job(done);
        self.ended |= result.is_err();
        result
    }

    pub(super) fn take_job(&mut self, done: JobDone<E>) -> Result<(), Fatal> {
        if done.run != self.damage.nonce {
            return Ok(());
        }
        match *done.outcome {
            Outcome::Read(results) => {
                let store = self.consensus.store_mut();
                let read = results
                    .into_iter()
                    .filter_map(|result| result.inspect_err(|error| store.suspect(error)).ok());
                let windows = read.collect();
                store.read_ahead.fill(windows);
            }
            Outcome::Copy(to, request, result) => self.send_copies(to, &request, result),
            Outcome::Verify(segment, result) => self.verified(segment, &result)?,
            Outcome::Sync(segment, done) => self.sealed(segment, done)?,
            Outcome::Survey(segment, result) => self.surveyed(segment, result),
            Outcome::Write(result) => self.copies_written(result)?,
            Outcome::Finish(result) => self.repair_finished(result)?,
        }
        Ok(())
    }

    /// Finds the batch with an offset, or the next one, in a log with lost entries. Returns it with the index of the next lost
    /// entry, before which a read must end.
    pub(super) fn batch_among_lost(
        &self,
        offset: Offset,
    ) -> Result<Option<(EntryInfo, u64)>, FetchError> {
        let log = self.log();
        let losses = &self.consensus.store().losses;
        let mut found = poll_ready(log.last_with_key_at_most(offset.get()))?;
        // Lost entries may have the key of the entry before them.
        if let Some(lost) = found.and_then(|it| losses.range_at(it.index))
            && offset < lost.offsets.start
            && lost.entries.start > log.start_index()
        {
            found = Some(poll_ready(log.entry(lost.entries.start - 1))?);
        }
        let batch = match found {
            Some(entry) if EntryKind::stored_has_offsets(entry.kind) => Some(entry),
            before => self.batch_after_gap(before)?,
        };
        let reach = batch.map_or(self.visible.get(), |it| it.index);
        let mut passed = losses
            .ranges
            .iter()
            .take_while(|it| it.entries.start <= reach);
        if let Some(lost) = passed.find(|it| !it.offsets.is_empty() && offset < it.offsets.end) {
            return Err(FetchError::Lost(lost.offsets.clone()));
        }
        let next_lost = |index| {
            losses
                .range_from(index)
                .map_or(u64::MAX, |run| run.entries.start)
        };
        Ok(batch.map(|it| (it, next_lost(it.index))))
    }
}
