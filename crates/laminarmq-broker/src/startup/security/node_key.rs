//! Waits until the key of this node is registered. The leader of the metadata registers its own key here; each other node asks
//! the leader, in the background.

use crate::startup::StartError;
use laminarmq_broker_node::base::env::pause;
use laminarmq_broker_node::base::supervisor::Supervisor;
use laminarmq_broker_node::cluster::control::ControlError;
use laminarmq_broker_node::cluster::trust::Standing;
use laminarmq_broker_node::cluster::{Cluster, check_membership};
use laminarmq_broker_node::disk::data_dir::DataDir;
use laminarmq_broker_node::limits::PROPOSE_RETRY_WAIT;
use laminarmq_broker_services::NodeContext;
use laminarmq_broker_services::security::tokens::{commit, registers_keys};
use laminarmq_metadata::NodeKeyCommand;
use laminarmq_types::access::PublicKey;
use std::sync::Arc;

const NO_VALID_PASS: &str = "cannot register the key of this node: its join token or cluster secret is revoked, expired, or of \
    another cluster; run `laminarmq cluster token > token` on a running node, and start this one with --join-token-file token";

pub(super) async fn prepare(
    _tasks: &mut Supervisor,
    node: &Arc<NodeContext>,
    _dir: &Arc<DataDir>,
) -> Result<(), StartError> {
    let cluster = &node.cluster;
    let Some(key) = cluster.trust.own_key() else {
        return Ok(());
    };
    loop {
        check_membership(cluster)?;
        if let Some(failure) = node.failure.get() {
            return Err(failure.into());
        }
        if offer_secret(node, cluster).await && register(node, cluster, key).await? {
            break;
        }
        pause(PROPOSE_RETRY_WAIT).await;
    }
    cluster.trust.begin_to_serve();
    if let Err(error) = cluster.save_keys().await {
        tracing::warn!(error, "cannot save the keys of the nodes, retrying");
    }
    Ok(())
}

/// Makes the secret of this node that of the cluster, unless it was that before. Returns whether that is done.
async fn offer_secret(node: &NodeContext, cluster: &Cluster) -> bool {
    let keys = Arc::clone(&node.image().security().node_keys);
    let Some(secret) = cluster
        .trust
        .own_secret()
        .filter(|it| keys.secret() != Some(it))
    else {
        return true;
    };
    if keys.is_retired(&secret.public) {
        tracing::warn!(
            "ignoring --cluster-secret-file: the secret was revoked or replaced, and admits no nodes"
        );
        return true;
    }
    if keys.secret().is_some() {
        tracing::warn!(
            "--cluster-secret-file has another secret than the cluster: it replaces that one"
        );
    }
    let offered = commit(node, NodeKeyCommand::SetSecret(secret)).await;
    !matches!(offered, Err(ControlError::Unavailable(_)))
}

/// Returns whether the key is registered.
async fn register(
    node: &NodeContext,
    cluster: &Cluster,
    key: PublicKey,
) -> Result<bool, StartError> {
    if cluster.trust.standing() != Standing::Unregistered {
        return Ok(cluster.trust.standing() == Standing::Registered);
    }
    let pass = valid_pass(node, cluster);
    if pass.is_none() && cluster.others().len() > 0 {
        return Err(StartError::Security(NO_VALID_PASS.to_owned()));
    }
    if registers_keys(node) {
        let command = NodeKeyCommand::Register {
            node: cluster.me,
            key,
            pass,
        };
        match commit(node, command).await {
            Ok(()) => tracing::info!(%key, "registered the key of this node"),
            Err(error) => tracing::debug!(%error, "cannot register the key of this node, retrying"),
        }
    }
    Ok(cluster.trust.standing() == Standing::Registered)
}

/// This node has applied all commands that were committed before its start.
fn valid_pass(node: &NodeContext, cluster: &Cluster) -> Option<PublicKey> {
    let keys = Arc::clone(&node.image().security().node_keys);
    let now_ms = u64::try_from(node.env.now_ms()).unwrap_or(u64::MAX);
    let is_valid = |pass: &PublicKey| {
        keys.secret().is_some_and(|secret| secret.public == *pass)
            || keys
                .token(pass)
                .is_some_and(|token| token.expires_ms > now_ms)
    };
    let passes = cluster.trust.own_passes();
    passes
        .map(|it| PublicKey(it.verifier().public))
        .find(is_valid)
}
