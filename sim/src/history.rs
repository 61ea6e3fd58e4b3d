//! The history of the clients, in plain values. It contains nothing from inside a replica.

use crate::clock::Time;
use crate::producer::Leadership;

/// The result of a produce request, as its client knows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Answer {
    /// No response yet, or never: the batch may be in the partition or not.
    None,
    /// The batch is in the partition, from this offset on.
    Acknowledged {
        base_offset: u64,
        at: Time,
        by: Leadership,
    },
    /// The batch is not in the partition.
    Refused,
}

/// The identification of a batch by an idempotent producer: producer id, epoch, sequence number of the first
/// record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Stamp {
    pub(crate) id: i64,
    pub(crate) epoch: i16,
    pub(crate) sequence: i32,
}

/// One produce request, with all its retries.
#[derive(Clone, Debug)]
pub(crate) struct Request {
    pub(crate) client: usize,
    /// The last connection that it used: requests on one connection keep their order.
    pub(crate) connection: (u64, u64),
    pub(crate) values: Vec<String>,
    /// The time when it was first sent.
    pub(crate) sent: Time,
    pub(crate) answer: Answer,
    /// Only for idempotent producers.
    pub(crate) stamp: Option<Stamp>,
}

/// One record that a consumer received.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Read {
    pub(crate) node: u64,
    pub(crate) offset: u64,
    pub(crate) value: String,
}

/// The offsets in a response to a consumer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Seen {
    pub(crate) at: Time,
    pub(crate) by: Leadership,
    /// Whether the node responded as the leader of that term.
    pub(crate) leads: bool,
    /// The log start offset.
    pub(crate) start: u64,
    /// The high watermark: one past the last readable record.
    pub(crate) end: u64,
}

/// An acknowledged deletion of the records before an offset.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Deletion {
    pub(crate) at: Time,
    pub(crate) by: Leadership,
    pub(crate) before: u64,
}

/// The history of all clients in a run.
#[derive(Debug, Default)]
pub(crate) struct History {
    /// By request number.
    pub(crate) requests: Vec<Request>,
    pub(crate) reads: Vec<Read>,
    /// By time.
    pub(crate) seen: Vec<Seen>,
    /// The highest offset before which a client has requested the deletion of records.
    pub(crate) to_delete: u64,
    pub(crate) deletions: Vec<Deletion>,
    /// The log start offsets that leaders have set before their deletions were committed.
    pub(crate) early_starts: Vec<u64>,
}

impl History {
    /// The highest acknowledged deletion.
    pub(crate) fn deleted(&self) -> u64 {
        let offsets = self.deletions.iter().map(|it| it.before);
        offsets.max().unwrap_or(0)
    }

    pub(crate) fn request(&self, number: u64) -> &Request {
        &self.requests[usize::try_from(number).expect("an index")]
    }

    pub(crate) fn request_mut(&mut self, number: u64) -> &mut Request {
        &mut self.requests[usize::try_from(number).expect("an index")]
    }
}
