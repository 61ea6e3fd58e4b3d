//! Passes the events of the metadata log from its shard to the controller.

use laminarmq_metadata::host::LogEvent;
use std::collections::VecDeque;
use std::pin::pin;
use tokio::sync::mpsc;

/// The shard waits while the channel is full, so the controller must receive while it waits for that shard.
pub struct Events {
    channel: mpsc::Receiver<LogEvent>,
    /// Received during such a wait; at most the metadata log.
    backlog: VecDeque<LogEvent>,
}

impl Events {
    pub fn new(channel: mpsc::Receiver<LogEvent>) -> Self {
        Self {
            channel,
            backlog: VecDeque::new(),
        }
    }

    /// `None`: the shards have stopped.
    pub(super) async fn next(&mut self) -> Option<LogEvent> {
        match self.backlog.pop_front() {
            None => self.channel.recv().await,
            event => event,
        }
    }

    pub(super) fn try_next(&mut self) -> Option<LogEvent> {
        self.backlog
            .pop_front()
            .or_else(|| self.channel.try_recv().ok())
    }

    /// Waits for `work`, and keeps the events that arrive meanwhile.
    pub(super) async fn during<T>(&mut self, work: impl Future<Output = T>) -> T {
        let mut work = pin!(work);
        loop {
            tokio::select! {
                biased;
                done = &mut work => return done,
                Some(event) = self.channel.recv() => self.backlog.push_back(event),
            }
        }
    }
}
