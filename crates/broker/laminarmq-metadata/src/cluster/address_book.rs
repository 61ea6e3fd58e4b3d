//! The nodes that one node knows, and the addresses at which it connects to them.
//!
//! An address comes from `--cluster`, from the registry, or from the node itself when it connects. The source that changed last
//! counts. So nodes may know each other by other addresses than the registered ones, and still follow a node that has moved.

use laminarmq_types::ids::NodeId;
use laminarmq_types::registry::Registry;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Contents of `nodes.json`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AddressBook {
    pub registry: Registry,
    addresses: BTreeMap<NodeId, Address>,
}

/// Each is `HOST:PORT`, or empty if it is unknown.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Address {
    used: String,
    /// In `--cluster`.
    listed: String,
    /// According to the node.
    reported: String,
}

impl AddressBook {
    pub fn of_founders(founders: impl IntoIterator<Item = NodeId>) -> Self {
        Self {
            registry: Registry::of_founders(founders),
            addresses: BTreeMap::new(),
        }
    }

    pub fn addresses(&self) -> impl Iterator<Item = (NodeId, &str)> {
        self.addresses
            .iter()
            .map(|(node, it)| (*node, it.used.as_str()))
    }

    /// Takes an address from `--cluster`.
    pub fn list(&mut self, node: NodeId, address: String) {
        if self.registry.removed.contains(&node) {
            return;
        }
        let known = self.addresses.entry(node).or_default();
        if known.listed != address {
            (known.used, known.listed) = (address.clone(), address);
        }
    }

    /// Takes the address that a node reports. Returns whether it is new.
    pub fn report(&mut self, node: NodeId, address: &str) -> bool {
        if address.is_empty() || !self.registry.nodes.contains_key(&node) {
            return false;
        }
        let known = self.addresses.entry(node).or_default();
        if known.reported == address {
            return false;
        }
        if known.used.is_empty() || !known.reported.is_empty() {
            address.clone_into(&mut known.used);
        }
        address.clone_into(&mut known.reported);
        true
    }

    /// Takes a registry if it is newer. Returns whether it is.
    pub fn learn(&mut self, registry: &Registry) -> bool {
        if registry.revision <= self.registry.revision {
            return false;
        }
        let before = std::mem::replace(&mut self.registry, registry.clone());
        self.addresses
            .retain(|node, _| registry.nodes.contains_key(node));
        for (node, info) in &registry.nodes {
            if before
                .nodes
                .get(node)
                .is_none_or(|it| it.profile.address != info.profile.address)
            {
                self.report(*node, &info.profile.address);
            }
        }
        true
    }
}
