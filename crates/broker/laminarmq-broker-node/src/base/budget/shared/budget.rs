//! The bytes of a budget, and how they are taken, released and granted to waiters.

use super::holdings::Holdings;
use super::queue::{Demand, Queue, Waiter};
use super::supervision::Supervision;
use crate::base::budget::waits::Waits;
use laminarmq_control::messages::Resource;
use std::sync::atomic::Ordering::{Relaxed, SeqCst};
use std::sync::atomic::{AtomicBool, AtomicI64};
use std::sync::{Arc, Mutex, MutexGuard};
use tokio::sync::Notify;

/// The memory for the requests, or for the responses, of all clients. [`Budget::supervise`] must run.
#[derive(Debug)]
pub struct Budget {
    pub(super) resource: Resource,
    pub(super) capacity: i64,
    /// Negative if it is overdrawn, by memory whose size was known only afterwards.
    pub(super) free: AtomicI64,
    /// The free bytes from which on a waiter can be served; `i64::MAX` without waiters.
    pub(super) serves_from: AtomicI64,
    /// Whether prompt accounts, and whether slow ones, wait for their first bytes. Others of their kind must not pass them.
    pub(super) has_prompt_waiters: AtomicBool,
    pub(super) has_slow_waiters: AtomicBool,
    /// Whether slow accounts hold what a prompt one has long waited for.
    pub(super) is_starved: AtomicBool,
    pub(super) queue: Mutex<Queue>,
    pub(super) supervision: Mutex<Supervision>,
    /// Makes the supervision look sooner.
    pub(super) pressure: Notify,
    pub waits: Waits,
}

impl Budget {
    pub fn new(resource: Resource, bytes: u32) -> Arc<Self> {
        Arc::new(Self {
            resource,
            capacity: bytes.into(),
            free: AtomicI64::new(bytes.into()),
            serves_from: AtomicI64::new(i64::MAX),
            has_prompt_waiters: AtomicBool::new(false),
            has_slow_waiters: AtomicBool::new(false),
            is_starved: AtomicBool::new(false),
            queue: Mutex::default(),
            supervision: Mutex::default(),
            pressure: Notify::new(),
            waits: Waits::default(),
        })
    }

    pub fn used_bytes(&self) -> u64 {
        (self.capacity - self.free.load(Relaxed)).unsigned_abs()
    }

    /// What slow accounts leave free. It is also the limit from which on one connection begins no further request.
    pub(super) fn headroom(&self) -> i64 {
        self.capacity / 4
    }

    /// Whether a new reservation of this account would pass one that waits.
    pub(super) fn has_waiters_before(&self, holdings: &Holdings) -> bool {
        self.has_prompt_waiters.load(Relaxed)
            || holdings.is_slow.load(Relaxed) && self.has_slow_waiters.load(Relaxed)
    }

    /// The free bytes that a demand of this account needs.
    pub(super) fn required(&self, holdings: &Holdings, demand: Demand) -> i64 {
        demand.room + i64::from(holdings.is_slow.load(Relaxed)) * self.headroom()
    }

    /// Takes `bytes` if at least `required` are free.
    pub(super) fn take_if(&self, required: i64, holdings: &Arc<Holdings>, bytes: usize) -> bool {
        let take = |free: i64| (free >= required).then(|| free - signed(bytes));
        let is_taken = self.free.try_update(SeqCst, SeqCst, take).is_ok();
        if is_taken {
            holdings.shared.fetch_add(bytes, Relaxed);
            if !holdings.is_supervised.load(Relaxed) && !holdings.is_supervised.swap(true, Relaxed)
            {
                self.supervision().add(holdings);
            }
        }
        is_taken
    }

    pub(super) fn release(&self, holdings: &Holdings, bytes: usize) {
        let held = holdings.shared.fetch_sub(bytes, SeqCst);
        if signed(held) >= self.headroom() {
            holdings.below_limit.notify_waiters();
        }
        let free = self.free.fetch_add(signed(bytes), SeqCst) + signed(bytes);
        if free >= self.serves_from.load(SeqCst) {
            self.serve(&mut self.queue());
        }
    }

    /// Takes the bytes of a demand once it is its turn, and returns their number. If the future is dropped, it has taken nothing.
    pub(super) async fn wait_for(&self, holdings: &Arc<Holdings>, demand: Demand) -> usize {
        let waiter = Waiter::new(Arc::clone(holdings), demand);
        let mut place = Place {
            budget: self,
            waiter: Some(Arc::clone(&waiter)),
        };
        {
            let mut queue = self.queue();
            queue.push(Arc::clone(&waiter));
            self.serve(&mut queue);
        }
        self.pressure.notify_one();
        self.waits.during(waiter.served.notified()).await;
        place.waiter = None;
        waiter.granted.load(SeqCst)
    }

    pub(super) fn queue(&self) -> MutexGuard<'_, Queue> {
        self.queue.lock().expect("no holder panics")
    }

    /// It may be locked after the queue, but not before it.
    pub(super) fn supervision(&self) -> MutexGuard<'_, Supervision> {
        self.supervision.lock().expect("no holder panics")
    }
}

impl Budget {
    /// Serves all waiters whose turn it is and whose demand fits.
    pub(super) fn serve(&self, queue: &mut Queue) {
        let required = |waiter: &Waiter| self.required(&waiter.holdings, waiter.demand);
        loop {
            let paid = queue.continuations().find(|it| required(it) == 0);
            let favourite = queue.favourite(self.capacity).cloned();
            let least = if let Some(paid) = paid.cloned() {
                // The favourite may wait for the memory that has paid for it.
                if self.grant(queue, &paid, 0) {
                    continue;
                }
                0
            } else if let Some(favourite) = &favourite {
                if self.grant(queue, favourite, required(favourite)) {
                    queue.end_turn();
                    favourite.holdings.record_turn();
                    continue;
                }
                required(favourite)
            } else {
                while self.serve_candidate(queue, required) {}
                let needs = queue.candidates().map(|waiter| required(waiter));
                needs.min().unwrap_or(i64::MAX)
            };
            self.has_prompt_waiters.store(
                favourite.is_some() || queue.has_new_prompt_waiters(),
                Relaxed,
            );
            self.has_slow_waiters
                .store(queue.has_new_slow_waiters(), Relaxed);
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

/// Removes a waiter whose future is dropped.
struct Place<'a> {
    budget: &'a Budget,
    waiter: Option<Arc<Waiter>>,
}

impl Drop for Place<'_> {
    fn drop(&mut self) {
        let Some(waiter) = self.waiter.take() else {
            return;
        };
        let mut queue = self.budget.queue();
        if queue.remove(&waiter) {
            self.budget.serve(&mut queue);
        } else {
            drop(queue);
            self.budget
                .release(&waiter.holdings, waiter.granted.load(SeqCst));
        }
    }
}

pub(super) fn signed(bytes: usize) -> i64 {
    i64::try_from(bytes).expect("it is the size of a buffer")
}
