//! The log as storage for the raft crate.
//!
//! Terms are kept in memory, so reading them never fails. Entries are read from the index of the
//! log and contain descriptors, not payloads. If an index entry cannot be read, the replica halts:
//! [`Store::take_error`] returns the error before anything that the crate derived from it is
//! processed. Consecutive lost entries appear as one no-op, and are never sent.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;

use laminarmq::{Log, LogEnv, PrefixRemoval, ReadError, poll_ready};
use raft::eraftpb::{ConfState, Entry, HardState, Snapshot};
use raft::{GetEntriesContext, RaftState, Storage, StorageError};

use crate::config::COMMAND_BYTES_PER_ADVANCE;
use crate::consensus::read_ahead::ReadAhead;
use crate::consensus::{VoteState, convert};
use crate::losses::Losses;
use crate::replica::{drop_prefix, reset_log};
use crate::state::LogStart;
use crate::terms::TermRuns;
use crate::unwritten::{Placed, Unwritten};
use crate::{Corruption, EntryKind, Fatal, LogIndex, Membership, Removal, Term};

/// Approximate size in bytes of a stored entry's descriptor as a protobuf message.
const DESCRIPTOR_BYTES: u64 = 24;
/// Maximum number of stopped appends to remember. One per peer is usual; a heartbeat resumes the
/// others.
const STOPPED_MAX: usize = 64;

/// The saved state with which the raft crate is started.
pub(crate) struct Saved {
    pub(crate) vote_state: VoteState,
    /// In `[start - 1, last]`.
    pub(crate) commit: LogIndex,
    /// In `[start - 1, commit]`: entries up to this one need not be applied again.
    pub(crate) applied: LogIndex,
    pub(crate) members: Membership,
    pub(crate) start: LogStart,
    pub(crate) terms: TermRuns,
    pub(crate) losses: Losses,
    /// See [`Consensus::hold_back`](super::Consensus::hold_back).
    pub(crate) holds_back: bool,
}

pub(crate) struct Store<E: LogEnv> {
    log: Log<E>,
    /// Terms of all entries, including unwritten ones.
    terms: TermRuns,
    unwritten: Option<Unwritten>,
    pub(crate) removal: Option<PrefixRemoval>,
    start: LogStart,
    first_state: (HardState, ConfState),
    error: RefCell<Option<Fatal>>,
    /// Bytes of stored entries that can still be sent in this round.
    send_budget: Cell<u64>,
    stopped: RefCell<Vec<GetEntriesContext>>,
    pub(crate) read_ahead: ReadAhead,
    pub(crate) losses: Losses,
    /// The base indexes of segments in which a read has found corruption that is not among `losses`.
    pub(crate) suspects: RefCell<BTreeSet<u64>>,
}

impl<E: LogEnv> Store<E> {
    pub(super) fn new(log: Log<E>, saved: Saved) -> Self {
        let hard = HardState {
            term: saved.vote_state.term.get().into(),
            vote: saved.vote_state.vote.map_or(0, crate::ReplicaId::get),
            commit: saved.commit.get(),
            ..HardState::default()
        };
        Self {
            read_ahead: ReadAhead::from(log.end_index()),
            losses: saved.losses,
            suspects: RefCell::default(),
            removal: log.pending_removal(),
            log,
            terms: saved.terms,
            unwritten: None,
            start: saved.start,
            first_state: (hard, convert::conf_state(&saved.members)),
            error: RefCell::new(None),
            send_budget: Cell::new(0),
            stopped: RefCell::new(Vec::new()),
        }
    }

    pub(crate) fn log(&self) -> &Log<E> {
        &self.log
    }

    pub(crate) fn terms(&self) -> &TermRuns {
        &self.terms
    }

    pub(crate) fn log_mut(&mut self) -> &mut Log<E> {
        &mut self.log
    }

    /// Records a failed read, so that its segment is inspected if it may be corrupt.
    pub(crate) fn suspect(&self, error: &ReadError) {
        Corruption::of(error)
            .into_iter()
            .for_each(|it| self.report(it));
    }

    pub(crate) fn report(&self, found: Corruption) {
        if found
            .index
            .is_none_or(|index| self.losses.run_at(index).is_none())
        {
            self.suspects.borrow_mut().insert(found.segment);
        }
    }

    /// The entries that wait for free disk space, if there are any.
    pub(crate) fn unwritten(&self) -> Option<&Unwritten> {
        self.unwritten.as_ref()
    }

    /// Whether no entry waits for disk space, for an inspection, or to be read for a follower.
    pub(crate) fn is_undisturbed(&self) -> bool {
        self.unwritten.is_none() && self.suspects.borrow().is_empty() && self.read_ahead.is_idle()
    }

