//! Reads produce requests only as fast as they are acknowledged.
//!
//! The timeout of a request begins when it is read. If a producer could get far ahead of a slow link or disk, its batches would time out
//! in the log, and its retries would repeat them. So it waits in its own buffers instead.

use super::outgoing::Received;
use super::writer::{Queued, Work};
use laminarmq_broker_node::base::env::Env;
use laminarmq_broker_node::limits::{PRODUCE_WINDOW_BYTES_MIN, PRODUCE_WINDOW_PERIOD};
use laminarmq_broker_node::metrics::Moment;
use laminarmq_kafka::ApiKey;
use laminarmq_shard::link::Window;
use std::collections::VecDeque;
use std::time::Duration;
use tokio::sync::oneshot::error::TryRecvError;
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
    pub(super) async fn wait(&mut self, env: &Env, queue: &mpsc::Sender<Queued>, arrived: Moment) {
        let bytes = std::mem::take(&mut self.uncounted);
        self.window.record_sent(bytes, env.monotonic());
        loop {
            while let Some(oldest) = self.marks.front_mut() {
                match oldest.try_recv() {
                    Ok(time) => self.window.confirm(time),
                    Err(TryRecvError::Empty) => break,
                    Err(TryRecvError::Closed) => return,
                }
                self.marks.pop_front();
            }
            let now = env.monotonic();
            if self.window.needs_mark(now) {
                self.marks.push_back(mark(queue, arrived).await);
                self.window.record_mark(now);
            }
            if self.window.allowance(now).is_some() {
                return;
            }
            let oldest = self.marks.front_mut().expect("a full window has a mark");
            // A failed mark stays, so that each later call returns at once.
            let Ok(time) = oldest.await else { return };
            self.marks.pop_front();
            self.window.confirm(time);
        }
    }
}

async fn mark(queue: &mpsc::Sender<Queued>, arrived: Moment) -> oneshot::Receiver<Duration> {
    let (confirm, confirmed) = oneshot::channel();
    let api = ApiKey::Produce;
    let mark = Queued {
        work: Work::Mark(confirm),
        request: Received { api, arrived },
    };
    // Without a writer, the wait for the mark ends at once.
    let _ = queue.send(mark).await;
    confirmed
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::FutureExt;
    use laminarmq_broker_node::config::BuildInfo;
    use laminarmq_broker_node::metrics::Metrics;
    use std::pin::pin;

    #[tokio::test]
    async fn full_window_waits_for_responses_or_the_end_of_the_writer() {
        let env = Env::system();
        let arrived = Metrics::new(&env, BuildInfo::default()).now();
        let (queue, mut queued) = mpsc::channel(16);
        let mut pacing = Pacing::new();
        assert!(!pacing.count(ApiKey::Fetch, PRODUCE_WINDOW_BYTES_MIN));

        assert!(pacing.count(ApiKey::Produce, PRODUCE_WINDOW_BYTES_MIN));
        {
            let mut waiting = pin!(pacing.wait(&env, &queue, arrived));
            assert!((&mut waiting).now_or_never().is_none());
            let Work::Mark(confirm) = queued.try_recv().unwrap().work else {
                panic!("not a mark");
            };
            confirm.send(env.monotonic()).unwrap();
            assert!(waiting.now_or_never().is_some());
        }

        drop(queued);
        for bytes in [STEP_BYTES, 8 * STEP_BYTES, 8 * STEP_BYTES] {
            pacing.count(ApiKey::Produce, bytes);
            pacing.wait(&env, &queue, arrived).await;
        }
    }
}
