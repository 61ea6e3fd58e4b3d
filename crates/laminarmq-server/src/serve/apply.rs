//! Applies the file of `--apply` before the broker says that it is ready.

use laminarmq_broker::{BrokerConfig, Running, SecurityProtocol};
use laminarmq_cli::StartFile;
use tokio::task::spawn_blocking;
use tracing::warn;

use super::local_login::by_listener;

/// What it skips is in the log, and health has a reminder of it.
pub(super) async fn apply(file: Option<&StartFile>, config: &BrokerConfig, broker: &Running) {
    let Some(file) = file.cloned() else {
        return;
    };
    // A cluster may have no quorum yet, and the restart of a node with an old file would undo later changes.
    if config.cluster.is_some() || config.join.is_some() {
        warn!("a node of a cluster ignores --apply; run `laminarmq apply` once the cluster is up");
        return broker.finish_file(false);
    }
    // Only a secured listener takes the login of the operator.
    let listeners = config.listeners();
    let mut addresses = listeners.iter().zip(by_listener(broker));
    let secured = addresses.find(|(listener, _)| {
        config.security.protocol_of(&listener.name) != SecurityProtocol::Plaintext
    });
    let address = secured.map_or_else(|| broker.kafka_addr(), |(_, addresses)| addresses[0]);
    let applied = spawn_blocking(move || file.apply(address)).await;
    broker.finish_file(applied.unwrap_or(false));
}
