//! The data directory ids of the nodes, as far as this node knows them, and the response to a node that sends its own.

use crate::Replacement;
use bytes::Bytes;
use laminarmq_types::ids::NodeId;
use laminarmq_types::registry::{NodeCommand, Registry};
use std::collections::BTreeMap;
use std::sync::{PoisonError, RwLock};

/// Maximum length of a data directory id, in bytes.
const NAME_BYTES_MAX: usize = 64;

/// The receiver knows no data directory of the sender.
const NONE_KNOWN: u8 = 0;
/// The receiver knows the sender's current data directory.
const SAME: u8 = 1;
/// The receiver knows a different data directory of the sender.
const OTHER: u8 = 2;

/// The data directory ids that this node knows.
#[derive(Debug)]
pub struct DirectoryIds {
    /// Id of this node's data directory.
    own: RwLock<String>,
    /// Whether its file system ignores case.
    pub ignores_case: bool,
    /// The ids of the other nodes; empty until they are persisted.
    known: RwLock<BTreeMap<i32, String>>,
    /// The directories that replaced lost ones, as far as this node has applied the metadata log.
    replaced: RwLock<BTreeMap<u32, Replacement>>,
}

impl DirectoryIds {
    #[must_use]
    pub fn with_ignores_case(self, ignores_case: bool) -> Self {
        Self {
            ignores_case,
            ..self
        }
    }

    pub fn own(&self) -> String {
        let own = self.own.read().unwrap_or_else(PoisonError::into_inner);
        own.clone()
    }

    pub fn set_own(&self, own: String) {
        *self.own.write().unwrap_or_else(PoisonError::into_inner) = own;
    }

    pub fn set_known(&self, known: BTreeMap<i32, String>) {
        self.known
            .write()
            .unwrap_or_else(PoisonError::into_inner)
            .extend(known);
    }

    /// Adds the directories with which nodes have joined.
    pub fn add_joined(&self, registry: &Registry) {
        let mut known = self.known.write().unwrap_or_else(PoisonError::into_inner);
        for (node, info) in registry
            .nodes
            .iter()
            .filter(|(_, it)| !it.directory.is_empty())
        {
            known
                .entry(node.get())
                .or_insert_with(|| info.directory.clone());
        }
    }

    /// Returns the command that creates the registry of the metadata from the `local` one.
    pub fn found(&self, me: NodeId, local: &Registry) -> NodeCommand {
        let known = self.known.read().unwrap_or_else(PoisonError::into_inner);
        let others = local
            .founders
            .iter()
            .map(|node| (*node, known.get(&node.get()).cloned().unwrap_or_default()));
        NodeCommand::Found(others.chain([(me, self.own())]).collect())
    }

    pub fn of(own: &str, known: BTreeMap<i32, String>) -> Self {
        Self {
            own: RwLock::new(own.to_owned()),
            ignores_case: false,
            known: RwLock::new(known),
            replaced: RwLock::default(),
        }
    }

    /// Sets the replaced directories that are registered in the metadata group.
    pub fn set_replaced(&self, replaced: BTreeMap<u32, Replacement>) {
        *self
            .replaced
            .write()
            .unwrap_or_else(PoisonError::into_inner) = replaced;
    }

    /// Whether this is the current data directory of a node, as far as it is known.
    pub fn is_registered(&self, node: NodeId, directory: &str) -> bool {
        let known = self.known.read().unwrap_or_else(PoisonError::into_inner);
        let replaced = self.replaced.read().unwrap_or_else(PoisonError::into_inner);
        let now = replaced.get(&node.get().unsigned_abs());
        let current = now.map(|now| &now.directory);
        current
            .or_else(|| known.get(&node.get()))
            .map(String::as_str)
            == Some(directory)
    }

    /// Encodes the response to a node that sent its data directory id: `u8` whether it matches the known one,
    /// `u32` the latest known incarnation of the node, and this node's data directory id.
    pub fn answer(&self, from: NodeId, name: &[u8]) -> Bytes {
        let known = self.known.read().unwrap_or_else(PoisonError::into_inner);
        let replaced = self.replaced.read().unwrap_or_else(PoisonError::into_inner);
        let now = replaced.get(&from.get().unsigned_abs());
        let present = now.map(|now| &now.directory);
        let verdict = match present.or_else(|| known.get(&from.get())) {
            None => NONE_KNOWN,
            Some(known) if known.as_bytes() == name => SAME,
            Some(_) => OTHER,
        };
        let incarnation = now.map_or(0, |now| now.incarnation);
        let mut answer = vec![verdict];
        answer.extend_from_slice(&incarnation.to_le_bytes());
        answer.extend_from_slice(self.own().as_bytes());
        answer.into()
    }
}

/// Response of another node about data directories.
#[derive(Debug, PartialEq, Eq)]
pub struct DirectoryReply {
    /// The data directory id of the responding node.
    pub name: String,
    /// It knows a different data directory of this node.
    pub knows_other: bool,
    /// The latest incarnation of this node that it knows.
    pub incarnation: u32,
}

/// Decodes a response. `None`: invalid input.
pub fn read_answer(bytes: &[u8]) -> Option<DirectoryReply> {
    let (verdict, rest) = bytes.split_first()?;
    let (incarnation, name) = rest.split_first_chunk::<4>()?;
    if name.is_empty() || name.len() > NAME_BYTES_MAX {
        return None;
    }
    Some(DirectoryReply {
        name: String::from_utf8(name.to_vec()).ok()?,
        knows_other: match *verdict {
            NONE_KNOWN | SAME => false,
            OTHER => true,
            _ => return None,
        },
        incarnation: u32::from_le_bytes(*incarnation),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn node_with_different_directory_is_detected() {
        let node = |number| NodeId::new(number).expect("positive");
        let directories = DirectoryIds::of("mine", BTreeMap::from([(2, "theirs".to_owned())]));
        let received = |knows_other, incarnation| {
            Some(DirectoryReply {
                name: "mine".to_owned(),
                knows_other,
                incarnation,
            })
        };
        let ask = |number, name: &[u8]| read_answer(&directories.answer(node(number), name));
        assert_eq!(ask(2, b"theirs"), received(false, 0));
        assert_eq!(ask(2, b"another"), received(true, 0));
        assert_eq!(
            ask(3, b"whatever"),
            received(false, 0),
            "nothing is known of it"
        );

        let now = Replacement {
            incarnation: 4,
            directory: "another".to_owned(),
        };
        directories.set_replaced(BTreeMap::from([(2, now)]));
        assert_eq!(ask(2, b"another"), received(false, 4));
        assert_eq!(
            ask(2, b"theirs"),
            received(true, 4),
            "what it had is no more its own"
        );
        for wrong in [
            &b""[..],
            b"\0",
            b"\0\0\0\0\0",
            b"\x07\0\0\0\0name",
            b"\0\0\0\0\0\xff",
        ] {
            assert_eq!(read_answer(wrong), None);
        }
    }
}
