//! Processes the output of the Raft module.

use laminarmq::{LogEnv, poll_ready};

use crate::config::COMMAND_BYTES_PER_ADVANCE;
use crate::consensus::{CommittedEntry, Consensus, RaftReady};
use crate::jobs::Work;
use crate::membership::MembershipAt;
use crate::replica::persisting::EndOfDoubt;
use crate::replica::snapshot::snapshot;
use crate::replica::{Answered, Reach, Replica, Retry, Tracked};
use crate::tail_cache::TailCache;
use crate::{
    AppendResult, Committed, Effects, EntryKind, Fatal, Jobs, LogIndex, LogPoint, MembershipChange,
    PeerBody, PeerEntry, PeerMessage,
};

/// Whether a follower must persist the entries of a `Ready` before it sends this message. Messages
/// that do not acknowledge entries need not wait.
fn needs_entries(message: &PeerMessage) -> bool {
    !matches!(
        message.body,
        PeerBody::HeartbeatReply { .. }
            | PeerBody::QuiesceReply { .. }
            | PeerBody::PreVoteReply(_)
            | PeerBody::VoteReply(_)
            | PeerBody::AppendReply {
                result: AppendResult::Rejected { .. },
                ..
            }
    )
}

impl Tracked {
    fn answer(self) -> Option<Committed> {
        Some(Committed {
            token: self.token?,
            index: self.index,
            base_offset: self.base_offset,
            next_offset: self.next_offset,
        })
    }
}

impl<E: LogEnv> Replica<E> {
    /// Processes all pending input without blocking, and returns the remaining work as effects.
    ///
    /// Call it after opening, after ticks, messages and proposals, and after
    /// [`Replica::on_persisted`]. An error is fatal: the replica has stopped.
    pub fn advance(&mut self) -> Result<Effects<E>, Fatal> {
        let mut effects = Effects::default();
        self.advance_within(Reach::Disk, &mut effects)?;
        Ok(effects)
    }

    /// As [`Self::advance`]. [`Reach::Memory`] requires [`Self::advances_in_memory`].
    ///
    /// It reuses the memory of earlier effects, also those of another replica. Their lists must be empty, and their job taken.
    pub fn advance_within(&mut self, reach: Reach, effects: &mut Effects<E>) -> Result<(), Fatal> {
        self.must_not_have_ended()?;
        effects.reuse();
        let before = self.own_progress();
        if let Err(fatal) = self.run_all(reach, effects) {
            (self.ended, *effects) = (true, Effects::default());
            return Err(fatal);
        }
        if cfg!(debug_assertions) {
            self.assert_invariants(before, effects);
        }
        Ok(())
    }

    fn run_all(&mut self, reach: Reach, effects: &mut Effects<E>) -> Result<(), Fatal> {
        let watermark = self.high_watermark;
        loop {
            if self.halt.is_none()
                && let Err(error) = self.run(reach, effects)
            {
                self.halt_for_error(error)?;
            }
            if self.has_damage_work() {
                self.tend_damage(effects)?;
            }
            if effects.jobs.is_empty() || self.config.jobs == Jobs::Background {
                break;
            }
            self.run_jobs(effects)?;
        }
        self.free_spare_capacity();
        if self.high_watermark != watermark {
            effects.high_watermark = Some(self.high_watermark);
        }
        let now = self.leadership();
        if now != self.told {
            self.told = now;
            effects.leadership = Some(now);
        }
        Ok(())
    }

    #[cold]
    fn run_jobs(&mut self, effects: &mut Effects<E>) -> Result<(), Fatal> {
        let mut jobs = std::mem::take(&mut effects.jobs).into_iter();
        jobs.try_for_each(|job| self.take_job(job.run()))
    }

    /// Whether [`Self::continue_interrupted`] may have work.
    fn is_interrupted(&self) -> bool {
        self.moved_start.is_some()
            || self.retries.is_some()
            || self.install.is_some()
            || self.persisting.has_state_work()
    }

    /// Continues what has waited for free space, for a saved state, or for the replica to be reopened.
    #[cold]
    fn continue_interrupted(&mut self, effects: &mut Effects<E>) -> Result<(), Fatal> {
        if let Some(start) = self.moved_start.take() {
            effects.reset = Some(start);
        }
        if let Some(retry) = self.retries.take() {
            self.start_waits = false;
            self.persisting.state_waits = false;
            // A snapshot replaces the unwritten entries, and after a reset that was interrupted by a full disk, the log
            // accepts nothing but another reset.
            if !self.waits_for_snapshot() && (retry == Retry::All || !self.has_unwritten_records())
            {
                self.write_unwritten(effects)?;
            }
        }
        if let Some(ready) = self.install_snapshot(effects)? {
            // The `Ready` has no entries, and its vote state was saved with the snapshot, so it is
            // persisted.
            let number = ready.number;
            self.go_on(ready, effects)?;
            self.persisting.saved(number);
            self.consensus.persisted(number);
            self.consensus.applied(self.applied);
        }
        if !self.waits_for_snapshot() {
            self.drop_trimmed()?;
        }
        Ok(())
    }

