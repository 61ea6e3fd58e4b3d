//! What a partition keeps for a backup.

use laminarmq_replica::LogIndex;
use laminarmq_types::backup::Rewrites;

#[derive(Debug, Default)]
pub(super) struct BackupHold {
    /// The first entry that must stay as it is.
    pub(super) first: Option<LogIndex>,
    /// The trims of a log of commands that wait, ascending. Its host does not repeat them, and only it knows where the log may start.
    pub(super) trims: Vec<LogIndex>,
    pub(super) is_copying_base: bool,
    /// The end of the segments that compaction has got.
    pub(super) offered_end: LogIndex,
    pub(super) rewrites: Rewrites,
}

impl BackupHold {
    pub(super) fn count_rewrite(&mut self) {
        self.rewrites.segments += 1;
        self.rewrites.end = self.offered_end;
    }
}
