//! What a partition keeps for a backup.

use laminarmq_replica::LogIndex;
use laminarmq_types::backup::Rewrites;

#[derive(Debug, Default)]
pub(crate) struct BackupHold {
    /// The first entry that must stay as it is.
    pub(crate) first: Option<LogIndex>,
    /// The trims of a log of commands that wait, ascending. Its host does not repeat them, and only it knows where the log may start.
    pub(crate) trims: Vec<LogIndex>,
    pub(crate) is_copying_base: bool,
    /// The end of the segments that compaction has got.
    pub(crate) offered_end: LogIndex,
    pub(crate) rewrites: Rewrites,
}

impl BackupHold {
    pub(crate) fn count_rewrite(&mut self) {
        self.rewrites.segments += 1;
        self.rewrites.end = self.offered_end;
    }
}
