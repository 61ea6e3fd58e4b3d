//! Finds nodes that cannot be reached at the address that they advertise, because it leads to another node.

use std::collections::BTreeMap;

use laminarmq_client::{Client, Node};
use laminarmq_control::messages::{Description, Registry, Request};
use serde::Serialize;
use tokio::task::JoinSet;

use super::Silent;
use crate::brokers::control;
use crate::moves;

/// An address that stands for several nodes.
#[derive(Debug, PartialEq, Eq, Serialize)]
pub(super) struct SharedAddress {
    address: String,
    nodes: Vec<i32>,
    /// The flag that sets the address.
    setting: &'static str,
}

impl SharedAddress {
    pub(super) fn problem(&self) -> String {
        let Self {
            address, setting, ..
        } = self;
        format!(
            "nodes {} advertise one address, {address}, which reaches only one of them; restart them with {setting} set to an \
             address of their own, or run `laminarmq cluster remove` for one that is gone",
            moves::list(&self.nodes)
        )
    }
}

/// Asks which node is at each advertised address. Different names may lead to the same one.
pub(super) async fn who_responds(
    client: &Client,
    nodes: &[Node],
    silent: &Silent,
) -> BTreeMap<i32, i32> {
    let mut asking = JoinSet::new();
    for node in nodes.iter().filter(|it| !silent.contains_key(&it.id)) {
        let (client, id, address) = (client.clone(), node.id, node.address.clone());
        asking.spawn(async move {
            let response =
                control::call::<Description>(&client, &address, &Request::Describe).await;
            Some((id, response.ok()?.node.get()))
        });
    }
    asking.join_all().await.into_iter().flatten().collect()
}

/// `responders` has the node that responds at the address of each node, where that is known.
pub(super) fn find_shared(
    nodes: &[Node],
    responders: &BTreeMap<i32, i32>,
    registry: Option<&Registry>,
) -> Vec<SharedAddress> {
    let address_of = |id: i32| Some(&nodes.iter().find(|it| it.id == id)?.address);
    let for_clients = nodes.iter().map(|node| {
        let reached = responders.get(&node.id).and_then(|id| address_of(*id));
        (node.id, reached.unwrap_or(&node.address).to_string())
    });
    let registered = registry.into_iter().flat_map(|it| &it.nodes);
    let for_nodes = registered.map(|(id, it)| (id.get(), it.profile.address.clone()));
    let mut shared = group(for_clients, "--advertise");
    // Nodes that have exchanged their addresses share none, and each is still reached in place of the other.
    for (node, reached) in responders.iter().filter(|(node, reached)| node != reached) {
        if shared.iter().all(|it| !it.nodes.contains(node)) {
            shared.extend(address_of(*node).map(|address| SharedAddress {
                address: address.to_string(),
                nodes: vec![*node, *reached],
                setting: "--advertise",
            }));
        }
    }
    shared.extend(group(for_nodes, "--cluster-advertise"));
    shared
}

fn group(
    addresses: impl Iterator<Item = (i32, String)>,
    setting: &'static str,
) -> Vec<SharedAddress> {
    let mut by_address = BTreeMap::<_, Vec<_>>::new();
    for (node, address) in addresses.filter(|(_, it)| !it.is_empty()) {
        let nodes = by_address.entry(address.to_ascii_lowercase()).or_default();
        nodes.push(node);
    }
    let shared = by_address.into_iter().filter(|(_, nodes)| nodes.len() > 1);
    shared
        .map(|(address, nodes)| SharedAddress {
            address,
            nodes,
            setting,
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use laminarmq_client::BrokerAddress;
    use laminarmq_control::messages::NodeId;

    fn shared(addresses: [(&str, u16); 3], responders: &[(i32, i32)]) -> Vec<Vec<i32>> {
        let node = |(id, (host, port)): (i32, (&str, u16))| Node {
            id,
            address: BrokerAddress {
                host: host.to_owned(),
                port,
            },
            rack: None,
        };
        let nodes: Vec<_> = (1..).zip(addresses).map(node).collect();
        let found = find_shared(&nodes, &responders.iter().copied().collect(), None);
        found.into_iter().map(|it| it.nodes).collect()
    }

    #[test]
    fn addresses_are_shared_by_their_text_or_by_the_node_that_responds() {
        let distinct = [("a", 1), ("b", 1), ("a", 2)];
        assert!(shared(distinct, &[(1, 1), (2, 2), (3, 3)]).is_empty());
        assert_eq!(shared([("a", 1), ("b", 1), ("A", 1)], &[]), [[1, 3]]);
        assert_eq!(shared(distinct, &[(1, 1), (2, 1), (3, 3)]), [[1, 2]]);
        assert_eq!(shared(distinct, &[(2, 3), (3, 2)]), [[2, 3]]);
    }

    #[test]
    fn addresses_for_nodes_are_compared_once_they_are_registered() {
        let mut registry = Registry::of_founders((1..=2).filter_map(NodeId::new));
        assert_eq!(find_shared(&[], &BTreeMap::new(), Some(&registry)), []);
        for node in registry.nodes.values_mut() {
            node.profile.address = "a:1".to_owned();
        }
        let found = find_shared(&[], &BTreeMap::new(), Some(&registry));
        assert!(found[0].problem().contains("--cluster-advertise"));
    }
}
