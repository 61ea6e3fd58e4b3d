//! What is known about a cluster. Kafka leaves some of it empty.

use crate::messages::{Description, DiskReport};
use std::collections::BTreeMap;
use std::time::Duration;

/// A transaction that is open for this long after its timeout waits for a partition or a coordinator. Younger ones need not be observed.
pub const LONG_TRANSACTION: Duration = Duration::from_secs(30);

#[derive(Debug, Default)]
pub struct Observation {
    /// The address for clients of each node.
    pub nodes: BTreeMap<i32, String>,
    /// The nodes that do not respond, with the reason.
    pub silent: BTreeMap<i32, String>,
    /// The node that responds at the address of each node, where that is known.
    pub responders: BTreeMap<i32, i32>,
    pub controller: Option<i32>,
    /// Those that the caller may describe, also of internal topics.
    pub partitions: Vec<PartitionView>,
    /// `None` without a registry of the nodes.
    pub members: Option<Description>,
    /// The report of each node, or why a node that should have one has sent none.
    pub reports: BTreeMap<i32, Result<DiskReport, String>>,
    /// The nodes that reject writes for lack of space.
    pub full_disks: Vec<i32>,
    /// Open transactions that the caller may describe.
    pub transactions: Vec<TransactionView>,
}

impl Observation {
    /// Whether a node responds, or another one gets its heartbeats. It may only be at its limit of connections.
    pub(super) fn is_running(&self, node: i32) -> bool {
        let mut reports = self.reports.values().flatten();
        let is_heard = |report: &DiskReport| !report.unreachable.contains(&node);
        !self.silent.contains_key(&node) || reports.any(is_heard)
    }
}

#[derive(Debug, Default)]
pub struct PartitionView {
    pub topic: String,
    pub number: i32,
    pub leader: Option<i32>,
    pub replicas: Vec<i32>,
    pub in_sync: Vec<i32>,
    /// How many replicas should be in sync. During a move, either the old or the new ones are.
    pub wanted: usize,
    /// The nodes that are missing the data directory with its records.
    pub without_directory: Vec<i32>,
}

impl PartitionView {
    /// Metadata names a failed leader until another is elected.
    pub fn is_leaderless(&self, is_up: impl Fn(&i32) -> bool) -> bool {
        !self.leader.as_ref().is_some_and(is_up)
    }

    pub fn is_under_replicated(&self, is_up: impl Fn(&i32) -> bool) -> bool {
        self.in_sync.len() < self.wanted || !self.replicas.iter().all(is_up)
    }
}

/// Whether at most half of these members are up.
pub(super) fn lacks_majority(are_up: impl ExactSizeIterator<Item = bool>) -> bool {
    let all = are_up.len();
    all > 0 && 2 * are_up.filter(|is_up| *is_up).count() <= all
}

#[derive(Debug)]
pub struct TransactionView {
    pub id: String,
    pub age: Duration,
    pub timeout: Duration,
}

/// Whether a transaction of this age should have ended.
pub fn is_overdue(age: Duration, timeout: Duration) -> bool {
    age > timeout + LONG_TRANSACTION
}
