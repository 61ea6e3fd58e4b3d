//! The tasks of a node with a finite disk: they check its free space, and copy the rest of trimmed segments.

use std::sync::Arc;

use laminarmq_replica::{EntryKind, GroupId, Offset, Replica};
use laminarmq_shard::space::{DiskSpace, Keeper, Level};
use laminarmq_shard::{Input, Scarcity};
use laminarmq_types::ids::NodeId;
use laminarmq_types::topic_names::is_internal;

use super::world::World;
use crate::checkers::Broken;
use crate::disk::FiniteDisk;

/// Ticks between two regular checks of the free space.
const CHECK_TICKS: u64 = 5;

impl World {
    pub(super) fn keeper(&self, id: NodeId) -> Option<&Arc<Keeper<FiniteDisk>>> {
        self.engine(id)?.keeper.as_ref()
    }

    /// Whether a node rejects batches, so that its health fails.
    pub(super) fn is_full(&self, id: NodeId) -> bool {
        self.keeper(id).is_some_and(|it| it.level() != Level::Open)
    }

    pub(super) fn check_free_space(&mut self, id: NodeId, ticks: u64) {
        let Some(keeper) = self.keeper(id) else {
            return;
        };
        let mut full = self.others(id);
        full.retain(|other| self.is_full(*other) && self.reaches(id, *other));
        if !full.is_empty() {
            let engine = self.engine(id).expect("it has a keeper");
            full.extend(&*engine.liveness.unreachable_nodes());
        }
        keeper.set_full_nodes(full.into());
        let is_filling = keeper.level() == Level::Open && keeper.is_nearly_full();
        if keeper.volume().capacity.take_request()
            || is_filling
            || ticks.is_multiple_of(CHECK_TICKS)
        {
            keeper.check_free_space();
        }
    }

    /// Tells the keeper what deletions need, before a check of the retention.
    pub(super) fn keep_rooms(&self, id: NodeId) {
        let Some(keeper) = self.keeper(id) else {
            return;
        };
        let groups = self.nodes[&id].directory.partitions.keys();
        let sizes = groups
            .filter_map(|group| self.replica(id, *group))
            .map(log_bytes);
        let sizes = Vec::from_iter(sizes);
        keeper.keep_room_for_copy(sizes.iter().copied().max().unwrap_or(0));
        keeper.keep_room_for_checkpoints(sizes.len() as u64, || sizes.iter().sum());
        let full = keeper.full_nodes();
        let disks = full.iter().filter_map(|other| self.keeper(*other));
        keeper.allow_rolls(disks.map(|it| it.numbers().measure.total).min());
    }

    pub(super) fn reclaim(&mut self, id: NodeId) -> Result<(), Broken> {
        let Some(state) = self.keeper(id).and(self.state_of(id)) else {
            return Ok(());
        };
        let topics = state.topics().filter(|it| !is_internal(&it.name));
        let groups = topics.flat_map(|it| &it.partitions).map(|it| it.group);
        for group in Vec::from_iter(groups) {
            if (self.replica(id, group)).is_some_and(|it| it.local_start_offset() > Offset(0)) {
                self.reclaim_first_segment(id, group)?;
            }
        }
        Ok(())
    }

    fn reclaim_first_segment(&mut self, id: NodeId, group: GroupId) -> Result<(), Broken> {
        let Some(offered) = self.compactable(id, group)? else {
            return Ok(());
        };
        let start = offered.start.get();
        let Some(segment) = offered.segments.into_iter().next() else {
            return Ok(());
        };
        let keeper = Arc::clone(self.keeper(id).expect("it has responded"));
        let needed = Scarcity::of(&*keeper).room_for_copy(&segment, start);
        let needed = needed.map_err(|error| error.to_string())?;
        let Some(_room) = needed.and_then(|bytes| keeper.take_room_for_copy(bytes)) else {
            let scenario = self.full_disks.as_mut().expect("its node has a keeper");
            scenario.lacks_room_for_copy |= needed.is_some();
            return Ok(());
        };
        // If the error is that of a sync, the next step ends the node.
        if let Ok(copied) = segment.run_from(start, EntryKind::Filler.as_u8(), |_| true) {
            let segment = Box::new(copied);
            let is_used = self.ask_shard(id, |reply| Input::InstallCompacted {
                group,
                segment,
                reply,
            })?;
            self.counts.reclaimed_segments += u64::from(is_used == Some(true));
        }
        Ok(())
    }
}

fn log_bytes(replica: &Replica<crate::disk::Disk>) -> u64 {
    replica.log().segments().map(|it| it.store_bytes).sum()
}
