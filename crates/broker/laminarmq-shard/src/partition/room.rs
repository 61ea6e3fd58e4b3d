//! Behaviour of a partition when disks are full.
//!
//! - A leader rejects batches if its own disk, or the disks that a quorum needs, have no space.
//! - A batch of an idempotent producer also takes the space that it adds to the checkpoints of a trim.
//! - It transfers the leadership to a replica on a node that has space.
//! - A follower accepts entries from the leader until only the space reserved for deletions is left.
//! - Accepted entries that cannot be written wait. See
//!   [`Replica::retry`](laminarmq_replica::Replica::retry).

use super::Partition;
use crate::ShardTypeConfig;
use crate::reclaim::{self, Scarcity};
use crate::space::limits::ENTRY_OVERHEAD_BYTES;
use crate::space::{Level, Need};
use laminarmq_kafka::batch::CheckedBatch;
use laminarmq_replica::{FLAG_MARKER, Fatal, PeerBody, PeerMessage, ReplicaId};
use laminarmq_types::ShardError;
use laminarmq_types::ids::{METADATA_GROUP, NodeId};

impl<O: ShardTypeConfig> Partition<O> {
    /// Checks that there is disk space for a batch. Duplicates need none. A replica that is not the leader
    /// returns `Ok`: the proposal then fails with that error.
    pub(super) fn check_room(&mut self, batch: &CheckedBatch) -> Result<(), ShardError> {
        if !self.replica.is_leader() {
            return Ok(());
        }
        match self.take_room(batch) {
            Err(_) if self.replica.is_stored(batch) => Ok(()),
            taken => taken,
        }
    }

    fn take_room(&mut self, batch: &CheckedBatch) -> Result<(), ShardError> {
        if let Some(capacity) = &mut self.queue_capacity {
            capacity.admit(batch, &self.replica, &*self.space)?;
        }
        let bytes = batch.size() + ENTRY_OVERHEAD_BYTES;
        self.take_bytes(bytes)?;
        let producer_growth = batch
            .producer()
            .map_or(0, |stamp| self.replica.producer_checkpoint_growth(stamp.id));
        self.space_charge.add_batch(bytes as u64, producer_growth);
        Ok(())
    }

    pub(crate) fn take_bytes(&self, bytes: usize) -> Result<(), ShardError> {
        let has_room = self.quorum_has_room() && self.space.admits(bytes);
        has_room.then_some(()).ok_or(ShardError::NoRoom)
    }

    /// Checks that there is disk space for a command. Commands of the metadata group are always allowed,
    /// because they delete topics.
    pub(crate) fn check_room_for_command(&self) -> Result<(), ShardError> {
        if self.space.level() == Level::Exhausted && self.group != METADATA_GROUP {
            return Err(ShardError::NoRoom);
        }
        Ok(())
    }

    /// Preallocated blocks would use up the reserve, which is for outcomes, offsets and deletions.
    pub(super) fn spare_reserve(&mut self) -> Result<(), Fatal> {
        let is_nearly_full = self.space.is_nearly_full();
        self.replica.set_write_ahead(!is_nearly_full);
        if is_nearly_full {
            self.replica.release_spare_blocks()?;
        }
        Ok(())
    }

    /// Whether the disk is nearly full, and the next run of the partition returns blocks that it has allocated for later batches.
    pub(crate) fn can_free_space(&self) -> bool {
        self.space.is_nearly_full() && self.replica.log().has_spare_blocks()
    }

    pub(super) fn quorum_has_room(&self) -> bool {
        if !self.space.has_full_nodes() {
            return true;
        }
        let full = self.space.full_nodes();
        self.replica.members().has_quorum(|id| has_room(id, &full))
    }

    pub(crate) fn all_replicas_have_room(&self) -> bool {
        let members = self.replica.members();
        let full = self.space.full_nodes();
        let mut replicas = members.voters.iter().chain(&members.learners);
        self.space.level() == Level::Open && replicas.all(|id| has_room(*id, &full))
    }

    /// Whether this node or another one rejects batches for lack of space.
    pub(crate) fn is_full(&self, node: NodeId) -> bool {
        if NodeId::of(self.replica.id()) == Some(node) {
            return self.space.level() != Level::Open;
        }
        self.space.full_nodes().contains(&node)
    }

