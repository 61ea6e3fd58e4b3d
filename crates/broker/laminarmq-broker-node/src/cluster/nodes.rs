//! The nodes that this one knows. They come from the metadata log, and from the other nodes: a node that was down may know none
//! of the present voters.

mod exchange;
mod search;

use super::control::Location;
use super::trust::Trust;
use crate::config::HostPort;
use bytes::Bytes;
pub(super) use exchange::run;
use laminarmq_metadata::KeyBook;
use laminarmq_metadata::cluster::AddressBook;
use laminarmq_types::ids::NodeId;
use laminarmq_types::registry::{Registry, is_node_text};
pub use search::Contacts;
pub(crate) use search::run as search;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock};
use tokio::sync::watch;

#[derive(Debug)]
pub struct KnownNodes {
    book: watch::Sender<AddressBook>,
    /// It has no saved addresses, because all of them may be outdated.
    location: Mutex<Location>,
    /// The address that this node reports; empty if it has no port for other nodes.
    pub own_address: String,
    me: NodeId,
    trust: Arc<Trust>,
    /// Set if this node is alone, and a node of a larger cluster with the same id has called it.
    contradicted_by: OnceLock<NodeId>,
}

/// Request and response of `Rpc::Nodes`.
#[derive(Serialize, Deserialize)]
struct Message {
    address: String,
    registry: Registry,
    /// Only on authenticated links.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    keys: Option<KeyBook>,
}

impl KnownNodes {
    pub(super) fn new(
        book: AddressBook,
        cluster_id: String,
        me: NodeId,
        own_address: Option<&HostPort>,
        trust: Arc<Trust>,
    ) -> Self {
        Self {
            location: Mutex::new(Location {
                cluster_id,
                addresses: BTreeMap::from_iter(own_address.map(|it| (me, it.to_string()))),
            }),
            book: watch::Sender::new(book),
            own_address: own_address.map(HostPort::to_string).unwrap_or_default(),
            me,
            trust,
            contradicted_by: OnceLock::new(),
        }
    }

    /// Calls `read` with the newest registry, under a lock.
    pub fn with<T>(&self, read: impl FnOnce(&Registry) -> T) -> T {
        read(&self.book.borrow().registry)
    }

    /// The addresses at which this node connects to the nodes.
    pub(super) fn addresses(&self) -> BTreeMap<NodeId, HostPort> {
        let book = self.book.borrow();
        let addresses = book.addresses();
        addresses
            .filter_map(|(node, it)| Some((node, it.parse().ok()?)))
            .collect()
    }

    pub(super) fn changes(&self) -> watch::Receiver<AddressBook> {
        self.book.subscribe()
    }

    pub fn learn(&self, registry: &Registry) {
        self.book.send_if_modified(|book| book.learn(registry));
    }

    pub(super) fn contains(&self, node: NodeId) -> bool {
        self.with(|it| it.nodes.contains_key(&node))
    }

    pub(super) fn was_removed(&self, node: NodeId) -> bool {
        self.with(|it| it.removed.contains(&node))
    }

    pub(super) fn contradicted_by(&self) -> Option<NodeId> {
        self.contradicted_by.get().copied()
    }

    fn lock_location(&self) -> MutexGuard<'_, Location> {
        self.location.lock().expect("no holder panics")
    }

    pub fn location(&self) -> Location {
        self.lock_location().clone()
    }

    pub(super) fn message(&self, to: NodeId) -> Bytes {
        let message = Message {
            address: self.own_address.clone(),
            registry: self.with(Registry::clone),
            keys: self
                .trust
                .with(|trust| trust.secures(self.me, to).then(|| trust.book.clone())),
        };
        serde_json::to_vec(&message)
            .expect("plain fields always serialise")
            .into()
    }

    /// Handles the message of another node. Invalid input is ignored.
    pub(super) fn on_message(&self, from: NodeId, bytes: &[u8]) {
        if let Ok(Message {
            address,
            registry,
            keys,
        }) = serde_json::from_slice(bytes)
            && registry.is_valid()
            && is_node_text(&address)
        {
            if self.with(|own| are_of_different_clusters(own, &registry)) {
                if self.with(|own| own.nodes.len() == 1) && registry.nodes.len() > 1 {
                    self.contradicted_by.get_or_init(|| from);
                }
                return;
            }
            if let Some(keys) =
                keys.filter(|_| self.trust.with(|trust| trust.secures(self.me, from)))
            {
                self.trust.learn(&keys);
            }
            self.book
                .send_if_modified(|book| book.learn(&registry) | book.report(from, &address));
            let mut location = self.lock_location();
            let heard = &mut location.addresses;
            heard.insert(from, address);
            self.with(|registry| heard.retain(|node, _| registry.nodes.contains_key(node)));
        }
    }
}

/// With `--cluster-id`, a second cluster has the id of the first. But the registry keeps the directories of the founders for ever.
fn are_of_different_clusters(one: &Registry, other: &Registry) -> bool {
    one.founders.iter().any(|founder| {
        let directories = first_directory(one, *founder).zip(first_directory(other, *founder));
        directories.is_some_and(|(ours, theirs)| ours != theirs)
    })
}

/// `None`: the registry does not know it.
fn first_directory(registry: &Registry, node: NodeId) -> Option<&str> {
    let directory = registry.nodes.get(&node)?.directory.as_str();
    (!directory.is_empty()).then_some(directory)
}
