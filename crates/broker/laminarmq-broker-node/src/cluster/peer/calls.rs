//! Calls (RPCs) to another node and their responses, on one connection.
//!
//! ```text
//! call    u64 id, u8 kind, u32 timeout of the caller in milliseconds, request bytes
//! answer  u64 id, u8 status (0 answered, 1 busy, 2 too large, 3 timed out), response bytes
//! ```
//!
//! - Ids of a lane are unique for the lifetime of the process, so a late response never matches another call.
//! - The number and the bytes of pending calls are bounded. A call is removed as soon as its future is dropped.
//! - When the connection is lost, all its pending calls fail. It is unknown whether they took effect.

use super::RequestKind;
use bytes::{Buf, Bytes};
use laminarmq_replica::codec::GatherWriter;
use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard};
use tokio::sync::oneshot;

/// Size of the header of a call or of a response.
pub(super) const CALL_OVERHEAD: usize = 8 + 1 + 4;

/// Why a call has no response.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum CallError {
    /// The node is not configured.
    #[error("unknown node")]
    UnknownNode,
    /// There is no connection to the node. Nothing was sent.
    #[error("the node is not connected")]
    NotConnected,
    /// Too many calls are in progress, on this node or the other. The call was not executed.
    #[error("too many calls are in progress")]
    Busy,
    /// The call or its response is too large.
    #[error("the call or its response is too large")]
    TooLarge,
    /// The connection was lost before the response arrived. It is unknown whether the call took effect.
    #[error("the connection was lost before the response arrived")]
    Lost,
    /// The call timed out. It is unknown whether it took effect.
    #[error("timed out waiting for the response")]
    TimedOut,
}

/// A call as it is sent.
#[derive(Debug)]
pub(super) struct Call {
    pub(super) id: u64,
    pub(super) kind: RequestKind,
    pub(super) wait_ms: u32,
    pub(super) bytes: Bytes,
}

impl AsRef<[u8]> for Call {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl Call {
    pub(super) fn encode(&self, out: &mut GatherWriter) {
        out.u64(self.id);
        out.u8(self.kind.0);
        out.u32(self.wait_ms);
        out.share(&self.bytes);
    }

    pub(super) fn decode(mut body: Bytes) -> Option<Self> {
        Some(Self {
            id: body.try_get_u64_le().ok()?,
            kind: RequestKind(body.try_get_u8().ok()?),
            wait_ms: body.try_get_u32_le().ok()?,
            bytes: body,
        })
    }
}

/// Result of a call, as the called node reports it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub(super) enum Status {
    Answered = 0,
    Busy = 1,
    TooLarge = 2,
    TimedOut = 3,
}

/// A response as it is sent.
#[derive(Debug)]
pub(super) struct Answer {
    pub(super) id: u64,
    pub(super) status: Status,
    pub(super) bytes: Bytes,
}

impl Answer {
    pub(super) fn encode(&self, out: &mut GatherWriter) {
        out.u64(self.id);
        out.u8(self.status as u8);
        out.share(&self.bytes);
    }

    pub(super) fn decode(mut body: Bytes) -> Option<Self> {
        Some(Self {
            id: body.try_get_u64_le().ok()?,
            status: match body.try_get_u8().ok()? {
                0 => Status::Answered,
                1 => Status::Busy,
                2 => Status::TooLarge,
                3 => Status::TimedOut,
                _ => return None,
            },
            bytes: body,
        })
    }
}

type Outcome = Result<Bytes, CallError>;

/// The pending calls on one lane to one node.
#[derive(Debug)]
pub(super) struct Calls {
    waiting: Mutex<Waiting>,
    len_max: usize,
    bytes_max: usize,
}

#[derive(Debug, Default)]
struct Waiting {
    last: u64,
    bytes: usize,
    calls: HashMap<u64, (usize, oneshot::Sender<Outcome>)>,
}

impl Calls {
    pub(super) fn new(len_max: usize, bytes_max: usize) -> Self {
        Self {
            waiting: Mutex::default(),
            len_max,
            bytes_max,
        }
    }

    /// Registers a call with a request of this size.
    pub(super) fn place(self: &Arc<Self>, bytes: usize) -> Result<Place, CallError> {
        let mut waiting = self.lock();
        if waiting.calls.len() >= self.len_max || waiting.bytes + bytes > self.bytes_max {
            return Err(CallError::Busy);
        }
        waiting.last += 1;
        waiting.bytes += bytes;
        let id = waiting.last;
        let (answer, answered) = oneshot::channel();
        waiting.calls.insert(id, (bytes, answer));
        Ok(Place {
            id,
            answered,
            calls: Arc::clone(self),
        })
    }

    /// Completes the call that a response belongs to. The caller may have stopped waiting.
    pub(super) fn answered(&self, answer: Answer) {
        let outcome = match answer.status {
            Status::Answered => Ok(answer.bytes),
            Status::Busy => Err(CallError::Busy),
            Status::TooLarge => Err(CallError::TooLarge),
            Status::TimedOut => Err(CallError::TimedOut),
        };
        self.end(answer.id, outcome);
    }

    /// Fails all pending calls, because the connection was lost.
    pub(super) fn lost(&self) {
        let mut waiting = self.lock();
        waiting.bytes = 0;
        let calls = std::mem::take(&mut waiting.calls);
        drop(waiting);
        for (_, (_, answer)) in calls {
            // The caller may have stopped waiting.
            let _ = answer.send(Err(CallError::Lost));
        }
    }

    fn end(&self, id: u64, outcome: Outcome) {
        let mut waiting = self.lock();
        let Some((bytes, answer)) = waiting.calls.remove(&id) else {
            return;
        };
        waiting.bytes -= bytes;
        drop(waiting);
        let _ = answer.send(outcome);
    }

    fn lock(&self) -> MutexGuard<'_, Waiting> {
        self.waiting.lock().expect("no holder panics")
    }
}

/// A pending call. Dropping it removes the call.
#[derive(Debug)]
pub(super) struct Place {
    pub(super) id: u64,
    answered: oneshot::Receiver<Outcome>,
    calls: Arc<Calls>,
}

impl Place {
    pub(super) async fn wait(mut self) -> Outcome {
        let outcome = (&mut self.answered).await;
        outcome.unwrap_or(Err(CallError::Lost))
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        self.calls.end(self.id, Err(CallError::TimedOut));
    }
}
