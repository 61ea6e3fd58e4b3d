//! Chooses the addresses of a node that is in no list of nodes.

use super::contacts::Contact;
use laminarmq_broker_node::config::{BrokerConfig, HostPort, JoinConfig};
use laminarmq_broker_node::limits::CLUSTER_PORT_DEFAULT;
use laminarmq_broker_node::net::resolve;
use laminarmq_metadata::cluster::AddressBook;
use laminarmq_types::ids::NodeId;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};

/// An address for documentation (RFC 5737), to which only the default route leads.
const ELSEWHERE: Ipv4Addr = Ipv4Addr::new(192, 0, 2, 1);

fn is_wildcard(address: &HostPort) -> bool {
    address
        .host
        .parse()
        .is_ok_and(|ip: IpAddr| ip.is_unspecified())
}

/// Looks up the local address of the route to `to`. Connecting a UDP socket sends nothing.
fn source_for(to: SocketAddr) -> Option<IpAddr> {
    let any: IpAddr = if to.is_ipv4() {
        Ipv4Addr::UNSPECIFIED.into()
    } else {
        Ipv6Addr::UNSPECIFIED.into()
    };
    let socket = UdpSocket::bind((any, 0)).ok()?;
    socket.connect(to).ok()?;
    Some(socket.local_addr().ok()?.ip())
}

/// Returns the address to listen on for other nodes, and the one to report to them.
pub(super) async fn choose(
    join: &JoinConfig,
    contact: Option<&Contact>,
    book: Option<(&AddressBook, NodeId)>,
) -> (HostPort, HostPort) {
    let port = join
        .listen
        .as_ref()
        .map_or(CLUSTER_PORT_DEFAULT, |it| it.port);
    let host = match (&join.listen, contact) {
        (Some(listen), _) if !is_wildcard(listen) => listen.host.clone(),
        (_, Some(contact)) => contact.local.to_string(),
        (_, None) => own_ip(join, book).await.to_string(),
    };
    let own = HostPort { host, port };
    (
        join.listen.clone().unwrap_or_else(|| own.clone()),
        join.advertise.clone().unwrap_or(own),
    )
}

/// The previous address if this host still has it, otherwise that of the route to the other nodes, which may all be down.
async fn own_ip(join: &JoinConfig, book: Option<(&AddressBook, NodeId)>) -> IpAddr {
    let mut others = join.contacts.clone();
    for (node, address) in book.iter().flat_map(|(book, _)| book.addresses()) {
        let Ok(address) = address.parse::<HostPort>() else {
            continue;
        };
        if book.is_some_and(|(_, me)| me != node) {
            others.push(address);
        } else if let Ok(ip) = address.host.parse::<IpAddr>()
            && UdpSocket::bind((ip, 0)).is_ok()
        {
            return ip;
        }
    }
    for HostPort { host, port } in others {
        if let Some(ip) = resolve(host, port)
            .await
            .unwrap_or_default()
            .into_iter()
            .find_map(source_for)
        {
            return ip;
        }
    }
    source_for((ELSEWHERE, CLUSTER_PORT_DEFAULT).into()).unwrap_or(Ipv4Addr::LOCALHOST.into())
}

/// Gives clients the host at which the other nodes reach this one, where the settings name none.
pub(super) fn adapt_listeners(
    config: &mut BrokerConfig,
    join: &JoinConfig,
    listen: &HostPort,
    reported: &HostPort,
) {
    if join.shares_host_with_clients {
        config.listen.host.clone_from(&listen.host);
    }
    let more = config
        .more_listeners
        .iter_mut()
        .map(|it| (&it.listen, &mut it.advertise));
    for (listen, advertise) in more.chain([(&config.listen, &mut config.advertise)]) {
        if is_wildcard(listen) && listen.port != 0 {
            advertise.get_or_insert_with(|| HostPort {
                host: reported.host.clone(),
                port: listen.port,
            });
        }
    }
}
