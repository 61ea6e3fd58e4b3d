//! What the threads of the flusher pass to each other.

use laminarmq::FileEnv;
use laminarmq_replica::{GroupId, GroupState, PersistJob};
use std::io;
use tokio::sync::oneshot;

/// A job, and the shard that receives its result.
pub(crate) struct FlushJob {
    pub(crate) job: Box<PersistJob<FileEnv>>,
    /// Number of log entries that it syncs.
    pub(crate) entries: u64,
    pub(crate) shard: usize,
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
    /// The checkpoint has ended.
    Release(io::Result<()>),
}

pub(super) enum StateJob {
    Save(FlushJob),
    SaveLast(Box<GroupState>),
    Forget(Forget),
}
