//! The bytes of a budget, and what each account holds of them.

use super::queue::{Demand, LastWait, Queue, Waiter};
use super::supervision::Supervision;
use crate::base::budget::waits::Waits;
use laminarmq_control::messages::Resource;
use std::fmt::Debug;
use std::sync::atomic::Ordering::{Relaxed, SeqCst};
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU32, AtomicU64, AtomicUsize};
use std::sync::{Arc, Mutex, MutexGuard};
use tokio::sync::Notify;

/// The connection that an account belongs to.
pub trait Client: Debug + Send + Sync {
    /// Names it for an operator.
    fn describe(&self) -> String;

    /// Closes it, which releases its memory.
    fn evict(&self);
}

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

/// What one account holds, and what the supervision needs to judge it.
#[derive(Debug, Default)]
pub(super) struct Holdings {
    /// `None`: the node itself.
    pub(super) client: Option<Arc<dyn Client>>,
    /// The bytes of the budget.
    pub(super) shared: AtomicUsize,
    /// The bytes of the allowance.
    pub(super) own: AtomicUsize,
    pub(super) is_slow: AtomicBool,
    /// Whether the supervision knows the account.
    pub(super) is_supervised: AtomicBool,
    /// The number of its tasks that wait for the client, and of those that wait for records, a group or other nodes.
    pub(super) stalls: AtomicU32,
    pub(super) dependencies: AtomicU32,
    /// The bytes that were sent or received.
    pub(super) progress: AtomicU64,
    /// The bytes per second while its client last held it up; 0 if that is unknown.
    pub(super) rate: AtomicU64,
    /// Whether a reservation has ended since the last look of the supervision.
    pub(super) has_finished: AtomicBool,
    /// Whether a batch has waited for replicas since then, before it could be written.
    pub(super) has_backlog: AtomicBool,
    /// Notified when `shared` falls below the limit of one connection.
    pub(super) below_limit: Notify,
    pub(super) last_wait: Mutex<Option<LastWait>>,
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
        let is_taken = self.free.fetch_update(SeqCst, SeqCst, take).is_ok();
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
