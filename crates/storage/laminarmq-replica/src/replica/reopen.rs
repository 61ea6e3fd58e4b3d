//! Halts a replica whose log has changed beneath it, and opens it again.
//!
//! Corruption can be found by any read, and a repair changes entries from which terms, offsets and the producer state were derived.
//! So the replica does what a restart of the process would do, and all rules for damaged logs are in one place: where it is opened.
//!
//! ```text
//! halt     it stops leading, drops its proposals, and accepts no input
//! inspect  the segments that are suspected
//! save     its log and its state are persisted
//! reopen   the caller replaces it with a replica that is opened from them
//! ```
//!
//! A corrupt write segment is inspected only once another segment follows it. On a full disk, the replica stays halted until that fits.
//!
//! Unlike a restart, it keeps its high watermark, and does not return commands again.

use laminarmq::{Log, LogEnv, poll_ready};

use crate::membership::MembershipAt;
use crate::replica::Replica;
use crate::replica::open::recover;
use crate::state::LogStart;
use crate::{
    DropReason, Effects, Fatal, GroupState, Leadership, LogIndex, LogPoint, Offset, OpenError,
    ReplicaConfig, ReplicaId, Term,
};

pub(super) struct Halt {
    change: Change,
    step: Step,
    /// The failed read that has halted the replica, until an inspection has explained it.
    pub(super) cause: Option<Fatal>,
    /// The follower that should lead next, if this replica has led.
    successor: Option<ReplicaId>,
}

/// What else changes when the replica is reopened.
pub(super) enum Change {
    None,
    /// The entries from this one on are dropped. The replica is then in doubt.
    Cut(LogIndex),
    /// The leader drops the entries after the applied one, up to this last one.
    Withdraw(LogPoint),
    /// The log starts here, after a committed trim that the replica could not apply.
    Start(LogStart, MembershipAt),
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Step {
    /// There was no space for the segment after a corrupt one.
    NoRoom,
    Unsaved,
    Saving,
    Saved,
}

impl Halt {
    pub(super) fn persisted(&mut self) {
        if self.step == Step::Saving {
            self.step = Step::Saved;
        }
    }

    pub(super) fn was_refused(&mut self) {
        self.step = Step::Unsaved;
    }

    pub(super) fn wait_for_room(&mut self) {
        self.step = Step::NoRoom;
    }

    pub(super) fn waits_for_room(&self) -> bool {
        self.step == Step::NoRoom
    }

    pub(super) fn needs_inspection(&self) -> bool {
        self.cause.is_some() && !self.waits_for_room()
    }
}

/// What a replica keeps when it is reopened.
pub(super) struct Resumed {
    pub(super) applied: LogIndex,
    pub(super) visible: LogIndex,
    delivered: LogIndex,
    high_watermark: Offset,
    /// The end of the log, and its offset.
    end: Option<(u64, Offset)>,
    told: Leadership,
    successor: Option<(Term, ReplicaId)>,
    is_reluctant: bool,
    withdrawn: Option<LogPoint>,
}

impl Resumed {
    /// The end offset, unless the end of the log has changed.
    pub(super) fn end_offset_of<E: LogEnv>(&self, log: &Log<E>) -> Option<Offset> {
        let is_same =
            |(end, _): &(u64, Offset)| *end == log.end_index() && *end > log.start_index();
        self.end.filter(is_same).map(|(_, offset)| offset)
    }
}

impl<E: LogEnv> Replica<E> {
    /// Halts the replica, unless it has halted already.
    pub(super) fn halt(&mut self, change: Change) {
        if self.halt.is_none() {
            let hands_over = !matches!(change, Change::Withdraw(_));
            self.halt = Some(Halt {
                change,
                step: Step::Unsaved,
                cause: None,
                successor: self.best_successor().filter(|_| hands_over),
            });
            self.consensus.become_follower();
            self.consensus.hold_back(true);
        }
    }

