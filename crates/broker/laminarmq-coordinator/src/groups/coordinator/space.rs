//! Decides what fits into the memory of a partition's groups, and reports what does not.
//!
//! Abandoned groups keep their offsets for days, so they can fill the limit. That must not stop the groups that are in use:
//!
//! - A new group is accepted only below the limit.
//! - An established group, one that has stored state, may use a reserve above the limit. Offsets can take only half of the
//!   reserve, so that members can still join and rebalance.
//! - An offset that replaces one of at least its size needs no space.

use super::Coordinator;
use crate::groups::record::{CommittedOffset, OffsetKey};
use crate::groups::request::NewOffset;
use crate::groups::state::group_size;
use laminarmq_types::limits::GROUPS_PER_PARTITION_MAX;
use laminarmq_types::time::Now;
use std::time::Duration;

/// Minimum time between two warnings of a partition.
pub(crate) const WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// About the size of a group with one member and a few offsets.
const SMALL_GROUP_BYTES: u64 = 1024;

/// Memory use of the groups of one partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct GroupMemory {
    /// Approximate size of the stored state and of the members.
    pub bytes: u64,
    /// Number of requests that were rejected, in whole or in part, because the partition was full.
    pub rejections: u64,
}

#[derive(Debug, Default)]
pub(super) struct Rejections {
    count: u64,
    next_warning: Duration,
    /// The memory in use at the last one.
    bytes: u64,
}

impl<R> Coordinator<R> {
    pub fn memory(&self) -> GroupMemory {
        GroupMemory {
            bytes: self.state.bytes() + self.member_bytes,
            rejections: self.rejections.count,
        }
    }

    /// Whether this coordinator rejects even a small new group, or has just rejected a request and freed nothing since.
    pub fn is_full(&self, now: Now) -> bool {
        let bytes = self.memory().bytes;
        let has_rejected =
            now.mono < self.rejections.next_warning && bytes >= self.rejections.bytes;
        let has_no_room = bytes + SMALL_GROUP_BYTES > self.config.state_bytes
            || self.state.len() >= GROUPS_PER_PARTITION_MAX;
        self.is_active() && (has_rejected || has_no_room)
    }

    /// Bytes that the members of this group may still use.
    pub(crate) fn space_for_members(&self, group: &str) -> u64 {
        let limit = self.config.state_bytes;
        let reserve = self.config.reserve_bytes();
        if self.state.group(group).is_none() {
            return limit.saturating_sub(self.memory().bytes);
        }
        // The stored state is larger than this after the limit was lowered. Members keep their half of the reserve even then.
        let stored = self.state.bytes().min(limit + reserve / 2);
        (limit + reserve - stored).saturating_sub(self.member_bytes)
    }

    /// Removes the offsets that do not fit, and returns their keys in order. Either all offsets that need space fit, or none.
    pub(super) fn remove_excess(
        &self,
        group: &str,
        offsets: &mut Vec<NewOffset>,
    ) -> Vec<OffsetKey> {
        let stored = self.state.group(group);
        let growth = |new: &NewOffset| {
            let before = stored.and_then(|stored| stored.offsets.get(&new.key));
            let size = CommittedOffset::size_with(new.metadata.as_deref());
            size.saturating_sub(before.map_or(0, CommittedOffset::size))
        };
        let (own, reserve) = match stored {
            Some(_) => (0, self.config.reserve_bytes() / 2),
            None => (group_size(group), 0),
        };
        let needed = own + offsets.iter().map(growth).sum::<u64>();
        let used = self.memory().bytes + self.host.bytes();
        if needed == 0 || used + needed <= self.config.state_bytes + reserve {
            return Vec::new();
        }
        let excess = offsets.extract_if(.., |new| growth(new) > 0);
        let mut keys: Vec<_> = excess.map(|new| new.key).collect();
        keys.sort_unstable();
        keys
    }

    /// Counts and logs a request that was rejected because the partition is full.
    pub(crate) fn report_full(&mut self, group: &str, now: Now) {
        self.rejections.count += 1;
        self.rejections.bytes = self.memory().bytes;
        if now.mono < self.rejections.next_warning {
            return;
        }
        self.rejections.next_warning = now.mono.saturating_add(WARNING_INTERVAL);
        // Idle groups may be able to go.
        self.expiry_due = self.expiry_due.min(now.mono);
        tracing::warn!(
            group,
            groups = self.state.len(),
            groups_max = GROUPS_PER_PARTITION_MAX,
            bytes = self.memory().bytes,
            bytes_max = self.config.state_bytes,
            rejections = self.rejections.count,
            "rejected a request of a consumer group, because its partition of __consumer_offsets is full; existing offsets can \
             still be committed. Delete unused groups (`laminarmq group delete`), lower --offsets-retention, or raise --memory"
        );
    }
}
