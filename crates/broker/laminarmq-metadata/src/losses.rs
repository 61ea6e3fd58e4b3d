//! Decides whether a partition without another replica has lost acknowledged records (`docs/adr/0015-recovery-after-unclean-shutdown.md`).
//!
//! It then stays offline. If it continued, it would give the lost offsets to new records, and its consumers would skip those.

use laminarmq::{Log, LogEnv};
use laminarmq_replica::{Flush, GroupState, Offset};
use laminarmq_types::loss::Loss;

/// A replica that is not opened until its files return, or an operator accepts the loss.
#[derive(Debug, Clone)]
pub struct LostReplica {
    pub loss: Loss,
    pub state: GroupState,
    /// What is left of its log ends at this offset, or with the batch that begins there.
    pub known_offset: Offset,
}

/// What happens to a replica that is found to have lost records when it is opened.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OnLoss {
    /// It continues at the end of what is left. After a restore, its groups are lowered to that.
    Continue,
    /// The same, unless its whole directory is missing. The signs of a shorter log prove nothing.
    RequireDirectory,
    StayOffline,
    /// An operator has accepted the loss. It continues at higher offsets.
    Discard,
}

/// Whether the replica of this state has led its partition. Only then can it have acknowledged anything.
pub fn has_led(saved: &GroupState) -> bool {
    saved.term.get() > 0
}

/// Whether the log of an only replica may lack entries that it has acknowledged. No crash leads to that, except for one of the host with
/// `flush=os`, which permits the loss.
pub fn lacks_end<E: LogEnv>(
    log: &Log<E>,
    saved: &GroupState,
    flush: Flush,
    was_unclean: bool,
) -> bool {
    let is_permitted = flush == Flush::Os && was_unclean;
    has_led(saved) && (saved.in_doubt || (is_short(log, saved) && !is_permitted))
}

/// Whether the log shows that it once had more entries.
pub fn is_short<E: LogEnv>(log: &Log<E>, saved: &GroupState) -> bool {
    // A dropped segment proves nothing: SIGKILL during a roll leaves one without a header.
    saved.commit.get() >= log.end_index() || log.recovery().lacks_last_segment
}
