//! The keys of the nodes. Each node also saves the newest ones that it has seen, and passes them on, because it needs them before
//! it can follow the metadata log.

use crate::ids::NodeId;
use crate::limits::NODES_MAX;
use crate::metadata::registry::Registry;
use crate::metadata::security::SecurityRejection;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;

const FORMER_KEYS_MAX: usize = NODES_MAX;

/// An Ed25519 public key. Its text has 64 hexadecimal digits.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct PublicKey(pub [u8; 32]);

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

impl fmt::Display for PublicKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

impl fmt::Debug for PublicKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl From<PublicKey> for String {
    fn from(key: PublicKey) -> Self {
        key.to_string()
    }
}

impl TryFrom<String> for PublicKey {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        let digit = |digit: &u8| char::from(*digit).to_digit(16);
        let byte = |pair: &[u8]| u8::try_from(digit(&pair[0])? << 4 | digit(pair.get(1)?)?).ok();
        let bytes: Option<Vec<u8>> = text.as_bytes().chunks(2).map(byte).collect();
        let key = bytes.and_then(|it| it.try_into().ok());
        key.map(Self).ok_or("a key has 64 hexadecimal digits")
    }
}
