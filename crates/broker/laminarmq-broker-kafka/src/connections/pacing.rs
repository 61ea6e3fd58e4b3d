//! Reads produce requests only as fast as they are acknowledged.
//!
//! The timeout of a request begins when it is read. If a producer could get far ahead of a slow link or disk, its batches would time out
//! in the log, and its retries would repeat them. So it waits in its own buffers instead.

use super::outgoing::Received;
use super::writer::{Queued, Work};
use laminarmq_broker_node::limits::{PRODUCE_WINDOW_BYTES_MIN, PRODUCE_WINDOW_PERIOD};
use laminarmq_broker_services::NodeContext;
use laminarmq_kafka::ApiKey;
use laminarmq_shard::link::Window;
use std::collections::VecDeque;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};

/// The window is consulted after this many bytes, so that small requests read no clock.
const STEP_BYTES: usize = PRODUCE_WINDOW_BYTES_MIN / 4;

pub(super) struct Pacing {
    window: Window,
    /// The bytes that the window does not know yet.
    uncounted: usize,
    /// Each gets the time at which the requests before it had their responses.
    marks: VecDeque<oneshot::Receiver<Duration>>,
}

impl Pacing {
    pub(super) fn new() -> Self {
        Self {
            window: Window::new(PRODUCE_WINDOW_BYTES_MIN, PRODUCE_WINDOW_PERIOD),
            uncounted: 0,
            marks: VecDeque::new(),
        }
    }

    /// Counts a request that was started. Returns whether [`Self::wait`] must precede the next one.
    pub(super) fn count(&mut self, api: ApiKey, bytes: usize) -> bool {
        if api == ApiKey::Produce {
            self.uncounted += bytes;
        }
        self.uncounted >= STEP_BYTES
    }

    /// Returns once the window has space, or the writer has ended.
    pub(super) async fn wait(&mut self, node: &NodeContext, queue: &mpsc::Sender<Queued>) {
        let bytes = std::mem::take(&mut self.uncounted);
        self.window.record_sent(bytes, node.env.monotonic());
        loop {
            while let Some(Ok(time)) = self.marks.front_mut().map(oneshot::Receiver::try_recv) {
                self.marks.pop_front();
                self.window.confirm(time);
            }
            let now = node.env.monotonic();
            if self.window.needs_mark(now) {
                self.mark(node, queue, now).await;
            }
            if self.window.allowance(now).is_some() {
                return;
            }
            let oldest = self.marks.pop_front().expect("a full window has a mark");
            let Ok(time) = oldest.await else { return };
            self.window.confirm(time);
        }
    }

    async fn mark(&mut self, node: &NodeContext, queue: &mpsc::Sender<Queued>, now: Duration) {
        let (confirm, confirmed) = oneshot::channel();
        let mark = Queued {
            work: Work::Mark(confirm),
            request: Received {
                api: ApiKey::Produce,
                arrived: node.metrics.now(),
            },
        };
        // Without a writer, the wait for the mark ends at once.
        let _ = queue.send(mark).await;
        self.marks.push_back(confirmed);
        self.window.record_mark(now);
    }
}
