//! Exchanges the addresses for clients with each other node once.

use super::{Next, Recipient, Report, Scope, to_each_node};
use crate::cluster::{Cluster, Rpc};
use crate::limits::LEADER_UPDATE_RETRY;

pub async fn report(cluster: Cluster) {
    to_each_node(&cluster, Exchange).await;
}

struct Exchange(Recipient);

impl Report for Exchange {
    async fn send(&mut self, _: Scope) -> Next {
        let Recipient { cluster, node } = &self.0;
        let own = cluster.client_addresses.own.clone();
        if self.0.is_connected()
            && let Ok(response) = cluster.call(*node, Rpc::ClientAddresses, own).await
        {
            cluster.client_addresses.learn(*node, &response);
            return Next::AtChange;
        }
        Next::Within(LEADER_UPDATE_RETRY)
    }
}
