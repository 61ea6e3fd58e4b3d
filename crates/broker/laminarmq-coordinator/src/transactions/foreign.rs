//! Transactions that the source of a mirror has committed, and whose records this cluster has.
//!
//! Flink repeats the commits of its savepoint when it starts. Such an entry answers that repetition, and does nothing else: its producer
//! id is of the other cluster, and may also be one of ours.

use laminarmq_types::transactions::Producer;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ForeignCommit {
    /// As the source has described it after the commit.
    pub producer: Producer,
    /// Whether the commit may have raised the epoch, as with KIP-890.
    pub may_be_bumped: bool,
    /// Milliseconds since 1970.
    pub stored_ms: i64,
}

impl ForeignCommit {
    pub(super) fn is_of(&self, producer: Producer) -> bool {
        let bumps = i32::from(self.producer.epoch) - i32::from(producer.epoch);
        producer.id == self.producer.id && (bumps == 0 || bumps == 1 && self.may_be_bumped)
    }
}
