//! Runs a shard: on the thread that has an input, if the shard is free and the step cannot wait for the disk, and otherwise on the
//! shard's own thread.
//!
//! That thread blocks only on its mailbox, on the disk, and while the controller or the group coordinators have no room for further
//! commands. It receives its inputs under the lock of the shard, so no input passes an earlier one of its sender.

use super::executor::{Executor, ShardWiring};
use laminarmq_broker_node::base::disk_watch::Probe;
use laminarmq_broker_node::base::routing::{BrokerTypeConfig, Router, ShardInput, Stepper};
use laminarmq_broker_node::base::supervisor::spawn_blocking_thread;
use laminarmq_broker_node::limits::SHARD_BATCH_LEN;
use laminarmq_shard::{Input, Output, Shard};
use std::any::Any;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Wake, Waker};
use std::thread::{self, JoinHandle, Thread};
use tokio::sync::mpsc;

/// Handle of a running shard thread.
#[derive(Debug)]
pub struct ShardThread(JoinHandle<()>);

impl ShardThread {
    pub fn spawn(wiring: ShardWiring, mailbox: mpsc::Receiver<ShardInput>) -> io::Result<Self> {
        let number = wiring.number;
        let failure = wiring.failure.clone();
        let router = Arc::clone(&wiring.router);
        let shared = Arc::new(SharedShard(Mutex::new(Some(Runner::new(wiring, mailbox)))));
        let owner = Owner(Arc::clone(&shared));
        router.set_stepper(number, shared);
        let run = move || owner.run(&router, number);
        spawn_blocking_thread(format!("shard-{number}"), &failure, run).map(Self)
    }

    /// Waits until the thread exits, which it does once its shard is closed.
    pub fn join(self) {
        // A panic has already been reported.
        let _ = self.0.join();
    }
}

/// Empty once the shard's thread has ended.
struct SharedShard(Mutex<Option<Runner>>);

impl Stepper for SharedShard {
    fn step_in_memory(&self, input: ShardInput) -> Option<ShardInput> {
        match self.0.try_lock().as_deref_mut() {
            Ok(Some(runner)) if runner.is_free() => runner.step_as_guest(input),
            _ => Some(input),
        }
    }
}

/// The shard's own thread. Its end drops the shard, with its mailbox and all pending requests.
struct Owner(Arc<SharedShard>);

impl Owner {
    fn run(&self, router: &Router, number: usize) {
        let probe = router.disk.probe("writing to a log", Some(number));
        let waker = Waker::from(Arc::new(Unpark(thread::current())));
        let context = &mut Context::from_waker(&waker);
        loop {
            let mut locked = self.lock();
            let runner = locked.as_mut().expect("only this thread removes it");
            let Runner {
                mailbox, inputs, ..
            } = runner;
            match mailbox.poll_recv_many(context, inputs, SHARD_BATCH_LEN) {
                Poll::Ready(0) => return,
                Poll::Ready(_) => runner.step(&probe),
                Poll::Pending => {
                    drop(locked);
                    thread::park();
                    continue;
                }
            }
            if runner.shard.is_closed() {
                return;
            }
        }
    }

    /// Only a panic of this thread poisons the lock.
    fn lock(&self) -> MutexGuard<'_, Option<Runner>> {
        self.0.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Owner {
    fn drop(&mut self) {
        let runner = self.lock().take();
        drop(runner);
    }
}

struct Unpark(Thread);

impl Wake for Unpark {
    fn wake(self: Arc<Self>) {
        self.0.unpark();
    }
}

struct Runner {
    shard: Shard<BrokerTypeConfig>,
    executor: Executor,
    mailbox: mpsc::Receiver<ShardInput>,
    inputs: Vec<ShardInput>,
    /// Between steps, it has those that another thread has left to the shard's.
    outputs: Vec<Output<BrokerTypeConfig>>,
    /// Of a step on another thread. It continues on the shard's, and so stops the node.
    panic: Option<Box<dyn Any + Send>>,
}

impl Runner {
    fn new(wiring: ShardWiring, mailbox: mpsc::Receiver<ShardInput>) -> Self {
        Self {
            shard: Shard::on(wiring.space.clone())
                .with_cache_limits(wiring.caches)
                .with_queue_budget(Arc::clone(&wiring.queue_budget)),
            executor: Executor::new(wiring),
            mailbox,
            inputs: Vec::with_capacity(SHARD_BATCH_LEN),
            outputs: Vec::new(),
            panic: None,
        }
    }

    fn step(&mut self, probe: &Probe) {
        if let Some(panic) = self.panic.take() {
            resume_unwind(panic);
        }
        let wiring = self.executor.wiring();
        if wiring.failure.is_set() {
            self.shard.fail(&mut self.outputs);
        }
        wiring.router.take_results(wiring.number, &mut self.inputs);
        probe.during(|| self.shard.step(self.inputs.drain(..), &mut self.outputs));
        self.executor.execute(&mut self.outputs);
    }

    fn is_free(&self) -> bool {
        self.mailbox.capacity() == self.mailbox.max_capacity()
            && self.outputs.is_empty()
            && self.panic.is_none()
            && !self.executor.wiring().failure.is_set()
    }

    /// Returns the inputs that the shard's thread must take.
    fn step_as_guest(&mut self, input: ShardInput) -> Option<ShardInput> {
        let stepped = catch_unwind(AssertUnwindSafe(|| {
            let remainder = self.shard.step_in_memory(input, &mut self.outputs);
            if remainder.is_unfinished || self.outputs.iter().any(Executor::may_wait_for) {
                self.wake_owner();
            } else {
                self.executor.execute(&mut self.outputs);
            }
            remainder.input
        }));
        stepped.unwrap_or_else(|panic| {
            self.panic = Some(panic);
            self.wake_owner();
            None
        })
    }

    fn wake_owner(&self) {
        let ShardWiring { router, number, .. } = self.executor.wiring();
        router.send_result(*number, Input::Several(Vec::new()));
    }
}
