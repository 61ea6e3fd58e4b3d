//! Tells that nothing but plain batches has happened to a replica, so that its owner need not look at the rest of its state.

use laminarmq::LogEnv;

use crate::replica::Replica;
use crate::tail_cache::Cached;
use crate::{EntryKind, FLAG_PRODUCER, Leadership, LogIndex, Offset};

/// While it is the same, proposals of batches, appends from the leader, their replies and syncs have changed only the ends of the log,
/// the high watermark and the state of idempotent producers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SteadyState {
    leadership: Leadership,
    start: Offset,
    last_special: LogIndex,
}

impl Cached {
    /// Whether it is a batch that begins no segment, and belongs to no transaction.
    #[inline]
    pub(super) fn is_plain(&self) -> bool {
        self.kind == EntryKind::Data && self.flags & !FLAG_PRODUCER == 0
    }
}

impl<E: LogEnv> Replica<E> {
    /// `None` while anything else is in progress. Call it after [`Replica::advance`].
    #[inline]
    pub fn steady_state(&self) -> Option<SteadyState> {
        let is_steady = self.last_special <= self.applied
            && !(self.config.state_machine || self.is_tiered() || self.is_damaged())
            && self.halt.is_none()
            && self.install.is_none()
            && self.doubt.is_none()
            && !self.persisting.has_state_work()
            && !self.persisting.is_saving_state();
        is_steady.then_some(SteadyState {
            leadership: self.told,
            start: self.start.offset,
            last_special: self.last_special,
        })
    }
}
