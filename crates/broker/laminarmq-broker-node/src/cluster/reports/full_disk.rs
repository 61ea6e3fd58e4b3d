//! Tells the other nodes whether the disk of this one is full.

use super::{Next, Recipient, Report, Scope, change_of, to_each_node};
use crate::cluster::room::{HAS_ROOM, IS_FULL};
use crate::cluster::{Cluster, Rpc};
use crate::limits::FULL_DISK_REPORT_INTERVAL;
use bytes::Bytes;
use tokio::sync::watch;

pub async fn report(cluster: Cluster) {
    to_each_node(&cluster, |to| OwnDisk {
        to,
        is_full: cluster.rooms.own.subscribe(),
        was_full: false,
    })
    .await;
}

struct OwnDisk {
    to: Recipient,
    is_full: watch::Receiver<bool>,
    /// The state at the last send.
    was_full: bool,
}

impl Report for OwnDisk {
    async fn send(&mut self, _: Scope) -> Next {
        let is_full = *self.is_full.borrow_and_update();
        if std::mem::replace(&mut self.was_full, is_full) || is_full {
            let word = if is_full { IS_FULL } else { HAS_ROOM };
            // If this is lost, the node receives the next report, or its entry for this node expires.
            self.to.update(Rpc::Room, Bytes::from_static(word)).await;
        }
        if is_full {
            Next::Within(FULL_DISK_REPORT_INTERVAL)
        } else {
            Next::AtChange
        }
    }

    async fn changed(&mut self) {
        change_of(&mut self.is_full).await;
    }
}
