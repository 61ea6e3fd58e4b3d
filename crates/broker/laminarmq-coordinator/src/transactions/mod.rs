//! The coordinator of transactions: Kafka's classic protocol, and that of KIP-890.
//!
//! A transactional id belongs to one partition of `__transaction_state` ([`coordinator_for`]), whose entries are commands (`command`).
//! A [`Coordinator`] manages the ids of one partition; `rules` says what each request does to the `record` of its id.
//!
//! - Every response that a client or a partition acts on is sent after a commit, also an error. So a former leader decides nothing.
//! - An id has one transaction at a time. The next one begins once every partition has committed the marker; until then its
//!   requests wait.
//! - The coordinator reads no clock and does not depend on the async runtime.
//!
//! `group_offsets` and `participation` have the other side: the coordinator of groups as a participant of transactions.

mod command;
mod coordinator;
mod decisions;
mod foreign;
mod group_offsets;
pub(crate) mod participation;
pub(crate) mod pending_offsets;
mod record;
mod request;
mod rules;
mod state;

pub use command::recovered_command;
pub use coordinator::{Coordinator, CoordinatorConfig, MarkerOrder};
pub use decisions::Decisions;
pub use foreign::ForeignCommit;
pub use request::{Answer, Description, Output, Request, Response, StateName};

/// Number of partitions with which the topic is created.
pub const TRANSACTIONS_PARTITIONS: u32 = 8;

/// Returns the partition of a transactional id. The mapping never changes.
pub fn coordinator_for(transactional_id: &str) -> u32 {
    let partition =
        crate::groups::partition_for(transactional_id, TRANSACTIONS_PARTITIONS as usize);
    u32::try_from(partition).expect("less than the number of partitions")
}
