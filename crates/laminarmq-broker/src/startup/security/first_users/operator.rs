//! `operator.properties`: how commands on this machine connect and log in.
//!
//! The password stays the same across restarts, so that running commands keep working. Deleting the file replaces it at the next
//! start.

use super::{commit, matches, save, users};
use crate::startup::StartError;
use crate::startup::blocking::blocking;
use laminarmq_broker_node::config::{Certificates, HostPort, SecurityProtocol};
use laminarmq_broker_node::disk::authority_files::AuthorityFiles;
use laminarmq_broker_node::net::listeners::Listener;
use laminarmq_broker_node::net::tls;
use laminarmq_broker_services::NodeContext;
use laminarmq_broker_services::security::logins::credentials_of;
use laminarmq_metadata::UserCommand;
use laminarmq_query::quoting::java_property;
use laminarmq_security::Secret;
use laminarmq_types::access::OPERATOR_PREFIX;
use laminarmq_types::ids::NodeId;
use std::fmt::Write as _;
use std::fs;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::path::PathBuf;
use std::sync::Arc;

const BEFORE_PASSWORD: &str = " password=\"";
/// That of a generated password.
const PASSWORD_LENGTH_MIN: usize = 24;

pub(super) async fn prepare(node: &Arc<NodeContext>) -> Result<(), StartError> {
    let its_node = Arc::clone(node);
    let Some(endpoint) = blocking(move || Ok(Endpoint::of(&its_node))).await? else {
        return Ok(());
    };
    let id = NodeId::new(node.node_id).expect("checked when the data directory was opened");
    let path = node.config.operator_file();
    let users = users(node);
    let credentials = blocking(move || {
        let before = Secret::new(fs::read_to_string(&path).unwrap_or_default());
        // A password that is not registered may be that of another cluster, or of a node that was removed.
        let is_valid = |password: &Secret| {
            users
                .operator(id)
                .is_some_and(|stored| matches(stored, password))
        };
        let kept = password_in(&before).filter(is_valid);
        let is_new = kept.is_none() && endpoint.protocol.has_sasl();
        let password = kept.unwrap_or_else(Secret::generate);
        let content = endpoint.properties(id, &password);
        if content != before {
            save(&path, &content)?;
        }
        Ok(is_new.then(|| credentials_of(&password)))
    });
    match credentials.await? {
        Some(credentials) => commit(node, UserCommand::SetOperator(id, credentials)).await,
        None => Ok(()),
    }
}

fn password_in(properties: &Secret) -> Option<Secret> {
    let (_, rest) = properties.expose().rsplit_once(BEFORE_PASSWORD)?;
    let (password, _) = rest.split_once('"')?;
    let is_generated = password.len() >= PASSWORD_LENGTH_MIN
        && password.bytes().all(|it| it.is_ascii_alphanumeric());
    is_generated.then(|| Secret::new(password))
}

/// The listener for commands.
#[derive(Debug)]
struct Endpoint {
    address: HostPort,
    protocol: SecurityProtocol,
    truststore: Option<PathBuf>,
    verifies_host: bool,
}

impl Endpoint {
    /// Blocks. `None`: all listeners are plaintext.
    fn of(node: &NodeContext) -> Option<Self> {
        use SecurityProtocol::{SaslPlaintext, SaslSsl, Ssl};
        let config = &node.config;
        let listeners = config.listeners();
        let (at, protocol) = [SaslSsl, SaslPlaintext, Ssl]
            .into_iter()
            .find_map(|protocol| {
                let mut protocols = listeners
                    .iter()
                    .map(|listener| config.security.protocol_of(&listener.name));
                Some((protocols.position(|other| other == protocol)?, protocol))
            })?;
        let port = node.clients.listeners.all()[at].port;
        let local = local_hosts(&listeners[at].listen.host).map(|host| HostPort { host, port });
        let mut endpoint = Self {
            address: local.clone().next().expect("one or more"),
            protocol,
            truststore: truststore(node).filter(|_| protocol.has_tls()),
            verifies_host: true,
        };
        if protocol.has_tls()
            && matches!(
                config.security.certificates,
                Some(Certificates::Files { .. })
            )
        {
            endpoint.fit_certificate(node, &node.clients.listeners.all()[at], local);
        }
        Some(endpoint)
    }

