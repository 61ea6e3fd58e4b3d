//! Reports the groups that this node leads. Nodes without a replica of a partition cannot learn its leader in another way.

use super::{Next, Recipient, Report, Scope, change_of, to_each_node};
use crate::base::routing::Router;
use crate::cluster::{Cluster, Rpc, encode_leaders};
use crate::limits::{LEADER_UPDATE_FULL_INTERVAL, LEADER_UPDATE_RETRY};
use laminarmq_replica::{GroupId, Term};
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::sync::watch;

pub async fn report(cluster: Cluster, router: Arc<Router>) {
    to_each_node(&cluster, |to| Leaders {
        to,
        router: Arc::clone(&router),
        changes: cluster.leaders.changes(),
        sent: BTreeMap::new(),
    })
    .await;
}

struct Leaders {
    to: Recipient,
    router: Arc<Router>,
    changes: watch::Receiver<u64>,
    /// The terms that the node has received.
    sent: BTreeMap<GroupId, Term>,
}

impl Report for Leaders {
    async fn send(&mut self, scope: Scope) -> Next {
        self.changes.mark_unchanged();
        if scope == Scope::All {
            self.sent.clear();
        }
        let led = self.router.status().into_iter().filter(|(_, it)| it.leads);
        let update: Vec<_> = led
            .map(|(group, status)| (group, status.epoch))
            .filter(|(group, term)| self.sent.get(group) != Some(term))
            .collect();
        if !update.is_empty()
            && !self
                .to
                .update(Rpc::LeaderUpdate, encode_leaders(&update))
                .await
        {
            self.sent.clear();
            return Next::Within(LEADER_UPDATE_RETRY);
        }
        self.sent.extend(update);
        Next::Within(LEADER_UPDATE_FULL_INTERVAL)
    }

    async fn changed(&mut self) {
        change_of(&mut self.changes).await;
    }
}