    fn run(&mut self, reach: Reach, effects: &mut Effects<E>) -> Result<(), Fatal> {
        if self.is_interrupted() {
            self.continue_interrupted(effects)?;
        }
        if !self.waits_for_snapshot() {
            self.consensus.resume();
        }
        let is_full = |effects: &Effects<E>| {
            let bytes = || effects.commands.iter().map(|(_, bytes)| bytes.len());
            !effects.commands.is_empty() && bytes().sum::<usize>() >= COMMAND_BYTES_PER_ADVANCE
        };
        loop {
            self.apply_own_batches();
            while self.consensus.has_ready() && !is_full(effects) && !self.waits_for_snapshot() {
                self.process_next_ready(effects)?;
            }
            if is_full(effects) {
                effects.more = true;
                break;
            }
            if !self.settle(effects)? {
                break;
            }
        }
        self.take_visible(effects)?;
        if self.has_reports() {
            self.report(effects)?;
        }
        self.persisting.release(&mut effects.messages);
        if !self.consensus.store().read_ahead.is_idle() {
            self.plan_reads(reach, effects);
        }
        Ok(())
    }

    /// Whether [`Self::report`] may have work.
    fn has_reports(&self) -> bool {
        self.doubt.is_some()
            || self.persisting.doubt != EndOfDoubt::No
            || self.awaits_skip
            || !self.askers.is_empty()
            || !self.start_recipients.is_empty()
            || self.compaction.has_recipients()
    }

    /// Ends a doubt, and tells other replicas what the raft crate does not know.
    #[cold]
    fn report(&mut self, effects: &mut Effects<E>) -> Result<(), Fatal> {
        self.settle_doubt(effects);
        self.settle_skip(effects);
        self.send_compaction_progress(effects);
        self.send_start(effects)?;
        if self.persisting.doubt == EndOfDoubt::Unsaved {
            self.settle(effects)?;
        }
        if self.persisting.doubt == EndOfDoubt::Saved {
            self.persisting.doubt = EndOfDoubt::No;
            effects.doubt_resolved = true;
        }
        Ok(())
    }

    /// Planning reads the index, and may open files.
    #[cold]
    fn plan_reads(&mut self, reach: Reach, effects: &mut Effects<E>) {
        if reach == Reach::Memory {
            effects.more = true;
            return;
        }
        let reads = self.consensus.plan_reads();
        if !reads.is_empty() {
            self.damage.jobs.push(Work::Read(reads));
        }
    }

    /// Applies the batches that a replica without other members has just committed. That needs no work, and saves a `Ready` for each sync.
    fn apply_own_batches(&mut self) {
        let commit = self.consensus.commit();
        if commit <= self.applied || !self.consensus.leads_alone() || self.is_damaged() {
            return;
        }
        let mut last = self.applied;
        for entry in &self.tracked {
            let continues = entry.index <= commit && entry.index.get() == last.get() + 1;
            if entry.answered != Answered::Committed || !continues {
                break;
            }
            last = entry.index;
        }
        if last > self.applied {
            self.applied = last;
            self.consensus.applied_ahead(last);
        }
    }

    #[inline(never)]
    fn process_next_ready(&mut self, effects: &mut Effects<E>) -> Result<(), Fatal> {
        let ready = self.consensus.ready();
        if self.install.is_some() {
            self.hold_ready(ready);
            return Ok(());
        }
        self.go_on(ready, effects)
    }

    #[inline]
    fn go_on(&mut self, mut ready: RaftReady, effects: &mut Effects<E>) -> Result<(), Fatal> {
        let number = ready.number;
        self.persisting.seen = number;
        self.persisting.state |= ready.has_vote_state;
        if ready.has_vote_state {
            self.persisting.voted = number;
        }
        if ready.entries > 0 {
            self.append(ready.entries, effects)?;
            self.persisting.log = true;
        }
        self.drop_superseded(effects);
        if ready.has_messages() {
            self.send_messages(&mut ready, effects)?;
        }
        self.tail_cache.shrink();
        self.tail_cache_changed();
        self.consensus.finish(&ready)?;
        if !ready.committed.is_empty() {
            self.take_committed(&ready.committed, effects)?;
        }
        self.checkpoint_after_roll();
        self.take_visible(effects)
    }

    /// Passes the messages of a `Ready` on, or holds those that wait for it to be persisted.
    #[inline(never)]
    fn send_messages(
        &mut self,
        ready: &mut RaftReady,
        effects: &mut Effects<E>,
    ) -> Result<(), Fatal> {
        let (number, must_wait) = (ready.number, ready.messages_wait);
        let tail_cache = &self.tail_cache;
        let end_offset = self.end_offset;
        let members = &self.members;
        let mut messages = self.consensus.messages(
            ready,
            |consensus, at| Ok(entry(consensus, tail_cache, at)),
            |consensus| snapshot(consensus, end_offset, members),
        )?;
        if !self.can_describe_start() {
            messages.retain(|(_, it)| !matches!(it.body, PeerBody::Snapshot { .. }));
        }
        for (_, message) in &mut messages {
            self.add_quiescence(message);
        }
        if must_wait {
            if self.consensus.store().unwritten().is_some() {
                // Without these replies to its heartbeats, the leader could step down.
                let (held, free) = messages.into_iter().partition(|(_, it)| needs_entries(it));
                messages = held;
                self.persisting
                    .held_for_vote_state
                    .push_back((number, free));
            }
            if !messages.is_empty() {
                self.persisting.held.push_back((number, messages));
            }
        } else if self.persisting.is_vote_saved() {
            // A sole voter leads before its term is saved. After a crash it would send its learners other entries of that term.
            effects.messages.extend(messages);
        }
        Ok(())
    }

