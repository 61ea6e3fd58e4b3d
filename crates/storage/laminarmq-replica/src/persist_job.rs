//! The job that makes the changes of a replica durable, in steps that different threads can take.

use std::sync::Arc;

use laminarmq::{FileEnv, Log, LogEnv, SyncDone, SyncTicket};

use crate::state::{RaftStateFile, StateFs, StateWriteError};
use crate::{GroupId, GroupState};

/// Identifies one [`PersistJob`] of one replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PersistId(pub(crate) u64);

/// Data that must be persisted before the replica may acknowledge it.
pub struct PersistJob<E: LogEnv> {
    id: PersistId,
    /// The group of the replica.
    pub group: GroupId,
    /// Syncs the entries that were appended to the log.
    pub ticket: Option<SyncTicket<E>>,
    /// The state to write to the raft-state file and sync.
    pub state: Option<GroupState>,
    pub(crate) journal: JournalUse,
    pub(crate) synced: Option<SyncDone>,
    failure: Option<StateWriteError>,
}

// Each sync of a partition builds one, and moves its result to the shard.
const _: () = assert!(size_of::<PersistJob<FileEnv>>() <= 600 && size_of::<PersistDone>() <= 176);

/// What a job may or must write to the journal.
pub(crate) enum JournalUse {
    None,
    /// Its appends may be copied under this name.
    Copy(Arc<str>),
    /// The earlier copies of the log must be revoked.
    Revoke,
}

impl JournalUse {
    /// For the job with the latest ticket of this log. Without a name, nothing is copied.
    pub(crate) fn next<E: LogEnv>(log: &mut Log<E>, name: Option<&Arc<str>>) -> Self {
        if log.take_revocation() {
            return Self::Revoke;
        }
        name.cloned().map_or(Self::None, Self::Copy)
    }
}

/// The steps of a [`PersistJob`], in their order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PersistStep {
    /// Call [`PersistJob::sync_log`], or try [`Journal::commit`](crate::journal::Journal::commit).
    Log,
    /// Call [`Journal::commit`](crate::journal::Journal::commit). Only a replica that has used the journal has this step.
    Revoke,
    /// Take [`PersistJob::state`] and save it.
    State,
    /// Call [`PersistJob::finish`].
    Done,
}

impl<E: LogEnv> PersistJob<E> {
    pub(crate) fn new(
        id: PersistId,
        group: GroupId,
        ticket: Option<SyncTicket<E>>,
        state: Option<GroupState>,
        journal: JournalUse,
    ) -> Self {
        Self {
            id,
            group,
            ticket,
            state,
            journal,
            synced: None,
            failure: None,
        }
    }

    /// The id of the job, for [`PersistDone::new`].
    #[must_use]
    pub fn id(&self) -> PersistId {
        self.id
    }

    /// What is to be done next. Nothing follows a failure.
    #[must_use]
    pub fn next_step(&self) -> PersistStep {
        if self.failure.is_some() || self.synced.as_ref().is_some_and(|done| !done.is_ok()) {
            PersistStep::Done
        } else if self.ticket.is_some() {
            PersistStep::Log
        } else if matches!(self.journal, JournalUse::Revoke) {
            PersistStep::Revoke
        } else if self.state.is_some() {
            PersistStep::State
        } else {
            PersistStep::Done
        }
    }

    /// The size in bytes of a copy of its appends; `None` if the journal cannot replace the sync of the log.
    #[must_use]
    pub fn copy_bytes(&self) -> Option<usize> {
        let ticket = self
            .ticket
            .as_ref()
            .filter(|_| matches!(self.journal, JournalUse::Copy(_)));
        ticket?.tail_bytes()
    }

    /// Syncs the files of the log.
    pub fn sync_log(&mut self) {
        if let Some(ticket) = self.ticket.take() {
            self.synced = Some(ticket.run());
        }
    }

    /// Ends the job with the error of the journal or of the raft-state file.
    pub fn fail(&mut self, error: StateWriteError) {
        self.failure = Some(error);
    }

    /// The result of a job that has no further step.
    #[must_use]
    #[inline]
    pub fn finish(self) -> PersistDone {
        assert_eq!(self.next_step(), PersistStep::Done);
        PersistDone::new(self.id, self.synced, self.failure.map_or(Ok(()), Err))
    }

    /// Runs the remaining steps on the current thread, without a journal.
    pub fn run<F: StateFs>(mut self, file: &mut RaftStateFile<F>) -> PersistDone {
        if self.next_step() == PersistStep::Log {
            self.sync_log();
        }
        if self.next_step() == PersistStep::State {
            self.failure = file.save(self.state.take()).err();
        }
        self.finish()
    }
}

/// The result of a [`PersistJob`], successful or not.
#[derive(Debug)]
pub struct PersistDone {
    pub(crate) id: PersistId,
    pub(crate) log: Option<SyncDone>,
    pub(crate) state: Result<(), StateWriteError>,
}

impl PersistDone {
    /// The result of a job whose two parts the caller ran itself: `log` if it had a ticket, and the
    /// result of saving `state`, or `Ok` if it had none.
    #[must_use]
    pub fn new(id: PersistId, log: Option<SyncDone>, state: Result<(), StateWriteError>) -> Self {
        Self { id, log, state }
    }
}
