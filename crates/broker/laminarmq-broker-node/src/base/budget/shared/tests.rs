//! The clock is paused, so each wait is exact and takes no real time.

use super::*;
use crate::base::budget::WAIT_HEALTHY_MAX;
use crate::base::env::pause;
use futures_util::FutureExt;
use laminarmq_control::messages::Resource;
use std::sync::Arc;
use tokio::sync::Notify;
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::{Instant, timeout};

const MIB: usize = 1 << 20;
const CAPACITY: usize = 16 * MIB;
const HOUR: Duration = Duration::from_secs(3600);

#[derive(Debug, Default)]
struct Connection(Notify);

impl Client for Connection {
    fn describe(&self) -> String {
        "a test".to_owned()
    }

    fn evict(&self) {
        self.0.notify_one();
    }
}

fn budget() -> Arc<Budget> {
    let budget = Budget::new(Resource::RequestMemory, u32::try_from(CAPACITY).unwrap());
    tokio::spawn(Arc::clone(&budget).supervise());
    budget
}

/// How a client sends a request.
#[derive(Clone, Copy)]
struct Sender {
    length: usize,
    bytes_per_tenth_second: usize,
    /// It stops for ever after this many bytes.
    pauses_at: usize,
    /// How long the node needs for the complete request.
    disk_time: Duration,
}

impl Sender {
    fn prompt(length: usize) -> Self {
        Self {
            length,
            bytes_per_tenth_second: usize::MAX,
            pauses_at: usize::MAX,
            disk_time: Duration::ZERO,
        }
    }

    fn slow(length: usize, bytes_per_second: usize) -> Self {
        Self {
            bytes_per_tenth_second: bytes_per_second / 10,
            ..Self::prompt(length)
        }
    }

    fn paused(length: usize) -> Self {
        Self {
            pauses_at: length - 1,
            ..Self::prompt(length)
        }
    }

    async fn send(self, account: &Account) {
        let mut memory = account.empty();
        let mut sent = 0;
        while sent < self.length {
            if sent == memory.bytes() {
                memory.grow(self.length - sent).await;
            }
            let arriving = (memory.bytes() - sent).min(self.bytes_per_tenth_second);
            sent += arriving;
            if sent >= self.pauses_at {
                account.stalled_by(std::future::pending::<()>()).await;
            }
            if self.bytes_per_tenth_second < usize::MAX {
                account.stalled_by(pause(PATIENCE / 10)).await;
            }
            account.record_progress(arriving as u64);
        }
        pause(self.disk_time).await;
    }

    /// The result is false if the connection was evicted.
    fn start(self, budget: &Arc<Budget>) -> JoinHandle<bool> {
        let connection = Arc::new(Connection::default());
        let account = Account::open(budget, Some(Arc::clone(&connection) as _));
        tokio::spawn(async move {
            tokio::select! {
                () = self.send(&account) => true,
                () = connection.0.notified() => false,
            }
        })
    }

    fn start_many(self, budget: &Arc<Budget>, count: usize) -> Vec<JoinHandle<bool>> {
        (0..count).map(|_| self.start(budget)).collect()
    }

    async fn time(self, budget: &Arc<Budget>) -> Duration {
        let start = Instant::now();
        let has_finished = timeout(WAIT_HEALTHY_MAX, self.start(budget)).await;
        assert!(has_finished.expect("the request gets its memory").unwrap());
        start.elapsed()
    }
}

async fn all_finish(senders: Vec<JoinHandle<bool>>) -> bool {
    let results = timeout(HOUR, futures_util::future::join_all(senders)).await;
    results.unwrap().into_iter().all(Result::unwrap)
}

#[tokio::test(start_paused = true)]
async fn requests_that_exceed_the_budget_together_all_finish() {
    let budget = budget();
    let sizes = [8, 8, 3, 3, 16, 2, 2, 3, 8, 1, 16];
    let senders = sizes.map(|mebibytes| Sender::slow(mebibytes * MIB, 200 * MIB).start(&budget));
    assert!(all_finish(senders.into()).await);
    assert_eq!(budget.used_bytes(), 0);
}

#[tokio::test(start_paused = true)]
async fn slow_senders_leave_the_headroom_and_keep_their_connections() {
    let budget = budget();
    let slow = Sender::slow(MIB, 40_000).start_many(&budget, 20);
    for _ in 0..60 {
        pause(PATIENCE).await;
        assert_eq!(Sender::prompt(MIB).time(&budget).await, Duration::ZERO);
    }
    assert!(all_finish(slow).await);
}

#[tokio::test(start_paused = true)]
async fn sender_on_a_modest_link_passes_much_slower_ones() {
    let budget = budget();
    let _crowd = keep_sending(Sender::slow(MIB, 20_000), &budget, 50);
    let account = Account::open(&budget, Some(Arc::new(Connection::default())));
    for _ in 0..30 {
        let sending = Sender::slow(MIB, 400_000).send(&account);
        assert!(timeout(6 * PATIENCE, sending).await.is_ok());
    }
}