    #[inline(never)]
    fn take_committed(
        &mut self,
        committed: &[CommittedEntry],
        effects: &mut Effects<E>,
    ) -> Result<(), Fatal> {
        // The replica is reopened after a repair, and then gets the other entries again.
        let stall = self.stall().unwrap_or(LogIndex(u64::MAX));
        let committed = &committed[..committed.partition_point(|it| it.index < stall)];
        let Some(last) = committed.last() else {
            return Ok(());
        };
        for entry in committed {
            match entry.kind {
                EntryKind::Command if self.config.state_machine && entry.index > self.delivered => {
                    effects
                        .commands
                        .push((entry.index, self.payload(entry.index)?));
                }
                EntryKind::Membership => self.take_membership(entry.index)?,
                EntryKind::Trim => self.take_trim(entry.index)?,
                EntryKind::Data
                | EntryKind::Noop
                | EntryKind::Producers
                | EntryKind::Begin
                | EntryKind::Outcomes
                | EntryKind::Command
                | EntryKind::Filler => {}
            }
            self.applied = entry.index;
        }
        self.consensus.applied(last.index);
        self.consensus.campaign_if_sole_voter();
        Ok(())
    }

    /// Reports proposals that are persisted on a quorum, and advances the high watermark.
    #[inline(always)]
    fn take_visible(&mut self, effects: &mut Effects<E>) -> Result<(), Fatal> {
        let committed = if self.is_leader() {
            self.consensus.commit()
        } else {
            self.applied
        };
        if committed <= self.visible && self.applying.is_empty() {
            return Ok(());
        }
        self.make_visible(committed, effects)
    }

    fn make_visible(&mut self, committed: LogIndex, effects: &mut Effects<E>) -> Result<(), Fatal> {
        let visible = committed.min(self.last_written());
        if visible > self.visible {
            self.visible = visible;
            self.derived.settle(visible);
            while let Some(done) = self.tracked.pop_front_if(|it| it.index <= visible) {
                self.tracked_bytes -= done.bytes;
                match done.answered {
                    Answered::Committed => effects.committed.extend(done.answer()),
                    Answered::Applied => self.applying.push_back(done),
                }
            }
            self.high_watermark = self.high_watermark.max(self.offset_after(visible)?);
        }
        let applied = self.applied;
        while let Some(done) = self.applying.pop_front_if(|it| it.index <= applied) {
            effects.committed.extend(done.answer());
        }
        Ok(())
    }

    fn take_membership(&mut self, index: LogIndex) -> Result<(), Fatal> {
        if index <= self.members.index {
            // The replay for a state machine includes changes that are already in effect.
            return Ok(());
        }
        let bytes = self.payload(index)?;
        let change = MembershipChange::decode(&bytes).map_err(|_| Fatal::Entry {
            index,
            what: "not a membership change",
        })?;
        match self.consensus.apply_membership(&change) {
            Some(members) => {
                self.members = MembershipAt { index, members };
                self.persisting.state = true;
            }
            None => tracing::warn!(
                group = self.config.group.get(),
                index = index.get(),
                ?change,
                "skipping a membership change that is invalid for the current members"
            ),
        }
        Ok(())
    }

    /// The bytes of a committed entry, in one buffer.
    pub(super) fn payload(&self, index: LogIndex) -> Result<bytes::Bytes, Fatal> {
        if let Some(cached) = self.tail_cache.get(index)
            && cached.payload.head.is_empty()
        {
            return Ok(cached.payload.body.clone());
        }
        Ok(poll_ready(self.log().read(index.get()))?.value)
    }
}

/// Returns the entry at a position of the log if it is in memory. `None` if it was replaced, deleted or evicted since the message
/// was created.
fn entry<E: LogEnv>(
    consensus: &Consensus<E>,
    tail_cache: &TailCache,
    at: LogPoint,
) -> Option<PeerEntry> {
    let store = consensus.store();
    let unwritten = store.unwritten().and_then(|it| it.get(at.index));
    if let Some(cached) = tail_cache.get(at.index).or(unwritten.map(|it| &it.cached)) {
        return (cached.at == at).then(|| cached.to_peer_entry());
    }
    let read = store.read_ahead.get(at.index.get());
    read.filter(|it| it.term == at.term && store.terms().get(at.index) == Some(at.term))
        .cloned()
}
