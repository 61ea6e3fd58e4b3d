//! The accounts that wait for memory, and the order in which they get it.

use super::PATIENCE;
use super::budget::{Budget, Holdings};
use std::collections::VecDeque;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::{Relaxed, SeqCst};
use std::sync::{Arc, MutexGuard};
use tokio::sync::Notify;
use tokio::time::Instant;

#[derive(Debug, Clone, Copy)]
pub(super) struct Demand {
    /// What is taken at least.
    pub(super) bytes: usize,
    /// What must be free for that.
    pub(super) room: i64,
    /// Whether it continues a request that holds memory already.
    pub(super) is_continuation: bool,
    /// Whether it is for a response whose account holds memory for the work on it.
    pub(super) is_prepaid: bool,
}

/// A demand is small up to this fraction of its budget.
const SMALL_DIVISOR: i64 = 32;

/// What an account remembers of its last wait.
#[derive(Debug, Clone, Copy)]
pub(super) struct LastWait {
    /// [`Holdings::progress`] at that time. A request or response is the same one as long as no byte was sent or received.
    progress: u64,
    since: Instant,
    /// When the account was last served as the favourite, and when it was before this request or response.
    turn: Option<Instant>,
    earlier_turn: Option<Instant>,
}

#[derive(Debug)]
pub(super) struct Waiter {
    pub(super) holdings: Arc<Holdings>,
    pub(super) demand: Demand,
    /// A response that waits in several steps keeps its place.
    pub(super) since: Instant,
    earlier_turn: Option<Instant>,
    pub(super) served: Notify,
    /// The bytes that it has taken, once it is served.
    pub(super) granted: AtomicUsize,
}

impl Holdings {
    fn last_wait(&self) -> MutexGuard<'_, Option<LastWait>> {
        self.last_wait.lock().expect("no holder panics")
    }

    fn begin_wait(&self) -> LastWait {
        let progress = self.progress.load(Relaxed);
        let mut last = self.last_wait();
        let continued = last.filter(|it| it.progress == progress && self.client.is_some());
        let turn = last.and_then(|it| it.turn);
        *last.insert(continued.unwrap_or_else(|| LastWait {
            progress,
            since: Instant::now(),
            turn,
            earlier_turn: turn,
        }))
    }
}

impl Waiter {
    pub(super) fn new(holdings: Arc<Holdings>, demand: Demand) -> Arc<Self> {
        let wait = holdings.begin_wait();
        Arc::new(Self {
            holdings,
            demand,
            since: wait.since,
            earlier_turn: wait.earlier_turn,
            served: Notify::new(),
            granted: AtomicUsize::new(0),
        })
    }

    /// No account passes the same waiter twice with a large demand.
    fn may_pass(&self, oldest: &Self, capacity: i64) -> bool {
        self.demand.room <= capacity / SMALL_DIVISOR
            || self.earlier_turn.is_none_or(|turn| turn < oldest.since)
    }

    pub(super) fn is_slow(&self) -> bool {
        self.holdings.is_slow.load(Relaxed)
    }
}

/// Each list has its oldest waiter first.
#[derive(Debug, Default)]
pub(super) struct Queue {
    /// They may pass the others, which may wait for what they hold.
    continuations: VecDeque<Arc<Waiter>>,
    prompt: VecDeque<Arc<Waiter>>,
    /// They are served while no prompt account waits.
    slow: VecDeque<Arc<Waiter>>,
    /// Clients that will turn out slow count as prompt until then, and a crowd of them takes long to pass. So every second
    /// [favourite](Self::favourite) is the newest waiter that may pass the others.
    serves_newest: bool,
}

impl Queue {
    pub(super) fn push(&mut self, waiter: Arc<Waiter>) {
        let list = if waiter.demand.is_continuation || waiter.demand.is_prepaid {
            &mut self.continuations
        } else if waiter.is_slow() {
            &mut self.slow
        } else {
            &mut self.prompt
        };
        list.insert(list.partition_point(|it| it.since <= waiter.since), waiter);
    }

