//! The partitions of a fetch, or of all fetches of a session. Only those that are due or have changed are planned.
//!
//! The caller numbers the partitions with small numbers, the slots. Between two fetches, a slot is either due, or idle: its reader is
//! at the end of the log, and its status is watched.

use super::plan::Target;
use laminarmq_broker_node::base::routing::{Route, Waiter};
use std::sync::Arc;

pub struct FetchSet {
    slots: Vec<Slot>,
    /// In the order in which they get space in a response. Slots that are no longer due are skipped.
    due: Vec<usize>,
    pub(super) waiter: Waiter<Arc<Route>>,
}

#[derive(Default)]
struct Slot {
    /// Kept while the slot is idle.
    target: Option<Target>,
    is_due: bool,
}

impl Default for FetchSet {
    fn default() -> Self {
        Self::new()
    }
}

impl FetchSet {
    pub fn new() -> Self {
        Self {
            slots: Vec::new(),
            due: Vec::new(),
            waiter: Waiter::new(),
        }
    }

    /// Adds a slot, or records that its target may be out of date. A slot that is due keeps its turn.
    pub fn make_due(&mut self, slot: usize) {
        if slot >= self.slots.len() {
            self.slots.resize_with(slot + 1, Slot::default);
        }
        self.waiter.unwatch(slot);
        let before = std::mem::replace(
            &mut self.slots[slot],
            Slot {
                target: None,
                is_due: true,
            },
        );
        self.due.extend((!before.is_due).then_some(slot));
    }

    pub fn remove(&mut self, slot: usize) {
        self.waiter.unwatch(slot);
        self.slots[slot] = Slot::default();
    }

    /// Returns the slots that need a target for the next fetch. The caller makes those due again that get none.
    pub fn take_due(&mut self) -> Vec<usize> {
        self.waiter
            .take_changed()
            .into_iter()
            .for_each(|slot| self.make_due(slot));
        let mut due = std::mem::take(&mut self.due);
        due.retain(|slot| std::mem::take(&mut self.slots[*slot].is_due));
        due
    }

    /// Returns the watched slots that have changed, with their targets.
    pub(super) fn take_changed(&mut self) -> Vec<(usize, Target)> {
        let changed = self.waiter.take_changed().into_iter();
        changed
            .filter_map(|slot| Some((slot, self.slots[slot].target.take()?)))
            .collect()
    }

    /// Reports the slot as changed once the status of its partition differs from `version`, or its download needs attention.
    pub(super) fn watch(&mut self, slot: usize, target: &Target, version: u64) {
        if let Ok((_, route)) = &target.place {
            let pending = target.query.filter(|_| target.filling.is_pending());
            let download = pending.map(|query| query.offset);
            self.waiter
                .watch_download(slot, Arc::clone(route), version, download);
            self.slots[slot].target = Some(target.clone());
        }
    }
}
