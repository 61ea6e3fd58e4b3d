//! Decides whose connections a port without logins accepts, by their address alone.
//!
//! - It accepts addresses that are not public, those of this machine, and those of the configured and registered nodes.
//! - No decision waits for a name server. A public peer starts a lookup of the nodes' host names in the background, so a
//!   node with a new address is accepted when it tries again.
//! - Lookups do not overlap, and [`LOOKUP_PAUSE`] separates them, whatever peers do.

use super::names::resolve;
use crate::base::env::pause;
use crate::config::{BrokerConfig, HostPort};
use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr, UdpSocket};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;
use tokio::sync::Semaphore;
use tokio::task::JoinSet;
use tokio::time::Instant;

const LOOKUP_PAUSE: Duration = Duration::from_secs(1);

/// Minimum time between two log lines. Scanners reach a public address all day.
const LOG_INTERVAL: Duration = Duration::from_secs(3600);

/// The steps after which a broker serves public addresses, for its own messages and those of the nodes that it rejects.
pub const HOW_TO_OPEN: &str = "start it with --secure to require logins, or with --security plaintext to serve everyone \
    (if it is secured: --open-network)";

/// Shared by all ports of a broker.
#[derive(Debug)]
pub struct Gate {
    /// The hosts of `--cluster` and `--join`.
    configured: Vec<String>,
    /// The hosts of all nodes, with the addresses that they last had.
    nodes: Mutex<BTreeMap<String, Vec<IpAddr>>>,
    /// Its only permit is held during a lookup, and during the pause after it.
    lookup: Arc<Semaphore>,
    logged_at: Mutex<Option<Instant>>,
}

impl Gate {
    pub fn new(config: &BrokerConfig) -> Arc<Self> {
        let members = config.cluster.iter().flat_map(|cluster| &cluster.members);
        let contacts = config.join.iter().flat_map(|join| &join.contacts);
        let configured = members.map(|member| &member.peer).chain(contacts);
        let gate = Self {
            configured: configured.map(|address| address.host.clone()).collect(),
            nodes: Mutex::default(),
            lookup: Arc::new(Semaphore::new(1)),
            logged_at: Mutex::default(),
        };
        gate.set_registered([]);
        Arc::new(gate)
    }

    /// Replaces the registered nodes. The configured ones stay.
    pub(crate) fn set_registered<'a>(&self, registered: impl IntoIterator<Item = &'a HostPort>) {
        let registered = registered.into_iter().map(|address| address.host.clone());
        let mut nodes = self.nodes();
        let before = std::mem::take(&mut *nodes);
        for host in registered.chain(self.configured.iter().cloned()) {
            let addresses = match host.parse::<IpAddr>() {
                Ok(address) => vec![address.to_canonical()],
                Err(_) => before.get(&host).cloned().unwrap_or_default(),
            };
            nodes.insert(host, addresses);
        }
    }

    /// Whether a connection from `peer` to the socket that listens on `port` is served. Never blocks.
    pub(super) fn admits(self: &Arc<Self>, peer: SocketAddr, port: SocketAddr) -> bool {
        let address = peer.ip().to_canonical();
        if !is_public(address) {
            return true;
        }
        let is_node = self.is_node(address);
        if !is_node && is_own(SocketAddr::new(address, peer.port())) {
            return true;
        }
        // Also for a node, so that an address that its name has lost does not stay admitted.
        if let Ok(permit) = Arc::clone(&self.lookup).try_acquire_owned() {
            let gate = Arc::clone(self);
            tokio::spawn(async move {
                gate.look_up_nodes().await;
                if !is_node && !gate.is_node(address) {
                    gate.log_rejection(address, port);
                }
                pause(LOOKUP_PAUSE).await;
                drop(permit);
            });
        }
        is_node
    }

    fn nodes(&self) -> MutexGuard<'_, BTreeMap<String, Vec<IpAddr>>> {
        self.nodes.lock().expect("no holder panics")
    }

    fn is_node(&self, address: IpAddr) -> bool {
        self.nodes().values().any(|known| known.contains(&address))
    }

    /// A name that cannot be resolved keeps its addresses, so that an outage of the name server separates no nodes.
    async fn look_up_nodes(&self) {
        let hosts: Vec<String> = self.nodes().keys().cloned().collect();
        let mut lookups = JoinSet::new();
        for host in hosts {
            lookups.spawn(async move { (resolve(host.clone(), 0).await, host) });
        }
        while let Some(lookup) = lookups.join_next().await {
            if let Ok((Ok(found), host)) = lookup
                && let Some(known) = self.nodes().get_mut(&host)
            {
                let addresses = found.iter().map(|address| address.ip().to_canonical());
                *known = addresses.collect();
            }
        }
    }

    fn log_rejection(&self, peer: IpAddr, port: SocketAddr) {
        let mut logged_at = self.logged_at.lock().expect("no holder panics");
        if logged_at.is_some_and(|time| time.elapsed() < LOG_INTERVAL) {
            return;
        }
        *logged_at = Some(Instant::now());
        tracing::warn!(
            %peer, %port,
            "closed a connection from a public address, because the broker has no logins on this port; {HOW_TO_OPEN}; \
             this is logged at most once an hour"
        );
    }
}

fn is_public(address: IpAddr) -> bool {
    match address.to_canonical() {
        IpAddr::V4(address) => {
            // 100.64.0.0/10 (RFC 6598), which VPNs and the networks of pods use.
            let is_shared = matches!(address.octets(), [100, 64..=127, ..]);
            !(address.is_loopback() || address.is_private() || address.is_link_local() || is_shared)
        }
        IpAddr::V6(address) => {
            !(address.is_loopback() || address.is_unique_local() || address.is_unicast_link_local())
        }
    }
}

/// Whether this machine has the address: the system then chooses it as the source for itself. No packet is sent. A bind would
/// prove nothing, because `ip_nonlocal_bind` allows every address.
fn is_own(peer: SocketAddr) -> bool {
    let any = match peer {
        SocketAddr::V4(_) => IpAddr::from([0_u8; 4]),
        SocketAddr::V6(_) => IpAddr::from([0_u8; 16]),
    };
    let source = UdpSocket::bind((any, 0)).and_then(|socket| {
        socket.connect(peer)?;
        socket.local_addr()
    });
    source.is_ok_and(|source| source.ip() == peer.ip())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn public_addresses_begin_where_the_private_ranges_end() {
        let private = "127.0.0.2 10.255.0.1 172.16.0.0 172.31.255.255 192.168.0.1 169.254.0.1 100.64.0.0 100.127.255.255 \
            ::1 fc00::1 fdff::1 fe80::1 ::ffff:10.0.0.1 ::ffff:127.0.0.1";
        let public = "11.0.0.0 172.15.255.255 172.32.0.0 100.63.255.255 100.128.0.0 203.0.113.1 2001:db8::1 ::ffff:203.0.113.1 \
            64:ff9b::10.0.0.1";
        for (addresses, expected) in [(private, false), (public, true)] {
            for address in addresses.split(' ') {
                assert_eq!(is_public(address.parse().unwrap()), expected, "{address}");
            }
        }
    }

    #[test]
    fn a_removed_node_is_a_stranger() {
        let gate = Gate::new(&BrokerConfig::default());
        let address = "2001:db8::1".parse().unwrap();
        gate.set_registered([&"[2001:db8::1]:9094".parse().unwrap()]);
        assert!(gate.is_node(address));
        gate.set_registered([]);
        assert!(!gate.is_node(address));
    }
}
