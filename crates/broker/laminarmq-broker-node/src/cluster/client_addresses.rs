//! Addresses for Kafka clients of the nodes' listeners, by the name of the listener.
//!
//! Each node sends its own to every other node once after its start, and receives theirs in the response. They do not change while
//! a node runs.

use crate::config::HostPort;
use crate::limits::{HOST_BYTES_MAX, LISTENER_NAME_BYTES_MAX, LISTENERS_MAX};
use bytes::Bytes;
use laminarmq_replica::wire::{Cursor, Decode};
use laminarmq_types::ids::NodeId;
use std::collections::BTreeMap;
use std::sync::{PoisonError, RwLock};

/// Addresses by the name of the listener.
type ByListener = BTreeMap<String, HostPort>;

/// See the module's documentation.
#[derive(Debug)]
pub struct ClientAddresses {
    nodes: RwLock<BTreeMap<NodeId, ByListener>>,
    /// Those of this node, encoded.
    pub(super) own: Bytes,
}

impl ClientAddresses {
    pub(super) fn new(me: NodeId, own: ByListener) -> Self {
        Self {
            own: encode(&own),
            nodes: RwLock::new(BTreeMap::from([(me, own)])),
        }
    }

    /// Returns the address of a node for the clients of a listener, if the node has sent one.
    pub fn of(&self, node: NodeId, listener: &str) -> Option<HostPort> {
        let nodes = self.nodes.read().unwrap_or_else(PoisonError::into_inner);
        nodes.get(&node)?.get(listener).cloned()
    }

    /// Handles the addresses of another node. Invalid input is ignored.
    pub(super) fn learn(&self, node: NodeId, bytes: &[u8]) {
        let Some(addresses) = decode(bytes) else {
            return;
        };
        let mut nodes = self.nodes.write().unwrap_or_else(PoisonError::into_inner);
        nodes.insert(node, addresses);
    }
}

const _: () = assert!(LISTENERS_MAX <= 255 && LISTENER_NAME_BYTES_MAX <= 255);

fn encode(addresses: &ByListener) -> Bytes {
    let small = |length: usize| u8::try_from(length).expect("the settings were checked");
    let mut bytes = vec![small(addresses.len())];
    for (name, HostPort { host, port }) in addresses {
        bytes.push(small(name.len()));
        bytes.extend_from_slice(name.as_bytes());
        let length = u16::try_from(host.len()).expect("the settings were checked");
        bytes.extend_from_slice(&length.to_le_bytes());
        bytes.extend_from_slice(host.as_bytes());
        bytes.extend_from_slice(&port.to_le_bytes());
    }
    bytes.into()
}

/// `None`: invalid input.
fn decode(bytes: &[u8]) -> Option<ByListener> {
    let text = |bytes: &[u8]| String::from_utf8(bytes.to_vec()).ok();
    let listeners: Vec<_> = Cursor::whole(bytes, |input| {
        let count = input.u8()?;
        let listener = |_| {
            let length = input.u8()?;
            Ok((
                input.take(length.into())?,
                input.short_bytes()?,
                input.u16()?,
            ))
        };
        (0..count).map(listener).collect()
    })?;
    let mut addresses = ByListener::new();
    for (name, host, port) in listeners {
        let is_valid = (1..=HOST_BYTES_MAX).contains(&host.len())
            && (1..=LISTENER_NAME_BYTES_MAX).contains(&name.len());
        let host = text(host).filter(|_| is_valid)?;
        addresses.insert(text(name)?, HostPort { host, port });
    }
    (addresses.len() <= LISTENERS_MAX).then_some(addresses)
}

#[cfg(test)]
mod tests;
