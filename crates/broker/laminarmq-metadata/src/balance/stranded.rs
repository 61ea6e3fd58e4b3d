//! Moves the tiered partitions whose nodes cannot reach the store of the backup, if another node has room for them.
//!
//! Such a partition grows until its move ends, and may have filled a disk already. It must not fill a second one.

use super::layout::{Layout, Role};
use std::collections::BTreeMap;

/// A move begins if the receiver then needs at most this part of its disk, and is cancelled beyond the second part.
const BEGIN_PERCENT_MAX: i128 = 75;
const CONTINUE_PERCENT_MAX: i128 = 85;

impl Layout<'_> {
    pub(super) fn move_stranded(&mut self) {
        let stranded = &self.view.tiers.stranded;
        if stranded.is_empty() {
            return;
        }
        let mut needed = self.needed_bytes();
        for at in 0..self.partitions.len() {
            let placed = &self.partitions[at];
            let source = placed.partition.source_nodes();
            if !stranded.contains(&placed.partition.group)
                || !self.view.is_available(placed.partition)
            {
                continue;
            }
            let bytes = placed.bytes;
            let is_moving = placed.partition.moving.is_some();
            let percent = if is_moving {
                CONTINUE_PERCENT_MAX
            } else {
                BEGIN_PERCENT_MAX
            };
            let has_room = |node: &u32| {
                let disk = i128::from(self.view.disk_bytes(*node));
                needed
                    .get(node)
                    .is_some_and(|used| disk == 0 || (used + bytes) * 100 <= disk * percent)
            };
            let added = Vec::from_iter(
                placed
                    .nodes
                    .iter()
                    .copied()
                    .filter(|node| !source.contains(node)),
            );
            let receivers = if added.is_empty() {
                let free = needed.keys().copied().filter(|node| !source.contains(node));
                let best = free.filter(has_room).min_by_key(|node| needed[node]);
                if let Some(to) = best {
                    self.shift(at, source[0], to);
                }
                Vec::from_iter(best)
            } else if added.iter().all(has_room) {
                added
            } else {
                Vec::new()
            };
            if receivers.is_empty() {
                self.edit(at, |nodes| source.clone_into(nodes));
            }
            for node in receivers {
                *needed.entry(node).or_default() += bytes;
            }
            self.partitions[at].is_movable = false;
        }
    }

    /// By node that takes partitions, the size of those that are not tiered.
    fn needed_bytes(&self) -> BTreeMap<u32, i128> {
        let tiers = &self.view.tiers;
        let loads = self.loads(Role::Replica).iter();
        let needed = loads.map(|(node, load)| {
            let placed = load.partitions.iter().map(|at| &self.partitions[*at]);
            let local = placed.filter(|placed| {
                let group = &placed.partition.group;
                !tiers.evictable.contains(group) && !tiers.stranded.contains(group)
            });
            (*node, local.map(|placed| placed.bytes).sum())
        });
        needed.collect()
    }
}
