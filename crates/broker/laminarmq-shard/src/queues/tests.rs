//! Share groups and queues in a partition with three replicas.

mod endings;
mod job_control;
mod mirrored;
mod pacing;
mod schedules;

use crate::queues::limits::HANDOVER_TICKS;
use crate::queues::records::each_job;
use crate::queues::{
    Acknowledgement, Acquire, AcquireMode, Amount, Answer, Atomicity, Hold, Holder, Listing,
    Progress, QueueLimits, QueueRetention, Request, Scope, Stale, Stall, Waiter,
};
use crate::test_cluster::{LONG, TestCluster};
use crate::tests::{ONE, QUORUM, Test};
use crate::*;
use laminarmq::MemEnv;
use laminarmq_kafka::batch::{
    BatchBuilder, BatchLimits, Compression, NewRecord, ProducerStamp, validate,
};
use laminarmq_types::queues::delay::DUE_HEADER;
use laminarmq_types::queues::limits::GROUPS_MAX;
use laminarmq_types::queues::{Order, Outcome, Policy, Position, RemovedIds};
use std::sync::atomic::{AtomicUsize, Ordering};

const LEASE: Hold = Hold::Lease(Duration::from_hours(1));
const RELEASE: Outcome = Outcome::Release { delay_ms: None };
const FIRST_LETTER: (u32, Offset) = (0, Offset(70));
const NOTHING: [u64; 0] = [];

struct Queue {
    cluster: TestCluster,
    /// The node that gets the requests.
    node: u64,
    group: Arc<str>,
    policy: Policy,
    now: QueueTime,
    /// For the next batch.
    ids: Option<Box<BatchIds>>,
    stamp: Option<ProducerStamp>,
}

fn amount(records_max: usize) -> Amount {
    Amount {
        records_max,
        bytes_max: 1 << 30,
    }
}

fn acquire(hold: Hold, jobs: usize) -> Request {
    Request::Acquire(Acquire {
        holder: Holder(1),
        hold,
        amount: amount(jobs),
        mode: AcquireMode::RecordLimit,
        waiter: None,
    })
}

fn acknowledge(offsets: &[u64], outcome: Outcome) -> Request {
    let of = |offset: &u64| Acknowledgement {
        holder: Holder(1),
        offsets: Offset(*offset)..Offset(offset + 1),
        outcome,
        reason: Some("é".repeat(150).into()),
        detail: None,
    };
    Request::Acknowledge(offsets.iter().map(of).collect(), Atomicity::AllOrNone)
}

impl Queue {
    fn with(policy: Policy, jobs: usize) -> Self {
        let mut queue = Self {
            cluster: TestCluster::new(),
            node: 1,
            group: "mails".into(),
            policy,
            now: QueueTime::default(),
            ids: None,
            stamp: None,
        };
        if jobs > 0 {
            queue.send(vec![(None, None); jobs]).unwrap();
        }
        queue
    }

