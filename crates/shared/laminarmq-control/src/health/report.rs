//! The response to [`Request::Health`](crate::messages::Request::Health).

use super::previous::Message;
use super::{Finding, Subject};
use crate::backup::{BackupReport, RestoredTopics};
use crate::messages::{ClockReport, CorruptReplica, LostPartitions, SlowDisk};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(from = "Message", into = "Message")]
pub struct NodeReport {
    pub node: i32,
    /// All that the node can judge alone.
    pub findings: Vec<Finding>,
    pub facts: Facts,
}

/// The input of the rules that compare nodes.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Facts {
    /// The nodes from which it receives no heartbeats.
    pub unreachable: BTreeSet<i32>,
    /// Partitions as `topic/number` whose replica here knows no leader. Other nodes may still name this one.
    pub leaderless: BTreeSet<String>,
    /// The `min.insync.replicas` of the topics that the caller may describe, where it is more than a majority of three.
    pub min_in_sync: BTreeMap<String, u32>,
    pub hidden: Hidden,
    /// The values of the settings that should be the same on all nodes.
    pub settings: BTreeMap<String, String>,
    pub backup: Option<BackupReport>,
    /// The location of the cluster's backup, if this node lacks the setting.
    pub abandoned_backup: Option<String>,
    pub restored: RestoredTopics,
}

/// The numbers of the problems in topics and transactions that the caller may not describe.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hidden {
    /// Partitions of the whole cluster.
    pub leaderless: usize,
    pub under_replicated: usize,
    /// Transactions that the node coordinates.
    pub overdue: usize,
}

impl NodeReport {
    fn subjects(&self) -> impl Iterator<Item = &Subject> {
        self.findings.iter().map(|finding| &finding.subject)
    }

    pub fn slow_disk(&self) -> Option<&SlowDisk> {
        self.subjects().find_map(|subject| match subject {
            Subject::Disk(disk) => Some(disk),
            _ => None,
        })
    }

    pub fn clock(&self) -> Option<ClockReport> {
        self.subjects().find_map(|subject| match subject {
            Subject::Clock(clock) => Some(*clock),
            _ => None,
        })
    }

    pub fn corrupt(&self) -> impl Iterator<Item = &CorruptReplica> {
        self.subjects().flat_map(|subject| match subject {
            Subject::Corruption(replicas) => replicas.as_slice(),
            _ => &[],
        })
    }

    pub fn lost(&self) -> impl Iterator<Item = &LostPartitions> {
        self.subjects().flat_map(|subject| match subject {
            Subject::Losses(partitions) => partitions.as_slice(),
            _ => &[],
        })
    }
}
