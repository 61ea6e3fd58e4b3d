//! Finds nodes that cannot be reached at the address that they advertise, because it leads to another node.

use std::collections::BTreeMap;

use serde::Serialize;

use laminarmq_control::messages::Registry;

use super::{Observation, join};

/// An address that stands for several nodes.
#[derive(Debug, PartialEq, Eq, Serialize)]
pub struct SharedAddress {
    address: String,
    nodes: Vec<i32>,
    /// The flag that sets the address.
    setting: &'static str,
}

impl SharedAddress {
    pub fn problem(&self) -> String {
        let Self {
            address, setting, ..
        } = self;
        format!(
            "nodes {} advertise one address, {address}, which reaches only one of them; restart them with {setting} set to an \
             address of their own, or run `laminarmq cluster remove` for one that is gone",
            join(&self.nodes, ",")
        )
    }
}

impl Observation {
    pub fn shared_addresses(&self) -> Vec<SharedAddress> {
        let registry = self.members.as_ref().map(|members| &members.registry);
        find_shared(&self.nodes, &self.responders, registry)
    }
}

/// `responders` has the node that responds at the address of each node, where that is known.
fn find_shared(
    nodes: &BTreeMap<i32, String>,
    responders: &BTreeMap<i32, i32>,
    registry: Option<&Registry>,
) -> Vec<SharedAddress> {
    let address_of = |id: i32| nodes.get(&id);
    let for_clients = nodes.iter().map(|(node, address)| {
        let reached = responders.get(node).and_then(|id| address_of(*id));
        (*node, reached.unwrap_or(address).clone())
    });
    let registered = registry.into_iter().flat_map(|it| &it.nodes);
    let for_nodes = registered.map(|(id, it)| (id.get(), it.profile.address.clone()));
    let mut shared = group(for_clients, "--advertise");
    // Nodes that have exchanged their addresses share none, and each is still reached in place of the other.
    for (node, reached) in responders.iter().filter(|(node, reached)| node != reached) {
        if shared.iter().all(|it| !it.nodes.contains(node)) {
            shared.extend(address_of(*node).map(|address| SharedAddress {
                address: address.clone(),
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
    let mut by_address = BTreeMap::<_, SharedAddress>::new();
    for (node, address) in addresses.filter(|(_, it)| !it.is_empty()) {
        let address = address.to_ascii_lowercase();
        // A node that observes does not try the addresses for clients, so only this shows it that the two reach one node.
        let key = match address.strip_prefix("localhost:") {
            Some(port) => format!("127.0.0.1:{port}"),
            None => address.clone(),
        };
        let shared = by_address.entry(key).or_insert_with(|| SharedAddress {
            address,
            nodes: Vec::new(),
            setting,
        });
        shared.nodes.push(node);
    }
    let all = by_address.into_values();
    all.filter(|shared| shared.nodes.len() > 1).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use laminarmq_control::messages::NodeId;

    fn shared(addresses: [(&str, u16); 3], responders: &[(i32, i32)]) -> Vec<Vec<i32>> {
        let node = |(id, (host, port)): (i32, (&str, u16))| (id, format!("{host}:{port}"));
        let nodes = (1..).zip(addresses).map(node).collect();
        let found = find_shared(&nodes, &responders.iter().copied().collect(), None);
        found.into_iter().map(|it| it.nodes).collect()
    }

    #[test]
    fn addresses_are_shared_by_their_text_or_by_the_node_that_responds() {
        let distinct = [("a", 1), ("b", 1), ("a", 2)];
        assert!(shared(distinct, &[(1, 1), (2, 2), (3, 3)]).is_empty());
        assert_eq!(shared([("a", 1), ("b", 1), ("A", 1)], &[]), [[1, 3]]);
        assert_eq!(
            shared([("localhost", 1), ("127.0.0.1", 1), ("localhost", 2)], &[]),
            [[1, 2]]
        );
        assert_eq!(shared(distinct, &[(1, 1), (2, 1), (3, 3)]), [[1, 2]]);
        assert_eq!(shared(distinct, &[(2, 3), (3, 2)]), [[2, 3]]);
    }

    #[test]
    fn addresses_for_nodes_are_compared_once_they_are_registered() {
        let mut registry = Registry::of_founders((1..=2).filter_map(NodeId::new));
        assert_eq!(
            find_shared(&BTreeMap::new(), &BTreeMap::new(), Some(&registry)),
            []
        );
        for node in registry.nodes.values_mut() {
            node.profile.address = "a:1".to_owned();
        }
        let found = find_shared(&BTreeMap::new(), &BTreeMap::new(), Some(&registry));
        assert!(found[0].problem().contains("--cluster-advertise"));
    }
}
