//! The work that the writer takes from the queue at once.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use super::group::Group;
use super::pending::Sender;
use super::spool::Spool;

pub(super) enum Work {
    Append(Group),
    /// Stores a part of a long value.
    Spool(Arc<Mutex<Spool>>, Vec<u8>),
    /// Appends a long value that ends with these bytes.
    AppendSpool(Arc<Mutex<Spool>>, Vec<u8>),
    Trim(u64),
    /// Finds the size of the records from this index on.
    Measure(u64),
}

pub(super) struct Request {
    pub(super) work: Work,
    /// The number of calls that have appended with this request.
    pub(super) appends: usize,
    /// Its share of the buffer.
    pub(super) buffer_bytes: usize,
    /// The size of its records in the files.
    pub(super) stored_bytes: u64,
    /// Receives the index of the first appended record, or the measured size.
    pub(super) done: Sender<u64>,
}

impl Request {
    pub(super) fn new(work: Work) -> Self {
        Self {
            work,
            appends: 0,
            buffer_bytes: 0,
            stored_bytes: 0,
            done: Sender::default(),
        }
    }
}

/// What follows a round.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Phase {
    #[default]
    Open,
    /// Only consumers remain.
    Draining,
    Closing,
}

/// All work that shares one sync.
#[derive(Default)]
pub(super) struct Round {
    pub(super) requests: Vec<Request>,
    /// Is notified when all requests have their results.
    pub(super) flushed: Option<Sender<()>>,
    /// The new position of each consumer; `None` removes the consumer.
    pub(super) commits: BTreeMap<String, Option<u64>>,
    pub(super) committed: Option<Sender<()>>,
    pub(super) phase: Phase,
}
