//! Handles a connection from another node: delivers messages to the inbox, executes calls, and responds to pings.
//!
//! - One frame at a time is in memory, plus one that arrives in slices, and the calls in progress, whose bytes are bounded.
//! - Messages for a full mailbox wait in a [`Backlog`], so that one slow shard delays neither the others nor heartbeats and calls.

use super::backlog::Backlog;
use super::calls::{Answer, Call, Status};
use super::counters::Counters;
use super::frame::{FrameError, FrameKind, FrameReader, seal};
use super::messages::Envelopes;
use super::outgoing::{LinkError, write};
use super::sessions::LastFrame;
use super::shared::PeerLimits;
use super::slices::{InvalidSlice, Joiner};
use super::throttle::Meter;
use super::{Arrival, Inbox, NodeId};
use crate::base::env::{Env, pause};
use crate::limits::{PEER_CALL_BYTES_MAX, PEER_CALLS_BYTES_MAX, PEER_DELIVER_RETRY};
use bytes::Bytes;
use laminarmq_replica::codec::{CodecError, GatherWriter};
use laminarmq_security::{ReadHalf, WriteHalf};
use laminarmq_shard::envelope::Lane;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Semaphore, mpsc};
use tokio::task::JoinSet;
use tokio::time::timeout;

/// Why a connection from another node was closed, unless that node closed it.
#[derive(Debug, thiserror::Error)]
pub(super) enum IncomingError {
    #[error(transparent)]
    Frame(#[from] FrameError),
    #[error("invalid message: {0}")]
    Message(#[from] CodecError),
    #[error(transparent)]
    Slice(#[from] InvalidSlice),
    #[error("invalid call")]
    Call,
    #[error("unexpected frame: {0:?}")]
    Unexpected(FrameKind),
    #[error(transparent)]
    Answering(LinkError),
}

/// State of a connection from another node.
pub(super) struct Incoming {
    pub(super) from: NodeId,
    pub(super) lane: Lane,
    pub(super) inbox: Arc<dyn Inbox>,
    pub(super) limits: PeerLimits,
    pub(super) counters: Arc<Counters>,
    pub(super) new_records: Arc<Meter>,
    pub(super) env: Env,
    pub(super) last_frame: LastFrame,
}

/// A message to write back.
enum Back {
    Pong,
    Answer(Answer),
}

impl Incoming {
    /// Runs until the other node closes the connection or sends invalid data.
    pub(super) async fn run(
        self,
        reader: FrameReader<ReadHalf>,
        socket: WriteHalf,
    ) -> Result<(), IncomingError> {
        // Capacity for the response to each call, and for some pongs.
        let (back, queue) = mpsc::channel(self.limits.calls_on(self.lane) + 4);
        tokio::select! {
            end = self.read_all(reader, back) => end,
            end = write_back(socket, queue, self.limits.stall) => end.map_err(IncomingError::Answering),
        }
    }

    async fn read_all(
        &self,
        mut reader: FrameReader<ReadHalf>,
        back: mpsc::Sender<Back>,
    ) -> Result<(), IncomingError> {
        let mut executor = CallExecutor::new(self, back.clone());
        let mut joiner = Joiner::default();
        let mut backlog = Backlog::new(
            self.from,
            &*self.inbox,
            &self.counters,
            self.limits.deliver_wait,
        );
        while let Some(frame) = self
            .retrying(&mut backlog, reader.next(self.limits.idle))
            .await?
        {
            self.last_frame.set(self.env.monotonic());
            self.counters.frames_received.add(1);
            self.counters.bytes_received.add(frame.wire_bytes());
            let Some(frame) = joiner.add(frame)? else {
                continue;
            };
            match frame.kind {
                FrameKind::Messages if self.lane != Lane::Forward => {
                    self.deliver(&mut backlog, Envelopes::of_messages(frame.body, self.lane))
                        .await?;
                }
                FrameKind::Heartbeats if self.lane != Lane::Forward => {
                    self.deliver(
                        &mut backlog,
                        Envelopes::of_heartbeats(frame.body, self.lane),
                    )
                    .await?;
                }
                FrameKind::Call if self.lane != Lane::Bulk => {
                    executor.take(Call::decode(frame.body).ok_or(IncomingError::Call)?);
                }
                FrameKind::Alive if self.lane == Lane::Live && frame.body.is_empty() => {
                    self.inbox.on_heartbeat(self.from);
                }
                // The window of the other node needs each pong. If that node reads none, the write times out.
                FrameKind::Ping if frame.body.is_empty() => drop(back.send(Back::Pong).await),
                other => return Err(IncomingError::Unexpected(other)),
            }
        }
        Ok(())
    }

    /// Offers the backlog to the mailboxes until `future` is ready.
    async fn retrying<T>(&self, backlog: &mut Backlog<'_>, future: impl Future<Output = T>) -> T {
        let mut future = pin!(future);
        while !backlog.is_empty() {
            backlog.retry(self.env.monotonic());
            if let Ok(ready) = timeout(PEER_DELIVER_RETRY, &mut future).await {
                return ready;
            }
        }
        future.await
    }

    async fn deliver(
        &self,
        backlog: &mut Backlog<'_>,
        mut frame: Envelopes,
    ) -> Result<(), CodecError> {
        let mut now = self.env.monotonic();
        while let Some(envelope) = frame.next()? {
            if self.lane == Lane::Live {
                self.new_records.add(envelope.message.payload_bytes());
            }
            let arrival = if frame.is_empty() {
                Arrival::Last
            } else {
                Arrival::Followed
            };
            backlog.deliver(envelope, arrival, now);
            while backlog.is_full() {
                pause(PEER_DELIVER_RETRY).await;
                now = self.env.monotonic();
                backlog.retry(now);
            }
        }
        Ok(())
    }
}

/// Executes the calls of one connection. They are cancelled when it is closed.
struct CallExecutor {
    from: NodeId,
    inbox: Arc<dyn Inbox>,
    counters: Arc<Counters>,
    places: Arc<Semaphore>,
    bytes: Arc<Semaphore>,
    back: mpsc::Sender<Back>,
    working: JoinSet<()>,
}

impl CallExecutor {
    fn new(link: &Incoming, back: mpsc::Sender<Back>) -> Self {
        Self {
            from: link.from,
            inbox: Arc::clone(&link.inbox),
            counters: Arc::clone(&link.counters),
            places: Arc::new(Semaphore::new(link.limits.calls_on(link.lane))),
            bytes: Arc::new(Semaphore::new(PEER_CALLS_BYTES_MAX)),
            back,
            working: JoinSet::new(),
        }
    }

    fn take(&mut self, call: Call) {
        while self.working.try_join_next().is_some() {}
        self.counters.calls_received.add(1);
        let id = call.id;
        let refuse = |status| {
            let bytes = Bytes::new();
            // If the queue is full, the response is dropped: the node has that many others to read.
            let _ = self
                .back
                .try_send(Back::Answer(Answer { id, status, bytes }));
        };
        if call.bytes.len() > PEER_CALL_BYTES_MAX {
            return refuse(Status::TooLarge);
        }
        let size = u32::try_from(call.bytes.len()).expect("PEER_CALL_BYTES_MAX fits");
        let place = Arc::clone(&self.places).try_acquire_owned();
        let share = Arc::clone(&self.bytes).try_acquire_many_owned(size);
        let (Ok(place), Ok(share)) = (place, share) else {
            return refuse(Status::Busy);
        };
        let wait = Duration::from_millis(call.wait_ms.into());
        let wait = wait.min(crate::limits::PEER_CALL_WAIT_MAX);
        let answer = self.inbox.request(self.from, call.kind, call.bytes);
        let back = self.back.clone();
        self.working.spawn(async move {
            let (status, bytes) = match timeout(wait, answer).await {
                Ok(bytes) if bytes.len() > PEER_CALL_BYTES_MAX => (Status::TooLarge, Bytes::new()),
                Ok(bytes) => (Status::Answered, bytes),
                Err(_) => (Status::TimedOut, Bytes::new()),
            };
            // The connection may be closed.
            let _ = back.send(Back::Answer(Answer { id, status, bytes })).await;
            drop((place, share));
        });
    }
}

async fn write_back(
    mut socket: WriteHalf,
    mut queue: mpsc::Receiver<Back>,
    stall: Duration,
) -> Result<(), LinkError> {
    let mut body = GatherWriter::new();
    let mut out = GatherWriter::new();
    while let Some(back) = queue.recv().await {
        let kind = match back {
            Back::Pong => FrameKind::Pong,
            Back::Answer(answer) => {
                answer.encode(&mut body);
                FrameKind::Answer
            }
        };
        seal(kind, &mut body, &mut out);
        write(&mut socket, &mut out, stall).await?;
    }
    Ok(())
}
