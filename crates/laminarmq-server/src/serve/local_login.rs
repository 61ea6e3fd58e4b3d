//! The broker's side of [`local_login`]: its addresses and its directories.

use std::net::SocketAddr;
use std::path::PathBuf;

use laminarmq_broker::{BrokerConfig, Running, SecurityProtocol};
use laminarmq_cli::local_login::{self, Pointer, Published, SecurityDir};

use crate::config::{Resolved, ServeFlags};

/// The settings of the Debian package's service.
const PACKAGE_SETTINGS: &str = "/etc/laminarmq/laminarmq.toml";

pub(super) fn publish(config: &BrokerConfig, broker: &Running) -> Option<Published> {
    let pointer = pointer_to(config, broker)?;
    Some(local_login::publish(
        &pointer,
        &config.data_dir,
        &config.security_dir(),
    ))
}

/// `None`: the broker is not secured.
fn pointer_to(config: &BrokerConfig, broker: &Running) -> Option<Pointer> {
    let mut listening = Vec::new();
    let mut advertised = Vec::new();
    for (listener, addresses) in config.listeners().iter().zip(by_listener(broker)) {
        if config.security.protocol_of(&listener.name) != SecurityProtocol::Plaintext {
            listening.extend(addresses);
            advertised.extend(listener.advertise.as_ref().map(ToString::to_string));
        }
    }
    let properties = std::path::absolute(config.operator_file()).ok()?;
    (!listening.is_empty()).then_some(Pointer {
        listening,
        advertised,
        properties,
    })
}

/// The addresses of each listener, in the order of the configuration. Each listener has its own port.
pub(super) fn by_listener(broker: &Running) -> impl Iterator<Item = &[SocketAddr]> {
    broker.kafka_addrs().chunk_by(|a, b| a.port() == b.port())
}

/// Those in the data directories that `serve` would use here, and as the service of the package.
pub(crate) fn security_dirs() -> Vec<SecurityDir> {
    let of_package = Some(PathBuf::from(PACKAGE_SETTINGS)).filter(|it| it.exists());
    let flags = [ServeFlags::of_environment()]
        .into_iter()
        .chain(of_package.map(ServeFlags::with_file));
    let security_dir = |flags: ServeFlags| {
        let (data_dir, is_named) = Resolved::data_dir(&flags)?;
        let config = BrokerConfig {
            data_dir,
            ..BrokerConfig::default()
        };
        Some(SecurityDir {
            path: config.security_dir(),
            operator_file: config.operator_file(),
            is_named,
        })
    };
    flags.filter_map(security_dir).collect()
}
