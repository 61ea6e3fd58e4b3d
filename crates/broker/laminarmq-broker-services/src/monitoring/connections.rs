//! Lists the connections of clients to this node.

use crate::security::access::{Cluster, Permit, op};
use crate::{Principal, RequestContext};
use laminarmq_broker_node::cluster::control::{ClientConnection, ConnectionPage};
use laminarmq_broker_node::config::SecurityProtocol;
use laminarmq_broker_node::limits::CONNECTIONS_PER_PAGE;
use laminarmq_broker_node::net::Activity;
use std::net::SocketAddr;
use std::sync::Arc;

/// Returns the newest connections whose numbers are below `before`, except that of the caller.
pub(crate) fn list(
    context: RequestContext<'_>,
    _: Permit<op::Describe, Cluster>,
    before: Option<u64>,
) -> ConnectionPage {
    let admission = &context.node.clients.admission;
    let page = admission.newest(before.unwrap_or(u64::MAX), CONNECTIONS_PER_PAGE);
    let last = page.get(CONNECTIONS_PER_PAGE - 1);
    let describe = |(_, activity): &(u64, Arc<Activity>)| describe(context, activity);
    ConnectionPage {
        node: context.node.node_id,
        connections: page.iter().filter_map(describe).collect(),
        next: last.map(|(number, _)| *number),
    }
}

fn describe(context: RequestContext<'_>, activity: &Activity) -> Option<ClientConnection> {
    let client = &activity.client;
    let opening = client.opening()?;
    if context.caller.address() == Some(opening.remote) {
        return None;
    }
    let age = context.node.env.monotonic().saturating_sub(opening.time);
    let listener = &context.node.clients.listeners.of(opening.local).name;
    let protocol = context.node.config.security.protocol_of(listener);
    let principal = client.login().unwrap_or(&Principal::Anonymous);
    let is_known = client.login().is_some() || protocol == SecurityProtocol::Plaintext;
    Some(ClientConnection {
        peer: canonical(opening.remote),
        local: canonical(opening.local),
        listener: Some(listener.clone()).filter(|name| !name.is_empty()),
        client_id: client.id().map(str::to_owned),
        software_name: client.software().map(|it| it.name.clone()),
        software_version: client.software().map(|it| it.version.clone()),
        age_seconds: age.as_secs(),
        idle_seconds: activity.idle_time().min(age).as_secs(),
        requests: activity.requests(),
        bytes_in: client.bytes_received(),
        bytes_out: client.bytes_sent(),
        principal: is_known.then(|| principal.to_string()),
        protocol: protocol.to_string(),
    })
}

/// A socket for both address families reports IPv4 addresses as `::ffff:10.0.0.1`.
fn canonical(address: SocketAddr) -> SocketAddr {
    SocketAddr::new(address.ip().to_canonical(), address.port())
}
