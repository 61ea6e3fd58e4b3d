//! Finds the slow accounts of a budget, and takes their memory back if others need it.
//!
//! It samples the accounts, so that requests read no clock.

use super::PATIENCE;
use super::budget::{Budget, signed};
use super::holdings::Holdings;
use super::queue::{Queue, Waiter};
use crate::base::env::pause;
use laminarmq_control::messages::Holder;
use laminarmq_types::time::millis;
use std::cmp::Reverse;
use std::collections::{HashMap, HashSet};
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::time::{Instant, timeout};

/// The interval of the samples while the budget is in demand, and otherwise.
const BUSY_INTERVAL: Duration = Duration::from_millis(100);
const CALM_INTERVAL: Duration = Duration::from_secs(1);

/// The time without a byte after which a client also gives way to slow ones. A socket reports progress only in large steps.
const SILENCE_MAX: Duration = Duration::from_secs(10);

/// The time after which an account can be evicted while it waits for something other than its client. By then, a disk counts as hung.
const DEPENDENCY_WAIT_MAX: Duration = Duration::from_secs(5);

/// The time after which a slow waiter gets a turn among prompt ones that keep the budget full.
const SLOW_WAIT_MAX: Duration = Duration::from_secs(5);

/// A slow waiter counts as prompt if it is this many times as fast as the holders of half of the slow bytes.
const FASTER_FACTOR: u64 = 4;

/// Minimum time between two log lines about evictions.
const LOG_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Debug, Default)]
pub(super) struct Supervision {
    accounts: Vec<Observed>,
    evictions: u64,
    /// The time of the last log line, and the evictions until then.
    logged: Option<(Instant, u64)>,
}

#[derive(Debug, Default)]
struct Observed {
    holdings: Weak<Holdings>,
    was_stalled: bool,
    /// Whether its last stall was only one for records, a group or other nodes.
    is_dependent: bool,
    /// The time for which it was stalled since a reservation last ended.
    stalled_for: Duration,
    /// The part of that time since its last byte.
    silent_for: Duration,
    /// [`Holdings::progress`] at the last sample, and when a reservation last ended.
    progress: u64,
    progress_at_start: u64,
    /// Whether its batches wait for replicas. The shard rejects those, so the connection need not be closed.
    has_backlog: bool,
    is_evicted: bool,
}

/// A slow account that holds memory.
struct Slow<'a> {
    observed: &'a mut Observed,
    holdings: Arc<Holdings>,
    bytes: i64,
}

impl Observed {
    fn sample(&mut self, holdings: &Holdings, elapsed: Duration) {
        let progress = holdings.progress.load(Relaxed);
        let waits_for_client = holdings.stalls.load(Relaxed) > 0;
        let waits = waits_for_client || holdings.dependencies.load(Relaxed) > 0;
        let is_stalled = waits && holdings.shared.load(Relaxed) > 0;
        if is_stalled {
            self.is_dependent = !waits_for_client;
        }
        let had_backlog = self.has_backlog;
        self.has_backlog = holdings.has_backlog.swap(false, Relaxed);
        if holdings.has_finished.swap(false, Relaxed) {
            let was_slow = self.stalled_for >= PATIENCE || had_backlog;
            holdings.is_slow.store(was_slow, Relaxed);
            self.stalled_for = Duration::ZERO;
            self.silent_for = Duration::ZERO;
            self.progress_at_start = progress;
        } else if is_stalled && self.was_stalled {
            self.stalled_for += elapsed;
            self.silent_for += elapsed;
        }
        if progress != self.progress {
            self.silent_for = Duration::ZERO;
        }
        if self.stalled_for >= PATIENCE || self.has_backlog {
            holdings.is_slow.store(true, Relaxed);
        }
        if self.stalled_for >= PATIENCE && !self.is_dependent {
            let moved = progress - self.progress_at_start;
            let rate = moved.saturating_mul(1000) / millis(self.stalled_for);
            holdings.rate.store(rate, Relaxed);
        }
        self.progress = progress;
        self.was_stalled = is_stalled;
    }
}

impl Slow<'_> {
    /// The least comes first: the silent ones by their size, then those whose eviction wastes the fewest bytes, and last those that
    /// are not to blame.
    fn progress(&self) -> (bool, Option<u64>, Reverse<i64>) {
        let observed = &*self.observed;
        let moved = observed.progress - observed.progress_at_start;
        let is_moving = observed.silent_for < PATIENCE;
        (
            observed.is_dependent,
            is_moving.then_some(moved),
            Reverse(self.bytes),
        )
    }
}