    /// Chooses an address that a certificate of one's own names.
    fn fit_certificate(
        &mut self,
        node: &NodeContext,
        listener: &Listener,
        local: impl Iterator<Item = HostPort>,
    ) {
        let names = node.security.tls.names();
        let is_named = |address: &HostPort| names.iter().any(|name| covers(name, &address.host));
        let advertised = &listener.for_other_nodes;
        // Clients then get the address that they have used, which is loopback for commands.
        let is_any = advertised
            .host
            .parse()
            .is_ok_and(|ip: IpAddr| ip.is_unspecified());
        let has_ip = names.iter().any(|it| it.parse::<IpAddr>().is_ok());
        if !(is_named(advertised) || (is_any && has_ip)) {
            tracing::warn!(
                %advertised,
                certificate = ?names,
                "the certificate does not name the address that clients get, so they will reject it; set --advertise to one of \
                 its names"
            );
        }
        if let Some(address) = local.chain([advertised.clone()]).find(is_named) {
            self.address = address;
        }
        // A single node is on this machine, and need not prove that. Other nodes must.
        self.verifies_host = node.cluster.has_port || is_named(advertised);
    }

    fn properties(&self, node: NodeId, password: &Secret) -> Secret {
        let protocol = self.protocol.as_str().to_ascii_uppercase();
        let mut text = format!(
            "# Written at each start of the node. A user who can read this file may do everything in the cluster.\n\
             bootstrap.servers={}\n\
             security.protocol={protocol}\n",
            java_property(&self.address.to_string())
        );
        if let Some(path) = &self.truststore {
            let path = java_property(&path.to_string_lossy());
            let _ = write!(
                text,
                "ssl.truststore.type=PEM\nssl.truststore.location={path}\n"
            );
        }
        if !self.verifies_host {
            text.push_str("ssl.endpoint.identification.algorithm=\n");
        }
        if self.protocol.has_sasl() {
            let _ = write!(
                text,
                "sasl.mechanism=SCRAM-SHA-512\n\
                 sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required \
                 username=\"{OPERATOR_PREFIX}{node}\"{BEFORE_PASSWORD}{}\";\n",
                password.expose()
            );
        }
        Secret::new(text)
    }
}

/// The hosts at which a listener is reached on this machine.
fn local_hosts(listen: &str) -> impl Iterator<Item = String> + Clone {
    let hosts = match listen.parse::<IpAddr>() {
        Ok(ip) if ip.is_unspecified() && ip.is_ipv4() => vec!["127.0.0.1", "localhost"],
        Ok(ip) if ip.is_unspecified() => vec!["::1", "localhost"],
        Ok(ip) if ip == Ipv4Addr::LOCALHOST || ip == Ipv6Addr::LOCALHOST => {
            vec![listen, "localhost"]
        }
        _ => vec![listen],
    };
    hosts.into_iter().map(str::to_owned)
}

/// Whether a name in a certificate is valid for a host. A wildcard stands for one label.
fn covers(name: &str, host: &str) -> bool {
    match (name.strip_prefix("*."), host.split_once('.')) {
        (Some(domain), Some((_, parent))) => domain.eq_ignore_ascii_case(parent),
        _ => name.eq_ignore_ascii_case(host),
    }
}

/// With files of one's own, commands trust what the file with the chain has.
fn truststore(node: &NodeContext) -> Option<PathBuf> {
    let path = match node.config.security.certificates.as_ref()? {
        Certificates::Managed { .. } => node.security.tls.connect_ca()?,
        Certificates::Files { cert, .. } => {
            // The task that watches the file reports a copy that cannot be written.
            let files = AuthorityFiles::of(&node.config.data_dir);
            let copy = tls::read(cert)
                .ok()
                .and_then(|it| files.copy_without_key(&it).ok()?);
            copy.unwrap_or_else(|| cert.clone())
        }
    };
    Some(std::path::absolute(&path).unwrap_or(path))
}
