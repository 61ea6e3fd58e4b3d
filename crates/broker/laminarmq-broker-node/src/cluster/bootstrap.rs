//! Queries the other nodes at a start, and performs what [`Bootstrap`] decides.

use super::rpc::read_proposal_answer;
use super::{BootstrapError, Cluster, Rpc, epochs, rejection};
use crate::base::env::Env;
use crate::disk::data_dir::{DataDir, cluster_id_of, is_recovered};
use crate::limits::{BOOTSTRAP_REPLY_WAIT, BOOTSTRAP_RETRY_WAIT};
use bytes::Bytes;
use laminarmq_metadata::cluster::{
    Bootstrap, BootstrapStep, DirectoryFacts, DirectoryReply, Replies, Round, read_answer,
};
use laminarmq_metadata::replace_node;
use laminarmq_types::ids::NodeId;
use laminarmq_types::registry::Registry;
use tokio::task::JoinSet;
use tokio::time::{MissedTickBehavior, interval, timeout};

/// Queries what another node knows about this node's data directory, if it has the id `name`.
async fn query_node(cluster: &Cluster, node: NodeId, name: &str) -> Option<DirectoryReply> {
    let name = Bytes::copy_from_slice(name.as_bytes());
    let answer = cluster.call(node, Rpc::DirectoryId, name).await.ok()?;
    let received = read_answer(&answer);
    // A node that has removed this one, or does not know it, responds with nothing.
    if received.is_none() && !answer.is_empty() {
        tracing::warn!(%node, "invalid response about data directories");
    }
    received
}

/// Whether the cluster has registered a data directory for this node after that of `incarnation`, which it
/// has now. `None`: no node responded.
pub async fn was_replaced(cluster: &Cluster, incarnation: u32) -> Option<bool> {
    let mut answer = None;
    let own = cluster.directories.own();
    for node in cluster.others() {
        let received = query_node(cluster, node, &own).await;
        let Some(received) = received else { continue };
        if received.incarnation > incarnation {
            return Some(true);
        }
        answer = Some(false);
    }
    answer
}

/// Queries all other nodes at the same time. Those that respond late count as missing.
async fn query_all(cluster: &Cluster, name: &str) -> Replies {
    let mut asking = JoinSet::new();
    for node in cluster.others() {
        let cluster = cluster.clone();
        let name = name.to_owned();
        let querying = async move {
            let directory = query_node(&cluster, node, &name).await?;
            Some((node, (directory, epochs::query(&cluster, node).await?)))
        };
        asking.spawn(timeout(BOOTSTRAP_REPLY_WAIT, querying));
    }
    let replies = asking.join_all().await.into_iter();
    replies.filter_map(|reply| reply.ok().flatten()).collect()
}

/// Returns once the node may open its replicas.
pub(super) async fn run(
    cluster: &Cluster,
    dir: &mut DataDir,
    env: &Env,
) -> Result<(), BootstrapError> {
    if cluster.has_port {
        wait_for_nodes(cluster, dir, env).await?;
    }
    if let Err(error) = dir.epochs().begin(dir.meta().incarnation) {
        epochs::warn_unsaved(&error);
    }
    Ok(())
}

async fn wait_for_nodes(
    cluster: &Cluster,
    dir: &mut DataDir,
    env: &Env,
) -> Result<(), BootstrapError> {
    let mut pace = interval(BOOTSTRAP_RETRY_WAIT);
    pace.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let facts = DirectoryFacts {
        path: dir.root().display().to_string(),
        id: cluster.directories.own(),
        incarnation: dir.meta().incarnation,
        known: dir.meta().directories.clone(),
        origin: dir.epochs().origin(),
        is_outdated: dir.epochs().is_outdated(),
        lost: dir.epochs().lost_files(),
    };
    let mut bootstrap = Bootstrap::new(facts, cluster.me, cluster_id_of(env.next_bytes16()));
    loop {
        pace.tick().await;
        let began = env.monotonic();
        let replies = query_all(cluster, &bootstrap.directory().id).await;
        let step = bootstrap.step(&Round {
            registry: &cluster.nodes.with(Registry::clone),
            replies: &replies,
            began,
            ended: env.monotonic(),
            has_rival: rejection::is_rejected(cluster)?,
        });
        let DirectoryFacts {
            id,
            incarnation,
            known,
            ..
        } = bootstrap.directory().clone();
        match step {
            BootstrapStep::Wait => {}
            BootstrapStep::MarkOlder => dir.epochs().set_older_copy()?,
            BootstrapStep::Register(next) => {
                if register(cluster, next, &id).await {
                    bootstrap.registered(next);
                }
            }
            BootstrapStep::Founded
                if is_recovered(&dir.meta().cluster_id) && (dir.is_new() || !known.is_empty()) =>
            {
                return Err(BootstrapError::NotRecovered);
            }
            BootstrapStep::Founded => {
                if let Err(error) = rejection::check_not_expected(cluster) {
                    dir.reset_if_new()?;
                    return Err(error);
                }
                dir.record_directories(known.clone())?;
                cluster.directories.set_known(known);
                tracing::info!("all nodes of the cluster have been reached");
                break;
            }
            BootstrapStep::Rejoined => {
                dir.record_incarnation(incarnation, &id, known.clone())?;
                cluster.peers.set_directory(id.clone());
                cluster.directories.set_own(id);
                cluster.directories.set_known(known);
                tracing::info!(incarnation, "rejoined the cluster with this data directory");
                break;
            }
            BootstrapStep::ContinueOlder => break continue_older_copy(dir, &replies)?,
            BootstrapStep::Start => break,
        }
    }

    Ok(())
}

fn continue_older_copy(dir: &DataDir, replies: &Replies) -> Result<(), BootstrapError> {
    let epochs = dir.epochs();
    let lost = epochs.lost_files();
    if lost.epochs || lost.is_only_sign {
        epochs.assume_older_copy()?;
    } else {
        epochs.set_older_copy()?;
    }
    for (node, (_, reply)) in replies {
        epochs.continue_after(*node, reply.received)?;
    }
    tracing::warn!(
        path = %dir.root().display(),
        "this data directory is an older copy, has lost a file, or was copied while it was in use: copying the records that are \
         missing here from the other node, if there is one"
    );
    Ok(())
}

/// Proposes a directory of this node to each other node, of which only the leader accepts it. Returns whether it is committed.
async fn register(cluster: &Cluster, incarnation: u32, directory: &str) -> bool {
    let command = replace_node(cluster.me, incarnation, directory);
    for node in cluster.others() {
        let answer = cluster.call(node, Rpc::Propose, command.clone()).await;
        if answer.is_ok_and(|bytes| matches!(read_proposal_answer(&bytes), Some(Ok(_)))) {
            return true;
        }
    }
    false
}
