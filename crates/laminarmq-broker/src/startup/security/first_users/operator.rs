//! `operator.properties`: how commands on this machine connect and log in.
//!
//! The password stays the same across restarts, so that running commands keep working. Deleting the file replaces it at the next
//! start.

use super::{commit, credentials_of, matches, save, users};
use crate::config::{BrokerConfig, Certificates, SecurityProtocol};
use crate::services::NodeContext;
use crate::startup::StartError;
use crate::startup::blocking::blocking;
use laminarmq_core::ids::NodeId;
use laminarmq_core::metadata::{OPERATOR_PREFIX, UserCommand};
use laminarmq_security::Secret;
use std::fmt::Write as _;
use std::fs;
use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::Arc;

const BEFORE_PASSWORD: &str = " password=\"";
/// That of a generated password.
const PASSWORD_LENGTH_MIN: usize = 24;

pub(super) async fn prepare(node: &Arc<NodeContext>) -> Result<(), StartError> {
    let Some(endpoint) = Endpoint::of(node) else {
        return Ok(());
    };
    let id = NodeId::new(node.node_id).expect("checked when the data directory was opened");
    let (path, users) = (node.config.operator_file(), users(node));
    let credentials = blocking(move || {
        let before = Secret::new(fs::read_to_string(&path).unwrap_or_default());
        // A password that is not registered may be that of another cluster, or of a node that was removed.
        let is_valid = |it: &Secret| users.operator(id).is_some_and(|stored| matches(stored, it));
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
    address: String,
    protocol: SecurityProtocol,
    truststore: Option<PathBuf>,
}

impl Endpoint {
    /// `None`: all listeners are plaintext.
    fn of(node: &NodeContext) -> Option<Self> {
        use SecurityProtocol::{SaslPlaintext, SaslSsl, Ssl};
        let config = &node.config;
        let listeners = config.listeners();
        let (at, protocol) = [SaslSsl, SaslPlaintext, Ssl]
            .into_iter()
            .find_map(|protocol| {
                let mut protocols = listeners
                    .iter()
                    .map(|it| config.security.protocol_of(&it.name));
                Some((protocols.position(|it| it == protocol)?, protocol))
            })?;
        let mut address = listeners[at].listen.clone();
        address.port = node.listeners.all()[at].port;
        if address
            .host
            .parse()
            .is_ok_and(|ip: IpAddr| ip.is_unspecified())
        {
            "localhost".clone_into(&mut address.host);
        }
        Some(Self {
            address: address.to_string(),
            protocol,
            truststore: truststore(config).filter(|_| protocol.has_tls()),
        })
    }

    fn properties(&self, node: NodeId, password: &Secret) -> Secret {
        let protocol = self.protocol.as_str().to_ascii_uppercase();
        let mut text = format!(
            "# Written at each start of the node. Whoever can read this file may do everything in the cluster.\n\
             bootstrap.servers={}\n\
             security.protocol={protocol}\n",
            escaped(&self.address)
        );
        if let Some(path) = &self.truststore {
            let path = escaped(&path.to_string_lossy());
            let _ = write!(
                text,
                "ssl.truststore.type=PEM\nssl.truststore.location={path}\n"
            );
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

/// With files of one's own, commands trust what the file with the chain has.
fn truststore(config: &BrokerConfig) -> Option<PathBuf> {
    let path = match config.security.certificates.as_ref()? {
        Certificates::Managed { .. } => config.security_dir().join("ca.pem"),
        Certificates::Files { cert, .. } => cert.clone(),
    };
    Some(std::path::absolute(&path).unwrap_or(path))
}

/// Java reads properties as ISO 8859-1.
fn escaped(value: &str) -> String {
    let mut text = String::new();
    for unit in value.encode_utf16() {
        match u8::try_from(unit) {
            Ok(b'\\') => text.push_str("\\\\"),
            Ok(byte @ b' '..=b'~') => text.push(byte.into()),
            _ => _ = write!(text, "\\u{unit:04x}"),
        }
    }
    text
}
