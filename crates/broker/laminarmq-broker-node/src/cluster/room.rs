//! Tracks the nodes that reject produce requests because their disks are full.
//!
//! Such a node notifies the others when its disk becomes full, and repeats that until it has space again. Otherwise nothing
//! is sent. A leader whose own disk is full transfers its leadership to a node that has space. No leader accepts batches
//! that a majority has no space for.

use crate::limits::FULL_DISK_REPORT_TICKS;
use laminarmq_types::ids::NodeId;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use tokio::sync::{Notify, watch};

pub(super) const HAS_ROOM: &[u8] = &[0];
pub(super) const IS_FULL: &[u8] = &[1];

/// The last known state of the nodes' disks.
#[derive(Debug)]
pub struct Rooms {
    /// The tick of the last notification that a node's disk is full; 0: it is not full.
    full_at: Mutex<BTreeMap<NodeId, u64>>,
    pub(super) own: watch::Sender<bool>,
    /// The bytes that this node had left for batches at its last check.
    spare_bytes: AtomicU64,
    /// Notified of each report from another node.
    pub reported: Notify,
}

impl Rooms {
    pub(super) fn new(others: impl Iterator<Item = NodeId>) -> Self {
        Self {
            full_at: Mutex::new(others.map(|node| (node, 0)).collect()),
            own: watch::Sender::new(false),
            spare_bytes: AtomicU64::new(0),
            reported: Notify::new(),
        }
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<NodeId, u64>> {
        self.full_at.lock().expect("no holder panics")
    }

    pub(super) fn set_others(&self, others: impl Iterator<Item = NodeId>) {
        let mut all = self.lock();
        *all = others
            .map(|node| (node, all.get(&node).copied().unwrap_or(0)))
            .collect();
    }

    pub fn is_own_full(&self) -> bool {
        *self.own.borrow()
    }

    /// Sets whether this node's disk is full.
    pub fn set_own(&self, is_full: bool) {
        self.own
            .send_if_modified(|own| std::mem::replace(own, is_full) != is_full);
    }

    pub fn set_spare_bytes(&self, bytes: u64) {
        self.spare_bytes.store(bytes, Ordering::Relaxed);
    }

    pub(super) fn spare_bytes(&self) -> u64 {
        self.spare_bytes.load(Ordering::Relaxed)
    }

    /// Handles a notification from another node. Invalid input is ignored.
    pub(super) fn on_report(&self, node: NodeId, word: &[u8], now: u64) {
        let at = match word {
            IS_FULL => now.max(1),
            HAS_ROOM => 0,
            _ => return,
        };
        if let Some(full_at) = self.lock().get_mut(&node) {
            *full_at = at;
            self.reported.notify_one();
        }
    }

    /// Returns the other nodes whose disks are full.
    pub fn full(&self, now: u64) -> Arc<[NodeId]> {
        let is_full = |at: u64| at > 0 && now.saturating_sub(at) < FULL_DISK_REPORT_TICKS;
        let all = self.lock();
        let full = all.iter().filter(|(_, at)| is_full(**at));
        full.map(|(node, _)| *node).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn full_disk_report_expires() {
        let [one, two, three] = [1, 2, 3].map(|number| NodeId::new(number).expect("positive"));
        let rooms = Rooms::new([one, two].into_iter());
        assert!(rooms.full(0).is_empty());
        rooms.on_report(one, IS_FULL, 0);
        rooms.on_report(two, IS_FULL, 7);
        rooms.on_report(three, IS_FULL, 7);
        rooms.on_report(two, b"nonsense", 8);
        assert_eq!(*rooms.full(8), [one, two]);
        assert_eq!(*rooms.full(FULL_DISK_REPORT_TICKS + 1), [two]);
        rooms.on_report(two, HAS_ROOM, 9);
        assert_eq!(*rooms.full(9), [one]);
    }
}
