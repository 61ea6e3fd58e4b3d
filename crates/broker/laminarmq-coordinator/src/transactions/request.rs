//! Requests to a transaction coordinator, and their responses.

use laminarmq_metadata::host;
use laminarmq_types::transactions::{
    Outcome, Participant, Producer, Protocol, TransactionError, Verdict,
};

/// A request of a producer about its transactional id.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Request {
    /// InitProducerId: fences earlier producers, and aborts their transaction.
    Init {
        timeout_ms: i32,
        /// Set if a running producer wants a new epoch.
        current: Option<Producer>,
        /// A producer id that was never used.
        spare_id: i64,
    },
    /// Adds partitions to the transaction, and begins one if none is open.
    Add {
        producer: Producer,
        participants: Vec<Participant>,
        protocol: Protocol,
    },
    /// EndTxn.
    End {
        producer: Producer,
        outcome: Outcome,
        protocol: Protocol,
        /// A producer id that was never used. Needed with [`Protocol::Version2`] in the last epoch, and for a producer id
        /// below the [first one](super::Coordinator::set_first_producer_id) of this process.
        spare_id: Option<i64>,
    },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Response {
    /// To `Init` and `End`: the producer of the next transaction.
    Producer(Producer),
    /// To `Add`, and to the question of a participant.
    Verdict(Verdict),
    /// To [`fence_all`](super::Coordinator::fence_all): the number of transactions that were open.
    Aborted(usize),
}

pub type Answer = Result<Response, TransactionError>;

/// An action that the caller must perform for a coordinator.
pub type Output<R> = host::Output<R, Answer>;

/// A transactional id, for administrators.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Description {
    pub transactional_id: String,
    pub state: StateName,
    pub producer: Producer,
    pub timeout_ms: u32,
    /// When the current or the last transaction began, in milliseconds since 1970.
    pub started_ms: Option<i64>,
    /// The partitions of an open transaction; after its decision, those that have not confirmed their marker.
    pub participants: Vec<Participant>,
}

/// The states of a transactional id in Kafka's protocol.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StateName {
    Empty,
    Ongoing,
    PrepareCommit,
    PrepareAbort,
    CompleteCommit,
    CompleteAbort,
}

impl StateName {
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Empty => "Empty",
            Self::Ongoing => "Ongoing",
            Self::PrepareCommit => "PrepareCommit",
            Self::PrepareAbort => "PrepareAbort",
            Self::CompleteCommit => "CompleteCommit",
            Self::CompleteAbort => "CompleteAbort",
        }
    }
}