    /// Drops the batches that wait for disk space, as a restart would, so that a trim can free that space. None of them is
    /// acknowledged. Returns whether the replica halts for that; with other members, those may have the batches.
    pub fn abandon_unwritten_data(&mut self) -> bool {
        let is_possible = self.is_leader() && self.is_only_member() && self.has_unwritten_data();
        if is_possible {
            let group = self.config.group.get();
            tracing::warn!(
                group,
                "rejecting the batches that wait for disk space, because they hold up a trim; their producers retry"
            );
            self.halt(Change::None);
        }
        is_possible
    }

    /// As leader: drops the uncommitted entries, and campaigns for the next term. Returns whether the replica halts for that. It does
    /// not if an earlier leader may have committed some of them, or if its own log lacks a committed entry.
    pub fn withdraw_uncommitted(&mut self) -> bool {
        let term = self.leader_epoch();
        let is_possible = self.is_leader()
            && self
                .own_noop
                .is_some_and(|noop| noop.term == term && noop.index <= self.applied)
            && self.applied == self.consensus.commit()
            && !self.consensus.has_pending_membership()
            && !self.is_damaged();
        if is_possible {
            let index = self.last_index();
            self.halt(Change::Withdraw(LogPoint { index, term }));
        }
        is_possible
    }

    /// As follower, at each tick: drops the batches that wait for disk space once their leader is silent. They would count in the
    /// election, and hold up the entries of the next leader. Returns whether the replica halts for that.
    pub(super) fn abandon_orphaned_data(&mut self) -> bool {
        let is_orphaned = !self.is_leader()
            && self.has_unwritten_data()
            && self.consensus.ticks_without_leader() + 1 >= self.config.election_ticks as usize;
        if is_orphaned {
            self.halt(Change::None);
        }
        is_orphaned
    }

    /// Halts after an error that corruption has caused. Returns any other one.
    #[cold]
    pub(super) fn halt_for_error(&mut self, error: Fatal) -> Result<(), Fatal> {
        let Some(found) = error.corruption() else {
            return Err(error);
        };
        self.consensus
            .store()
            .suspects
            .borrow_mut()
            .insert(found.segment);
        self.halt(Change::None);
        self.halt.as_mut().expect("it has halted").cause = Some(error);
        Ok(())
    }

    /// Lets a halt that waits for disk space continue after [`Replica::retry`].
    pub(super) fn retry_halt(&mut self) {
        if let Some(halt) = self.halt.as_mut().filter(|halt| halt.waits_for_room())
            && self.retries.take().is_some()
        {
            halt.step = Step::Unsaved;
            self.persisting.state_waits = false;
        }
    }

    /// Takes the next step towards reopening a halted replica. `is_quiet`: nothing is inspected or written.
    pub(super) fn continue_halt(
        &mut self,
        is_quiet: bool,
        effects: &mut Effects<E>,
    ) -> Result<(), Fatal> {
        self.drop_proposals(effects);
        let Some(halt) = self
            .halt
            .as_mut()
            .filter(|halt| is_quiet && !halt.waits_for_room())
        else {
            return Ok(());
        };
        if let Some(cause) = halt.cause.take() {
            return Err(cause);
        }
        effects.must_reopen = halt.step == Step::Saved;
        if halt.step == Step::Unsaved && self.persist_all(self.closing_state(), effects) {
            self.halt.iter_mut().for_each(|it| it.step = Step::Saving);
        }
        Ok(())
    }

    fn drop_proposals(&mut self, effects: &mut Effects<E>) {
        self.drop_superseded(effects);
        let tokens = self
            .applying
            .drain(..)
            .chain(self.tracked.drain(..))
            .filter_map(|it| it.token);
        effects
            .dropped
            .extend(tokens.map(|token| (token, DropReason::Overwritten)));
        self.tracked_bytes = 0;
    }

