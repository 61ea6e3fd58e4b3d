//! The threads that all streams and followers of a process share: workers that run tasks, and one that keeps the time.
//!
//! ```text
//! a task starts a worker if none is idle, up to the limit of its urgency
//! beyond that, the clock starts one whenever no task has been taken for STALL_WAIT, so blocked tasks do not stop the others
//! the task for which a worker is started or woken goes first; after a stall, that is the latest urgent one
//! the worker that became idle last is woken first, so the others end after WORKER_IDLE_TIME
//! ```

#![expect(clippy::disallowed_methods, reason = "this is the source of the time")]

use std::collections::{BTreeMap, VecDeque};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, OnceLock, PoisonError};
use std::task::Waker;
use std::thread::{self, Thread};
use std::time::Instant;

use super::error::Error;
use super::limits::{
    BACKGROUND_WORKERS, IDLE_WORKERS_MAX, STALL_WAIT, URGENT_WORKERS, WORKER_IDLE_TIME,
};
use super::process::{Process, lock};
use super::task::Task;

pub(super) fn now() -> Instant {
    Instant::now()
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Urgency {
    Background,
    /// A caller waits.
    Urgent,
}

#[derive(Default)]
struct State {
    ready: VecDeque<(Arc<Task>, Urgency)>,
    idle: Vec<Thread>,
    workers: usize,
    /// Is set while the limit of workers keeps a task waiting, and no worker has taken one since.
    stalled_since: Option<Instant>,
    /// Ordered by their time; the number makes the key unique.
    alarms: BTreeMap<(Instant, u64), Waker>,
    alarms_set: u64,
    /// The number of [`Workers`]. The clock ends without one.
    users: usize,
    has_clock: bool,
}

struct Pool {
    process: Process,
    state: Mutex<State>,
    /// Wakes the clock.
    changed: Condvar,
    /// Replaces this pool in a forked process.
    of_child: OnceLock<Box<Pool>>,
}

/// A share of the pool of this process.
pub(super) struct Workers(&'static Pool);

impl Workers {
    pub(super) fn join() -> Result<Self, Error> {
        let pool = Pool::of_process();
        let mut state = lock(&pool.state);
        if !state.has_clock {
            thread::Builder::new()
                .name("laminarmq-clock".into())
                .spawn(|| pool.keep_time())
                .map_err(Error::cannot("start a thread"))?;
            state.has_clock = true;
        }
        state.users += 1;
        Ok(Self(pool))
    }

    pub(super) fn submit(&self, task: Arc<Task>, urgency: Urgency) {
        let pool = self.0;
        let mut state = lock(&pool.state);
        let limit = match urgency {
            Urgency::Urgent => URGENT_WORKERS,
            Urgency::Background => BACKGROUND_WORKERS,
        };
        let idle = state.idle.pop();
        if idle.is_some() || (state.workers < limit && pool.start_worker(&mut state)) {
            state.ready.push_front((task, urgency));
            drop(state);
            idle.inspect(Thread::unpark);
            return;
        }
        state.ready.push_back((task, urgency));
        if state.stalled_since.is_none() {
            state.stalled_since = Some(now());
            pool.changed.notify_one();
        }
    }

    pub(super) fn wake_at(&self, time: Instant, waker: Waker) -> Alarm {
        let pool = self.0;
        if pool.process.check().is_err() {
            // A forked child lacks the clock, so the caller looks at the time again.
            waker.wake();
            let key = (time, 0);
            return Alarm { pool, key };
        }
        let mut state = lock(&pool.state);
        state.alarms_set += 1;
        let key = (time, state.alarms_set);
        state.alarms.insert(key, waker);
        if state.alarms.keys().next() == Some(&key) {
            pool.changed.notify_one();
        }
        Alarm { pool, key }
    }
}

impl Drop for Workers {
    fn drop(&mut self) {
        if self.0.process.check().is_ok() {
            lock(&self.0.state).users -= 1;
            self.0.changed.notify_one();
        }
    }
}

/// Dropping it cancels the call of its waker.
pub(super) struct Alarm {
    pool: &'static Pool,
    key: (Instant, u64),
}

impl Alarm {
    pub(super) fn time(&self) -> Instant {
        self.key.0
    }
}

impl Drop for Alarm {
    fn drop(&mut self) {
        if self.pool.process.check().is_ok() {
            let waker = lock(&self.pool.state).alarms.remove(&self.key);
            drop(waker);
        }
    }
}

impl Pool {
    fn of_process() -> &'static Self {
        static FIRST: OnceLock<Box<Pool>> = OnceLock::new();
        let mut place = &FIRST;
        loop {
            let pool = place.get_or_init(|| {
                Box::new(Self {
                    process: Process::current(),
                    state: Mutex::default(),
                    changed: Condvar::new(),
                    of_child: OnceLock::new(),
                })
            });
            if pool.process.check().is_ok() {
                return pool;
            }
            place = &pool.of_child;
        }
    }

    /// Returns whether it has succeeded.
    fn start_worker(&'static self, state: &mut State) -> bool {
        let thread = thread::Builder::new().name("laminarmq-work".into());
        let has_started = thread.spawn(|| self.work()).is_ok();
        state.workers += usize::from(has_started);
        has_started
    }

    fn work(&self) {
        let mut again = None;
        while let Some(task) = self.take_task(again) {
            again = task.run_queued().then_some(task);
        }
    }

    /// A task that is due `again` goes behind the others. `None` ends the worker.
    fn take_task(&self, again: Option<Arc<Task>>) -> Option<Arc<Task>> {
        let mut state = lock(&self.state);
        state
            .ready
            .extend(again.map(|task| (task, Urgency::Urgent)));
        loop {
            if let Some((task, _)) = state.ready.pop_front() {
                let has_more = !state.ready.is_empty();
                state.stalled_since = state.stalled_since.filter(|_| has_more).map(|_| now());
                return Some(task);
            }
            let mut is_needed = state.idle.len() < IDLE_WORKERS_MAX;
            if is_needed {
                (state, is_needed) = self.idle(state);
            }
            if !is_needed {
                state.workers -= 1;
                return None;
            }
        }
    }

    /// Also returns whether a task has woken this worker in time.
    fn idle<'a>(&'a self, mut state: MutexGuard<'a, State>) -> (MutexGuard<'a, State>, bool) {
        let this = thread::current();
        let deadline = now() + WORKER_IDLE_TIME;
        state.idle.push(this.clone());
        loop {
            drop(state);
            thread::park_timeout(deadline.saturating_duration_since(now()));
            state = lock(&self.state);
            let Some(place) = state.idle.iter().position(|idle| idle.id() == this.id()) else {
                return (state, true);
            };
            if now() >= deadline {
                state.idle.remove(place);
                return (state, false);
            }
        }
    }

    /// The tasks that have waited longest are the likeliest to be blocked by the same disk as the workers are.
    fn end_stall(&'static self, state: &mut State) {
        let latest = (state.ready.iter()).rposition(|(_, urgency)| *urgency == Urgency::Urgent);
        if let Some(task) = latest.and_then(|place| state.ready.remove(place)) {
            state.ready.push_front(task);
        }
        self.start_worker(state);
        state.stalled_since = Some(now());
    }

    fn keep_time(&'static self) {
        let mut state = lock(&self.state);
        while state.users > 0 {
            let now = now();
            if let Some(alarm) = state.alarms.first_entry().filter(|it| it.key().0 <= now) {
                let waker = alarm.remove();
                drop(state);
                let _ = catch_unwind(AssertUnwindSafe(|| waker.wake()));
                state = lock(&self.state);
                continue;
            }
            if (state.stalled_since).is_some_and(|since| since + STALL_WAIT <= now) {
                self.end_stall(&mut state);
            }
            let next_alarm = state.alarms.keys().next().map(|(time, _)| *time);
            let next_start = state.stalled_since.map(|since| since + STALL_WAIT);
            state = match next_alarm.into_iter().chain(next_start).min() {
                Some(time) => {
                    let waited = self.changed.wait_timeout(state, time - now);
                    waited.unwrap_or_else(PoisonError::into_inner).0
                }
                None => (self.changed.wait(state)).unwrap_or_else(PoisonError::into_inner),
            };
        }
        state.has_clock = false;
    }
}
