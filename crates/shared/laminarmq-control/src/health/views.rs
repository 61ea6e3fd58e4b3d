//! The rules for partitions and transactions, which a node also applies to those that are hidden from the caller.

use std::time::Duration;

/// A transaction that is open for this long after its timeout waits for a partition or a coordinator. Younger ones need not be observed.
pub const LONG_TRANSACTION: Duration = Duration::from_secs(30);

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

/// Whether a transaction of this age should have ended.
pub fn is_overdue(age: Duration, timeout: Duration) -> bool {
    age > timeout + LONG_TRANSACTION
}
