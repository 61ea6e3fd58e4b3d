//! Listeners for Kafka clients, each with the address that its clients use.
//!
//! - A client receives the addresses of the listener that it connected to, for all nodes. So clients inside and outside of a
//!   container network each receive addresses that they can reach.
//! - A listener is identified by its port on this node, and by its name on the other nodes.
//! - For nodes without a listener of that name, clients receive the address that the node registered in the metadata group:
//!   the one of its first listener.

use crate::config::{BrokerConfig, HostPort, ListenerConfig};
use crate::net::Port;
use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};

/// The listeners of a running broker.
#[derive(Debug)]
pub struct Listeners(Vec<Listener>);

/// See [`Listeners`].
#[derive(Debug)]
pub struct Listener {
    /// Empty if it has none.
    pub name: String,
    pub port: u16,
    pub advertise: Option<HostPort>,
    /// The address that other nodes return to their clients. It cannot depend on the address that a client used.
    pub for_other_nodes: HostPort,
}

impl Listeners {
    /// `ports` has the port of each configured listener.
    pub fn new(config: &BrokerConfig, ports: &[Port]) -> Self {
        let security = &config.security;
        let listener = |(config, port): (ListenerConfig, &Port)| {
            let port = port.addresses()[0].port();
            let own = HostPort {
                host: config.listen.host,
                port,
            };
            // A certificate for a host name is not valid for the IP address that a client has used.
            let is_name = own.host.parse::<IpAddr>().is_err();
            let needs_name = is_name && security.protocol_of(&config.name).has_tls();
            Listener {
                name: config.name,
                port,
                for_other_nodes: config.advertise.clone().unwrap_or_else(|| own.clone()),
                advertise: config.advertise.or(needs_name.then_some(own)),
            }
        };
        let listeners: Vec<_> = config
            .listeners()
            .into_iter()
            .zip(ports)
            .map(listener)
            .collect();
        assert_eq!(listeners.len(), ports.len(), "each listener has its port");
        Self(listeners)
    }

    pub fn all(&self) -> &[Listener] {
        &self.0
    }

    /// The listener of a connection to the address `dialled` of this node.
    pub fn of(&self, dialled: SocketAddr) -> &Listener {
        let found = self.0.iter().find(|it| it.port == dialled.port());
        found.unwrap_or(&self.0[0])
    }

    /// The addresses of the listeners with names, for the other nodes.
    pub fn by_name(&self) -> BTreeMap<String, HostPort> {
        let named = self.0.iter().filter(|it| !it.name.is_empty());
        named
            .map(|it| (it.name.clone(), it.for_other_nodes.clone()))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::node_id::NodeId;
    use crate::config::ClusterConfig;
    use crate::config::Member;
    use crate::limits::LISTENERS_MAX;

    fn listener(name: &str, listen: &str, advertise: Option<&str>) -> ListenerConfig {
        ListenerConfig {
            name: name.to_owned(),
            listen: listen.parse().unwrap(),
            advertise: advertise.map(|address| address.parse().unwrap()),
        }
    }

    fn config(listeners: &[ListenerConfig], in_cluster: bool) -> BrokerConfig {
        let first = listeners[0].clone();
        let member = |node: i32| Member {
            node: NodeId::new(node).unwrap(),
            peer: format!("n{node}:1").parse().unwrap(),
        };
        BrokerConfig {
            listener_name: first.name,
            listen: first.listen,
            advertise: first.advertise,
            more_listeners: listeners[1..].to_vec(),
            cluster: in_cluster.then(|| ClusterConfig {
                node: NodeId::new(1).unwrap(),
                members: vec![member(1), member(2)],
                listen: None,
                default_replication: 1,
                cluster_id: None,
            }),
            ..BrokerConfig::default()
        }
    }

    #[test]
    fn contradicting_listeners_are_rejected_with_the_fix() {
        let any = listener("", "0.0.0.0:9092", None);
        let inside = listener("internal", "0.0.0.0:9092", Some("n1:9092"));
        for (listeners, in_cluster, says) in [
            (vec![any.clone()], true, "--advertise HOST:9092"),
            (
                vec![inside.clone(), listener("external", "[::]:1", None)],
                true,
                "--advertise external://HOST:1",
            ),
            (
                vec![listener("", "a:1", Some("0.0.0.0:9092"))],
                true,
                "clients cannot connect to 0.0.0.0:9092",
            ),
            (
                vec![inside.clone(), listener("external", "b:9092", None)],
                false,
                "`internal` and `external` have the same port 9092",
            ),
            (
                vec![inside.clone(), listener("internal", "b:1", None)],
                false,
                "two listeners have the name `internal`",
            ),
            (
                vec![inside.clone(), listener("", "b:1", None)],
                false,
                "`internal://b:1` instead of `b:1`",
            ),
            (
                vec![inside.clone(); LISTENERS_MAX + 1],
                false,
                "are supported",
            ),
        ] {
            let error = config(&listeners, in_cluster).validate().unwrap_err();
            assert!(error.to_string().contains(says), "{error}");
        }
        let outside = listener("external", "0.0.0.0:0", Some("localhost:0"));
        for (listeners, in_cluster) in [
            (vec![any], false),
            (vec![inside, outside.clone()], true),
            (vec![outside, listener("other", "0.0.0.0:0", None)], false),
        ] {
            assert_eq!(config(&listeners, in_cluster).validate(), Ok(()));
        }
    }
}
