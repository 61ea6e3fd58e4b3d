//! Tells the other nodes whether the disk of this one is slow.

use super::{Next, Recipient, Report, Scope, change_of, to_each_node};
use crate::cluster::slow_disks::encode;
use crate::cluster::{Cluster, Rpc};
use crate::limits::SLOW_DISK_REPORT_INTERVAL;
use laminarmq_metadata::cluster::DiskState;
use tokio::sync::watch;

pub async fn report(cluster: Cluster) {
    to_each_node(&cluster, |to| OwnDisk {
        to,
        state: cluster.slow_disks.own.subscribe(),
        was_slow: false,
    })
    .await;
}

struct OwnDisk {
    to: Recipient,
    state: watch::Receiver<DiskState>,
    /// The state at the last send.
    was_slow: bool,
}

impl Report for OwnDisk {
    async fn send(&mut self, _: Scope) -> Next {
        let state = *self.state.borrow_and_update();
        let is_slow = state != DiskState::Working;
        let was_slow = std::mem::replace(&mut self.was_slow, is_slow);
        if (was_slow || is_slow) && self.to.is_connected() {
            // If this is lost, the node receives the next report, or its entry for this node expires.
            self.to.update(Rpc::SlowDisk, encode(state)).await;
        }
        if is_slow {
            Next::Within(SLOW_DISK_REPORT_INTERVAL)
        } else {
            Next::AtChange
        }
    }

    async fn changed(&mut self) {
        change_of(&mut self.state).await;
    }
}
