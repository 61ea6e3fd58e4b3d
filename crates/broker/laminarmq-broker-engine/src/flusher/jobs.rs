//! What the threads of the flusher pass to each other.

use laminarmq::FileEnv;
use laminarmq_broker_node::disk::data_dir::DiskFile;
use laminarmq_broker_node::limits::journal::{COPY_BYTES_MAX, ENTRY_BYTES_MAX};
use laminarmq_replica::journal::{Checkpoint, Extended, Extension};
use laminarmq_replica::{GroupId, GroupState, PersistJob, StateWriteError};
use std::io;
use tokio::sync::oneshot;

/// A job, and the shard that receives its result.
pub(crate) struct FlushJob {
    pub(crate) job: Box<PersistJob<FileEnv>>,
    /// Number of log entries that it syncs.
    pub(crate) entries: u64,
    pub(crate) shard: usize,
}

impl FlushJob {
    /// The size of its copy in bytes, if that costs less than a sync of its log.
    pub(super) fn small_copy(&self) -> Option<usize> {
        let of_entries = self.entries.max(1).saturating_mul(ENTRY_BYTES_MAX as u64);
        let is_small = |bytes: &usize| *bytes <= COPY_BYTES_MAX && *bytes as u64 <= of_entries;
        self.job.copy_bytes().filter(is_small)
    }
}

impl AsMut<PersistJob<FileEnv>> for FlushJob {
    fn as_mut(&mut self) -> &mut PersistJob<FileEnv> {
        &mut self.job
    }
}

/// A request to remove groups from the journal, and then from the raft-state file.
pub(super) struct Forget {
    pub(super) groups: Vec<GroupId>,
    pub(super) done: oneshot::Sender<()>,
}

pub(super) enum JournalJob {
    Persist(FlushJob),
    Forget(Forget),
    UpkeepDone(UpkeepDone),
}

/// Background work of the journal, which has at most one in progress.
pub(super) enum Upkeep {
    Checkpoint(Checkpoint<FileEnv>),
    Extension(Extension<DiskFile>),
}

pub(super) enum UpkeepDone {
    Checkpoint(io::Result<()>),
    Extension(Extended<DiskFile>),
}

pub(super) enum StateJob {
    Save(FlushJob),
    /// The states of groups that are not open, and the receiver of the result.
    SaveClosed(
        Vec<GroupState>,
        oneshot::Sender<Result<(), StateWriteError>>,
    ),
    Forget(Forget),
}
