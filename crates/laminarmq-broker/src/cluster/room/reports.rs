//! Tells the other nodes whether the disk of this one is full.

use super::{HAS_ROOM, IS_FULL};
use crate::cluster::{Cluster, Rpc};
use crate::limits::FULL_DISK_REPORT_INTERVAL;
use bytes::Bytes;
use tokio::sync::watch;
use tokio::time::timeout;

/// Notifies the other nodes of the state of this node's disk, until the broker stops.
pub(crate) async fn run(cluster: &Cluster, mut stopping: watch::Receiver<bool>) {
    let telling = async {
        let mut own = cluster.rooms.own.subscribe();
        loop {
            let is_full = *own.borrow_and_update();
            let news = if is_full {
                timeout(FULL_DISK_REPORT_INTERVAL, own.changed()).await.ok()
            } else {
                Some(own.changed().await)
            };
            if matches!(news, Some(Err(_))) {
                return;
            }
            let word = if *own.borrow() { IS_FULL } else { HAS_ROOM };
            for node in cluster.others() {
                let cluster = cluster.clone();
                // A node that does not respond must not delay the others. It receives the next notification, or its entry
                // for this node expires.
                tokio::spawn(async move {
                    let _ = cluster
                        .call(node, Rpc::Room, Bytes::from_static(word))
                        .await;
                });
            }
        }
    };
    tokio::select! {
        () = telling => {}
        _ = stopping.wait_for(|stop| *stop) => {}
    }
}