impl Supervision {
    pub(super) fn add(&mut self, holdings: &Arc<Holdings>) {
        self.accounts.push(Observed {
            holdings: Arc::downgrade(holdings),
            ..Observed::default()
        });
    }

    fn sample(&mut self, elapsed: Duration) {
        self.accounts.retain_mut(|observed| {
            let holdings = observed.holdings.upgrade();
            holdings
                .inspect(|holdings| observed.sample(holdings, elapsed))
                .is_some()
        });
    }

    fn slow(&mut self) -> impl Iterator<Item = Slow<'_>> {
        self.accounts.iter_mut().filter_map(|observed| {
            let holdings = observed.holdings.upgrade()?;
            let bytes = signed(holdings.shared.load(Relaxed));
            // A backlog outlasts its connection.
            let is_leaving = observed.is_evicted && !observed.has_backlog;
            let counts = holdings.is_slow.load(Relaxed) && bytes > 0 && !is_leaving;
            counts.then_some(Slow {
                observed,
                holdings,
                bytes,
            })
        })
    }

    /// Whether a slow account holds memory and waits for no more, so that it will release some.
    fn has_slow_account_at_work(&mut self, queue: &Queue) -> bool {
        let waiting = queue.iter().map(|waiter| Arc::as_ptr(&waiter.holdings));
        let waiting: HashSet<_> = waiting.collect();
        self.slow()
            .any(|slow| !waiting.contains(&Arc::as_ptr(&slow.holdings)))
    }

    /// Evicts those that `may_go` accepts until the slow accounts hold at most `allowed` bytes. Returns whether they held more.
    fn reduce(&mut self, budget: &Budget, allowed: i64, may_go: fn(&Observed) -> bool) -> bool {
        let mut slow = Vec::from_iter(self.slow());
        let mut held: i64 = slow.iter().map(|account| account.bytes).sum();
        let was_exceeded = held > allowed;
        slow.retain(|account| may_go(account.observed));
        slow.sort_by_key(Slow::progress);
        let mut evicted = Vec::new();
        for account in slow {
            if held > allowed
                && let Some(client) = &account.holdings.client
            {
                client.evict();
                account.observed.is_evicted = true;
                held -= account.bytes;
                evicted.push(account.holdings);
            }
        }
        self.record(budget, &evicted);
        was_exceeded
    }

    fn record(&mut self, budget: &Budget, evicted: &[Arc<Holdings>]) {
        self.evictions += evicted.len() as u64;
        let is_due = |(at, _): (Instant, u64)| at.elapsed() >= LOG_INTERVAL;
        if let Some(first) = evicted.first().filter(|_| self.logged.is_none_or(is_due)) {
            tracing::warn!(
                budget = budget.resource.name(),
                client = name(first),
                connections = self.evictions - self.logged.map_or(0, |(_, count)| count),
                "closed connections of slow or paused clients, because other clients wait for the memory that they held; check \
                 these clients and their network, or raise --memory"
            );
            self.logged = Some((Instant::now(), self.evictions));
        }
    }
}

fn is_stuck(observed: &Observed) -> bool {
    let allowed = if observed.is_dependent {
        DEPENDENCY_WAIT_MAX
    } else {
        PATIENCE
    };
    observed.stalled_for >= allowed && !observed.has_backlog
}

fn is_silent(observed: &Observed) -> bool {
    observed.silent_for >= SILENCE_MAX && is_stuck(observed)
}

fn name(holdings: &Holdings) -> String {
    let client = holdings.client.as_ref();
    client.map_or_else(|| "the node itself".to_owned(), |it| it.describe())
}

/// The bytes that a waiter holds once it is complete.
fn need(waiter: &Arc<Waiter>) -> i64 {
    waiter.demand.room + signed(waiter.holdings.shared.load(Relaxed))
}

impl Budget {
    /// Runs until the broker stops.
    pub async fn supervise(self: Arc<Self>) {
        loop {
            let began = Instant::now();
            pause(BUSY_INTERVAL).await;
            if self.is_calm() {
                let _ = timeout(CALM_INTERVAL, self.pressure.notified()).await;
            }
            // A pause of the whole process is not the fault of a client.
            self.look(began.elapsed().min(PATIENCE / 2));
        }
    }

