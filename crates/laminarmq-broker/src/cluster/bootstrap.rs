//! First start of a cluster, and detection of nodes that lost their data directory.
//!
//! - A node with a new data directory does not participate in any group until it has received the data
//!   directory ids of all other nodes and persisted them.
//! - So every participating node knows all data directories of the cluster. A node that returns with a
//!   different directory than the one the others know has lost the entries that it acknowledged, and its
//!   votes. It must not participate again as the same replica.
//! - Such a node registers its new data directory in the metadata group under the next incarnation, and
//!   rejoins with new replicas. These do not vote until they have caught up.
//! - A data directory that was replaced returns in the same way. Its new replicas take over the logs. Partitions
//!   that no other replica could replace are available again.
//! - An older copy of a data directory is treated in the same way (see `super::epochs`).
//! - Each registration has a new directory id, which is saved together with the incarnation. So no copy of a directory
//!   can adopt an incarnation that another one has used.

use super::directory_ids::{DirectoryReply, read_answer};
use super::rpc::read_proposal_answer;
use super::{Cluster, Rpc, epochs, rejection};
use crate::data_dir::{DataDir, DataDirError, cluster_id_of, is_recovered};
use crate::env::Env;
use crate::limits::{
    BOOTSTRAP_LAST_NODES_WAIT, BOOTSTRAP_LOG_ATTEMPTS, BOOTSTRAP_REPLY_WAIT, BOOTSTRAP_RETRY_WAIT,
    REPLACE_AFTER_ATTEMPTS,
};
use bytes::Bytes;
use laminarmq_core::ids::{NodeId, REPLICAS_TO_REPLACE};
use laminarmq_core::metadata::replace_node;
use laminarmq_replica::{DirectoryState, EpochReply};
use std::collections::BTreeMap;
use tokio::task::JoinSet;
use tokio::time::{Interval, MissedTickBehavior, interval, timeout};

/// Error of a node that was started with an outdated data directory.
pub(crate) const REPLACED: &str = "this data directory is outdated: the node has rejoined its cluster with another one; \
    stop the process that uses the other one, or restart this one to return to this directory";

/// Why a node cannot join the cluster.
#[derive(Debug, thiserror::Error)]
pub enum BootstrapError {
    /// Not returned any more: a node registers a data directory that was replaced again.
    #[error("{REPLACED}")]
    Replaced,
    /// Another node rejects this one permanently.
    #[error("cannot start as node {node}: node {by} reports that {reason}")]
    Rejected {
        /// This node.
        node: NodeId,
        /// The node that rejects this one.
        by: NodeId,
        /// Its message.
        reason: String,
    },
    /// The nodes have the id of a recovered cluster, but not its data directories.
    #[error(
        "the cluster id is that of a recovered cluster, but no node has its data: start the nodes with the data directories that \
         `laminarmq cluster recover` has written"
    )]
    NotRecovered,
    /// The data directory could not be updated.
    #[error(transparent)]
    DataDir(#[from] DataDirError),
}

/// Queries what another node knows about this node's data directory, if it has the id `name`.
async fn query_node(cluster: &Cluster, node: NodeId, name: &str) -> Option<DirectoryReply> {
    let name = Bytes::copy_from_slice(name.as_bytes());
    let answer = cluster.call(node, Rpc::DirectoryId, name).await.ok()?;
    let received = read_answer(&answer);
    if received.is_none() {
        tracing::warn!(%node, "invalid response about data directories");
    }
    received
}

