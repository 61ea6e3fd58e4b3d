//! Starts, watches and stops background work.
//!
//! - A panic in a task or thread is a fatal error of the node ([`FailStop`]), with the name of the task and the message of
//!   the panic. The node must not report itself as live while, for example, nothing deletes expired records.
//! - A task may return early if it has nothing more to do.
//! - The tasks of single connections are not supervised: a panic there closes only that connection, unless it happens in
//!   the step of a shard.

use super::failure::FailStop;
use std::any::Any;
use std::future::poll_fn;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::pin::Pin;
use std::task::Poll;
use std::{io, thread};
use tokio::runtime;
use tokio::sync::watch;
use tokio::task::{JoinError, JoinSet};

/// A task in a box. An `async fn` is compiled in the crate that awaits it, with all that it awaits or spawns. So a task that is large or
/// hot returns this type from a function that is not inlined, and is compiled in its own crate, at that crate's level of optimization.
pub type Work = Pin<Box<dyn Future<Output = ()> + Send>>;

/// Background work that stops at the same time. Dropping it stops the work without waiting.
#[derive(Debug)]
pub struct Supervisor {
    failure: FailStop,
    stop: watch::Sender<bool>,
    tasks: JoinSet<()>,
    threads: Vec<thread::JoinHandle<()>>,
    /// Becomes true when `tasks` and `threads` have ended.
    stopped: watch::Sender<bool>,
    last_tasks: JoinSet<()>,
}

impl Supervisor {
    pub fn new(failure: FailStop) -> Self {
        Self {
            failure,
            stop: watch::Sender::new(false),
            tasks: JoinSet::new(),
            threads: Vec::new(),
            stopped: watch::Sender::new(false),
            last_tasks: JoinSet::new(),
        }
    }

    /// Becomes true when the work must stop.
    pub fn stopping(&self) -> watch::Receiver<bool> {
        self.stop.subscribe()
    }

    /// Starts a task that is cancelled at the stop.
    pub fn spawn(&mut self, name: &'static str, work: impl Future<Output = ()> + Send + 'static) {
        self.spawn_graceful(name, until(self.stopping(), Box::pin(work)));
    }

    /// Starts a task that follows [`Self::stopping`] itself, because it has something to finish. The stop waits for it.
    pub fn spawn_graceful(
        &mut self,
        name: &'static str,
        work: impl Future<Output = ()> + Send + 'static,
    ) {
        self.tasks
            .spawn(watched(name, self.failure.clone(), Box::pin(work)));
    }

    /// Like [`Self::spawn_graceful`], for work that blocks.
    pub fn spawn_thread(
        &mut self,
        name: &'static str,
        work: impl Future<Output = ()> + Send + 'static,
    ) -> io::Result<()> {
        self.threads
            .push(spawn_thread(name, &self.failure, Box::pin(work))?);
        Ok(())
    }

    /// Runs `work` at the stop, after all other work has ended.
    pub fn finally(&mut self, name: &'static str, work: impl Future<Output = ()> + Send + 'static) {
        let mut stopped = self.stopped.subscribe();
        let work = async move {
            let _ = stopped.wait_for(|it| *it).await;
            work.await;
        };
        self.last_tasks
            .spawn(watched(name, self.failure.clone(), Box::pin(work)));
    }

    /// Stops all work and waits for its end.
    pub async fn stop(&mut self) {
        self.stop.send_replace(true);
        while self.tasks.join_next().await.is_some() {}
        for thread in self.threads.drain(..) {
            // Its panic has already been reported.
            let _ = blocking(|| thread.join()).await;
        }
        self.stopped.send_replace(true);
        while self.last_tasks.join_next().await.is_some() {}
    }
}

impl Drop for Supervisor {
    fn drop(&mut self) {
        self.stop.send_replace(true);
    }
}

async fn until(mut stopping: watch::Receiver<bool>, work: Work) {
    tokio::select! {
        biased;
        _ = stopping.wait_for(|stop| *stop) => {}
        () = work => {}
    }
}

/// Runs `work`, and turns its panic into a fatal error.
pub(crate) async fn watched(name: &'static str, failure: FailStop, mut work: Work) {
    poll_fn(|task| {
        catch_unwind(AssertUnwindSafe(|| work.as_mut().poll(task))).unwrap_or_else(|panic| {
            report(name, &failure, &*panic);
            Poll::Ready(())
        })
    })
    .await;
}

/// Starts a thread whose panic is a fatal error.
pub fn spawn_blocking_thread(
    name: String,
    failure: &FailStop,
    work: impl FnOnce() + Send + 'static,
) -> io::Result<thread::JoinHandle<()>> {
    spawn_boxed_thread(name, failure.clone(), Box::new(work))
}

