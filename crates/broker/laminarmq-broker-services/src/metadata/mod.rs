//! The nodes and partitions as a client must see them: addresses, leaders and in-sync replicas.

pub mod redirection;

use super::security::access::{Permit, Topic, op};
use super::{Origin, RequestContext};
use laminarmq_broker_node::cluster::PartitionLeader;
use laminarmq_broker_node::config::HostPort;
use laminarmq_broker_node::net::is_neighbour;
use laminarmq_metadata::TopicImage;
use laminarmq_replica::{GroupId, Term};
use laminarmq_types::ids::{METADATA_GROUP, NodeId};
use std::net::SocketAddr;
use std::ops::Range;
use std::sync::Arc;

/// A node, with its address for clients.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Broker {
    pub id: i32,
    pub address: HostPort,
    pub rack: Option<String>,
}

/// All nodes that registered an address, and this one, with their addresses for the listener of the client.
pub fn brokers(context: RequestContext<'_>) -> Vec<Broker> {
    let image = context.node.image();
    let listener = &context.listener().name;
    let of_listener = |id| {
        let cluster = &context.node.cluster;
        cluster.client_addresses.of(NodeId::new(id)?, listener)
    };
    let others = image.nodes().iter().map(|(node, registered)| {
        let id = node.cast_signed();
        let address = of_listener(id).unwrap_or_else(|| HostPort {
            host: registered.host.clone(),
            port: registered.port,
        });
        let rack = image.registry().rack_of(id).map(str::to_owned);
        Broker { id, address, rack }
    });
    let mut brokers: Vec<_> = others.collect();
    if brokers
        .iter()
        .all(|broker| broker.id != context.node.node_id)
    {
        brokers.push(Broker {
            id: context.node.node_id,
            address: advertised(context),
            rack: context.node.config.placement.rack.clone(),
        });
    }
    brokers
}

/// The nodes that clients should connect to. Leaves out this node while it has lost the connection to a
/// quorum: it leads no partition and does not know the leaders, so its clients would keep asking it in
/// vain.
pub fn brokers_for_clients(context: RequestContext<'_>) -> Vec<Broker> {
    let mut brokers = brokers(context);

    if brokers.len() > 1 && context.node.cluster.has_lost_quorum() {
        brokers.retain(|broker| broker.id != context.node.node_id);
    }
    brokers
}

/// The leader of a group and its term, if this node knows both. Returns this node only if it is the leader
/// now: a former leader that has not learned of its successor returns `None`.
pub fn leader(context: RequestContext<'_>, group: GroupId) -> Option<(i32, Term)> {
    let cluster = &context.node.cluster;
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
    if node != context.node.node_id {
        return Some((node, leading.term));
    }
    let status = context.node.router.route(group)?.watch.status();
    status.leads.then_some((context.node.node_id, status.epoch))
}

/// The in-sync replicas of a group as reported by `leader`, or only the leader if it has not reported them.
pub fn in_sync(context: RequestContext<'_>, group: GroupId, leader: (i32, Term)) -> Arc<[NodeId]> {
    let leader = PartitionLeader {
        term: leader.1,
        node: NodeId::new(leader.0),
    };

    let reported = context.node.cluster.leaders.isr(group, leader);
    reported.unwrap_or_else(|| leader.node.into_iter().collect())
}

/// The state of a partition, as far as this node knows it.
#[derive(Debug)]
pub struct PartitionState {
    pub leader: Result<(i32, Term), NoLeader>,
    pub replicas: Vec<i32>,
    pub in_sync: Vec<i32>,
    pub offline: Vec<i32>,
}

/// Why a partition has no leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NoLeader {
    Unknown,
    /// A data directory is missing.
    Offline,
}

/// The range must be in bounds.
pub fn describe_partitions<'a>(
    context: RequestContext<'a>,
    permit: Permit<op::Describe, Topic<&'a TopicImage>>,
    range: Range<usize>,
) -> impl Iterator<Item = PartitionState> + 'a {
    let partitions = &permit.into_resource().0.topic.partitions[range];
    let unreachable = unreachable_nodes(context);
    partitions.iter().map(move |partition| {
        let replicas: Vec<_> = partition
            .nodes
            .iter()
            .map(|node| node.cast_signed())
            .collect();
        let down = among(&replicas, &unreachable);
        // No replica is left to report that the last leader is gone.
        let known = leader(context, partition.group).filter(|_| down.len() < replicas.len());
        let (leader, in_sync, offline) = match known {
            Some(leader) => {
                let in_sync = among(&replicas, &in_sync(context, partition.group, leader));
                (Ok(leader), in_sync, down)
            }
            None => match &offline(context, partition.group)[..] {
                [] => (Err(NoLeader::Unknown), Vec::new(), replicas.clone()),
                nodes => (Err(NoLeader::Offline), Vec::new(), among(&replicas, nodes)),
            },
        };
        PartitionState {
            leader,
            replicas,
            in_sync,
            offline,
        }
    })
}

/// The nodes that this one reaches neither directly nor through another one.
pub fn unreachable_nodes(context: RequestContext<'_>) -> Arc<[NodeId]> {
    context.node.cluster.nodes_down()
}

/// The nodes that are missing the data directory of their replica, without which the partition has no leader.
fn offline(context: RequestContext<'_>, group: GroupId) -> Vec<NodeId> {
    let cluster = &context.node.cluster;
    cluster.leaders.offline.nodes_of(group, cluster.me)
}

/// Those of `replicas` that are in `named`, which other nodes reported and which may contain any node.
fn among(replicas: &[i32], named: &[NodeId]) -> Vec<i32> {
    let is_named = |node: &&i32| named.iter().any(|named| named.get() == **node);
    replicas.iter().filter(is_named).copied().collect()
}

/// The leader of the metadata group. If it is unknown, this node: every node accepts metadata requests.
pub fn controller(context: RequestContext<'_>) -> i32 {
    let leader = context.node.cluster.leaders.node(METADATA_GROUP);
    leader.map_or(context.node.node_id, NodeId::get)
}

/// The address of this node for this client, if the node is alone.
pub fn advertised(context: RequestContext<'_>) -> HostPort {
    let listener = context.listener();
    let Origin::Listener { remote, local } = context.caller.origin else {
        return listener.for_other_nodes.clone();
    };
    match &listener.advertise {
        // To another machine or container, `localhost` is itself.
        Some(address) if address.is_loopback() && is_neighbour(remote.ip(), local.ip()) => {
            as_dialled(local)
        }
        Some(address) => address.clone(),
        None => as_dialled(local),
    }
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

    #[test]
    fn only_replicas_are_listed_once_and_in_order() {
        let named = [9, 1, 3, 3].map(|number| NodeId::new(number).expect("positive"));
        assert_eq!(among(&[3, 2, 1], &named), [3, 1]);
        assert!(among(&[3, 2, 1], &[]).is_empty());
    }
}
