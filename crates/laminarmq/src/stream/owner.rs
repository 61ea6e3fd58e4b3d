//! Keeps the writer's thread running while a stream or one of its consumers exists.

use std::path::PathBuf;
use std::sync::Arc;
use std::thread::{self, JoinHandle};

use super::error::Error;
use super::files::Files;
use super::pending::{Receiver, Sender};
use super::queue::{Phase, Queue};
use super::reads::{Reads, View};
use super::registry::Registry;
use super::writer::{Retention, Writer};
use crate::env::LogEnv;

pub(super) struct Owner {
    pub(super) dir: PathBuf,
    pub(super) queue: Arc<Queue>,
    pub(super) reads: Arc<Reads>,
    pub(super) registry: Arc<Registry>,
    pub(super) record_bytes_max: u64,
    /// Has its result once the directory is unlocked.
    pub(super) closed: Receiver<()>,
    /// Is taken only by the destructor.
    thread: Option<JoinHandle<()>>,
}

impl Owner {
    pub(super) fn start<E: LogEnv<File: Send> + Send + 'static>(
        mut files: Files<E>,
        retention: Retention,
        buffer_bytes: usize,
    ) -> Result<Arc<Self>, Error> {
        let dir = files.dir.clone();
        let record_bytes_max = files.log.options().record_bytes_max;
        let log_reader = files.log.reader();
        let view = View {
            bounds: files.publish(),
            ending: None,
            log: Arc::new(files.stored.clone()),
            locator: Some(Arc::new(move |index| log_reader.locate(index).ok())),
            value_bytes_max: record_bytes_max,
        };
        let reads = Reads::start(view, None)?;
        let queue = Queue::new(buffer_bytes, record_bytes_max);
        let registry = Registry::new(&files.positions, Arc::clone(&queue));
        let mut writer = Writer {
            files,
            retention,
            queue: Arc::clone(&queue),
            registry: Arc::clone(&registry),
            reads: Arc::clone(&reads),
            maintained_ms: None,
            segment_bytes: 0,
            shortage: None,
        };
        writer.maintain()?;
        let sender = Sender::default();
        let closed = sender.subscribe();
        let thread = thread::Builder::new()
            .name("laminarmq-write".into())
            .spawn(move || writer.run(sender));
        let thread = Some(thread.map_err(Error::cannot("start a thread"))?);
        Ok(Arc::new(Self {
            dir,
            queue,
            reads,
            registry,
            record_bytes_max,
            closed,
            thread,
        }))
    }
}

impl Drop for Owner {
    fn drop(&mut self) {
        self.queue.enter(Phase::Closing);
        // A waker that the writer calls can own the last handle.
        if let Some(writer) = self
            .thread
            .take()
            .filter(|writer| writer.thread().id() != thread::current().id())
        {
            let _ = writer.join();
        }
        if let Err(error) = self.queue.check_reported() {
            tracing::error!(%error, dir = %self.dir.display(), "an append that was not awaited has failed");
        }
    }
}

/// The right to append. When it is dropped, readers end after the last record.
pub(super) struct Producer {
    pub(super) owner: Arc<Owner>,
}

impl Drop for Producer {
    fn drop(&mut self) {
        self.owner.queue.enter(Phase::Draining);
    }
}
