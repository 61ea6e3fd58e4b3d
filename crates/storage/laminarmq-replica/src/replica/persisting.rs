//! Persists the log and the state of a replica: the jobs, their results, and the messages that wait for them.

use std::collections::VecDeque;

use laminarmq::LogEnv;

use crate::config::Flush;
use crate::persist_job::{JournalUse, PersistId};
use crate::replica::Replica;
use crate::replica::reopen::Halt;
use crate::state::LogStart;
use crate::{Effects, Fatal, GroupState, PeerMessage, PersistDone, PersistJob, ReplicaId};

/// Tracks what is being persisted, and the messages that wait for it.
///
/// `done <= vote_states <= seen`. Messages in `held` belong to `Ready`s in `(done, seen]`. `done < vote_states` only
/// while entries wait for free disk space.
#[derive(Default)]
pub(crate) struct Persisting {
    /// The newest `Ready`.
    pub(super) seen: u64,
    /// The newest `Ready` that is persisted.
    done: u64,
    /// The newest `Ready` whose vote state is persisted, like those of all earlier ones.
    vote_states: u64,
    /// The newest `Ready` that changed the vote state.
    pub(super) voted: u64,
    out: Option<Out>,
    /// Whether a `Ready` in `(out or done, seen]` appended entries.
    pub(super) log: bool,
    /// Whether one of them is synced also with [`Flush::Os`]: a marker, whose coordinator may forget the outcome once it is confirmed, or
    /// a checkpoint with a tier, whose records may then be evicted.
    pub(super) needs_sync: bool,
    /// Whether the state must be saved: one of these changed it, or a save is useful for
    /// another reason.
    pub(super) state: bool,
    /// Whether that save does not wait for the next `Ready`.
    is_state_urgent: bool,
    /// The log start in the state that is being saved, if the log does not start there yet.
    out_start: Option<LogStart>,
    /// The same for a state that is saved.
    saved_start: Option<LogStart>,
    pub(super) doubt: EndOfDoubt,
    pub(super) held: VecDeque<(u64, Messages)>,
    /// Messages that wait for the vote state of their `Ready`, but not for the entries.
    pub(super) held_for_vote_state: VecDeque<(u64, Messages)>,
    /// The disk was too full to save the state.
    pub(super) state_waits: bool,
}

type Messages = Vec<(ReplicaId, PeerMessage)>;

/// A job in flight.
#[derive(Clone, Copy)]
struct Out {
    /// The last `Ready` whose vote state it saves.
    vote_states: u64,
    /// The last `Ready` that is completely persisted once the job is done.
    done: u64,
    has_ticket: bool,
    has_state: bool,
}

/// Progress of saving that the replica is no longer in doubt. Until this is saved, the replica would be in doubt again
/// after a restart.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum EndOfDoubt {
    #[default]
    No,
    /// To be saved with the next state.
    Unsaved,
    /// In the state that is being saved.
    Out,
    /// Saved, but not reported to the caller yet.
    Saved,
}

impl Persisting {
    /// The initial value when a replica is opened. `unsaved`: the state has changed and must be
    /// saved. `saved_start`: its start, if the log begins before that.
    pub(super) fn of_state(unsaved: bool, saved_start: Option<LogStart>) -> Self {
        Self {
            state: unsaved,
            saved_start,
            ..Self::default()
        }
    }

    pub(super) fn assert_invariants(&self) {
        assert!(
            self.done <= self.vote_states && self.vote_states <= self.seen,
            "`Ready`s are persisted in order"
        );
        let waits = |(ready, _): &(u64, Messages)| self.done < *ready && *ready <= self.seen;
        assert!(
            self.held.front().is_none_or(waits),
            "messages wait only for a `Ready` that is not persisted"
        );
    }

    pub(crate) fn save_state_now(&mut self) {
        (self.state, self.is_state_urgent) = (true, true);
    }

    /// Whether a state is to be saved, or a saved one is to take effect.
    #[inline]
    pub(super) fn has_state_work(&self) -> bool {
        self.state || self.state_waits || self.saved_start.is_some() || self.doubt != EndOfDoubt::No
    }