fn spawn_boxed_thread(
    name: String,
    failure: FailStop,
    work: Box<dyn FnOnce() + Send>,
) -> io::Result<thread::JoinHandle<()>> {
    thread::Builder::new().name(name.clone()).spawn(move || {
        if let Err(panic) = catch_unwind(AssertUnwindSafe(work)) {
            report(&name, &failure, &*panic);
        }
    })
}

/// Starts a thread that runs a single future. It has its own runtime for timers, because the runtime of the process may end
/// before the work does, as it does when the broker fails.
pub fn spawn_thread(
    name: &'static str,
    failure: &FailStop,
    work: Work,
) -> io::Result<thread::JoinHandle<()>> {
    let runtime = runtime::Builder::new_current_thread()
        .enable_time()
        .build()?;
    let work = watched(name, failure.clone(), work);
    thread::Builder::new()
        .name(name.to_owned())
        .spawn(move || runtime.block_on(work))
}

fn report(name: &str, failure: &FailStop, panic: &(dyn Any + Send)) {
    let formatted = panic.downcast_ref::<String>().map(String::as_str);
    let message = formatted.or_else(|| panic.downcast_ref::<&str>().copied());
    failure.set_other(&format!(
        "the task `{name}` panicked: {}; this is a bug, please report it with the log",
        message.unwrap_or("no message")
    ));
}

/// Runs blocking work outside of the async tasks. Its panic continues in the caller. `None`: the runtime is shutting down.
pub async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Option<T> {
    // Without their types, the runtime's code is compiled once for all callers.
    let work: Box<dyn FnOnce() -> Box<dyn Any + Send> + Send> = Box::new(|| Box::new(work()));
    let result = propagate(tokio::task::spawn_blocking(work).await)?;
    Some(*result.downcast().expect("the work returns this type"))
}

/// Returns the result of a task, or continues its panic. `None`: it was cancelled.
pub fn propagate<T>(joined: Result<T, JoinError>) -> Option<T> {
    match joined.map_err(JoinError::try_into_panic) {
        Ok(result) => Some(result),
        Err(Ok(panic)) => resume_unwind(panic),
        Err(Err(_)) => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::future::pending;
    use std::time::Duration;
    use tokio::sync::oneshot;
    use tokio::time::timeout;

    #[test]
    fn timers_work_after_starting_runtime_has_shut_down() {
        let failure = FailStop::new();
        let (gone, is_gone) = oneshot::channel();
        let work = async move {
            let () = is_gone.await.unwrap();
            let _ = timeout(Duration::from_millis(1), pending::<()>()).await;
        };
        let runtime = runtime::Runtime::new().unwrap();
        let thread = runtime.block_on(async { spawn_thread("work", &failure, Box::pin(work)) });
        runtime.shutdown_background();
        gone.send(()).unwrap();
        thread.unwrap().join().unwrap();
        assert!(!failure.is_set());
    }

    #[tokio::test]
    async fn a_panic_in_any_kind_of_work_is_a_fatal_error() {
        let starts: [fn(&mut Supervisor); 4] = [
            |it| {
                it.spawn_graceful("job", async {
                    std::panic::panic_any("number 7".to_owned())
                });
            },
            |it| {
                it.spawn_graceful("job", async {
                    blocking(|| panic!("number 7")).await;
                });
            },
            |it| {
                it.spawn_thread("job", async { panic!("number 7") })
                    .unwrap();
            },
            |it| {
                let thread =
                    spawn_blocking_thread("job".to_owned(), &it.failure, || panic!("number 7"));
                it.threads.push(thread.unwrap());
            },
        ];
        for start in starts {
            let failure = FailStop::new();
            let mut supervisor = Supervisor::new(failure.clone());
            start(&mut supervisor);
            supervisor.stop().await;
            let reason = failure.get().expect("a fatal error").reason;
            assert!(
                reason.starts_with("the task `job` panicked: number 7;"),
                "{reason}"
            );
        }
    }

    #[tokio::test]
    async fn the_stop_cancels_tasks_and_waits_for_graceful_ones() {
        let failure = FailStop::new();
        let mut supervisor = Supervisor::new(failure.clone());
        let (finished, mut is_finished) = oneshot::channel();
        let mut stopping = supervisor.stopping();
        supervisor.spawn("endless", pending());
        supervisor.spawn_graceful("graceful", async move {
            stopping.wait_for(|stop| *stop).await.unwrap();
            tokio::task::yield_now().await;
            finished.send(()).unwrap();
        });
        supervisor.stop().await;
        assert_eq!(is_finished.try_recv(), Ok(()));
        assert!(!failure.is_set());
    }
}
