//! Warns about what the settings leave unprotected.

use std::fmt;
use std::net::SocketAddr;

use laminarmq_broker::{AclMode, BrokerConfig, HostPort, Running, SecurityProtocol};
use laminarmq_text::output::{self, Harmless};
use tracing::warn;

use super::local_login::by_listener;
use crate::config::{LogFormat, ServeSettings};

/// Whom a port without logins serves.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Audience {
    PrivateNetworks,
    Everyone,
}

impl Audience {
    fn new(is_public: bool) -> Self {
        if is_public {
            Self::Everyone
        } else {
            Self::PrivateNetworks
        }
    }
}

impl fmt::Display for Audience {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::PrivateNetworks => "private networks",
            Self::Everyone => "the network",
        })
    }
}

pub(super) fn warn(settings: &ServeSettings, broker: &Running) {
    let config = &settings.broker;
    let listeners = config.listeners().into_iter().zip(by_listener(broker));
    for (listener, addresses) in listeners {
        let Some(address) = open(addresses) else {
            continue;
        };
        let audience = Audience::new(config.is_listener_public(&listener.name));
        if config.has_logins() {
            about_listener(
                config.security.protocol_of(&listener.name),
                address,
                audience,
            );
        } else {
            about_missing_logins(address, audience, settings);
        }
    }
    if config.security.acl_mode == AclMode::Log {
        warn!(
            "ACLs are NOT ENFORCED: every request is served, and the audit log has those that they deny; --acl-mode enforce ends that"
        );
    }
    if config.security.acl_mode == AclMode::AllowIfNone {
        warn!(
            "resources without an ACL are open to every client, and while the cluster has no ACL, every client is an \
             administrator; --acl-mode enforce ends that"
        );
    }
    if config.security.open_http {
        warn!(
            "the HTTP port also serves clients without TLS or a login, as User:ANONYMOUS; remove --open-http once they have both"
        );
    }
    about_http(config, broker);
    if let Some(address) = open_node_port(config, broker).filter(|_| !config.is_secured()) {
        let audience = Audience::new(config.is_node_port_public());
        warn!(
            %address,
            "the port for other nodes is open to {audience}: anyone who can connect can read everything and remove nodes; \
             --secure protects it"
        );
    }
}

fn open(addresses: &[SocketAddr]) -> Option<SocketAddr> {
    addresses
        .iter()
        .copied()
        .find(|it| !it.ip().to_canonical().is_loopback())
}

fn about_missing_logins(address: SocketAddr, audience: Audience, settings: &ServeSettings) {
    let (fix, opening) = if settings.broker.is_secured() {
        ("--security sasl_ssl or --tls-client-ca", "--open-network")
    } else {
        ("--secure", "--security plaintext")
    };
    let step = match audience {
        Audience::PrivateNetworks => {
            format!(
                "Public addresses are rejected. Start with {fix}, or with {opening} to serve everyone."
            )
        }
        Audience::Everyone => {
            format!("Start with {fix}, keep it behind a firewall, or listen on 127.0.0.1.")
        }
    };
    match settings.log_format {
        LogFormat::Text => {
            output::warn(
                Harmless::Found,
                format_args!("{address} is open to {audience} WITHOUT AUTHENTICATION."),
            );
            output::note(
                "         Anyone who can connect to it can read, write and delete everything.",
            );
            output::note(format_args!("         {step}"));
        }
        LogFormat::Json => warn!(
            %address,
            "open to {audience} WITHOUT AUTHENTICATION: anyone who can connect can read, write and delete everything. {step}"
        ),
    }
}

/// For a broker with logins.
fn about_listener(protocol: SecurityProtocol, address: SocketAddr, audience: Audience) {
    match protocol {
        SecurityProtocol::Plaintext => warn!(
            %address,
            "a plaintext listener is open to {audience}: anyone who can connect has the rights of User:ANONYMOUS"
        ),
        SecurityProtocol::SaslPlaintext => warn!(
            %address,
            "a listener without TLS is open to the network: records, tokens and the passwords of PLAIN can be read on their \
             way; --secure encrypts them"
        ),
        SecurityProtocol::Ssl | SecurityProtocol::SaslSsl => {}
    }
}

fn about_http(config: &BrokerConfig, broker: &Running) {
    let Some(address) = open(broker.http_addrs()) else {
        return;
    };
    let audience = Audience::new(config.is_http_public());
    if !config.has_logins() && broker.has_http_api() {
        warn!(%address, "the HTTP API is open to {audience} WITHOUT AUTHENTICATION: anyone who can connect can read, write and delete \
             everything; --secure requires a login");
    } else if !config.has_logins() {
        warn!(
            %address,
            "the HTTP port is open to {audience}: anyone who can connect can read the names of topics and groups; \
             --secure requires a login"
        );
    }
}

/// The configured address, unless it is clearly loopback.
fn open_node_port(config: &BrokerConfig, broker: &Running) -> Option<String> {
    let listed = config.cluster.as_ref().and_then(|cluster| {
        let own = cluster
            .members
            .iter()
            .find(|member| member.node == cluster.node);
        cluster.listen.as_ref().or(own.map(|member| &member.peer))
    });
    let join = config.join.as_ref();
    match listed.or(join.and_then(|it| it.listen.as_ref())) {
        Some(address) => (!address.is_loopback()).then(|| address.to_string()),
        // It listens on the address from which it reaches its contacts.
        None => (!join?.contacts.iter().all(HostPort::is_loopback))
            .then(|| format!("of node {}", broker.node_id())),
    }
}