    /// Removes and returns these entries for writing. The caller must put back the rest.
    pub(crate) fn take_unwritten(&mut self) -> Option<Unwritten> {
        self.unwritten.take()
    }

    pub(crate) fn set_unwritten(&mut self, unwritten: Unwritten) {
        self.unwritten = Some(unwritten);
    }

    /// The index after the last entry in the log.
    pub(crate) fn written_end(&self) -> LogIndex {
        let unwritten = self.unwritten.as_ref().map(Unwritten::from);
        unwritten.unwrap_or(LogIndex(self.log.end_index()))
    }

    pub(crate) fn push_terms(&mut self, terms: impl Iterator<Item = Term>) {
        for term in terms {
            assert!(self.terms.push(term), "terms never fall along the log");
        }
    }

    /// Keeps entries after the last one in memory until they can be written. `ready` is the `Ready`
    /// that contains them.
    pub(crate) fn keep_unwritten(&mut self, entries: impl Iterator<Item = Placed>, ready: u64) {
        let from = self.written_end();
        let unwritten = self
            .unwritten
            .get_or_insert_with(|| Unwritten::new(from, ready));
        unwritten.extend(entries);
    }

    /// Drops all entries from `from` on. If the disk is too full to truncate the log, this is retried later.
    pub(crate) fn truncate(&mut self, from: LogIndex, ready: u64) -> Result<(), Fatal> {
        self.terms.truncate(from);
        self.losses.keep(0..from.get());
        self.read_ahead.invalidate();
        let mut since = ready;
        if let Some(mut unwritten) = self.unwritten.take() {
            if from >= unwritten.from() {
                unwritten.truncate(from);
                let is_settled = unwritten.from().get() == self.log.end_index();
                if !(unwritten.is_empty() && is_settled) {
                    self.unwritten = Some(unwritten);
                }
                return Ok(());
            }
            since = unwritten.since();
        }
        match poll_ready(self.log.truncate_suffix(from.get())) {
            Err(error) if error.is_out_of_room() => {
                tracing::warn!(%error, "cannot truncate the end of a log: the disk is full; retrying later");
                self.unwritten = Some(Unwritten::new(from, since));
                Ok(())
            }
            truncated => Ok(truncated?),
        }
    }

    /// Deletes the entries before the saved start. Returns false if the disk is too full; the log then starts at an
    /// earlier segment.
    pub(crate) fn trim(&mut self, start: LogStart, removal: Removal) -> Result<bool, Fatal> {
        if removal == Removal::Background
            && let Some(job) = self.log.detach_prefix(start.index.get())
        {
            // It also does the work of the previous one.
            self.removal = Some(job);
        }
        let is_done =
            self.log.start_index() >= start.index.get() || drop_prefix(&mut self.log, start.index)?;
        let index = if is_done {
            start.index
        } else {
            LogIndex(self.log.start_index())
        };
        if index > self.start.index {
            self.terms.trim(index);
            self.losses.keep(index.get()..u64::MAX);
            let prev_term = self.terms.get(LogIndex(index.get() - 1));
            self.start = LogStart {
                index,
                prev_term: prev_term.expect("a trim keeps the term before the log"),
                ..start
            };
        }
        Ok(is_done)
    }

    pub(crate) fn start(&self) -> LogStart {
        self.start
    }

    /// Resets the log to be empty, with this start, which must be saved already. Returns false if
    /// the disk is too full; the log may then lack its first segments.
    pub(crate) fn reset(&mut self, start: LogStart) -> Result<bool, Fatal> {
        if !reset_log(&mut self.log, start.index)? {
            return Ok(false);
        }
        self.terms = TermRuns::empty(LogIndex(start.index.get() - 1), start.prev_term);
        self.unwritten = None;
        self.losses = Losses::default();
        self.read_ahead.invalidate();
        self.start = start;
        Ok(true)
    }

    pub(super) fn into_log(self) -> Log<E> {
        self.log
    }

    /// The read error that was hidden from the crate, if there was one.
    pub(super) fn take_error(&mut self) -> Result<(), Fatal> {
        self.error.get_mut().take().map_or(Ok(()), Err)
    }

    /// Starts a round with this byte budget. Returns whether appends were stopped in the last one, or have waited for a read.
    pub(super) fn begin_round(&self, budget: u64) -> bool {
        self.send_budget.set(budget);
        !self.stopped.borrow().is_empty() || !self.read_ahead.is_idle()
    }

    pub(super) fn take_stopped(&self) -> Vec<GetEntriesContext> {
        self.stopped.take()
    }

    /// Whether an entry can be sent without a read.
    fn is_in_memory(&self, index: u64) -> bool {
        let from = self.read_ahead.cached_from.min(self.written_end().get());
        index >= from || self.read_ahead.get(index).is_some()
    }