    /// Sends one batch of jobs with these keys and due times.
    fn send(
        &mut self,
        jobs: impl IntoIterator<Item = (Option<&'static str>, Option<i64>)>,
    ) -> Result<u64, ShardError> {
        let mut builder = BatchBuilder::new(Compression::None);
        builder.set_producer(self.stamp.take());
        for (key, due_ms) in jobs {
            let due = due_ms.map(|it| it.to_string());
            let header = due.as_ref().map(|it| (DUE_HEADER, Some(it.as_bytes())));
            builder
                .push(&NewRecord {
                    timestamp: 0,
                    key: key.map(str::as_bytes),
                    value: None,
                    headers: header.as_slice(),
                })
                .unwrap();
        }
        let batch = validate(builder.build(), &BatchLimits::default()).unwrap();
        let append = Append {
            group: ONE,
            batch,
            ack: QUORUM,
            roll_before_ms: Some(i64::MAX),
            ids: self.ids.take(),
            reply: 0,
        };
        self.cluster.input(self.node, Input::Append(append));
        self.cluster.appended().remove(0).1
    }

    fn input_of(&self, request: Request) -> Input<Test> {
        let request = QueueRequest {
            group: Arc::clone(&self.group),
            policy: self.policy,
            now: self.now,
            request,
        };
        Input::Queue(ONE, Box::new(QueueInput::Request(request, 0)))
    }

    /// `None`: there is no answer yet.
    fn try_ask(&mut self, request: Request) -> Option<Result<Answer<MemEnv>, ShardError>> {
        self.cluster.input(self.node, self.input_of(request));
        self.cluster.queue_answers.pop()
    }

    fn ask(&mut self, request: Request) -> Answer<MemEnv> {
        self.try_ask(request).unwrap().unwrap()
    }

    /// The offsets of the records that the answer has.
    fn jobs(&mut self, request: Request) -> Vec<u64> {
        let Answer::Jobs(jobs) = self.ask(request) else {
            panic!("no jobs")
        };
        let batches: Vec<_> = jobs
            .reads
            .into_iter()
            .flat_map(|it| it.read_whole().unwrap())
            .map(laminarmq_replica::Payload::joined)
            .collect();
        let mut offsets = Vec::new();
        let missing = each_job(&batches, &jobs.runs, |_, record| {
            offsets.push(record.offset.unsigned_abs());
        });
        assert_eq!(missing.unwrap(), []);
        offsets
    }

    fn take(&mut self, hold: Hold, jobs: usize) -> Vec<u64> {
        self.jobs(acquire(hold, jobs))
    }

    fn end(&mut self, offsets: &[u64], outcome: Outcome) -> Result<(), Stale> {
        let Answer::Acknowledged(results) = self.ask(acknowledge(offsets, outcome)) else {
            panic!("no results")
        };
        results.into_iter().collect()
    }

    /// Gives all available jobs this outcome, and returns them.
    fn work_off(&mut self, outcome: Outcome) -> Vec<u64> {
        let mut all = Vec::new();
        while let taken @ [_, ..] = &self.take(LEASE, 1000)[..] {
            self.end(taken, outcome).unwrap();
            all.extend(taken);
        }
        all.sort_unstable();
        all
    }

    fn progress(&mut self) -> Progress {
        let Answer::Progress(progress) = self.ask(Request::Describe) else {
            panic!("no progress")
        };
        progress.unwrap()
    }

    fn pass(&mut self, ms: u32) {
        self.now.steady += Duration::from_millis(ms.into());
        self.now.wall_ms += i64::from(ms);
    }

    fn fail_over(&mut self) {
        self.cluster.cut = [self.node].into();
        self.cluster.ticks(LONG);
        self.node = self.cluster.leader().unwrap();
    }

    /// Returns the start of the log.
    fn retain(&mut self, retention: Retention) -> u64 {
        self.retain_unread(retention, 0)
    }

    /// As [`Self::retain`], if consumer groups have read the records before this offset.
    fn retain_unread(&mut self, retention: Retention, unread_from: u64) -> u64 {
        let queue = (self.policy == Policy::QUEUE).then(|| QueueRetention {
            name: Arc::clone(&self.group),
            unread_from: Offset(unread_from),
        });
        let (now_ms, latest_ms) = (1 << 50, 1 << 50);
        self.cluster.input(
            self.node,
            Input::Retain {
                group: ONE,
                retention,
                queue,
                now_ms,
                latest_ms,
                steady: self.now.steady,
                reply: 0,
            },
        );
        self.cluster.status(self.node).start_offset.get()
    }
}

#[test]
fn lease_outlasts_its_leader_and_lock_does_not() {
    let mut queue = Queue::with(Policy::QUEUE, 3);
    assert_eq!(queue.take(LEASE, 2), [0, 1]);
    assert_eq!(queue.take(Hold::Lock, 2), [2]);
    queue.fail_over();
    // The clock of the new leader is far behind.
    queue.now.wall_ms -= 1 << 40;
    assert_eq!(queue.work_off(Outcome::Accept), [2]);
    assert_eq!(queue.end(&[0], Outcome::Accept), Ok(()));
    assert_eq!(queue.end(&[1, 0], Outcome::Accept), Err(Stale::Finished));
    queue.pass(3_600_001);
    assert_eq!(queue.work_off(Outcome::Accept), [1]);
}

#[test]
fn new_leader_extends_a_lease_once_until_its_worker_extends_it() {
    const HOUR_MS: u32 = 3_600_000;
    let mut queue = Queue::with(Policy::QUEUE, 2);
    queue.take(LEASE, 2);
    queue.pass(5 * HOUR_MS);
    queue.fail_over();
    assert_eq!(queue.take(LEASE, 2), NOTHING);
    queue.pass(HOUR_MS - 1);
    assert_eq!(queue.take(LEASE, 2), NOTHING);
    queue.end(&[0], Outcome::Extend { lease_ms: None }).unwrap();
    queue.pass(HOUR_MS);
    queue.fail_over();
    assert_eq!(queue.take(LEASE, 2), [1]);
}

#[test]
fn late_outcome_counts_while_the_job_is_unchanged() {
    let mut queue = Queue::with(Policy::QUEUE, 4);
    queue.take(LEASE, 4);
    queue.pass(3_600_001);
    let Request::Acquire(wanted) = acquire(LEASE, 1) else {
        unreachable!()
    };
    let holder = Holder(2);
    let other = Request::Acquire(Acquire { holder, ..wanted });
    assert_eq!(queue.jobs(other), [0]);
    assert_eq!(queue.end(&[0], Outcome::Accept), Err(Stale::HeldByOther));
    queue.fail_over();
    assert_eq!(queue.end(&[1], Outcome::Accept), Ok(()));
    let extend = Outcome::Extend { lease_ms: None };
    queue.policy.held_max = 2;
    assert_eq!(queue.end(&[2], extend), Ok(()));
    assert_eq!(queue.end(&[3], extend), Err(Stale::NotHeld));
    queue.policy = Policy::QUEUE;
    assert_eq!(queue.take(LEASE, 4), [3]);
}

#[test]
fn late_outcome_is_stale_in_a_plain_group() {
    let mut queue = Queue::with(Policy::PLAIN, 1);
    queue.take(LEASE, 1);
    queue.pass(3_600_001);
    queue.fail_over();
    assert_eq!(queue.end(&[0], Outcome::Accept), Err(Stale::NotHeld));
}

#[test]
fn leader_without_a_quorum_neither_delivers_nor_confirms_nor_refuses() {
    for request in [
        acquire(Hold::Lock, 1),
        acknowledge(&[0], Outcome::Accept),
        acknowledge(&[1], Outcome::Accept),
    ] {
        let mut queue = Queue::with(Policy::QUEUE, 2);
        queue.take(LEASE, 1);
        queue.cluster.cut.insert(1);
        assert!(queue.try_ask(request).is_none());
        queue.fail_over();
        assert!(matches!(
            queue.cluster.queue_answers[..],
            [Err(ShardError::Unconfirmed)]
        ));
        queue.cluster.cut.clear();
        queue.cluster.ticks(LONG);
        assert_eq!(
            queue.cluster.replica(1).ledgers(),
            queue.cluster.replica(2).ledgers()
        );
    }
}

#[test]
fn backoff_doubles_and_a_failed_job_stays_until_its_letter_is_stored() {
    let mut queue = Queue::with(Policy::QUEUE, 1);
    for backoff_ms in [1000, 2000, 4000, 8000, 16_000] {
        assert_eq!(queue.work_off(RELEASE), [0]);
        queue.pass(backoff_ms - 1);
        assert_eq!(queue.take(LEASE, 1), NOTHING);
        queue.pass(backoff_ms / 4 + 2);
    }
    queue.fail_over();
    assert_eq!(queue.take(LEASE, 1), NOTHING);
    assert_eq!(queue.jobs(Request::List(Listing::Failed, amount(9))), [0]);
    assert_eq!(queue.progress().start_offset, Offset(0));
    queue.ask(Request::Archive(vec![Offset(0)], FIRST_LETTER));
    assert_eq!(queue.progress().start_offset, Offset(1));
}

#[test]
fn letter_that_cannot_be_stored_blocks_no_other() {
    let mut queue = Queue::with(Policy::QUEUE, 2);
    queue.work_off(Outcome::Reject);
    let lists = [(); 3].map(|()| queue.jobs(Request::List(Listing::Failed, amount(1))));
    assert_eq!(lists, [[0], [1], [0]]);
}

#[test]
fn job_that_crashes_its_workers_does_not_exhaust_its_batch() {
    let strict = Policy {
        deliveries_max: 2,
        backoff: Policy::PLAIN.backoff,
        ..Policy::QUEUE
    };
    for policy in [Policy::PLAIN, strict] {
        let mut queue = Queue::with(policy, 3);
        while let taken @ [_, ..] = &queue.take(Hold::Lock, 9)[..] {
            queue.ask(if taken.contains(&1) {
                Request::Disconnect(Holder(1))
            } else {
                acknowledge(taken, Outcome::Accept)
            });
        }
        let Progress { totals, failed, .. } = queue.progress();
        assert_eq!((totals.accepted, totals.dropped + failed), (2, 1));
    }
}

#[test]
fn slow_job_blocks_nothing_and_retries_are_bounded() {
    let mut queue = Queue::with(Policy::QUEUE, 0);
    for _ in 0..30 {
        queue.send(vec![(None, None); 1000]).unwrap();
    }
    assert_eq!(queue.take(LEASE, 1), [0]);
    assert!(queue.work_off(RELEASE).len() < QueueLimits::DEFAULT.jobs_max);
    assert_eq!(queue.progress().stall, Some(Stall::TooManyUnfinished));
    queue.pass(2000);
    assert!(queue.work_off(Outcome::Accept).into_iter().eq(1..30_000));
    assert_eq!(queue.progress().stall, None);
}

#[test]
fn delayed_jobs_leave_the_memory_and_come_at_their_time() {
    let due_ms = |offset: u64| (1 + offset * 7 % 3).cast_signed() * 60_000;
    let mut queue = Queue::with(Policy::QUEUE, 0);
    for first in (0..15_000).step_by(500) {
        queue
            .send((first..first + 500).map(|offset| (None, Some(due_ms(offset)))))
            .unwrap();
        queue.progress();
    }
    queue.send([(None, Some(-5))]).unwrap();
    assert_eq!(queue.work_off(Outcome::Accept), [15_000]);
    assert_eq!(queue.progress().delayed, 15_000);
    assert!(
        queue.cluster.replica(2).ledgers()["mails"].jobs.len()
            < QueueLimits::DEFAULT.timetable_jobs
    );
    for _ in 0..3 {
        queue.fail_over();
        queue.pass(59_999);
        assert_eq!(queue.take(LEASE, 1), NOTHING);
        queue.pass(1);
        let due: Vec<_> = (0..15_000)
            .filter(|it| due_ms(*it) == queue.now.wall_ms)
            .collect();
        assert!(queue.work_off(Outcome::Accept) == due);
    }
    assert_eq!(queue.progress().start_offset, Offset(15_001));
}

#[test]
fn job_waits_again_after_the_clock_was_ahead() {
    let mut queue = Queue::with(Policy::QUEUE, 0);
    queue.send([(None, Some(1000))]).unwrap();
    queue.now.wall_ms = 1 << 40;
    assert_eq!(queue.progress().ready, 1);
    queue.now.wall_ms = 999;
    assert_eq!(queue.take(LEASE, 1), NOTHING);
}

#[test]
fn key_is_blocked_until_its_job_is_finished_also_for_the_next_leader() {
    let mut queue = Queue::with(
        Policy {
            order: Order::Key,
            ..Policy::QUEUE
        },
        0,
    );
    queue
        .send([Some("a"), Some("a"), Some("b"), Some("b"), None, None].map(|key| (key, None)))
        .unwrap();
    assert_eq!(queue.take(Hold::Lock, 9), [0, 2, 4, 5]);
    queue.fail_over();
    queue.end(&[0], RELEASE).unwrap();
    queue.end(&[2], Outcome::Reject).unwrap();
    assert_eq!(queue.take(LEASE, 9), NOTHING);
    queue.ask(Request::Archive(vec![Offset(2)], FIRST_LETTER));
    queue.pass(2000);
    assert_eq!(queue.take(LEASE, 9), [0, 3]);
    queue.end(&[0], Outcome::Accept).unwrap();
    assert_eq!(queue.take(LEASE, 9), [1]);
}

#[test]
fn retention_stops_at_the_oldest_job_of_a_queue_and_not_of_a_plain_group() {
    let expired = Retention {
        age_ms: Some(1),
        ..Retention::default()
    };
    for (policy, start, dropped) in [(Policy::QUEUE, 1, 0), (Policy::PLAIN, 3, 1)] {
        let mut queue = Queue::with(policy, 1);
        queue.send([(None, None); 2]).unwrap();
        queue.take(LEASE, 3);
        queue.end(&[0, 2], Outcome::Accept).unwrap();
        let suspended = Retention {
            is_suspended: true,
            ..expired
        };
        assert_eq!(queue.retain(suspended), 0);
        assert_eq!(
            (queue.retain(expired), queue.progress().totals.dropped),
            (start, dropped)
        );
        queue.end(&[1], Outcome::Accept).unwrap();
        assert_eq!(queue.retain(expired), 3);
    }
    assert_eq!(
        Queue::with(Policy::QUEUE, 1).retain(expired),
        0,
        "before its first worker"
    );
}

#[test]
fn limit_of_size_rejects_the_producers_of_a_queue_until_jobs_are_finished() {
    let mut queue = Queue::with(Policy::QUEUE, 1000);
    assert_eq!(
        queue.retain(Retention {
            bytes: Some(5000),
            ..Retention::default()
        }),
        0
    );
    assert!(matches!(
        queue.send([(None, None)]),
        Err(ShardError::QueueFull { max: 5000, .. })
    ));
    queue.work_off(Outcome::Accept);
    assert_eq!(queue.send([(None, None)]), Ok(1000));
}

#[test]
fn short_disk_deletes_only_jobs_that_all_groups_have_passed() {
    let mut queue = Queue::with(Policy::QUEUE, 0);
    for _ in 0..5 {
        queue.send([(None, None)]).unwrap();
    }
    queue.work_off(Outcome::Accept);
    let own = std::mem::replace(&mut queue.group, "audit".into());
    queue.ask(Request::Reset(Position::At(3)));
    queue.group = own;
    let forever = Retention::default();
    assert_eq!(queue.retain_unread(forever, u64::MAX), 0, "it has space");
    let full = [NodeId::new(3).unwrap()];
    queue.cluster.space(1).set_full_nodes(full.into());
    let starts = [0, 2, u64::MAX].map(|unread_from| queue.retain_unread(forever, unread_from));
    assert_eq!(starts, [0, 2, 3]);
}

#[test]
fn outcomes_push_no_records_out() {
    let mut queue = Queue::with(Policy::PLAIN, 1);
    queue.send([(None, None)]).unwrap();
    queue.take(LEASE, 1);
    for _ in 0..200 {
        queue.end(&[0], Outcome::Extend { lease_ms: None }).unwrap();
    }
    assert_eq!(
        queue.retain(Retention {
            bytes: Some(5000),
            ..Retention::default()
        }),
        0
    );
}

#[test]
fn start_is_set_once_and_groups_are_bounded() {
    let mut queue = Queue::with(Policy::PLAIN, 2);
    queue.ask(Request::Start(Position::End));
    queue.ask(Request::Start(Position::Oldest));
    assert_eq!(queue.take(LEASE, 9), NOTHING);
    queue.ask(Request::Reset(Position::At(1)));
    assert_eq!(queue.take(LEASE, 9), [1]);
    queue.ask(Request::Delete);
    assert!(matches!(
        queue.ask(Request::Describe),
        Answer::Progress(None)
    ));
    for number in 0..=GROUPS_MAX {
        queue.group = number.to_string().into();
        let error = queue.try_ask(Request::Start(Position::End)).unwrap().err();
        assert_eq!(
            error,
            (number == GROUPS_MAX).then_some(ShardError::TooManyShareGroups)
        );
    }
}

impl Waiter for AtomicUsize {
    fn is_waiting(&self) -> bool {
        true
    }

