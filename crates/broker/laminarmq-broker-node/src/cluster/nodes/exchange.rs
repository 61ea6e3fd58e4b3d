//! Connects to the known nodes, saves them, and exchanges them with each other node.

use crate::base::supervisor::blocking;
use crate::cluster::reports::{Next, Recipient, Report, Scope, to_each_node};
use crate::cluster::{Cluster, Rpc};
use crate::disk::data_dir::save_nodes;
use crate::limits::{EPOCH_LENGTH, NODES_EXCHANGE_INTERVAL};
use crate::net::Gate;
use laminarmq_metadata::cluster::AddressBook;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use tokio::sync::watch;
use tokio::time::timeout;

impl Cluster {
    fn connect_to(&self, book: &AddressBook, gate: &Gate) {
        let others = book.registry.others(self.me);
        self.directories.add_joined(&book.registry);
        self.epochs.retain(&others);
        self.rooms.set_others(others.iter().copied());
        self.liveness.set_others(others);
        let addresses: BTreeMap<_, _> = book
            .addresses()
            .filter_map(|(node, address)| Some((node, address.parse().ok()?)))
            .collect();
        gate.set_registered(addresses.values());
        self.peers.set_nodes(addresses);
    }
}

/// Runs until `stopping`, and until the nodes are saved.
pub(in crate::cluster) async fn run(
    cluster: Cluster,
    gate: Arc<Gate>,
    root: PathBuf,
    mut stopping: watch::Receiver<bool>,
) {
    let following = async {
        let mut changes = cluster.nodes.changes();
        let mut saved = None;
        loop {
            let book = changes.borrow_and_update().clone();
            if saved.as_ref() != Some(&book) {
                cluster.connect_to(&book, &gate);
                let root = root.clone();
                let me = cluster.me;
                match blocking(move || save_nodes(&root, me, &book).map(|()| book)).await {
                    Some(Ok(book)) => saved = Some(book),
                    Some(Err(error)) => {
                        tracing::warn!(%error, "cannot save the nodes of the cluster, retrying");
                    }
                    // The runtime is shutting down.
                    None => return,
                }
            }
            tokio::select! {
                biased;
                _ = timeout(EPOCH_LENGTH, changes.changed()) => {}
                _ = stopping.wait_for(|stop| *stop) => return,
            }
        }
    };
    tokio::select! {
        () = following => {}
        () = to_each_node(&cluster, |to| Exchange { to, informed: None }) => {}
    }
}

/// Exchanges the nodes on each new connection, after a change of the keys, and while the node sends no heartbeats: it may have removed this one.
struct Exchange {
    to: Recipient,
    /// The number of the connection on which the nodes were last exchanged, and the revision of the keys then.
    informed: Option<(u64, u64)>,
}

impl Report for Exchange {
    async fn send(&mut self, _: Scope) -> Next {
        let Recipient { cluster, node } = &self.to;
        let keys = cluster.trust.with(|it| it.book.revision);
        let connection = cluster.peers.connections_to(*node).map(|it| (it, keys));
        // A node that has not started its shards counts no ticks, so it notices no missing heartbeats.
        let is_silent =
            cluster.liveness.ticks() == 0 || cluster.liveness.unreachable_nodes().contains(node);
        if self.to.is_connected()
            && (self.informed != connection || is_silent)
            && let Ok(response) = cluster
                .call(*node, Rpc::Nodes, cluster.nodes.message(*node))
                .await
        {
            cluster.nodes.on_message(*node, &response);
            self.informed = connection;
        }
        Next::Within(NODES_EXCHANGE_INTERVAL)
    }
}