#[tokio::test(start_paused = true)]
async fn slow_request_as_large_as_the_budget_finishes() {
    let budget = budget();
    assert!(all_finish(Sender::slow(CAPACITY, MIB).start_many(&budget, 1)).await);
}

#[tokio::test(start_paused = true)]
async fn slow_large_request_holds_only_the_arriving_part() {
    let budget = budget();
    let slow = Sender::slow(10 * MIB, 100_000).start_many(&budget, 1);
    pause(5 * PATIENCE).await;
    assert_eq!(Sender::prompt(10 * MIB).time(&budget).await, Duration::ZERO);
    assert!(all_finish(slow).await);
}

#[tokio::test(start_paused = true)]
async fn bystander_passes_any_number_of_paused_senders() {
    for (paused, own) in [
        (MIB, MIB),
        (MIB, 12 * MIB),
        (12 * MIB, MIB),
        (CAPACITY, CAPACITY),
    ] {
        let budget = budget();
        let _paused = Sender::paused(paused).start_many(&budget, 1000);
        pause(PATIENCE / 2).await;
        let time = Sender::prompt(own).time(&budget).await;
        assert!(time < 4 * PATIENCE, "{time:?} for {own} beside {paused}");
        assert!(budget.used_bytes() <= CAPACITY as u64 && budget.evictions() > 0);
    }
}

#[tokio::test(start_paused = true)]
async fn bystander_passes_senders_that_wait_halfway_and_will_pause() {
    for (paused, own) in [(3 * MIB, 3 * MIB), (3 * MIB, 30_000), (MIB, 3 * MIB)] {
        let budget = budget();
        let sender = Sender {
            bytes_per_tenth_second: MIB,
            ..Sender::paused(paused)
        };
        let _paused = sender.start_many(&budget, 200);
        pause(PATIENCE).await;
        let time = Sender::prompt(own).time(&budget).await;
        assert!(time < 6 * PATIENCE, "{time:?} for {own} beside {paused}");
    }
}

/// Each sends one request after the other, and connects again after an eviction.
fn keep_sending(sender: Sender, budget: &Arc<Budget>, count: usize) -> JoinSet<()> {
    let mut senders = JoinSet::new();
    for _ in 0..count {
        let budget = Arc::clone(budget);
        senders.spawn(async move {
            loop {
                let connection = Arc::new(Connection::default());
                let account = Account::open(&budget, Some(Arc::clone(&connection) as _));
                loop {
                    tokio::select! {
                        () = sender.send(&account) => {}
                        () = connection.0.notified() => break,
                    }
                }
            }
        });
    }
    senders
}

#[tokio::test(start_paused = true)]
async fn bystanders_pass_a_crowd_that_keeps_the_budget_full() {
    let budget = budget();
    let _crowd = keep_sending(Sender::slow(3 * MIB, 10 * MIB), &budget, 200);
    pause(2 * PATIENCE).await;
    let start = Instant::now();
    assert!(all_finish(Sender::prompt(9 * MIB).start_many(&budget, 3)).await);
    assert!(start.elapsed() < 4 * PATIENCE, "{:?}", start.elapsed());
}

#[tokio::test(start_paused = true)]
async fn slow_sender_finishes_beside_a_crowd_that_keeps_the_budget_full() {
    let budget = budget();
    let slow = Sender::slow(3 * MIB, MIB / 2).start_many(&budget, 1);
    pause(2 * PATIENCE).await;
    let _crowd = keep_sending(Sender::slow(3 * MIB, 10 * MIB), &budget, 10);
    assert!(all_finish(slow).await);
}

#[tokio::test(start_paused = true)]
async fn paused_sender_is_evicted_before_a_slow_one_and_only_for_a_waiter() {
    let budget = budget();
    let slow = Sender::slow(4 * MIB, 20_000).start_many(&budget, 1);
    let paused = Sender::paused(12 * MIB).start(&budget);
    pause(20 * PATIENCE).await;
    assert_eq!(budget.evictions(), 0);
    Sender::prompt(6 * MIB).time(&budget).await;
    assert!(!paused.await.unwrap());
    assert!(all_finish(slow).await);
}

#[tokio::test(start_paused = true)]
async fn paused_sender_gives_way_to_a_slow_one() {
    let budget = budget();
    let slow = Sender::slow(4 * MIB, MIB / 2).start_many(&budget, 1);
    let paused = Sender::paused(10 * MIB + 1).start(&budget);
    assert!(all_finish(slow).await);
    assert!(!paused.await.unwrap());
}

#[tokio::test(start_paused = true)]
async fn slow_senders_that_reconnect_all_finish() {
    let budget = budget();
    let mut senders = JoinSet::new();
    for _ in 0..200 {
        let budget = Arc::clone(&budget);
        let sender = Sender::slow(MIB, 100_000);
        senders.spawn(async move { while !sender.start(&budget).await.unwrap() {} });
    }
    assert!(timeout(HOUR / 6, senders.join_all()).await.is_ok());
}

