//! What the partitions of a transaction and its coordinator say to each other. Partitions of `__consumer_offsets` take part like
//! those of topics.
//!
//! ```text
//! participant ──Join──▶ coordinator     before its first write of a transaction
//! participant ◀─Ending─ coordinator     the marker, until it is confirmed
//! participant ─Resolve▶ coordinator     regularly, for each transaction that is still open
//! ```
//!
//! All of these may be delayed, lost and repeated. `docs/adr/0034-transactions.md` explains why that is safe.

mod codec;
mod registrations;

pub use codec::{decode_ending, decode_verdict, encode_ending, encode_verdict, put_text, text};
pub use laminarmq_kafka::batch::Outcome;
pub use laminarmq_replica::{Ending, Transaction};
pub use registrations::{Registered, Registrations};

use laminarmq_kafka::Uuid;

/// A producer id in one of its epochs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Producer {
    pub id: i64,
    pub epoch: i16,
}

/// A partition. Unlike its Raft group, its topic id is the same after `cluster recover`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Participant {
    pub topic: Uuid,
    pub partition: i32,
}

/// The version of Kafka's transaction protocol that a request belongs to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Protocol {
    /// The client adds partitions before it writes to them, and keeps its epoch.
    Classic,
    /// KIP-890: a write adds its partition, and each transaction has its own epoch.
    Version2,
}

/// A write of a transaction to a partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Join {
    pub transactional_id: String,
    /// The partition of `__transaction_state` that has the id.
    pub coordinator: u32,
    pub producer: Producer,
    pub participant: Participant,
    pub protocol: Protocol,
}

/// A transaction that is open in a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct TransactionRef {
    pub producer_id: i64,
    pub number: u64,
    pub coordinator: u32,
}

/// What the coordinators in a backup have decided, for readers that do not know the commands of a coordinator.
pub trait SavedDecisions: Send + Sync {
    /// Applies the next command of a coordinator's log. An error is human-readable.
    fn apply(&mut self, coordinator: u32, command: &[u8]) -> Result<(), String>;

    /// False for a transaction that is open or unknown.
    fn is_committed(&self, transaction: TransactionRef) -> bool;
}

/// A request of a participant to a coordinator.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Question {
    /// Which open transaction has this partition?
    Join(Join),
    /// Has this transaction ended?
    Resolve(TransactionRef),
    /// As `Resolve`, but a transaction that is still open is aborted.
    Abort(TransactionRef),
}

/// The response to a [`Question`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verdict {
    Open(Transaction),
    Ended(Ending),
}

/// Tells a participant which of its questions a verdict belongs to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Ticket {
    Join { producer_id: i64, serial: u64 },
    Resolve,
}

/// A question that the caller must take to its coordinator. It may be lost.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Inquiry {
    pub ticket: Ticket,
    pub question: Question,
}

/// Why a request about a transaction failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum TransactionError {
    #[error("the coordinator of the transactional id has changed or is not available; retry")]
    NotCoordinator,
    #[error("the coordinator is loading the transactional id; retry")]
    Loading,
    #[error("the previous transaction has not ended yet, or too many are open; retry")]
    Concurrent,
    #[error(
        "the producer is fenced: another one has its transactional id, or its transaction has timed out"
    )]
    Fenced,
    #[error(
        "the producer id does not belong to the transactional id, which may have expired; start the producer again"
    )]
    UnknownProducer,
    #[error("the request does not fit the state of the transaction; abort it")]
    InvalidState,
    #[error("transaction.timeout.ms must be from 1 to {max}", max = crate::limits::TRANSACTION_TIMEOUT_MAX.as_millis())]
    Timeout,
    #[error("a transactional id must have 1 to {max} bytes", max = crate::limits::TRANSACTIONAL_ID_BYTES_MAX)]
    Id,
    #[error(
        "the memory for transactional ids is full; reuse ids, lower --transactional-id-expiry, or raise --memory"
    )]
    TooManyIds,
    #[error("a transaction can have at most {max} partitions", max = crate::limits::TRANSACTION_PARTITIONS_MAX)]
    TooManyPartitions,
}

impl From<&Transaction> for TransactionRef {
    fn from(it: &Transaction) -> Self {
        Self {
            producer_id: it.producer_id,
            number: it.number,
            coordinator: it.coordinator,
        }
    }
}

impl TransactionRef {
    /// The end of a transaction of which its coordinator knows nothing. The partition has the epoch.
    pub fn aborted(self, now_ms: i64) -> Ending {
        Ending {
            producer_id: self.producer_id,
            producer_epoch: 0,
            number: self.number,
            outcome: Outcome::Abort,
            decided_ms: now_ms,
        }
    }
}

impl Question {
    /// The partition of `__transaction_state` that can answer it.
    pub fn coordinator(&self) -> u32 {
        match self {
            Self::Join(join) => join.coordinator,
            Self::Resolve(it) | Self::Abort(it) => it.coordinator,
        }
    }
}

impl Inquiry {
    pub fn resolve(transaction: TransactionRef) -> Self {
        Self {
            ticket: Ticket::Resolve,
            question: Question::Resolve(transaction),
        }
    }
}
