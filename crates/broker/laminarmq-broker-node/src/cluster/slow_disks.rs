//! Tracks the nodes whose disks hang, or have hung a short time ago.
//!
//! Such a node reports each change to the others, and repeats that until its disk works. Otherwise nothing is sent.

use crate::limits::SLOW_DISK_REPORT_TICKS;
use bytes::Bytes;
use laminarmq_metadata::cluster::DiskState;
use laminarmq_types::ids::NodeId;
use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard};
use tokio::sync::watch;

/// The last known state of the nodes' disks.
#[derive(Debug, Default)]
pub struct SlowDisks {
    /// The last report of other nodes, with its tick. Only nodes of the registry get this far.
    reports: Mutex<BTreeMap<NodeId, (DiskState, u64)>>,
    pub(super) own: watch::Sender<DiskState>,
}

pub(super) fn encode(state: DiskState) -> Bytes {
    Bytes::from_static(match state {
        DiskState::Working => &[0],
        DiskState::Hung => &[1],
        DiskState::Recovering => &[2],
    })
}

impl SlowDisks {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<NodeId, (DiskState, u64)>> {
        self.reports.lock().expect("no holder panics")
    }

    pub fn set_own(&self, state: DiskState) {
        self.own
            .send_if_modified(|own| std::mem::replace(own, state) != state);
    }

    pub(super) fn is_own_slow(&self) -> bool {
        *self.own.borrow() != DiskState::Working
    }

    pub fn is_own_hung(&self) -> bool {
        *self.own.borrow() == DiskState::Hung
    }

    /// Resolves once the disk of this node hangs.
    pub async fn own_hangs(&self) {
        let mut own = self.own.subscribe();
        let hung = own.wait_for(|it| *it == DiskState::Hung).await;
        drop(hung.expect("the sender is borrowed"));
    }

    /// Handles a report from another node. Invalid input is ignored.
    pub(super) fn on_report(&self, node: NodeId, bytes: &[u8], now: u64) {
        let all = [DiskState::Working, DiskState::Hung, DiskState::Recovering];
        if let Some(state) = all.into_iter().find(|it| encode(*it) == bytes) {
            self.lock().insert(node, (state, now));
        }
    }

    /// Returns the other nodes whose disks this one treats as slow.
    pub(super) fn others(&self, now: u64) -> Vec<NodeId> {
        let own = *self.own.borrow();
        let mut reports = self.lock();
        reports.retain(|_, (state, at)| {
            *state != DiskState::Working && now.saturating_sub(*at) < SLOW_DISK_REPORT_TICKS
        });
        let avoided = reports.iter().filter(|(_, (state, _))| own.avoids(*state));
        avoided.map(|(node, _)| *node).collect()
    }

    pub(super) fn is_hung(&self, node: NodeId) -> bool {
        matches!(self.lock().get(&node), Some((DiskState::Hung, _)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn report_is_withdrawn_or_expires() {
        let [one, two] = [1, 2].map(|number| NodeId::new(number).expect("positive"));
        let disks = SlowDisks::default();
        disks.on_report(one, &encode(DiskState::Hung), 0);
        disks.on_report(two, &encode(DiskState::Recovering), 7);
        disks.on_report(two, b"nonsense", 8);
        assert_eq!(disks.others(8), [one, two]);
        assert!(disks.is_hung(one) && !disks.is_hung(two));
        disks.set_own(DiskState::Hung);
        assert_eq!(disks.others(8), [one]);
        disks.set_own(DiskState::Working);
        assert_eq!(disks.others(SLOW_DISK_REPORT_TICKS), [two]);
        disks.on_report(two, &encode(DiskState::Working), 9);
        assert_eq!(disks.others(9), []);
    }
}