    /// The number of connections that were closed for their memory.
    pub fn evictions(&self) -> u64 {
        self.supervision().evictions
    }

    /// The clients that hold the most, the largest first.
    pub fn holders(&self, count: usize) -> Vec<Holder> {
        let supervision = self.supervision();
        let accounts = supervision.accounts.iter();
        let holdings = accounts.filter_map(|observed| observed.holdings.upgrade());
        let mut sizes = Vec::from_iter(holdings.map(|it| (it.shared.load(Relaxed), it)));
        drop(supervision);
        sizes.retain(|(bytes, _)| *bytes > 0);
        sizes.sort_by_key(|(bytes, _)| Reverse(*bytes));
        let describe = |(bytes, holdings): &(usize, Arc<Holdings>)| Holder {
            client: name(holdings),
            bytes: *bytes as u64,
        };
        sizes.iter().take(count).map(describe).collect()
    }

    fn is_calm(&self) -> bool {
        self.serves_from.load(Relaxed) == i64::MAX
            && self.free.load(Relaxed) > self.capacity - self.headroom()
    }

    fn look(&self, elapsed: Duration) {
        let mut queue = self.queue();
        let mut supervision = self.supervision();
        supervision.sample(elapsed);
        self.promote(&mut queue, &mut supervision);
        self.take_back(&queue, &mut supervision);
        let is_blocked = match queue.favourite(self.capacity) {
            Some(favourite) => held_by(queue.iter()) + favourite.demand.room > self.capacity,
            None => !supervision.has_slow_account_at_work(&queue),
        };
        drop(supervision);
        if is_blocked {
            self.serve_out_of_turn(&mut queue);
        }
        // What a waiter requires depends on whether it is slow.
        self.serve(&mut queue);
    }

    /// Lets slow waiters pass much slower accounts, and gives them a turn beside prompt ones that keep the budget full.
    fn promote(&self, queue: &mut Queue, supervision: &mut Supervision) {
        let rate = |holdings: &Holdings| holdings.rate.load(Relaxed);
        let mut holders =
            Vec::from_iter(supervision.slow().map(|it| (rate(&it.holdings), it.bytes)));
        let slow_bytes: i64 = holders.iter().map(|(_, bytes)| bytes).sum();
        let promoted = if slow_bytes < self.headroom() {
            let oldest = queue.slow_waiters().min_by_key(|waiter| waiter.since);
            oldest.filter(|waiter| waiter.since.elapsed() >= SLOW_WAIT_MAX)
        } else {
            holders.sort_unstable();
            let mut faster_bytes = slow_bytes;
            let median = holders.iter().find(|(_, bytes)| {
                faster_bytes -= bytes;
                faster_bytes <= slow_bytes / 2
            });
            let limit = median.map_or(u64::MAX, |(rate, _)| rate.saturating_mul(FASTER_FACTOR));
            let fastest = queue.slow_waiters().max_by_key(|it| rate(&it.holdings));
            fastest.filter(|waiter| rate(&waiter.holdings) > limit)
        };
        if let Some(waiter) = promoted.cloned() {
            queue.promote(waiter);
        }
    }

    fn take_back(&self, queue: &Queue, supervision: &mut Supervision) {
        let is_starved = queue.favourite(self.capacity).is_some_and(|favourite| {
            let need = held_by(queue.iter().filter(|it| !it.is_slow())) + favourite.demand.room;
            supervision.reduce(self, self.capacity - need.max(self.headroom()), is_stuck)
        });
        self.is_starved.store(is_starved, Relaxed);
        if let Some(need) = queue.slow_waiters().map(need).max() {
            supervision.reduce(self, self.capacity - self.headroom() - need, is_silent);
        }
        // A single response may be larger than the budget.
        let largest = supervision.slow().map(|slow| slow.bytes).max();
        supervision.reduce(self, self.capacity + largest.unwrap_or(0), is_stuck);
    }
}

/// The bytes of the accounts of these waiters. An account may have several.
fn held_by<'a>(waiters: impl Iterator<Item = &'a Arc<Waiter>>) -> i64 {
    let held = waiters.map(|it| (Arc::as_ptr(&it.holdings), it.holdings.shared.load(Relaxed)));
    let by_account: HashMap<_, _> = held.collect();
    signed(by_account.into_values().sum())
}
