//! Buffers the responses of one connection until they are written.
//!
//! Small responses are copied into one buffer and sent with one write: when the buffer is full, and always before the
//! connection waits for anything. A large response is not copied; it is sent immediately, in one vectored write with
//! the small responses before it.

use super::login::LoginEnd;
use crate::handlers::Unanswerable;
use bytes::{Buf, Bytes};
use laminarmq_broker_node::base::budget::{Accounts, Reservation};
use laminarmq_broker_node::base::env::pause;
use laminarmq_broker_node::limits::{
    DROP_AFTER, JOINED_BYTES_KEPT, JOINED_BYTES_MAX, JOINED_RESPONSE_BYTES_MAX,
    JOINED_RESPONSES_MAX, WRITE_STALL_MAX,
};
use laminarmq_broker_node::metrics::{Metrics, Moment};
use laminarmq_broker_node::net::{Activity, BufList, Timer};
use laminarmq_kafka::ApiKey;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncWrite, AsyncWriteExt};
use tokio::time::{Instant, timeout_at};

/// The time within which the host of a client that has left rejects a write.
const PROBE_WAIT: Duration = Duration::from_millis(200);

/// The longest time for which responses wait for further ones. The batches of one read end on several shards, and often with
/// consecutive syncs; a write for each of those costs both sides more than this wait.
const HOLD_MAX: Duration = Duration::from_millis(2);

/// Why no further responses can be written.
#[derive(Debug, thiserror::Error)]
pub(crate) enum WriteError {
    #[error("write timeout: the client does not read its responses")]
    Stalled,
    #[error(
        "the client has paused within a batch that this node cannot read again; it must fetch again"
    )]
    BatchGone,
    #[error("cannot write to the socket: {0}")]
    Socket(#[from] io::Error),
    #[error(transparent)]
    Refused(Unanswerable),
    #[error(transparent)]
    Login(LoginEnd),
}

impl WriteError {
    /// The `reason` label of `laminarmq_connections_closed_total`.
    pub(super) fn word(&self) -> &'static str {
        match self {
            Self::Stalled | Self::BatchGone => "stalled",
            Self::Socket(_) => "socket",
            Self::Refused(_) => "refused",
            Self::Login(end) => end.word(),
        }
    }
}

/// The part of a request that is needed until its response is written.
#[derive(Debug, Clone, Copy)]
pub(super) struct Received {
    pub(super) api: ApiKey,
    /// When the last byte of the request was received.
    pub(super) arrived: Moment,
}

/// The socket, and the responses that are not written yet.
pub(super) struct Outgoing<W> {
    link: Link<W>,
    metrics: Arc<Metrics>,
    /// Counts bytes before they are written, so it includes every response that the client has received.
    activity: Arc<Activity>,
    /// Small responses, in order.
    joined: Vec<u8>,
    /// The requests whose responses are in `joined`, and requests without a response.
    answered: Vec<(ApiKey, Moment)>,
    /// Set once the responses in `joined` have begun to wait for further ones.
    held_until: Option<Instant>,
}

/// Writes to a client, and tells its accounts how long that takes.
struct Link<W> {
    socket: W,
    /// Timeout of the writes.
    timer: Timer,
    accounts: Accounts,
    /// The number of zeros at the start of the next response that a probe has sent.
    zeros_sent: usize,
}

impl<W: AsyncWrite + Unpin> Outgoing<W> {
    pub(super) fn new(
        socket: W,
        metrics: Arc<Metrics>,
        activity: Arc<Activity>,
        accounts: Accounts,
    ) -> Self {
        Self {
            link: Link {
                socket,
                timer: Timer::default(),
                accounts,
                zeros_sent: 0,
            },
            metrics,
            activity,
            joined: Vec::new(),
            answered: Vec::new(),
            held_until: None,
        }
    }

    /// Returns the buffer to append a small response to. [`Self::answered`] must follow.
    pub(super) fn joined(&mut self) -> &mut Vec<u8> {
        &mut self.joined
    }

    /// Adds a response that consists of several buffers. [`Self::answered`] must follow.
    pub(super) async fn push(&mut self, pieces: Vec<Bytes>) -> Result<(), WriteError> {
        let length: usize = pieces.iter().map(Bytes::len).sum();
        if length > JOINED_RESPONSE_BYTES_MAX {
            self.write_now(pieces).await?;
        } else {
            for piece in &pieces {
                self.joined.extend_from_slice(piece);
            }
        }
        Ok(())
    }

    /// Writes the buffered responses, and `pieces` after them.
    async fn write_now(&mut self, pieces: Vec<Bytes>) -> Result<(), WriteError> {
        let all = self.joined.as_slice().chain(BufList::new(pieces));
        self.activity.client.record_sent(all.remaining() as u64);
        self.link.write(all).await?;
        self.joined.clear();
        Ok(())
    }

    /// Counts a response that is written in parts, and puts the buffered responses before it. [`Self::answered`] must follow.
    pub(super) fn begin(&mut self, mut pieces: Vec<Bytes>) -> BufList {
        if !self.joined.is_empty() {
            pieces.insert(0, std::mem::take(&mut self.joined).into());
        }
        let all = BufList::new(pieces);
        self.activity.client.record_sent(all.remaining() as u64);
        all
    }

