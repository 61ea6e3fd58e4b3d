//! Writes the queue of a lane to its connection, as fast as the other node confirms it. Pings are the marks of the window.

use super::frame::{FrameKind, seal};
use super::messages::Encoder;
use super::outgoing::{LinkError, write};
use super::queue::{Item, LaneQueue, Slice};
use super::shared::{Node, Plan, Shared};
use super::slices::Slicer;
use super::throttle::CatchUpThrottle;
use crate::base::env::pause;
use crate::limits::PEER_FINISH_MAX;
use laminarmq_replica::codec::GatherWriter;
use laminarmq_security::WriteHalf;
use laminarmq_shard::envelope::Lane;
use laminarmq_shard::link::{PEER_WINDOW_BYTES_MIN, PEER_WINDOW_PERIOD, Window};
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;
use tokio::io::AsyncWriteExt;
use tokio::sync::watch;
use tokio::time::{MissedTickBehavior, interval, timeout};

/// What the writer of a connection shares with the reader of its pongs.
#[derive(Debug)]
pub(super) struct Pings(Mutex<PingState>);

#[derive(Debug)]
struct PingState {
    window: Window,
    /// The intervals since the last pong.
    unanswered: u32,
    /// Since when the window has been full without a pong.
    blocked_since: Option<Duration>,
}

impl Pings {
    pub(super) fn new() -> Self {
        Self(Mutex::new(PingState {
            window: Window::new(PEER_WINDOW_BYTES_MIN, PEER_WINDOW_PERIOD),
            unanswered: 0,
            blocked_since: None,
        }))
    }

    /// Returns whether the writer may be waiting for this pong.
    pub(super) fn record_pong(&self, now: Duration) -> bool {
        let mut state = self.lock();
        state.window.confirm(now);
        state.unanswered = 0;
        state.blocked_since.take().is_some()
    }

    fn lock(&self) -> MutexGuard<'_, PingState> {
        self.0.lock().expect("no holder panics")
    }
}

pub(super) struct Writer<'a> {
    pub(super) socket: WriteHalf,
    pub(super) shared: &'a Shared,
    pub(super) node: &'a Node,
    pub(super) lane: Lane,
    pub(super) pings: &'a Pings,
    pub(super) batch: Batch,
}

/// What follows a write.
enum Next {
    Write,
    WaitForItems,
    /// For this time at most.
    WaitForPong(Duration),
}

impl<'a> Writer<'a> {
    pub(super) async fn run(mut self, plan: &mut watch::Receiver<Plan>) -> Result<(), LinkError> {
        let Shared {
            env,
            limits,
            new_records,
            ..
        } = self.shared;
        let queue = self.queue();
        let mut throttle = CatchUpThrottle::new(env.monotonic(), new_records.read());
        let mut ticks = interval(limits.ping_interval);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut next = Next::WaitForItems;
        let mut throttled = Duration::ZERO;
        loop {
            let is_tick = tokio::select! {
                biased;
                _ = plan.changed() => {
                    return timeout(PEER_FINISH_MAX, self.finish()).await.unwrap_or(Err(LinkError::Stalled));
                }
                _ = ticks.tick() => true,
                () = wait(queue, throttled, &next) => false,
            };
            next = self.prepare(is_tick)?;
            let bytes = self.batch.out.len();
            write(&mut self.socket, &mut self.batch.out, limits.stall).await?;
            if self.lane == Lane::Bulk {
                throttled = throttle.pause(bytes, env.monotonic(), new_records.read());
            }
        }
    }

    fn queue(&self) -> &'a LaneQueue {
        &self.node.lane(self.lane).queue
    }

    /// Encodes the next write, which may be empty.
    fn prepare(&mut self, is_tick: bool) -> Result<Next, LinkError> {
        let limits = &self.shared.limits;
        let now = self.shared.env.monotonic();
        let pings = self.pings;
        let mut state = pings.lock();
        let allowance = state.window.allowance(now);
        let is_empty = self.encode(allowance);
        state.window.record_sent(self.batch.out.len(), now);
        state.unanswered += u32::from(is_tick);
        if is_tick || state.window.needs_mark(now) {
            state.window.record_mark(now);
            self.batch.ping(self.node);
        }
        let bytes = self.batch.out.len() as u64;
        self.node.counters.bytes_sent.add(bytes);
        if state.unanswered > limits.pings_unanswered {
            return Err(LinkError::Stalled);
        }
        if is_empty {
            self.node.lane(self.lane).reach.well();
            return Ok(Next::WaitForItems);
        }
        if allowance.is_some() || bytes > 0 {
            return Ok(Next::Write);
        }
        let deadline = *state.blocked_since.get_or_insert(now) + limits.stall;
        let patience = deadline.checked_sub(now).ok_or(LinkError::Stalled)?;
        Ok(Next::WaitForPong(patience))
    }

    /// Returns whether the queue is empty afterwards.
    fn encode(&mut self, allowance: Option<usize>) -> bool {
        let taken = self.queue().next_write(allowance, &mut self.batch.items);
        self.node.counters.messages_dropped.add(taken.dropped);
        self.batch.encode(self.node, taken.slice);
        taken.is_empty
    }

    /// Sends the remaining messages without regard to the window, and closes the connection.
    async fn finish(&mut self) -> Result<(), LinkError> {
        self.queue().close();
        loop {
            let is_empty = self.encode(Some(usize::MAX));
            let out = &mut self.batch.out;
            self.node.counters.bytes_sent.add(out.len() as u64);
            write(&mut self.socket, out, self.shared.limits.stall).await?;
            if is_empty {
                return self.socket.shutdown().await.map_err(LinkError::Write);
            }
        }
    }
}

/// Cancel-safe.
async fn wait(queue: &LaneQueue, throttled: Duration, next: &Next) {
    if !throttled.is_zero() {
        pause(throttled).await;
    }
    match next {
        Next::Write => {}
        Next::WaitForItems => queue.woken().await,
        Next::WaitForPong(patience) => drop(timeout(*patience, queue.woken()).await),
    }
}

/// Buffers for one write.
#[derive(Debug, Default)]
pub(super) struct Batch {
    items: Vec<Item>,
    encoder: Encoder,
    slicer: Slicer,
    out: GatherWriter,
}

impl Batch {
    fn ping(&mut self, node: &Node) {
        seal(FrameKind::Ping, &mut GatherWriter::new(), &mut self.out);
        node.counters.frames_sent.add(1);
    }

    fn encode(&mut self, node: &Node, slice: Option<Slice>) {
        let mut encoded = self.encoder.encode(&mut self.items, &mut self.out);
        if let Some(slice) = slice {
            if let Some(item) = slice.begins {
                let mut frame = GatherWriter::new();
                let large = self.encoder.encode(&mut vec![item], &mut frame);
                encoded.messages += large.messages;
                encoded.unsendable += large.unsendable;
                self.slicer.begin(&mut frame);
            }
            // The queue does not count the envelope, so the last slice takes the rest.
            let bytes = if slice.is_last {
                usize::MAX
            } else {
                slice.bytes
            };
            encoded.frames += u64::from(self.slicer.next(bytes, &mut self.out));
        }
        node.counters.frames_sent.add(encoded.frames);
        node.counters.messages_sent.add(encoded.messages);
        node.counters.messages_dropped.add(encoded.unsendable);
    }
}