    /// Returns false if the waiter was served.
    pub(super) fn remove(&mut self, waiter: &Arc<Waiter>) -> bool {
        let lists = [&mut self.continuations, &mut self.prompt, &mut self.slow];
        lists.into_iter().any(|list| {
            let position = list.iter().position(|other| Arc::ptr_eq(other, waiter));
            position.and_then(|index| list.remove(index)).is_some()
        })
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &Arc<Waiter>> {
        let new = self.prompt.iter().chain(&self.slow);
        self.continuations.iter().chain(new)
    }

    /// The waiter for which all memory is kept, once a prompt one has waited too long.
    pub(super) fn favourite(&self, capacity: i64) -> Option<&Arc<Waiter>> {
        let continuations = || self.continuations.iter().filter(|it| !it.is_slow());
        let first = continuations()
            .next()
            .into_iter()
            .chain(self.prompt.front());
        let oldest = first.min_by_key(|it| it.since)?;
        if oldest.since.elapsed() < PATIENCE {
            return None;
        }
        if !self.serves_newest {
            return Some(oldest);
        }
        let may_pass = |waiter: &&Arc<Waiter>| waiter.may_pass(oldest, capacity);
        let last = [
            continuations().rfind(may_pass),
            self.prompt.iter().rfind(may_pass),
        ];
        last.into_iter()
            .flatten()
            .max_by_key(|it| it.since)
            .or(Some(oldest))
    }

    /// The waiters whose accounts are slow.
    pub(super) fn slow_waiters(&self) -> impl Iterator<Item = &Arc<Waiter>> {
        self.iter().filter(|waiter| waiter.is_slow())
    }

    /// Treats a slow waiter as prompt, until its account holds up memory again.
    pub(super) fn promote(&mut self, waiter: Arc<Waiter>) {
        if self.remove(&waiter) {
            waiter.holdings.is_slow.store(false, Relaxed);
            self.push(waiter);
        }
    }

    /// The waiters that may be served while there is no favourite.
    fn candidates(&self) -> impl Iterator<Item = &Arc<Waiter>> {
        let first_new = self.prompt.front().or(self.slow.front());
        self.continuations.iter().chain(first_new)
    }
}

impl Budget {
    /// Serves all waiters whose turn it is and whose demand fits.
    pub(super) fn serve(&self, queue: &mut Queue) {
        let required = |waiter: &Waiter| self.required(&waiter.holdings, waiter.demand);
        loop {
            let paid = queue.continuations.iter().find(|it| required(it) == 0);
            let favourite = queue.favourite(self.capacity).cloned();
            let least = if let Some(paid) = paid.cloned() {
                // The favourite may wait for the memory that has paid for it.
                if self.grant(queue, &paid, 0) {
                    continue;
                }
                0
            } else if let Some(favourite) = &favourite {
                if self.grant(queue, favourite, required(favourite)) {
                    queue.serves_newest = !queue.serves_newest;
                    if let Some(wait) = &mut *favourite.holdings.last_wait() {
                        wait.turn = Some(Instant::now());
                    }
                    continue;
                }
                required(favourite)
            } else {
                while self.serve_candidate(queue, required) {}
                let needs = queue.candidates().map(|waiter| required(waiter));
                needs.min().unwrap_or(i64::MAX)
            };
            self.has_prompt_waiters
                .store(favourite.is_some() || !queue.prompt.is_empty(), Relaxed);
            self.has_slow_waiters.store(!queue.slow.is_empty(), Relaxed);
            self.serves_from.store(least, SeqCst);
            // A release before that store has not seen it.
            if self.free.load(SeqCst) < least {
                return;
            }
        }
    }

    /// Serves one waiter regardless of the headroom and the favourite. Without that, a slow one that needs more than the rest of the
    /// budget would wait for ever, and so would a favourite that needs what other waiters hold.
    pub(super) fn serve_out_of_turn(&self, queue: &mut Queue) {
        if !self.serve_candidate(queue, |waiter| waiter.demand.room)
            && let Some(favourite) = queue.favourite(self.capacity).cloned()
        {
            // All wait for each other. One at a time may overdraw the budget.
            self.grant(queue, &favourite, 0);
        }
    }

    /// Returns false if no candidate finds the `required` bytes free.
    fn serve_candidate(&self, queue: &mut Queue, required: impl Fn(&Waiter) -> i64) -> bool {
        let free = self.free.load(SeqCst);
        let fitting = queue.candidates().find(|it| required(it) <= free).cloned();
        fitting.is_some_and(|waiter| self.grant(queue, &waiter, required(&waiter)))
    }

    fn grant(&self, queue: &mut Queue, waiter: &Arc<Waiter>, required: i64) -> bool {
        let Demand { bytes, room, .. } = waiter.demand;
        // In a crowd, a prompt request would wait as long again for each further part.
        let takes_rest = !waiter.is_slow() && queue.favourite(self.capacity).is_some();
        let rest = usize::try_from(room).ok().filter(|_| takes_rest);
        let bytes = bytes.max(rest.unwrap_or(0));
        let is_granted = self.take_if(required, &waiter.holdings, bytes);
        if is_granted {
            queue.remove(waiter);
            waiter.granted.store(bytes, SeqCst);
            waiter.served.notify_one();
        }
        is_granted
    }
}
