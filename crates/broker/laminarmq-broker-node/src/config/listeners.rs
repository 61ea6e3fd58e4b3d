//! Settings of the listeners for Kafka clients.

use super::{BrokerConfig, HostPort};
use crate::limits::{HOST_BYTES_MAX, LISTENER_NAME_BYTES_MAX, LISTENERS_MAX};
use std::net::IpAddr;

/// Configuration of a listener for Kafka clients.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ListenerConfig {
    /// Name of the listener. The same on all nodes of a cluster. May be empty if there is only one listener.
    pub name: String,
    /// The address to listen on, as in [`BrokerConfig::listen`].
    pub listen: HostPort,
    /// The address that is advertised to the clients of this listener. `None`: the address that the client used.
    pub advertise: Option<HostPort>,
}

impl ListenerConfig {
    /// Address and name, in the syntax of `--listen`.
    pub(crate) fn example(&self, address: &dyn std::fmt::Display) -> String {
        match self.name.as_str() {
            "" => address.to_string(),
            name => format!("{name}://{address}"),
        }
    }
}

/// Whether two addresses certainly cannot both be bound.
fn overlap(one: &HostPort, other: &HostPort) -> bool {
    let hosts = [&one.host, &other.host];
    let has_ipv4_wildcard =
        hosts.iter().any(|it| *it == "0.0.0.0") && hosts.iter().all(|it| !it.contains(':'));
    one.port != 0 && one.port == other.port && (one.host == other.host || has_ipv4_wildcard)
}

impl BrokerConfig {
    /// All listeners for Kafka clients: the one of [`BrokerConfig::listen`], and [`BrokerConfig::more_listeners`].
    #[must_use]
    pub fn listeners(&self) -> Vec<ListenerConfig> {
        let first = ListenerConfig {
            name: self.listener_name.clone(),
            listen: self.listen.clone(),
            advertise: self.advertise.clone(),
        };
        let more = self.more_listeners.iter().cloned();
        std::iter::once(first).chain(more).collect()
    }

    /// Returns a human-readable error if the listeners contradict each other.
    pub(crate) fn check_listeners(&self) -> Result<(), String> {
        let listeners = self.listeners();
        if listeners.len() > LISTENERS_MAX {
            return Err(format!(
                "{} listeners are configured, and at most {LISTENERS_MAX} are supported",
                listeners.len()
            ));
        }
        for (n, listener) in listeners.iter().enumerate() {
            let ListenerConfig { name, listen, .. } = listener;
            if name.is_empty() && listeners.len() > 1 {
                return Err(format!(
                    "each of several listeners needs a name: `internal://{listen}` instead of `{listen}`"
                ));
            }
            if name.len() > LISTENER_NAME_BYTES_MAX {
                return Err(format!(
                    "the name of a listener is longer than {LISTENER_NAME_BYTES_MAX} bytes: `{name}`"
                ));
            }
            for other in &listeners[..n] {
                if other.name == *name {
                    return Err(format!(
                        "two listeners have the name `{name}`; give each its own name"
                    ));
                }
                // Clients of a port get the addresses of one listener.
                if listen.port != 0 && other.listen.port == listen.port {
                    return Err(format!(
                        "the listeners `{}` and `{name}` have the same port {}; give each its own port",
                        other.name, listen.port
                    ));
                }
            }
            if let Some(cluster) = &self.cluster {
                listener.check_for_other_nodes()?;
                if let Some(for_nodes) = cluster.listen.as_ref().or(cluster.own_address())
                    && overlap(listen, for_nodes)
                {
                    return Err(format!(
                        "the listener at {listen} has the port that `cluster` gives to the other nodes; choose another port for the nodes"
                    ));
                }
            }
        }
        Ok(())
    }
}

impl ListenerConfig {
    /// The other nodes return the address of this node to their clients, so it must be a specific one.
    pub(crate) fn check_for_other_nodes(&self) -> Result<(), String> {
        let address = self.advertise.as_ref().unwrap_or(&self.listen);
        if address.host.len() > HOST_BYTES_MAX {
            return Err(format!(
                "the host of {address} is longer than {HOST_BYTES_MAX} bytes"
            ));
        }
        if !is_any(&address.host) {
            return Ok(());
        }
        let example = self.example(&format_args!("HOST:{}", address.port));
        Err(format!(
            "clients cannot connect to {address}, which stands for every address of a machine; set the address at which \
             clients reach this node: --advertise {example}"
        ))
    }
}

fn is_any(host: &str) -> bool {
    host.parse().is_ok_and(|ip: IpAddr| ip.is_unspecified())
}
