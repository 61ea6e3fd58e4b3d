//! Data about nodes and authorized operations that several responses contain.

use super::Peer;
use crate::cluster::{Cluster, PartitionLeader};
use crate::config::HostPort;
use crate::context::Context;
use crate::sockets::is_neighbour;
use laminarmq_core::ids::{METADATA_GROUP, NodeId};
use laminarmq_replica::{GroupId, Term};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

/// All operations on a topic, as a bit field of Kafka's operation codes: read, write, create, delete,
/// alter, describe, describe and alter configs. There is no authorization yet, so every client gets all of
/// them.
pub(super) const TOPIC_OPERATIONS: i32 = bits(&[3, 4, 5, 6, 7, 8, 10, 11]);
/// All operations on the cluster: create, alter, describe, cluster action, describe and alter configs,
/// idempotent write.
pub(super) const CLUSTER_OPERATIONS: i32 = bits(&[5, 7, 8, 9, 10, 11, 12]);

const fn bits(numbers: &[u32]) -> i32 {
    let (mut i, mut all) = (0, 0);
    while i < numbers.len() {
        all |= 1 << numbers[i];
        i += 1;
    }
    all
}

/// All operations on a consumer group: read, delete, describe, describe and alter configs.
pub(super) const GROUP_OPERATIONS: i32 = bits(&[3, 6, 8, 10, 11]);

/// The operations, if the client requested them.
pub(super) fn operations(asked: bool, all: i32) -> i32 {
    if asked { all } else { i32::MIN }
}

/// A node, with its address for clients.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Broker {
    pub(super) id: i32,
    pub(super) address: HostPort,
    pub(super) rack: Option<String>,
}

/// All nodes that registered an address, and this one, with their addresses for the listener of the client.
pub(super) fn brokers(context: &Context, peer: &Peer) -> Vec<Broker> {
    let image = context.image();
    let listener = &context.listeners.of(peer.dialled).name;
    let of_listener = |id| {
        let cluster = context.cluster.as_ref()?;
        cluster.client_addresses.of(NodeId::new(id)?, listener)
    };
    let others = image.nodes().iter().map(|(node, registered)| {
        let id = node.cast_signed();
        let address = of_listener(id).unwrap_or_else(|| HostPort::registered(registered));
        let rack = image.registry().rack_of(id).map(str::to_owned);
        Broker { id, address, rack }
    });
    let mut brokers: Vec<_> = others.collect();
    if brokers.iter().all(|broker| broker.id != context.node_id) {
        brokers.push(Broker {
            id: context.node_id,
            address: advertised(context, peer),
            rack: context.config.placement.rack.clone(),
        });
    }
    brokers
}

/// The nodes that clients should connect to. Leaves out this node while it has lost the connection to a
/// quorum: it leads no partition and does not know the leaders, so its clients would keep asking it in
/// vain.
pub(super) fn brokers_for_clients(context: &Context, peer: &Peer) -> Vec<Broker> {
    let mut brokers = brokers(context, peer);
    let cluster = context.cluster.as_ref();
    if brokers.len() > 1 && cluster.is_some_and(Cluster::has_lost_quorum) {
        brokers.retain(|broker| broker.id != context.node_id);
    }
    brokers
}

/// The leader of a group and its term, if this node knows both. Returns this node only if it is the leader
/// now: a former leader that has not learned of its successor returns `None`.
pub(super) fn leader(context: &Context, group: GroupId) -> Option<(i32, Term)> {
    if let Some(cluster) = &context.cluster {
        if !cluster
            .leaders
            .offline
            .nodes_of(group, cluster.me)
            .is_empty()
        {
            return None;
        }
        let leading = cluster.leaders.of(group)?;
        let node = leading.node?.get();
        if node != context.node_id {
            return Some((node, leading.term));
        }
    }
    let status = context.router.route(group)?.watch.status();
    status.leads.then_some((context.node_id, status.epoch))
}

/// The in-sync replicas of a group as reported by `leader`, or only the leader if it has not reported them.
pub(super) fn in_sync(context: &Context, group: GroupId, leader: (i32, Term)) -> Arc<[NodeId]> {
    let leader = PartitionLeader {
        term: leader.1,
        node: NodeId::new(leader.0),
    };
    let cluster = context.cluster.as_ref();
    let reported = cluster.and_then(|cluster| cluster.leaders.isr(group, leader));
    reported.unwrap_or_else(|| leader.node.into_iter().collect())
}

/// The leader of the metadata group. If it is unknown, this node: every node accepts metadata requests.
pub(super) fn controller(context: &Context) -> i32 {
    let cluster = context.cluster.as_ref();
    let leader = cluster.and_then(|cluster| cluster.leaders.node(METADATA_GROUP));
    leader.map_or(context.node_id, NodeId::get)
}

/// The address of this node for this client, if the node is alone.
fn advertised(context: &Context, peer: &Peer) -> HostPort {
    match &context.listeners.of(peer.dialled).advertise {
        // To another machine or container, `localhost` is itself.
        Some(HostPort { host, .. })
            if is_loopback(host) && is_neighbour(peer.remote.ip(), peer.dialled.ip()) =>
        {
            as_dialled(peer.dialled)
        }
        Some(address) => address.clone(),
        None => as_dialled(peer.dialled),
    }
}

fn is_loopback(host: &str) -> bool {
    host.eq_ignore_ascii_case("localhost") || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback())
}

/// The address that the client connected to.
fn as_dialled(address: SocketAddr) -> HostPort {
    // Dual-stack sockets report IPv4 addresses as `::ffff:192.0.2.1`, which an IPv4 client cannot use.
    let ip = address.ip().to_canonical();
    let host = match address {
        // Link-local addresses are only valid with their interface.
        SocketAddr::V6(address) if address.scope_id() != 0 => {
            format!("{ip}%{}", address.scope_id())
        }
        _ => ip.to_string(),
    };
    HostPort {
        host,
        port: address.port(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::SocketAddrV6;

    #[test]
    fn clients_get_the_address_that_they_connected_to() {
        for (dialled, host) in [
            ("192.0.2.1:1", "192.0.2.1"),
            ("[::ffff:192.0.2.1]:1", "192.0.2.1"),
            ("[2001:db8::1]:1", "2001:db8::1"),
        ] {
            assert_eq!(as_dialled(dialled.parse().unwrap()).host, host);
        }
        let link_local = SocketAddrV6::new("fe80::1".parse().unwrap(), 1, 0, 3);
        assert_eq!(as_dialled(link_local.into()).host, "fe80::1%3");
    }
}
