//! Finds out whether another node runs an earlier version, before this node has opened its data directory.

use super::NodeId;
use super::addresses::Dialer;
use super::handshake::{Identity, Process};
use crate::base::env::Env;
use crate::cluster::trust::Trust;
use crate::config::HostPort;
use crate::disk::data_dir::Meta;
use laminarmq_shard::envelope::Lane;
use laminarmq_types::features::FeatureLevel;
use std::sync::{Arc, Mutex};

/// Performs only the handshake, which every version understands, as the node that owns `meta`. False if `node` does not respond, or
/// rejects this one.
pub async fn runs_older_program(
    meta: &Meta,
    trust: &Arc<Trust>,
    env: &Env,
    (node, address): (NodeId, &HostPort),
) -> bool {
    let Some(me) = NodeId::new(meta.node_id) else {
        return false;
    };
    let us = Identity {
        node: me,
        cluster_id: meta.cluster_id.clone(),
        feature_level: FeatureLevel::SUPPORTED.0,
        required_level: Arc::default(),
        older_node: Arc::default(),
        process: Arc::new(Mutex::new(Process {
            run: env.next_u64(),
            directory: meta.directory_id.clone().unwrap_or_default(),
        })),
        trust: Arc::clone(trust),
    };
    let link = Dialer::default().open(address, &us, node, Lane::Live).await;
    us.older_node.get().is_some() || link.is_ok_and(|link| link.feature_level < us.feature_level)
}
