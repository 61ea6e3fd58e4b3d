//! Behaviour of a partition when disks corrupt data or hang.
//!
//! - The replica repairs its log by itself; the partition runs its jobs, and reopens it when it asks for that.
//! - A leader on a node with a slow disk hands over, if the voters with working disks are a majority without it. If the transfer
//!   does not end, because it cannot read the entries that its successor lacks, it steps down.
//! - A leader prefers successors that have neither a slow disk nor a damaged log.

use super::{Outputs, Partition};
use crate::{Output, ShardTypeConfig};
use laminarmq_replica::{Corruption, Fatal, JobDone, Offset, ReplicaId};
use laminarmq_types::ShardError;
use laminarmq_types::ids::{METADATA_GROUP, NodeId};
use std::ops::Range;
use std::sync::Arc;

/// A leader with a slow disk tries a transfer for this many ticks, which is longer than an election takes.
const HANDOVER_TICKS_MAX: u32 = 20;

impl<O: ShardTypeConfig> Partition<O> {
    pub(crate) fn report_corruption(&mut self, found: Corruption) {
        self.replica.report_corruption(found);
    }

    pub(crate) fn job_done(&mut self, done: JobDone<O::Env>) -> Result<(), Fatal> {
        self.replica.on_job_done(done)
    }

    pub(crate) fn discard_lost(&mut self, listed: &[Range<Offset>]) -> Result<(), ShardError> {
        Ok(self.replica.discard_lost(listed)?)
    }

    pub(crate) fn must_reopen(&self) -> bool {
        self.must_reopen
    }

    pub(crate) fn reopen(mut self, out: &mut Outputs<O>) -> Result<Self, Fatal> {
        // If it cannot be opened, the failure of the node ends the wait for it.
        let assigning = self.assigning.take();
        self.refuse_all(&ShardError::NotLeader, out);
        let replica = match self.replica.reopen() {
            Ok(replica) => replica,
            Err(error) => {
                let result = Err(ShardError::Failed);
                out.extend(assigning.map(|(_, reply)| Output::Changed { reply, result }));
                return Err(error.into());
            }
        };
        let mut reopened = Self {
            replica,
            assigning,
            must_reopen: false,
            size: Default::default(),
            ..self
        };
        if !reopened.replica.is_in_doubt() {
            reopened.forget_doubt();
        }
        Ok(reopened)
    }

    /// Whether the replica cannot apply entries until it is repaired.
    pub(super) fn is_stalled(&self) -> bool {
        self.replica.is_damaged() && self.replica.damage().is_some_and(|it| it.is_stalled)
    }

    /// Whether the metadata is corrupt, and no other node has it.
    pub(crate) fn has_lost_metadata(&self) -> bool {
        self.group == METADATA_GROUP && self.replica.is_only_member() && self.is_stalled()
    }

    pub(crate) fn set_slow_nodes(&mut self, nodes: &Arc<[NodeId]>) {
        self.slow_nodes = Arc::clone(nodes);
        self.update_reluctance();
    }

    pub(super) fn update_reluctance(&mut self) {
        self.replica
            .set_reluctant(self.stands_aside || self.is_slow(self.replica.id()));
    }

    fn is_slow(&self, id: ReplicaId) -> bool {
        NodeId::of(id).is_some_and(|node| self.slow_nodes.contains(&node))
    }

    /// Whether another member should get the leadership.
    pub(super) fn is_fit(&self, id: ReplicaId) -> bool {
        !self.is_slow(id) && !self.is_cut_off(id) && !self.replica.is_damaged_peer(id)
    }

    /// Whether its node cannot reach the store, although others can.
    pub(super) fn is_cut_off(&self, id: ReplicaId) -> bool {
        NodeId::of(id).is_some_and(|node| self.store.cut_off.contains(&node))
    }

    /// Only leaders upload, and read tiers. The successor may have a full disk, which its uploads free. Returns whether it hands over.
    pub(crate) fn hand_over_if_cut_off(&mut self) -> bool {
        if !self.is_cut_off(self.replica.id()) || !self.replica.is_leader() {
            return false;
        }
        let successor = self.successor(|id| self.is_fit(id) && self.is_in_sync(id));
        if let Some(successor) = successor {
            self.replica.transfer_leadership(successor);
        }
        successor.is_some()
    }

    /// Hands the leadership over if the disk of this node is slow. Returns whether it is doing that.
    pub(crate) fn hand_over_if_slow(&mut self) -> bool {
        if self.slow_nodes.is_empty()
            || !self.replica.is_leader()
            || !self.is_slow(self.replica.id())
        {
            self.handover_ticks = 0;
            return false;
        }
        let works = |id| {
            !self.is_slow(id)
                && self
                    .replica
                    .progress(id)
                    .is_some_and(|progress| progress.responds)
        };
        if !self.replica.members().has_quorum(works) {
            return false;
        }
        let successor = self.successor(works);
        self.handover_ticks += 1;
        if self.handover_ticks > HANDOVER_TICKS_MAX {
            self.replica.step_down();
        } else if let Some(successor) = successor {
            self.replica.transfer_leadership(successor);
        }
        true
    }
}
