//! Tells which work of a replica cannot wait for the disk, so that any thread may do it.
//!
//! That is the steady flow of batches and outcomes: their appends to the write buffer, the replies of followers, and the commits.
//! Each condition is sufficient, not necessary. Whatever is rare counts as work for the disk.

use laminarmq::LogEnv;

use crate::config::{Flush, RECORD_OVERHEAD_BYTES};
use crate::payload_queue::Waiting;
use crate::replica::Replica;
use crate::{AppendResult, EntryKind, FLAG_ROLL, LogIndex, Offset, PeerBody, PeerMessage};

/// What a thread may use for a step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reach {
    /// It may wait for the disk.
    Disk,
    /// It serves others, and must not wait.
    Memory,
}

impl EntryKind {
    /// Whether the commit of such an entry needs neither its bytes nor a saved state.
    pub(super) fn is_routine(self) -> bool {
        matches!(self, Self::Data | Self::Begin | Self::Outcomes)
    }
}

/// Whether the entry is routine, has a known size, and begins no segment.
fn is_routine(waiting: &Waiting) -> bool {
    match waiting {
        Waiting::Batch(_) => true,
        Waiting::Own(kind, _) => kind.is_routine(),
        Waiting::Sent { kind, flags, .. } => kind.is_routine() && flags & FLAG_ROLL == 0,
        Waiting::Imported(_) | Waiting::Checkpoint | Waiting::Marker(_) => false,
    }
}

impl<E: LogEnv> Replica<E> {
    /// Whether [`Replica::advance_within`] can do all pending work with [`Reach::Memory`].
    pub fn advances_in_memory(&self) -> bool {
        self.is_undisturbed()
            && self.applied >= self.last_unusual
            && self.log().has_entries_in_memory(self.first_needed().get())
            && (self.queue.is_empty() || self.appends_in_memory())
    }

    /// Whether the message continues the replication of this term. [`Self::advances_in_memory`] must hold too.
    pub fn steps_in_memory(&self, message: &PeerMessage) -> bool {
        let continues = match &message.body {
            PeerBody::Append { prev, .. } => {
                !self.is_leader()
                    && prev.index == self.consensus.last_index()
                    && self.consensus.matches(*prev)
            }
            PeerBody::AppendReply { result, .. } => {
                self.is_leader() && matches!(result, AppendResult::Matched(_))
            }
            _ => false,
        };
        continues && message.term == self.leader_epoch()
    }

    /// Whether its log has entries that other replicas must confirm before they are committed.
    pub fn awaits_followers(&self) -> bool {
        !self.tracked.is_empty() && !self.consensus.leads_alone()
    }

    /// Whether a fetch from this offset, or from a later one, needs only the tail cache.
    pub fn has_cached(&self, offset: Offset) -> bool {
        offset >= self.high_watermark || self.tail_cache.holding(offset).is_some()
    }

    fn is_undisturbed(&self) -> bool {
        let store = self.consensus.store();
        self.config.flush == Flush::Sync
            && !self.config.state_machine
            && !(self.ended || self.uninitialized || self.awaits_skip || self.start_waits)
            && self.halt.is_none()
            && self.install.is_none()
            && self.doubt.is_none()
            && self.retries.is_none()
            && self.lossy_members.is_empty()
            && self.start_recipients.is_empty()
            && !self.is_damaged()
            && !self.persisting.has_state_work()
            && store.is_undisturbed()
    }

    /// The oldest entry that a commit or a message to a follower looks up.
    fn first_needed(&self) -> LogIndex {
        let settled = self.applied.min(self.visible);
        let unreplicated = self
            .is_leader()
            .then(|| self.consensus.first_unreplicated());
        unreplicated
            .flatten()
            .map_or(settled, |first| first.min(settled))
    }

    fn appends_in_memory(&self) -> bool {
        let Some(limits) = &self.config.write_behind else {
            return false;
        };
        let count = self.queue.iter().len() as u64;
        let bytes = self.queue.bytes();
        let end = self.log().write_segment_bytes() + bytes + count * RECORD_OVERHEAD_BYTES;
        !self.roll_next
            && end < self.config.segment_bytes
            && self.queue.iter().all(is_routine)
            && self.log().can_append_behind(count, bytes, limits)
    }
}