    /// Writes a part of such a response.
    pub(super) async fn write_part(&mut self, part: &[u8]) -> Result<(), WriteError> {
        self.link.write(part).await
    }

    /// As [`Self::write_part`], but leaves the rest once the client takes no bytes while other clients need `memory`. TLS may keep
    /// the end until the next part.
    pub(super) async fn write_while_taken(
        &mut self,
        part: &mut BufList,
        memory: &Reservation,
    ) -> Result<(), WriteError> {
        let needed = async || {
            pause(DROP_AFTER).await;
            while !memory.is_needed_by_others() {
                pause(DROP_AFTER).await;
            }
        };
        while part.has_remaining() && self.link.write_some(part, needed()).await? {}
        Ok(())
    }

    /// Records that the response to this request was added, or that the client expects none. Returns whether [`Self::flush`] is due.
    #[must_use]
    pub(super) fn answered(&mut self, request: Received) -> bool {
        self.answered.push((request.api, request.arrived));
        self.joined.is_empty()
            || self.joined.len() >= JOINED_BYTES_MAX
            || self.answered.len() >= JOINED_RESPONSES_MAX
    }

    /// Waits for the result of a further response. The buffered ones are written once they have waited for [`HOLD_MAX`] in all.
    pub(super) async fn hold_during<F: Future + Unpin>(
        &mut self,
        mut result: F,
    ) -> Result<F::Output, WriteError> {
        if !self.joined.is_empty() {
            let until = *(self.held_until).get_or_insert_with(|| Instant::now() + HOLD_MAX);
            if let Ok(result) = timeout_at(until, &mut result).await {
                return Ok(result);
            }
            self.flush().await?;
        }
        Ok(result.await)
    }

    /// Writes all buffered responses.
    pub(super) async fn flush(&mut self) -> Result<(), WriteError> {
        self.held_until = None;
        if !self.joined.is_empty() {
            self.activity.client.record_sent(self.joined.len() as u64);
            self.link.write(self.joined.as_slice()).await?;
            self.joined.clear();
            self.joined.shrink_to(JOINED_BYTES_KEPT);
        }
        if !self.answered.is_empty() {
            let now = self.metrics.now();
            for (api, arrived) in self.answered.drain(..) {
                let requests = &self.metrics.requests;
                requests.answered(api, now.duration_since(arrived));
            }
        }
        Ok(())
    }

    /// Fails if the client has closed its socket. The next response must be shorter than 64 KiB, because this sends the first two
    /// bytes of its length: one that the client's host rejects, and one that reports the rejection.
    pub(super) async fn probe(&mut self) -> Result<(), WriteError> {
        self.flush().await?;
        self.link.write(&[0][..]).await?;
        pause(PROBE_WAIT).await;
        self.link.write(&[0][..]).await?;
        self.link.zeros_sent = 2;
        Ok(())
    }

    /// Writes all buffered responses and shuts down the socket.
    pub(super) async fn close(mut self) -> Result<(), WriteError> {
        self.flush().await?;
        let Link { socket, timer, .. } = &mut self.link;
        let _ = timer.limit(WRITE_STALL_MAX, socket.shutdown()).await;
        Ok(())
    }
}

impl<W: AsyncWrite + Unpin> Link<W> {
    async fn write(&mut self, mut bytes: impl Buf) -> Result<(), WriteError> {
        for _ in 0..std::mem::take(&mut self.zeros_sent) {
            if bytes.try_get_u8() != Ok(0) {
                return Err(WriteError::Refused(Unanswerable::TooLong));
            }
        }
        while bytes.has_remaining() {
            self.write_some(&mut bytes, std::future::pending()).await?;
        }
        // TLS keeps what the socket has not accepted yet.
        Ok(wait_for_client(&mut self.timer, &self.accounts, self.socket.flush()).await??)
    }

    /// Returns false if `give_up` completes before the client takes a byte.
    async fn write_some(
        &mut self,
        bytes: &mut impl Buf,
        give_up: impl Future<Output = ()>,
    ) -> Result<bool, WriteError> {
        let writing = async {
            tokio::select! {
                biased;
                written = self.socket.write_buf(bytes) => written.map(Some),
                () = give_up => Ok(None),
            }
        };
        match wait_for_client(&mut self.timer, &self.accounts, writing).await?? {
            Some(0) => Err(io::Error::from(io::ErrorKind::WriteZero).into()),
            Some(written) => {
                self.accounts.record_sent(written as u64);
                Ok(true)
            }
            None => Ok(false),
        }
    }
}

async fn wait_for_client<F: Future>(
    timer: &mut Timer,
    accounts: &Accounts,
    writing: F,
) -> Result<F::Output, WriteError> {
    let result = timer
        .limit(WRITE_STALL_MAX, accounts.stalled_by(writing))
        .await;
    result.map_err(|_| WriteError::Stalled)
}

#[cfg(test)]
mod tests;
