//! Why a change that depends on the nodes is rejected, when it is requested or when its command is applied.

use laminarmq_types::ids::NodeId;

/// Why the state of a node does not change.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum NodeError {
    #[error("the cluster has no node {0}; see `laminarmq cluster info`")]
    Unknown(NodeId),
    #[error("node {0} is the last one that takes partitions; add another node first")]
    Last(NodeId),
    #[error(
        "topic `{topic}` has {replicas} replicas, and only {nodes} of the nodes would be left for them; add a node first, or run \
         `laminarmq topic alter-replication {topic} -r {nodes}`"
    )]
    TooFewNodes {
        topic: String,
        replicas: usize,
        nodes: usize,
    },
    #[error(
        "topic `{topic}` has min.insync.replicas={min_in_sync}, and only {nodes} of the nodes would be left for its replicas; add a \
         node first, or lower that config"
    )]
    BelowMinInSync {
        topic: String,
        min_in_sync: usize,
        nodes: usize,
    },
    #[error(
        "partition {partition} of topic `{topic}` cannot move, because no majority of its replicas is available; start their nodes \
         with their data directories; if those are lost, `laminarmq cluster recover` restores the cluster from the copies that are left"
    )]
    Unavailable { topic: String, partition: u32 },
}

/// Why a guarded command had no effect.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum GuardError {
    #[error(transparent)]
    Node(#[from] NodeError),
    #[error("node {0} has stopped taking partitions at the same time; try again")]
    Inactive(u32),
    #[error(
        "the topic {0:?}, whose name is too similar, was created at the same time; choose another name"
    )]
    Lookalike(String),
    #[error("the nodes have changed since these voters were chosen")]
    Voters,
    #[error("tiered storage was turned on for the topic at the same time; try again")]
    Tiered,
}
