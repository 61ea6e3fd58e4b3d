//! Keeps the writer running while a stream or one of its consumers exists.

use std::io::ErrorKind;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::PathBuf;
use std::sync::Arc;

use super::dir_lock::DirLock;
use super::error::Error;
use super::files::Files;
use super::pending::{Receiver, Sender, block_on};
use super::queue::{Limits, Queue};
use super::reads::Reads;
use super::registry::Registry;
use super::retention::Retention;
use super::round::{Phase, Round};
use super::task::Next;
use super::view::View;
use super::writer::Writer;
use crate::env::LogEnv;
use crate::error::Poisoned;

const PANICKED: Poisoned = Poisoned {
    during: "running its writer",
    kind: ErrorKind::Other,
};

pub(super) struct Owner {
    pub(super) dir: PathBuf,
    pub(super) queue: Arc<Queue>,
    pub(super) reads: Arc<Reads>,
    pub(super) registry: Arc<Registry>,
    /// Has its result once the directory is unlocked.
    pub(super) closed: Receiver<()>,
    lock: Arc<DirLock>,
}

impl Owner {
    pub(super) fn start<E: LogEnv<File: Send> + Send + 'static>(
        mut files: Files<E>,
        retention: Retention,
        limits: Limits,
    ) -> Result<Arc<Self>, Error> {
        let (dir, lock) = (files.dir.clone(), Arc::clone(&files.lock));
        let reads = Reads::start(View::of_writer(&mut files), None)?;
        let queue = Queue::new(limits, files.log.end_index())?;
        let registry = Registry::new(&files.positions, Arc::clone(&queue));
        let mut writer = Writer::new(files, retention, &queue, &registry, &reads);
        let next = writer.step(&mut Round::default())?;
        let closed = Sender::default();
        let owner = Arc::new(Self {
            dir,
            queue: Arc::clone(&queue),
            reads: Arc::clone(&reads),
            registry,
            closed: closed.subscribe(),
            lock: Arc::clone(&lock),
        });
        let mut service = Some(Service {
            writer,
            queue,
            reads,
            lock,
            closed,
        });
        (owner.queue.writer).start(move || Service::step(&mut service), next);
        Ok(owner)
    }
}

impl Drop for Owner {
    fn drop(&mut self) {
        if self.queue.enter(Phase::Closing).is_err() {
            // The files are the parent's. Only the descriptor of the lock is closed, so that the lock ends with the parent.
            return self.lock.release();
        }
        if !self.queue.writer.runs_on_this_thread() {
            self.queue.writer.help();
            let _ = block_on(self.closed.clone());
        }
        if let Ok(Some(error)) = (self.queue).with_failures(|all| all.unannounced().cloned()) {
            tracing::error!(%error, dir = %self.dir.display(), "an append that was not awaited has failed");
        }
    }
}

/// The writer, and all who must learn of its end. The queue owns it, and it owns the queue, so a forked child never drops it.
struct Service<E: LogEnv> {
    writer: Writer<E>,
    queue: Arc<Queue>,
    reads: Arc<Reads>,
    lock: Arc<DirLock>,
    closed: Sender<()>,
}

impl<E: LogEnv> Service<E> {
    fn step(service: &mut Option<Self>) -> Next {
        let mut round = Round::default();
        let running = service.as_mut().expect("no step follows the last one");
        match unless_panicked(|| running.writer.step(&mut round)) {
            Ok(next @ (Next::Idle | Next::Within(..))) => next,
            last => {
                let ended = service.take().expect("the service has run");
                ended.end(round, last.map(drop));
                Next::End
            }
        }
    }

    /// The directory is unlocked before a caller learns of the end.
    fn end(self, round: Round, result: Result<(), Error>) {
        let writer = self.writer;
        let result = unless_panicked(|| result.and_then(move |()| writer.close()));
        self.lock.release();
        if let Err(error) = &result {
            tracing::error!(%error, "a stream has stopped");
        }
        self.reads.finish(result.clone());
        (self.queue).stop(round, result.as_ref().err().unwrap_or(&Error::Closed));
        self.closed.send(result);
    }
}

fn unless_panicked<T>(run: impl FnOnce() -> Result<T, Error>) -> Result<T, Error> {
    catch_unwind(AssertUnwindSafe(run)).unwrap_or(Err(PANICKED.into()))
}

/// The right to append. When it is dropped, readers end after the last record.
pub(super) struct Producer {
    pub(super) owner: Arc<Owner>,
}

impl Drop for Producer {
    fn drop(&mut self) {
        // A forked child has no readers to end.
        let _ = self.owner.queue.enter(Phase::Draining);
    }
}
