//! Connects to the known nodes, saves them, and exchanges them with each other node.

use crate::cluster::{Cluster, Rpc};
use crate::data_dir::save_nodes;
use crate::limits::{EPOCH_LENGTH, NODES_EXCHANGE_INTERVAL};
use laminarmq_core::cluster::AddressBook;
use laminarmq_core::features::{Feature, FeatureLevel};
use laminarmq_core::ids::NodeId;
use std::collections::BTreeMap;
use std::path::PathBuf;
use tokio::sync::oneshot;
use tokio::task::{AbortHandle, JoinSet, spawn_blocking};
use tokio::time::{MissedTickBehavior, interval, timeout};

impl Cluster {
    /// Runs one task for each other node, from when it joins until it is removed or this future is dropped.
    pub(in crate::cluster) async fn for_each_node<F>(&self, task: impl Fn(Self, NodeId) -> F)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        let (mut tasks, mut by_node) = (JoinSet::new(), BTreeMap::<NodeId, AbortHandle>::new());
        let mut book = self.nodes.book.subscribe();
        loop {
            let mut removed = std::mem::take(&mut by_node);
            for node in self.others() {
                by_node.insert(
                    node,
                    removed
                        .remove(&node)
                        .unwrap_or_else(|| tasks.spawn(task(self.clone(), node))),
                );
            }
            removed.values().for_each(AbortHandle::abort);
            while tasks.try_join_next().is_some() {}
            book.changed().await.expect("`self` has the sender");
        }
    }

    fn connect_to(&self, book: &AddressBook) {
        let others = book.registry.others(self.me);
        self.directories.add_joined(&book.registry);
        self.epochs.retain(&others);
        self.rooms.set_others(others.iter().copied());
        self.liveness.set_others(others);
        self.peers.set_nodes(
            book.addresses()
                .filter_map(|(node, it)| Some((node, it.parse().ok()?)))
                .collect(),
        );
        self.leaders.notify();
    }
}

/// Runs until the sender of `stop` is dropped, and the nodes are saved.
pub(in crate::cluster) async fn run(
    cluster: Cluster,
    root: PathBuf,
    mut stop: oneshot::Receiver<()>,
) {
    let following = async {
        let (mut changes, mut saved) = (cluster.nodes.book.subscribe(), None);
        loop {
            let book = changes.borrow_and_update().clone();
            if saved.as_ref() != Some(&book) {
                cluster.connect_to(&book);
                let root = root.clone();
                match spawn_blocking(move || save_nodes(&root, &book).map(|()| book)).await {
                    Ok(Ok(book)) => saved = Some(book),
                    Ok(Err(error)) => {
                        tracing::warn!(%error, "cannot save the nodes of the cluster, retrying");
                    }
                    // The runtime is shutting down.
                    Err(_) => return,
                }
            }
            tokio::select! {
                biased;
                _ = timeout(EPOCH_LENGTH, changes.changed()) => {}
                _ = &mut stop => return,
            }
        }
    };
    tokio::select! {
        () = following => {}
        () = cluster.for_each_node(exchange) => {}
    }
}

/// Exchanges the nodes on each new connection, and while the node sends no heartbeats: it may have removed this one.
async fn exchange(cluster: Cluster, node: NodeId) {
    let (mut pace, mut informed) = (interval(NODES_EXCHANGE_INTERVAL), None);
    pace.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        pace.tick().await;
        let connection = cluster.peers.connections_to(node);
        let understands = cluster
            .peers
            .feature_level(node)
            .is_some_and(|it| FeatureLevel(it).has(Feature::Membership));
        // A node that has not started its shards counts no ticks, so it notices no missing heartbeats.
        let is_silent =
            cluster.liveness.ticks() == 0 || cluster.liveness.unreachable_nodes().contains(&node);
        if understands
            && (informed != connection || is_silent)
            && let Ok(response) = cluster
                .call(node, Rpc::Nodes, cluster.nodes.message())
                .await
        {
            cluster.nodes.on_message(node, &response);
            informed = connection;
        }
    }
}
