//! Tells which work of a partition cannot wait for the disk. Each condition is sufficient, not necessary.

use super::Partition;
use crate::{Read, ShardTypeConfig};
use laminarmq_replica::Reach;

impl<O: ShardTypeConfig> Partition<O> {
    /// Whether the next round of the replica, of the share groups and of the status is within that reach.
    pub(super) fn runs_within(&self, reach: Reach) -> bool {
        reach == Reach::Disk || self.runs_in_memory()
    }

    pub(crate) fn runs_in_memory(&self) -> bool {
        let groups = self.share_groups.as_ref();
        self.backlog.is_empty()
            && !self.space.is_nearly_full()
            && self.replica.advances_in_memory()
            && groups.is_none_or(|groups| groups.run_in_memory(&self.replica))
            && self.knows_evictable_bytes()
    }

    /// A queue that seems full measures its backlog in the index.
    pub(crate) fn proposes_in_memory(&self) -> bool {
        let capacity = self.queue_capacity.as_ref();
        capacity.is_none_or(|capacity| capacity.check(&*self.space).is_ok())
            && self.takes_requests_in_memory()
    }

    /// While a leader waits for its followers, further requests gain from sharing a step, and so a message to each.
    pub(crate) fn takes_requests_in_memory(&self) -> bool {
        !self.replica.awaits_followers() && self.runs_in_memory()
    }

    pub(crate) fn reads_in_memory(&self, read: &Read) -> bool {
        let replica = &self.replica;
        !replica.has_state_machine()
            && !replica.is_damaged()
            && replica.has_cached(read.query.offset)
    }

    pub(crate) fn is_dispatching(&self, group: &str) -> bool {
        let groups = self.share_groups.as_ref();
        groups.is_some_and(|groups| groups.is_dispatching(group))
    }
}
