//! Rates, and pauses that end by themselves.

use super::*;
use laminarmq_types::queues::rate::Pace;

fn paced(burst: u32) -> Queue {
    let pace = Pace {
        interval: Duration::from_millis(100),
        burst,
    };
    let policy = Policy {
        pace: Some(pace),
        ..Policy::QUEUE
    };
    Queue::with(policy, 100)
}

impl Queue {
    /// The number of jobs that a worker gets after this time. The second request pays for them.
    fn count_after(&mut self, ms: u32) -> usize {
        self.pass(ms);
        let count = self.take(LEASE, 100).len();
        self.progress();
        count
    }
}

#[test]
fn rate_saves_up_only_its_burst_and_a_new_leader_begins_without_credit() {
    let mut queue = paced(3);
    let counts = [0, 99, 1, 200, 60_000, 0, 100].map(|ms| queue.count_after(ms));
    assert_eq!(counts, [0, 0, 1, 2, 3, 0, 1]);
    queue.pass(60_000);
    queue.fail_over();
    assert_eq!([0, 100].map(|ms| queue.count_after(ms)), [0, 1]);
}

#[test]
fn late_worker_does_not_lower_the_rate_and_a_retry_counts() {
    let mut queue = paced(1);
    assert_eq!([0, 130, 70].map(|ms| queue.count_after(ms)), [0, 1, 1]);
    let at_once = Outcome::Release { delay_ms: Some(0) };
    queue.end(&[0], at_once).unwrap();
    assert_eq!(queue.take(LEASE, 1), NOTHING);
    queue.pass(100);
    assert_eq!(queue.take(LEASE, 9), [0]);
}

#[test]
fn job_after_an_idle_time_is_followed_by_a_whole_interval() {
    let mut queue = paced(1);
    queue.policy.pace.as_mut().unwrap().interval = Duration::from_mins(1);
    let counts = [0, 119_000, 1000, 59_000].map(|ms| queue.count_after(ms));
    assert_eq!(counts, [0, 1, 0, 1]);
}

#[test]
fn pause_ends_by_itself_and_is_no_lack_of_workers() {
    let policy = Policy {
        paused_until_ms: 30_000,
        ..Policy::QUEUE
    };
    let mut queue = Queue::with(policy, 1);
    queue.progress();
    assert_eq!(queue.count_after(29_999), 0);
    let progress = queue.progress();
    assert!(progress.is_paused && progress.unserved.is_zero());
    assert_eq!(queue.count_after(1), 1);
}

#[test]
fn wait_of_a_job_counts_from_its_due_time() {
    let mut queue = Queue::with(Policy::QUEUE, 0);
    queue.send([(None, Some(60_000))]).unwrap();
    assert_eq!([0, 62_500].map(|ms| queue.count_after(ms)), [0, 1]);
    let waits = queue.progress().totals.waits;
    assert_eq!(
        (waits.sum_ms, waits.counts),
        (2500, [0, 0, 0, 1, 0, 0, 0, 0])
    );
}
