//! The keys of the nodes. Each node also saves the newest ones that it has seen, and passes them on, because it needs them before
//! it can follow the metadata log.

use crate::security::SecurityRejection;
use laminarmq_types::access::PublicKey;
use laminarmq_types::ids::NodeId;
use laminarmq_types::limits::NODES_MAX;
use laminarmq_types::registry::Registry;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

const FORMER_KEYS_MAX: usize = NODES_MAX;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyBook {
    /// Number of changes.
    pub revision: u64,
    /// Whether all nodes have had keys at some time. Nodes then accept only TLS with these keys.
    pub is_required: bool,
    pub keys: BTreeMap<NodeId, PublicKey>,
    /// The latest keys that were deleted, oldest first. They give no right: their owners learn why they are rejected.
    pub former: Vec<(PublicKey, FormerKey)>,
}

/// Why a key was deleted. The numbers are those of checkpoints.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum FormerKey {
    Replaced = 0,
    Removed = 1,
}

impl KeyBook {
    /// Checks a book from a file or another node.
    pub fn is_valid(&self) -> bool {
        self.keys.len() <= NODES_MAX && self.former.len() <= FORMER_KEYS_MAX
    }

    pub fn node_of(&self, key: &PublicKey) -> Option<NodeId> {
        let mut keys = self.keys.iter();
        keys.find(|(_, it)| *it == key).map(|(node, _)| *node)
    }

    pub fn fate_of(&self, key: &PublicKey) -> Option<FormerKey> {
        let mut former = self.former.iter();
        former.find(|(it, _)| it == key).map(|(_, fate)| *fate)
    }

    /// The nodes that have no key.
    pub fn missing(&self, registry: &Registry) -> Vec<NodeId> {
        let nodes = registry.nodes.keys().copied();
        nodes.filter(|it| !self.keys.contains_key(it)).collect()
    }

    pub(super) fn register(
        &mut self,
        node: NodeId,
        key: PublicKey,
    ) -> Result<(), SecurityRejection> {
        let owner = self.node_of(&key);
        if owner == Some(node) {
            return Ok(());
        }
        if owner.is_some() || self.fate_of(&key) == Some(FormerKey::Removed) {
            return Err(SecurityRejection::Conflict(
                "the key is that of another node",
            ));
        }
        self.former.retain(|(it, _)| *it != key);
        if let Some(before) = self.keys.insert(node, key) {
            self.remember(before, FormerKey::Replaced);
        }
        self.revision += 1;
        Ok(())
    }

    pub(super) fn remove(&mut self, node: NodeId) {
        if let Some(key) = self.keys.remove(&node) {
            self.remember(key, FormerKey::Removed);
            self.revision += 1;
        }
    }

    fn remember(&mut self, key: PublicKey, fate: FormerKey) {
        if self.former.len() >= FORMER_KEYS_MAX {
            self.former.remove(0);
        }
        self.former.push((key, fate));
    }
}