    pub(super) fn is_saving_state(&self) -> bool {
        self.out.is_some_and(|out| out.has_state)
    }

    pub(super) fn is_out(&self) -> bool {
        self.out.is_some()
    }

    pub(super) fn is_vote_saved(&self) -> bool {
        self.voted <= self.vote_states
    }

    pub(super) fn seen(&self) -> u64 {
        self.seen
    }

    /// Entries of earlier `Ready`s were written to the log.
    pub(super) fn wrote(&mut self) {
        self.log = true;
    }

    pub(super) fn waits_for_room(&self) -> bool {
        self.state_waits
    }

    /// Whether every `Ready` is persisted.
    pub(super) fn is_over(&self) -> bool {
        self.out.is_none() && self.done == self.seen
    }

    /// Returns the saved log start, up to which entries can now be deleted.
    pub(super) fn take_saved_start(&mut self) -> Option<LogStart> {
        self.saved_start.take()
    }

    /// Keeps the saved log start for a retry: the log could not be truncated.
    pub(super) fn keep_saved_start(&mut self, start: LogStart) {
        self.saved_start.get_or_insert(start);
    }

    /// The log was reset: earlier log starts are obsolete.
    pub(super) fn forget_starts(&mut self) {
        self.out_start = None;
        self.saved_start = None;
    }

    /// Marks this `Ready` and all earlier ones as persisted.
    pub(super) fn saved(&mut self, ready: u64) {
        self.done = ready;
        self.vote_states = ready;
    }

    #[inline]
    pub(super) fn release(&mut self, into: &mut Messages) {
        if !self.held.is_empty() || !self.held_for_vote_state.is_empty() {
            self.release_held(into);
        }
    }

    fn release_held(&mut self, into: &mut Messages) {
        let queues = [
            (&mut self.held, self.done),
            (&mut self.held_for_vote_state, self.vote_states),
        ];
        for (held, saved) in queues {
            while let Some((_, messages)) = held.pop_front_if(|(ready, _)| *ready <= saved) {
                into.extend(messages);
            }
        }
    }
}

impl<E: LogEnv> Replica<E> {
    /// Processes the result of a persist job; call [`Replica::advance`] next. An error is fatal:
    /// after a failed sync, the state of the disk is unknown.
    pub fn on_persisted(&mut self, done: PersistDone) -> Result<(), Fatal> {
        self.must_not_have_ended()?;
        let result = self.take_persisted(done);
        self.ended |= result.is_err();
        result
    }

    fn take_persisted(&mut self, done: PersistDone) -> Result<(), Fatal> {
        let PersistDone { id, log, state } = done;
        let out = self.persisting.out.take();
        let was_refused = match state {
            Err(error) if !error.is_out_of_room() => return Err(error.into()),
            state => state.is_err(),
        };
        let out = out.filter(|out| (out.vote_states, out.has_ticket) == (id.0, log.is_some()));
        let out = out.expect("all of the job that is out, and no other");
        if let Some(log) = log {
            self.consensus.store_mut().log_mut().complete(log)?;
        }
        if was_refused {
            self.state_was_refused();
            return Ok(());
        }
        if let Some(halt) = &mut self.halt {
            halt.persisted();
            return Ok(());
        }
        if self.persisting.doubt == EndOfDoubt::Out {
            self.persisting.doubt = EndOfDoubt::Saved;
        }
        if let Some(start) = self.persisting.out_start.take() {
            self.persisting.saved_start = Some(start);
        }
        self.saved_snapshot();
        self.uninitialized &= !out.has_state;
        self.persisting.vote_states = out.vote_states;
        self.persisted(out.done);
        Ok(())
    }

    fn persisted(&mut self, ready: u64) {
        self.persisting.done = ready;
        self.consensus.persisted(ready);
    }