/// Whether the cluster has registered a data directory for this node after that of `incarnation`, which it
/// has now. `None`: no node responded.
pub(crate) async fn was_replaced(cluster: &Cluster, incarnation: u32) -> Option<bool> {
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

/// What the other nodes know about this node. Those that have not responded are missing.
type Replies = BTreeMap<NodeId, (DirectoryReply, EpochReply)>;

/// Queries all other nodes at the same time. Those that respond late count as missing.
async fn query_all(cluster: &Cluster, name: &str) -> Replies {
    let mut asking = JoinSet::new();
    for node in cluster.others() {
        let (cluster, name) = (cluster.clone(), name.to_owned());
        let querying = async move {
            let directory = query_node(&cluster, node, &name).await?;
            Some((node, (directory, epochs::query(&cluster, node).await?)))
        };
        asking.spawn(timeout(BOOTSTRAP_REPLY_WAIT, querying));
    }
    let replies = asking.join_all().await.into_iter();
    replies.filter_map(|reply| reply.ok().flatten()).collect()
}

/// Prepares a node for its groups. When this returns, no replica has an id under which another data directory of this node,
/// or a later state of this one, may have voted.
pub(super) async fn wait_for_nodes(
    cluster: &Cluster,
    dir: &mut DataDir,
    env: &Env,
) -> Result<(), BootstrapError> {
    let mut pace = interval(BOOTSTRAP_RETRY_WAIT);
    pace.set_missed_tick_behavior(MissedTickBehavior::Delay);
    if dir.meta().directories.is_empty() {
        first_start(cluster, dir, env, &mut pace).await?;
    } else {
        check_directory(cluster, dir, env, &mut pace).await?;
    }
    if let Err(error) = dir.epochs().begin(dir.meta().incarnation) {
        epochs::warn_unsaved(&error);
    }
    Ok(())
}

/// Exchanges data directory ids with every other node, retrying until each has responded, and persists theirs.
async fn first_start(
    cluster: &Cluster,
    dir: &mut DataDir,
    env: &Env,
    pace: &mut Interval,
) -> Result<(), BootstrapError> {
    let mut received = BTreeMap::new();
    let mut rounds = 0;
    let own = cluster.directories.own();
    loop {
        pace.tick().await;
        rejection::is_rejected(cluster)?;
        let missing: Vec<_> = cluster
            .others()
            .filter(|node| !received.contains_key(&node.get()))
            .collect();
        if missing.is_empty() {
            break;
        }
        if is_time_to_log(rounds) {
            let nodes: Vec<_> = missing.iter().map(NodeId::to_string).collect();
            let nodes = nodes.join(", ");
            tracing::info!(
                nodes,
                "waiting for these nodes: a new cluster starts once every node has been reached; check that they run and that \
                 --cluster has their addresses"
            );
        }
        rounds += 1;
        for node in missing {
            let Some(answer) = query_node(cluster, node, &own).await else {
                continue;
            };
            let Some(epoch) = epochs::query(cluster, node).await else {
                continue;
            };
            let was_used = epoch.received > epoch.reported;
            let rejoins = answer.knows_other || answer.incarnation > 0 || was_used;
            received.insert(node.get(), answer.name);
            if rejoins {
                tracing::warn!(
                    by = %node,
                    path = %dir.root().display(),
                    "this node has a new data directory: rejoining the cluster and copying the data from the other nodes; \
                     partitions with fewer than three replicas stay offline until the previous data directory returns"
                );
                return rejoin(cluster, dir, env, received, pace).await;
            }
        }
    }
    if is_recovered(&dir.meta().cluster_id) {
        return Err(BootstrapError::NotRecovered);
    }
    dir.record_directories(received.clone())?;
    cluster.directories.set_known(received);
    tracing::info!("all nodes of the cluster have been reached");
    Ok(())
}

/// Checks whether this data directory was replaced or is an older copy, and registers it again in this case.
///
/// Waits until a majority of the nodes is there, without which no group has a leader, and a moment longer for the others.
/// A copy waits for all nodes. Attempts do not count while another process with this node's id is running.
async fn check_directory(
    cluster: &Cluster,
    dir: &mut DataDir,
    env: &Env,
    pace: &mut Interval,
) -> Result<(), BootstrapError> {
    let epochs = dir.epochs();
    let (own, incarnation) = (cluster.directories.own(), dir.meta().incarnation);
    let mut rounds = 0;
    let mut majority_since = None;
    loop {
        pace.tick().await;
        if rejection::is_rejected(cluster)? {
            continue;
        }
        let began = env.monotonic();
        let replies = query_all(cluster, &own).await;
        let was_replaced = replies.values().any(|(it, _)| it.incarnation > incarnation);
        let by_node = cluster.others().map(|node| Some(replies.get(&node)?.1));
        let state = match was_replaced || epochs.is_outdated() {
            true => DirectoryState::Older,
            false => epochs.origin().state(by_node),
        };
        if state == DirectoryState::Older && cluster.members.len() > REPLICAS_TO_REPLACE {
            // The nodes that know this may not be reachable after a restart.
            epochs.set_older_copy()?;
            tracing::warn!(
                path = %dir.root().display(),
                "this data directory is an older copy, or the node has used another one since: rejoining the cluster and copying the \
                 records that are missing here from the other nodes"
            );
            let known = dir.meta().directories.clone();
            return rejoin(cluster, dir, env, known, pace).await;
        }
        let missing = cluster.others().filter(|node| !replies.contains_key(node));
        let missing: Vec<_> = missing.map(|node| node.to_string()).collect();
        let has_majority = replies.len() >= cluster.members.len() / 2;
        let waited = has_majority.then(|| {
            env.monotonic()
                .saturating_sub(*majority_since.get_or_insert(began))
        });
        let may_start = state != DirectoryState::Unknown
            && waited.is_some_and(|waited| waited >= BOOTSTRAP_LAST_NODES_WAIT);
        if missing.is_empty() || may_start {
            if state == DirectoryState::Older {
                continue_older_copy(dir, &replies)?;
            }
            return Ok(());
        }
        if is_time_to_log(rounds) {
            let nodes = missing.join(", ");
            match state {
                DirectoryState::Unknown => tracing::warn!(
                    nodes,
                    "waiting for these nodes: this data directory is a copy, and they may know that it is an older one; to start \
                     without them, use an empty data directory"
                ),
                _ => tracing::info!(
                    nodes,
                    "waiting for a majority of the nodes; check that these run"
                ),
            }
        }
        rounds += 1;
    }
}

/// Continues an older copy in a cluster whose groups cannot replace a replica. All other nodes have responded. The replicas are in
/// doubt until they have what these nodes have.
fn continue_older_copy(dir: &DataDir, replies: &Replies) -> Result<(), BootstrapError> {
    let epochs = dir.epochs();
    epochs.set_older_copy()?;
    for (node, (_, reply)) in replies {
        epochs.continue_after(*node, reply.received)?;
    }
    tracing::warn!(
        path = %dir.root().display(),
        "this data directory is an older copy, or was copied while it was in use: copying the records that are missing here from \
         the other node, if there is one"
    );
    Ok(())
}

fn is_time_to_log(rounds: u32) -> bool {
    rounds % BOOTSTRAP_LOG_ATTEMPTS == BOOTSTRAP_LOG_ATTEMPTS / 4
}

/// Registers this node's data directory in the metadata group, and adopts the incarnation that it gets.
///
/// This ends the process that uses the registered directory, so it waits until that one has had the time to restart, and
/// while any node is connected with it.
async fn rejoin(
    cluster: &Cluster,
    dir: &mut DataDir,
    env: &Env,
    mut received: BTreeMap<i32, String>,
    pace: &mut Interval,
) -> Result<(), BootstrapError> {
    let mut rounds = 0;
    // The latest incarnation that a committed command of this node asked for. The command has no effect if
    // the incarnation was taken by then.
    let mut made = None;
    let before = dir.meta().incarnation;
    let name = cluster_id_of(env.next_bytes16());
    loop {
        let mut known = 0u32;
        for (node, (answer, _)) in query_all(cluster, &name).await {
            received.insert(node.get(), answer.name);
            if !answer.knows_other && answer.incarnation > before {
                let incarnation = answer.incarnation;
                dir.record_incarnation(incarnation, &name, received.clone())?;
                cluster.directories.set_own(name);
                cluster.directories.set_known(received);
                tracing::info!(incarnation, "rejoined the cluster with this data directory");
                return Ok(());
            }
            known = known.max(answer.incarnation);
        }
        if is_time_to_log(rounds) {
            tracing::info!(
                "waiting for a quorum of the metadata group to rejoin the cluster; start the other nodes; if all nodes have copies of \
                 different times, or of running nodes, use `laminarmq cluster recover`"
            );
        }
        rounds += 1;
        if rejection::is_rejected(cluster)? || rounds <= REPLACE_AFTER_ATTEMPTS {
            pace.tick().await;
            continue;
        }
        // Only the leader accepts the command. The next round learns that it is committed.
        let next = known.saturating_add(1);
        let command = replace_node(cluster.me, next, &name);
        // Do not propose the same incarnation again before the other nodes have applied it: each copy would
        // stay in the log.
        for node in cluster.others().filter(|_| made != Some(next)) {
            let answer = cluster.call(node, Rpc::Propose, command.clone()).await;
            if answer.is_ok_and(|bytes| matches!(read_proposal_answer(&bytes), Some(Ok(_)))) {
                made = Some(next);
                break;
            }
        }
        pace.tick().await;
    }
}
