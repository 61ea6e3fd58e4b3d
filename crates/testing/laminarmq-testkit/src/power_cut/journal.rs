//! The journal of the clients: their requests while the broker was traced.

use std::sync::{Mutex, PoisonError};

use serde::{Deserialize, Serialize};

use super::content::Stream;

/// The content of a request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Operation {
    /// Batch `number` of a stream. Its acknowledgement promises the same with `acks=1` and `acks=all`.
    Produce { stream: Stream, number: u32 },
    CreateTopic {
        topic: String,
        incarnation: u32,
        partitions: i32,
    },
    /// Deletes the topic with this name, which is this incarnation, an earlier one, or missing.
    DeleteTopic { topic: String, incarnation: u32 },
    /// Reads the end offset of the partition.
    EndOffset {
        topic: String,
        incarnation: u32,
        partition: i32,
    },
}

/// A request and its connection. It is recorded before it is sent.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Request {
    pub(crate) run: usize,
    /// The client's address.
    pub(crate) peer: String,
    pub(crate) correlation: i32,
    pub(crate) operation: Operation,
    /// Whether the client received the response.
    pub(crate) answered: bool,
}

/// All requests; several threads add to it.
#[derive(Debug, Default)]
pub(crate) struct Journal {
    requests: Mutex<Vec<Request>>,
}

impl Journal {
    /// Records a request that is about to be sent. Returns its index.
    pub(crate) fn record(
        &self,
        run: usize,
        peer: &str,
        correlation: i32,
        operation: Operation,
    ) -> usize {
        let mut requests = self.requests.lock().unwrap_or_else(PoisonError::into_inner);
        requests.push(Request {
            run,
            peer: peer.to_owned(),
            correlation,
            operation,
            answered: false,
        });
        requests.len() - 1
    }

    /// Records that the client has received the response to the request with this index.
    pub(crate) fn answered(&self, place: usize) {
        let mut requests = self.requests.lock().unwrap_or_else(PoisonError::into_inner);
        requests[place].answered = true;
    }

    pub(crate) fn requests(&self) -> Vec<Request> {
        let requests = self.requests.lock().unwrap_or_else(PoisonError::into_inner);
        requests.clone()
    }
}
