//! Blocking work that runs in steps, on one thread at a time: the writes of a stream, or its reads.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::task::{Wake, Waker};
use std::thread::{self, ThreadId};
use std::time::Duration;

use super::error::Error;
use super::process::ProcessMutex;
use super::workers::{Alarm, Urgency, Workers, now};

/// What follows a step. Each task but one that has ended also runs when it is [scheduled](Task::schedule).
#[derive(Debug, Clone, Copy)]
pub(super) enum Next {
    Idle,
    /// The next step runs after this time at the latest.
    Within(Duration, Runner),
    End,
}

/// The threads that may run the next step.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Runner {
    #[default]
    Worker,
    /// Also a caller that would block until the step is done. That saves two switches between threads.
    WorkerOrCaller,
}

type Step = Box<dyn FnMut() -> Next + Send>;

#[derive(Default)]
struct State {
    /// Is missing before the start, during a step, and after the end.
    step: Option<Step>,
    running_on: Option<ThreadId>,
    next_runner: Runner,
    is_due: bool,
    /// Is set while the workers have the task in their queue.
    queued_as: Option<Urgency>,
    alarm: Option<Alarm>,
}

impl State {
    /// Returns whether the caller must give the task to the workers.
    fn enter_queue(&mut self, urgency: Urgency) -> bool {
        let enters = self.is_due && self.step.is_some() && self.queued_as < Some(urgency);
        if enters {
            self.queued_as = Some(urgency);
        }
        enters
    }
}

pub(super) struct Task {
    pub(super) workers: Workers,
    state: ProcessMutex<State>,
}

impl Task {
    pub(super) fn new() -> Result<Arc<Self>, Error> {
        Ok(Arc::new(Self {
            workers: Workers::join()?,
            state: ProcessMutex::new(State::default()),
        }))
    }

    pub(super) fn start(self: &Arc<Self>, step: impl FnMut() -> Next + Send + 'static, next: Next) {
        if self.finish_step(Box::new(step), next) {
            self.workers.submit(Arc::clone(self), Urgency::Urgent);
        }
    }

    /// Ensures that a step begins after this call.
    pub(super) fn schedule(self: &Arc<Self>, urgency: Urgency) {
        let Ok(mut state) = self.state.lock() else {
            return;
        };
        state.is_due = true;
        if state.enter_queue(urgency) {
            drop(state);
            self.workers.submit(Arc::clone(self), urgency);
        }
    }

    /// A waker that a step calls must not wait for the task.
    pub(super) fn runs_on_this_thread(&self) -> bool {
        (self.state.lock()).is_ok_and(|state| state.running_on == Some(thread::current().id()))
    }

    /// For a caller that is about to block: runs the next step, if that is due and allowed.
    pub(super) fn help(self: &Arc<Self>) {
        if self.run_step(|state| state.next_runner == Runner::WorkerOrCaller) {
            self.workers.submit(Arc::clone(self), Urgency::Urgent);
        }
    }

    /// For a worker. Returns whether the task must return to the queue.
    pub(super) fn run_queued(self: &Arc<Self>) -> bool {
        self.run_step(|state| {
            state.queued_as = None;
            true
        })
    }

    fn run_step(self: &Arc<Self>, may_run: impl FnOnce(&mut State) -> bool) -> bool {
        let Ok(mut state) = self.state.lock() else {
            return false;
        };
        let is_due = may_run(&mut state) && state.is_due;
        let Some(mut step) = state.step.take_if(|_| is_due) else {
            return false;
        };
        (state.is_due, state.running_on) = (false, Some(thread::current().id()));
        drop(state);
        let next = catch_unwind(AssertUnwindSafe(&mut step)).unwrap_or(Next::End);
        self.finish_step(step, next)
    }

    fn finish_step(self: &Arc<Self>, step: Step, next: Next) -> bool {
        let mut state = self.state.lock_in_task();
        state.running_on = None;
        match next {
            Next::Idle => state.next_runner = Runner::Worker,
            Next::Within(delay, runner) => {
                state.next_runner = runner;
                let time = now() + delay;
                if state.alarm.as_ref().is_none_or(|alarm| alarm.time() > time) {
                    let waker = Waker::from(Arc::clone(self));
                    state.alarm = Some(self.workers.wake_at(time, waker));
                }
            }
            Next::End => {
                state.alarm = None;
                return false;
            }
        }
        state.step = Some(step);
        state.enter_queue(Urgency::Urgent)
    }
}

/// The waker of the task's alarm.
impl Wake for Task {
    fn wake(self: Arc<Self>) {
        self.state.lock_in_task().alarm = None;
        self.schedule(Urgency::Background);
    }
}
