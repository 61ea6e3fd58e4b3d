//! Finds nodes whose addresses have changed while this one was not connected to them.
//!
//! A node reports its address on each connection, so one connection in either direction is enough. If both nodes have moved, there
//! is none, and the metadata cannot help: it has no quorum if all have moved. So a node that misses another one asks its contacts,
//! and the nodes that it has reached, which addresses were reported to them. The handshake verifies every address.

use crate::cluster::control::{Location, Request};
use crate::cluster::trust::Trust;
use crate::cluster::{BootstrapError, Cluster};
use crate::config::HostPort;
use crate::limits::{JOIN_RETRY_WAIT, PEER_ADDRESSES_MAX, PEER_CONNECT_WAIT_MAX};
use crate::net::resolve;
use laminarmq_types::ids::NodeId;
use laminarmq_types::registry::is_node_text;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::{MissedTickBehavior, interval, timeout};

/// The nodes that `--join` names.
#[derive(Debug, Clone)]
pub struct Contacts(pub Vec<HostPort>);

/// The responses of one round, each with the address that was asked for it.
type Responses = Vec<(HostPort, Location)>;

impl Contacts {
    /// Fails if the contacts that respond at once all belong to other clusters. Next to one of this cluster, such a contact is
    /// no mistake: the address of a former node may have been reused.
    pub async fn check_cluster(&self, own: &str, trust: &Arc<Trust>) -> Result<(), BootstrapError> {
        let responses = ask_all(trust, self.0.clone(), JOIN_RETRY_WAIT).await;
        let Some(mistake) = other_cluster(&responses, own) else {
            return Ok(());
        };
        let reason = format!(
            "{mistake}; correct --join, or start with an empty data directory to add this machine to that cluster"
        );
        Err(BootstrapError::Join { reason })
    }
}

/// Returns the error if there are responses, and none is from the cluster `own`.
fn other_cluster(responses: &Responses, own: &str) -> Option<String> {
    if responses.iter().any(|(_, it)| it.cluster_id == own) {
        return None;
    }
    let (address, location) = responses.first()?;
    Some(format!(
        "{address} belongs to cluster {}, but this data directory to cluster {own}",
        location.cluster_id.escape_debug()
    ))
}

async fn ask(trust: Arc<Trust>, address: HostPort) -> Option<Location> {
    let located = trust.call::<Location>(&address, &Request::Locate).await;
    located.ok().map(|(location, _)| location)
}

/// Asks each address of a name: it may stand for all nodes, including this one.
async fn ask_name(trust: Arc<Trust>, name: HostPort, wait: Duration) -> Responses {
    let Ok(Ok(found)) = timeout(wait, resolve(name.host.clone(), name.port)).await else {
        return Vec::new();
    };
    let mut asking = JoinSet::new();
    for address in found.into_iter().take(PEER_ADDRESSES_MAX) {
        let host = address.ip().to_string();
        let port = address.port();
        asking.spawn(timeout(
            wait,
            ask(Arc::clone(&trust), HostPort { host, port }),
        ));
    }
    let locations = asking.join_all().await.into_iter().flatten().flatten();
    locations.map(|it| (name.clone(), it)).collect()
}

async fn ask_all(trust: &Arc<Trust>, names: Vec<HostPort>, wait: Duration) -> Responses {
    let asking: JoinSet<_> = names
        .into_iter()
        .map(|it| ask_name(Arc::clone(trust), it, wait))
        .collect();
    asking.join_all().await.into_iter().flatten().collect()
}

impl Cluster {
    fn missing_nodes(&self) -> BTreeSet<NodeId> {
        let is_missing = |node: &NodeId| !self.peers.is_connected(*node);
        self.others().filter(is_missing).collect()
    }

    /// One of the connected nodes, another one in each round: asking all would take a connection per pair of nodes.
    fn informant(&self, round: usize) -> Option<HostPort> {
        let mut addresses = self.nodes.location().addresses;
        addresses.retain(|node, _| self.peers.is_connected(*node));
        let at = round.checked_rem(addresses.len())?;
        addresses.values().nth(at)?.parse().ok()
    }

    fn learn_addresses(&self, location: &Location) {
        for node in self.missing_nodes() {
            let valid = |it: &&String| is_node_text(it) && it.parse::<HostPort>().is_ok();
            let Some(address) = location.addresses.get(&node).filter(valid) else {
                continue;
            };
            let book = &self.nodes.book;
            if book.send_if_modified(|book| book.report(node, address)) {
                tracing::info!(%node, address, "found another address of the node");
            }
        }
    }
}

/// Searches while any node is not connected.
pub(crate) async fn run(cluster: Cluster, contacts: Contacts) {
    let own = cluster.nodes.location().cluster_id;
    let mut pace = interval(JOIN_RETRY_WAIT);
    let mut logged = None;
    pace.set_missed_tick_behavior(MissedTickBehavior::Delay);
    // The first tick is at once, before the saved addresses have been tried.
    pace.tick().await;
    for round in 0..usize::MAX {
        pace.tick().await;
        if cluster.missing_nodes().is_empty() {
            continue;
        }
        let mut responses =
            ask_all(&cluster.trust, contacts.0.clone(), PEER_CONNECT_WAIT_MAX).await;
        let mistake = other_cluster(&responses, &own);
        if let Some(reason) = mistake.as_ref().filter(|_| mistake != logged) {
            tracing::error!(
                reason,
                "--join names a node of another cluster, continuing without it; keep this data directory, and run `laminarmq \
                 cluster health` at that node, which may have lost its own; otherwise correct --join"
            );
        }
        logged = mistake;
        if let Some(informant) = cluster.informant(round) {
            responses.extend(
                ask_name(Arc::clone(&cluster.trust), informant, PEER_CONNECT_WAIT_MAX).await,
            );
        }
        for (_, location) in responses.iter().filter(|(_, it)| it.cluster_id == own) {
            cluster.learn_addresses(location);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeMap;

    fn response(address: &str, cluster_id: &str) -> (HostPort, Location) {
        let location = Location {
            cluster_id: cluster_id.to_owned(),
            addresses: BTreeMap::new(),
        };
        (address.parse().unwrap(), location)
    }

    #[test]
    fn contacts_are_wrong_only_if_none_is_of_the_own_cluster() {
        let mut responses = Responses::new();
        assert_eq!(other_cluster(&responses, "own"), None);
        responses.push(response("a:1", "other"));
        let error = other_cluster(&responses, "own").unwrap();
        assert!(error.starts_with("a:1 belongs to cluster other"), "{error}");
        responses.push(response("b:1", "own"));
        assert_eq!(other_cluster(&responses, "own"), None);
    }
}