    /// The disk was too full to save the state: it is saved again after [`Replica::retry`].
    fn state_was_refused(&mut self) {
        self.persisting.state_waits = true;
        self.persisting.save_state_now();
        self.persisting.out_start = None;
        if self.persisting.doubt == EndOfDoubt::Out {
            self.persisting.doubt = EndOfDoubt::Unsaved;
        }
        self.snapshot_was_refused();
        self.halt.iter_mut().for_each(Halt::was_refused);
    }

    /// Starts the last job of a halted replica, unless another one is in flight or the disk is full. Returns whether it did.
    pub(super) fn persist_all(&mut self, state: GroupState, effects: &mut Effects<E>) -> bool {
        self.persisting.state_waits &= self.retries.take().is_none();
        if self.persisting.out.is_some() || self.persisting.state_waits {
            return false;
        }
        let journal = JournalUse::next(self.consensus.store_mut().log_mut(), None);
        let seen = self.persisting.seen;
        let ticket = self.consensus.store_mut().log_mut().sync_ticket();
        self.persisting.out = Some(Out {
            vote_states: seen,
            done: seen,
            has_ticket: ticket.is_some(),
            has_state: true,
        });
        let job = PersistJob::new(
            PersistId(seen),
            self.config.group,
            ticket,
            Some(state),
            journal,
        );
        effects.persist = Some(Box::new(job));
        true
    }

    /// Starts a persist job, or reports `Ready`s that need none as persisted. Returns true if the
    /// caller must check for new ones.
    pub(super) fn settle(&mut self, effects: &mut Effects<E>) -> Result<bool, Fatal> {
        if self.persisting.out.is_some() || self.persisting.state_waits {
            return Ok(false);
        }
        let installs = self.wants_snapshot_saved();
        let doubt = self.persisting.doubt == EndOfDoubt::Unsaved
            || (self.is_in_doubt() && self.persisting.state);
        let seen = self.persisting.seen;
        // A `Ready` whose entries are not in the log is not persisted, nor are those after it.
        let unwritten = self.consensus.store().unwritten();
        let done = unwritten.map_or(seen, |unwritten| unwritten.since() - 1);
        let is_over = self.persisting.done == done && self.persisting.vote_states == seen;
        let revokes = self.log().has_stale_copies();
        let is_urgent = std::mem::take(&mut self.persisting.is_state_urgent);
        if is_over && !self.uninitialized && !installs && !doubt && !revokes && !is_urgent {
            return Ok(false);
        }
        let want_log = std::mem::take(&mut self.persisting.log) && self.config.flush == Flush::Sync;
        let needs_sync = std::mem::take(&mut self.persisting.needs_sync);
        let want_state =
            std::mem::take(&mut self.persisting.state) || self.uninitialized || installs;
        // A saved state refers only to entries that the segments have, so that a copy of the running node can be opened. And
        // entries that were appended before a change to `Flush::Os` get no sync.
        if want_state || self.config.flush == Flush::Os {
            self.write_buffer()?;
        }
        // Only durable entries can be deleted without waiting for the disk.
        let trims_unsynced = want_state && self.start.index.get() > self.log().durable_index();
        let ticket = if want_log || needs_sync || trims_unsynced || revokes {
            self.consensus.store_mut().log_mut().sync_ticket()
        } else {
            None
        };
        let state = want_state.then(|| self.group_state());
        if want_state && self.persisting.doubt == EndOfDoubt::Unsaved {
            self.persisting.doubt = EndOfDoubt::Out;
        }
        if installs {
            self.saving_snapshot();
        } else if want_state && self.start.index.get() > self.log().start_index() {
            self.persisting.out_start = Some(self.start);
        }
        if ticket.is_none() && state.is_none() && !revokes {
            self.persisting.vote_states = seen;
            self.persisted(done);
            return Ok(true);
        }
        self.persisting.out = Some(Out {
            vote_states: seen,
            done,
            has_ticket: ticket.is_some(),
            has_state: state.is_some(),
        });
        let journal = JournalUse::next(
            self.consensus.store_mut().log_mut(),
            self.config.journal_name.as_ref(),
        );
        let job = PersistJob::new(PersistId(seen), self.config.group, ticket, state, journal);
        effects.persist = Some(Box::new(job));
        Ok(false)
    }
}
