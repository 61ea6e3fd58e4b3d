//! What is wrong with the tiered storage of a node.

use serde::{Deserialize, Serialize};

/// Why a node cannot serve records that are only in a tier.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum TierTrouble {
    /// The cluster has this number of tiered topics, but the node was started without a backup.
    NoBackup { topics: usize },
    /// A read from the tier of a partition, named `topic/number`, has failed.
    Unreadable {
        partition: String,
        offset: u64,
        reason: String,
    },
    /// The same for this number of further partitions.
    MoreUnreadable { partitions: usize },
    /// This number of partitions have lost records, and do not have those of their tiers back yet.
    Awaited { partitions: usize },
}

impl TierTrouble {
    /// The summary and the next step.
    pub(crate) fn texts(&self, node: i32) -> (String, &'static str) {
        match self {
            Self::NoBackup { topics } => (
                format!(
                    "node {node} has no backup, so it can neither upload nor read the remote records of tiered topics ({topics} in the cluster)"
                ),
                "restart it with the --backup that the cluster had when they were uploaded",
            ),
            Self::Unreadable {
                partition,
                offset,
                reason,
            } => (
                format!(
                    "node {node} cannot read {partition} from tiered storage at offset {offset}: {reason}"
                ),
                "consumers wait there; check the store; only if an object is missing or altered, put it back, or delete its records with `laminarmq topic trim`",
            ),
            Self::MoreUnreadable { partitions } => (
                format!("node {node} cannot read {partitions} more partitions from tiered storage"),
                "check the store and the log of the node",
            ),
            Self::Awaited { partitions } => (
                format!(
                    "node {node} leads tiered partitions that have lost records, and wait for those of the last restore point ({partitions} in all)"
                ),
                "consumers and trims of their earlier offsets wait too; run `laminarmq backup now`, and resolve its error if it fails",
            ),
        }
    }
}
