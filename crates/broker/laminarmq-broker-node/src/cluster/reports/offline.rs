//! Tells the other nodes about the offline replicas of this one.

use super::{Next, Recipient, Report, Scope, change_of, to_each_node};
use crate::cluster::offline::OfflineGroups;
use crate::cluster::{Cluster, Rpc};
use crate::limits::{LEADER_UPDATE_FULL_INTERVAL, LEADER_UPDATE_RETRY};
use tokio::sync::watch;

pub async fn report(cluster: Cluster) {
    let own = &cluster.leaders.offline.own;
    to_each_node(&cluster, |to| OwnReplicas {
        to,
        groups: own.subscribe(),
    })
    .await;
}

struct OwnReplicas {
    to: Recipient,
    groups: watch::Receiver<Option<OfflineGroups>>,
}

impl Report for OwnReplicas {
    async fn send(&mut self, _: Scope) -> Next {
        let Some(groups) = self.groups.borrow_and_update().clone() else {
            return Next::AtChange;
        };
        if !self.to.is_connected() || !self.to.update(Rpc::OfflineReplicas, groups.encode()).await {
            Next::Within(LEADER_UPDATE_RETRY)
        } else if groups.len() == 0 {
            Next::AtChange
        } else {
            Next::Within(LEADER_UPDATE_FULL_INTERVAL)
        }
    }

    async fn changed(&mut self) {
        change_of(&mut self.groups).await;
    }
}