    /// The state from which the replica can be opened again.
    pub(super) fn closing_state(&self) -> GroupState {
        let mut state = self.group_state();
        match self.halt.as_ref().map(|it| &it.change) {
            None | Some(Change::None | Change::Withdraw(_)) => {}
            Some(Change::Cut(_)) => state.in_doubt = true,
            Some(Change::Start(start, members)) => {
                state.start = *start;
                state.commit = state.commit.max(LogIndex(start.index.get() - 1));
                state.membership = members.clone();
            }
        }
        state
    }

    /// Opens the replica again, after [`Effects::must_reopen`]. It reads the log as [`Replica::open`] does. Call
    /// [`Replica::advance`] next. The result may still be halted, and [wait for disk space](Replica::waits_for_room).
    pub fn reopen(mut self) -> Result<Self, OpenError> {
        let state = self.closing_state();
        let resumed = self.resumed();
        let config = ReplicaConfig {
            possible_data_loss: false,
            discards_log: false,
            campaigns_first: false,
            ..self.config.clone()
        };
        let halt = self.halt.as_mut().expect("it has halted");
        let cut = match halt.change {
            Change::Cut(from) => Some(from.get()),
            Change::Withdraw(_) => Some(self.applied.get() + 1),
            Change::None | Change::Start(..) => None,
        };
        // After the other changes, the log lacks entries that the halted replica would offer to readers.
        let may_wait = matches!(halt.change, Change::None | Change::Withdraw(_));
        let log = self.consensus.store_mut().log_mut();
        if let Some(from) = cut {
            match poll_ready(log.truncate_suffix(from.clamp(log.start_index(), log.end_index()))) {
                // A cut in a sealed segment needs room for a copy. The entries stay, as after a restart.
                Err(error) if error.is_out_of_room() && resumed.withdrawn.is_some() => {}
                result => result?,
            }
        }
        let recovered = match recover(&config, log, Some(&state), Some(&resumed)) {
            Err(OpenError::Seal(error)) if may_wait && error.is_out_of_room() => {
                halt.wait_for_room();
                return Ok(self);
            }
            recovered => recovered?,
        };
        let (log, random) = self.consensus.into_parts();
        let mut replica = Self::of_recovered(config, log, recovered, random)?;
        replica.resume(&resumed);
        replica.begin_with_damage();
        Ok(replica)
    }

    fn resumed(&self) -> Resumed {
        let store = self.consensus.store();
        let halt = self
            .halt
            .as_ref()
            .expect("only a halted replica is reopened");
        // An append may have been interrupted, or may wait for disk space.
        let is_written =
            store.unwritten().is_none() && store.terms().end().get() == self.log().end_index();
        let term = self.consensus.vote_state().term;
        Resumed {
            applied: self.applied,
            visible: self.visible,
            delivered: self.delivered.max(self.applied),
            high_watermark: self.high_watermark,
            end: is_written.then(|| (self.log().end_index(), self.end_offset)),
            told: self.told,
            successor: halt
                .successor
                .map(|successor| (term, successor))
                .or(self.damage.successor),
            is_reluctant: self.is_reluctant,
            withdrawn: match halt.change {
                Change::Withdraw(last) => Some(last),
                _ => None,
            },
        }
    }

    fn resume(&mut self, resumed: &Resumed) {
        self.high_watermark = self
            .high_watermark
            .max(resumed.high_watermark.min(self.end_offset));
        self.told = resumed.told;
        self.is_reluctant = resumed.is_reluctant;
        let is_whole = self.last_index() == resumed.applied && !self.is_in_doubt();
        self.consensus
            .set_withdrawn(resumed.withdrawn.filter(|_| is_whole));
        self.damage.successor = resumed.successor;
        self.damage.knows_end = resumed.end_offset_of(self.log()).is_some();
        // The log may also have been emptied, to be copied again.
        let is_emptied = self.log().end_index() == 1 && resumed.delivered.get() > 0;
        if resumed.delivered.get() + 1 < self.start.index.get() || is_emptied {
            self.moved_start = self.config.state_machine.then_some(self.start);
        } else {
            self.delivered = resumed.delivered;
        }
    }
}