    /// Whether this leader should seal its write segment, so that a copy can free the deleted records in it, here or on a full node.
    pub(super) fn needs_roll(&self, scarcity: Scarcity) -> bool {
        let log = self.replica.log();
        self.replica.is_leader()
            && (reclaim::needs_roll(log, scarcity)
                || (scarcity == Scarcity::Plenty && self.owes_roll())
                || (self.space.has_full_nodes() && reclaim::begins_without_roll(log)))
    }

    /// Whether a requested trim ends in the write segment, because space was short at the time.
    fn owes_roll(&self) -> bool {
        let write = self.replica.log().segments().last();
        (self.small_rest_from.zip(write)).is_some_and(|(first, write)| {
            write.base_index < first.get() && first <= self.replica.start_index()
        })
    }

    /// Seals the write segment with the entry of a requested trim, so that the deleted records can leave the disk at once.
    pub(crate) fn roll_for_trim(&mut self, to: laminarmq_replica::TrimTo) {
        let Ok((first, offset)) = self.replica.start_after(to) else {
            return;
        };
        if offset <= self.replica.start_offset()
            || !reclaim::leaves_small_rest(self.replica.log(), first)
        {
            return;
        }
        self.small_rest_from = Some(first);
        if Scarcity::of(&*self.space) == Scarcity::Plenty && self.has_room_for_roll() {
            self.replica.roll_next();
        }
    }

    /// Takes the room for a roll that lets deleted records free their space. The copy waits for open transactions, so until they end,
    /// the roll would only take more of a full disk. Batches that wait for space could not be withdrawn from a sealed segment.
    pub(super) fn has_room_for_roll(&self) -> bool {
        !self.batches_wait_for_room()
            && (self.first_unstable().is_none() || self.all_replicas_have_room())
            && self.space.admits_roll()
    }

    /// Whether a message contains batches, other than markers, that would use the space reserved for deletions. Such a message
    /// is dropped, and the leader sends it again.
    pub(super) fn has_no_room_for(&self, message: &PeerMessage) -> bool {
        if self.space.level() < Level::Exhausted {
            return false;
        }
        let PeerBody::Append { entries, .. } = &message.body else {
            return false;
        };
        entries
            .iter()
            .any(|entry| entry.kind.has_offsets() && entry.flags & FLAG_MARKER == 0)
    }

    /// Retries writes that wait for disk space, and transfers the leadership to a node that has space.
    /// Returns whether the partition has work to do.
    pub(crate) fn make_use_of_room(&mut self) -> bool {
        let waits = self.replica.waits_for_room();
        match self.space.level() {
            _ if !waits => {}
            Level::Exhausted => self.replica.retry_upkeep(),
            Level::Open | Level::Stopped => self.replica.retry(),
        }
        self.hand_over_if_full() || waits
    }

    /// Starts a transfer of the leadership if this node has no space and another one has. Returns whether it did.
    pub(crate) fn hand_over_if_full(&mut self) -> bool {
        if !self.replica.is_leader() || self.space.level() == Level::Open {
            return false;
        }
        // The next leader could not withdraw them, and they may need this disk.
        if self.replica.has_uncommitted_data() {
            return false;
        }
        let successor = self.successor_with_room();
        if let Some(successor) = successor {
            self.replica.transfer_leadership(successor);
        }
        successor.is_some()
    }

    /// Returns `wanted`, unless its node is full and another voter can lead instead.
    pub(super) fn unless_full(&self, wanted: ReplicaId) -> ReplicaId {
        if has_room(wanted, &self.space.full_nodes()) {
            return wanted;
        }
        self.successor_with_room().unwrap_or(wanted)
    }

    fn successor_with_room(&self) -> Option<ReplicaId> {
        let own = self.replica.id();
        let full = self.space.full_nodes();
        self.successor(|id| {
            id != own && has_room(id, &full) && self.is_in_sync(id) && !self.is_cut_off(id)
        })
    }

    /// Reports to the space keeper that writes wait for disk space.
    pub(super) fn report_full_disk(&self) {
        if self.replica.upkeep_waits_for_room() {
            self.space.is_short(Need::Upkeep);
        } else if self.replica.waits_for_room() && self.space.level() < Level::Exhausted {
            // On an exhausted disk, the keeper must first refill its reserve, which it does not while writes ask for space.
            self.space.is_short(Need::Data);
        }
    }
}

pub(super) fn has_room(replica: ReplicaId, full: &[NodeId]) -> bool {
    NodeId::of(replica).is_none_or(|node| !full.contains(&node))
}
