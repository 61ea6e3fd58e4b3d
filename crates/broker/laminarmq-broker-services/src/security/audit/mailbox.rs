//! Where requests leave their events for the writer.

use super::line::Stamp;
use super::queue::{Entry, Queue};
use laminarmq_broker_node::config::BrokerConfig;
use std::path::PathBuf;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use tokio::sync::oneshot;

#[derive(Debug)]
pub struct Audit {
    /// `None` if the node has no audit log.
    pub(super) log: Option<(PathBuf, Arc<Mailbox>)>,
}

impl Audit {
    pub fn new(config: &BrokerConfig) -> Self {
        let default = (config.has_logins()).then(|| config.security_dir().join("audit.log"));
        let path = config.security.audit_log.clone().or(default);
        let log = path.map(|path| (path, Arc::default()));
        Self { log }
    }
}

impl Drop for Audit {
    fn drop(&mut self) {
        self.log.iter().for_each(|(_, mailbox)| mailbox.close());
    }
}

/// What requests share with the writer, which never holds the lock during I/O.
#[derive(Debug, Default)]
pub(super) struct Mailbox {
    state: Mutex<State>,
    pub(super) changed: Condvar,
}

#[derive(Debug, Default)]
pub(super) struct State {
    pub(super) queue: Queue,
    /// Asks for a summary, and learns whether everything was written.
    pub(super) flush: Option<oneshot::Sender<bool>>,
    pub(super) is_closed: bool,
}

impl Mailbox {
    pub(super) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the number of events that were dropped.
    pub(super) fn put(&self, stamp: Stamp, entry: Entry) -> u64 {
        let queue = &mut self.state().queue;
        let was_empty = queue.is_empty();
        let dropped = queue.dropped();
        queue.add(stamp, entry);
        if was_empty && !queue.is_empty() {
            self.changed.notify_one();
        }
        queue.dropped() - dropped
    }

    /// Ends the writer, after a last attempt to write everything.
    fn close(&self) {
        self.state().is_closed = true;
        self.changed.notify_one();
    }
}