#[tokio::test(start_paused = true)]
async fn slow_disk_evicts_no_client_and_shows_in_the_waits() {
    let budget = budget();
    let sender = Sender {
        disk_time: 20 * PATIENCE,
        ..Sender::prompt(MIB)
    };
    let senders = sender.start_many(&budget, 64);
    pause(WAIT_HEALTHY_MAX + PATIENCE).await;
    assert!(budget.waits.longest() >= WAIT_HEALTHY_MAX);
    let holders = budget.holders(2);
    assert_eq!((holders.len(), holders[0].bytes), (2, MIB as u64));
    assert_eq!(Sender::prompt(100).time(&budget).await, Duration::ZERO);
    assert!(all_finish(senders).await);
}

#[tokio::test(start_paused = true)]
async fn request_that_waits_for_other_nodes_is_evicted_late() {
    let budget = budget();
    let account = Account::open(&budget, Some(Arc::new(Connection::default())));
    let _held = (account.charge(CAPACITY), account.dependency());
    let _bystander = Sender::prompt(MIB).start(&budget);
    pause(4 * PATIENCE).await;
    assert_eq!(budget.evictions(), 0);
    pause(2 * PATIENCE).await;
    assert_eq!(budget.evictions(), 1);
}

#[tokio::test(start_paused = true)]
async fn read_for_a_reserved_response_passes_all_waiters_unless_the_budget_is_overdrawn() {
    let budget = budget();
    let account = Account::open(&budget, None);
    let _reserved = account.charge(CAPACITY);
    let _waiter = Sender::prompt(MIB).start(&budget);
    pause(2 * PATIENCE).await;
    let first = account.take_for_reserved_response(MIB).await;
    let mut second = std::pin::pin!(account.take_for_reserved_response(MIB));
    assert!(timeout(PATIENCE, &mut second).await.is_err());
    drop(first);
    assert!(timeout(PATIENCE, second).await.is_ok());
}

#[tokio::test(start_paused = true)]
async fn connection_at_its_limit_waits_for_itself() {
    let budget = budget();
    let account = Account::open(&budget, None);
    let held = account.charge(CAPACITY / 4);
    let mut next = account.empty();
    assert!(timeout(HOUR, next.grow(MIB)).await.is_err());
    assert_eq!(budget.waits.longest(), Duration::ZERO);
    tokio::join!(next.grow(MIB), async { drop(held) });
    assert_eq!(budget.used_bytes(), MIB as u64);
}

#[tokio::test(start_paused = true)]
async fn backlog_gives_way_only_to_a_starved_bystander() {
    let budget = budget();
    let backlog = Account::open(&budget, None).charge(CAPACITY);
    let is_needed = async || {
        while !backlog.record_backlog() {
            pause(PATIENCE / 10).await;
        }
    };
    assert!(timeout(10 * PATIENCE, is_needed()).await.is_err());
    let _bystander = Sender::prompt(MIB).start(&budget);
    assert!(timeout(2 * PATIENCE, is_needed()).await.is_ok());
}

#[tokio::test(start_paused = true)]
async fn offers_shrink_so_that_many_responses_leave_memory() {
    let budget = budget();
    let take_offer = |_| {
        let account = Account::open(&budget, None);
        account.try_take(account.offer()).unwrap()
    };
    let responses = Vec::from_iter((0..1000).map(take_offer));
    assert_eq!(responses[0].bytes(), CAPACITY / 4);
    assert_eq!(responses[999].bytes(), ALLOWANCE_BYTES);
    assert!(budget.used_bytes() < CAPACITY as u64);
}

#[tokio::test(start_paused = true)]
async fn responses_that_need_more_than_they_have_reserved_all_finish() {
    let budget = budget();
    let respond = |_| {
        let account = Account::open(&budget, None);
        let budget = Arc::clone(&budget);
        let reserved = account.charge(MIB / 4);
        tokio::spawn(async move {
            let _memory = (reserved, account.take(3 * MIB).await);
            pause(PATIENCE / 10).await;
            budget.used_bytes() <= (CAPACITY + 3 * MIB) as u64
        })
    };
    assert!(all_finish((0..64).map(respond).collect()).await);
}

#[tokio::test(start_paused = true)]
async fn abandoned_waits_take_nothing() {
    let budget = budget();
    let all = Account::open(&budget, None).charge(CAPACITY);
    let account = Account::open(&budget, None);
    assert!(account.take(MIB).now_or_never().is_none());
    let mut served_too_late = Box::pin(account.take(MIB));
    assert!(served_too_late.as_mut().now_or_never().is_none());
    drop(all);
    assert_eq!(budget.used_bytes(), MIB as u64);
    drop(served_too_late);
    assert_eq!(budget.used_bytes(), 0);
    assert!(account.try_take(CAPACITY).is_some());
}