    fn wake(&self) {
        self.fetch_add(1, Ordering::Relaxed);
    }
}

#[test]
fn job_wakes_one_worker_and_the_next_if_that_does_not_come() {
    let (mut queue, woken) = (Queue::with(Policy::QUEUE, 0), Arc::new(AtomicUsize::new(0)));
    for _ in 0..5 {
        queue.ask(Request::Wait(woken.clone()));
    }
    queue.send([(None, None)]).unwrap();
    assert_eq!(woken.load(Ordering::Relaxed), 1);
    queue.pass(100);
    queue
        .cluster
        .input(1, Input::Queue(ONE, Box::new(QueueInput::Clock(queue.now))));
    assert_eq!(woken.load(Ordering::Relaxed), 2);
    queue.fail_over();
    assert_eq!(woken.load(Ordering::Relaxed), 5);
}

#[test]
fn planned_transfer_waits_briefly_for_locked_jobs() {
    for (accepted, ticks) in [(&[0][..], 1), (&[], HANDOVER_TICKS)] {
        let mut queue = Queue::with(Policy::QUEUE, 2);
        queue.take(Hold::Lock, 1);
        let to = NodeId::new(3).unwrap();
        queue
            .cluster
            .input(1, Input::TransferLeader { group: ONE, to });
        queue.cluster.ticks(2);
        assert_eq!(queue.take(Hold::Lock, 1), NOTHING);
        queue.end(accepted, Outcome::Accept).unwrap();
        queue.cluster.ticks(ticks);
        assert_eq!(queue.cluster.leader(), Some(3));
    }
}

#[test]
fn early_trim_of_a_queue_counts_only_committed_outcomes() {
    let expired = Retention {
        age_ms: Some(1),
        ..Retention::default()
    };
    let mut queue = Queue::with(Policy::QUEUE, 0);
    for _ in 0..8 {
        queue.send([(None, None)]).unwrap();
    }
    queue.take(LEASE, 8);
    queue.end(&[0], Outcome::Accept).unwrap();
    assert_eq!(queue.retain(expired), 1, "that writes a checkpoint");
    queue.end(&[1, 2, 3], Outcome::Accept).unwrap();
    queue.cluster.no_appends = true;
    let followers = [2, 3].map(|node| NodeId::new(node).unwrap());
    queue.cluster.space(1).set_full_nodes(followers.into());
    assert!(
        queue
            .try_ask(acknowledge(&[4, 5, 6], Outcome::Accept))
            .is_none()
    );
    queue.retain(expired);
    queue
        .cluster
        .ticks(laminarmq_types::limits::BLOCKED_TRIM_TICKS);
    assert_eq!(queue.cluster.replica(1).start_offset(), Offset(3));
}