    fn entry(&self, index: u64) -> Result<(Entry, u64), Fatal> {
        if let Some(read) = self.read_ahead.get(index) {
            return Ok((
                convert::stored(index, read.term, read.kind),
                read.payload.len() as u64,
            ));
        }
        let unwritten = self.unwritten.as_ref();
        if let Some(Placed { cached, .. }) = unwritten.and_then(|it| it.get(LogIndex(index))) {
            let bytes = cached.payload.len() as u64;
            return Ok((convert::stored(index, cached.at.term, cached.kind), bytes));
        }
        let info = poll_ready(self.log.entry(index))?;
        let at = LogIndex(index);
        let kind = EntryKind::from_u8(info.kind);
        match (kind, self.terms.get(at)) {
            (Some(kind), Some(term)) if term.get() == info.term => {
                Ok((convert::stored(index, term, kind), info.length))
            }
            _ => Err(Fatal::Entry {
                index: at,
                what: "its index entry is corrupt",
            }),
        }
    }
}

impl<E: LogEnv> Storage for Store<E> {
    fn initial_state(&self) -> raft::Result<RaftState> {
        let (hard, members) = self.first_state.clone();
        Ok(RaftState::new(hard, members))
    }

    fn entries(
        &self,
        low: u64,
        high: u64,
        max_size: impl Into<Option<u64>>,
        context: GetEntriesContext,
    ) -> raft::Result<Vec<Entry>> {
        if low < self.start.index.get() {
            return Err(StorageError::Compacted.into());
        }
        let max_size = max_size.into();
        let count = max_size
            .map_or(u64::MAX, |max| max / DESCRIPTOR_BYTES)
            .max(1);
        let mut command_bytes = 0;
        let sending = context.can_async();
        if sending && self.send_budget.get() == 0 {
            let mut stopped = self.stopped.borrow_mut();
            if stopped.len() < STOPPED_MAX {
                stopped.push(context);
            }
            return Err(StorageError::LogTemporarilyUnavailable.into());
        }
        if sending && !self.is_in_memory(low) {
            self.read_ahead.is_wanted.set(true);
            return Err(StorageError::LogTemporarilyUnavailable.into());
        }
        let mut entries = Vec::new();
        let mut indexes = low..high;
        while let Some(index) = indexes.next().filter(|_| (entries.len() as u64) < count) {
            if let Some(lost) = self.losses.run_at(index) {
                indexes.start = lost.records.end.min(high);
                let last = indexes.start - 1;
                let term = self.terms.get(LogIndex(last)).unwrap_or_default();
                entries.push(convert::stored(last, term, EntryKind::Noop));
                continue;
            }
            match self.entry(index) {
                Ok((entry, bytes)) => {
                    if sending {
                        self.send_budget
                            .set(self.send_budget.get().saturating_sub(bytes.max(1)));
                    }
                    if convert::is_command(&entry) {
                        command_bytes += bytes;
                    }
                    entries.push(entry);
                    // All of these committed commands are returned in the same effects.
                    if max_size.is_some() && command_bytes >= COMMAND_BYTES_PER_ADVANCE as u64 {
                        break;
                    }
                }
                Err(error) => {
                    self.error.borrow_mut().get_or_insert(error);
                    if sending {
                        return Err(StorageError::LogTemporarilyUnavailable.into());
                    }
                    // The crate panics on an error here. The replica stops before it processes this
                    // placeholder.
                    let term = self.terms.get(LogIndex(index)).unwrap_or_default();
                    entries.push(convert::stored(index, term, EntryKind::Noop));
                }
            }
        }
        Ok(entries)
    }

    fn term(&self, index: u64) -> raft::Result<u64> {
        match self.terms.get(LogIndex(index)) {
            Some(term) => Ok(term.get().into()),
            None if index < self.start.index.get() => Err(StorageError::Compacted.into()),
            None => Err(StorageError::Unavailable.into()),
        }
    }

    fn first_index(&self) -> raft::Result<u64> {
        Ok(self.start.index.get())
    }

    fn last_index(&self) -> raft::Result<u64> {
        Ok(self.terms.end().get() - 1)
    }

    /// The crate needs only the position of the snapshot. Its content is added when the message is
    /// sent.
    fn snapshot(&self, _request_index: u64, _to: u64) -> raft::Result<Snapshot> {
        let at = self.start.index.get() - 1;
        if at == 0 {
            // No follower needs entries before index 1. The crate would panic on such a snapshot.
            return Err(StorageError::SnapshotTemporarilyUnavailable.into());
        }
        let mut snapshot = Snapshot::default();
        let metadata = snapshot.mut_metadata();
        metadata.index = at;
        metadata.term = self.start.prev_term.get().into();
        Ok(snapshot)
    }
}
