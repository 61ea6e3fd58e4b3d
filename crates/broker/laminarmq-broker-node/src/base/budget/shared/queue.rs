//! The accounts that wait for memory, and the order in which they get it.

use super::PATIENCE;
use super::holdings::Holdings;
use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;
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

    /// Records that the favourite was served.
    pub(super) fn end_turn(&mut self) {
        self.serves_newest = !self.serves_newest;
    }

    pub(super) fn continuations(&self) -> impl Iterator<Item = &Arc<Waiter>> {
        self.continuations.iter()
    }

    pub(super) fn has_new_prompt_waiters(&self) -> bool {
        !self.prompt.is_empty()
    }

    pub(super) fn has_new_slow_waiters(&self) -> bool {
        !self.slow.is_empty()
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
    pub(super) fn candidates(&self) -> impl Iterator<Item = &Arc<Waiter>> {
        let first_new = self.prompt.front().or(self.slow.front());
        self.continuations.iter().chain(first_new)
    }
}
