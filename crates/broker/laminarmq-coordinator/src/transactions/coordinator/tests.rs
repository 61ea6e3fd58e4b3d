//! Tests of the coordinator with simulated time and an in-memory log. The simulator tests it with partitions and faults.

use super::*;
use crate::transactions::{Answer, StateName, recovered_command};
use bytes::Bytes;
use laminarmq_kafka::Uuid;
use laminarmq_replica::LogIndex;
use laminarmq_types::limits::{
    GROUP_EXPIRY_INTERVAL, MARKER_RETRY, TRANSACTION_WAIT_MAX, TRANSACTIONAL_ID_EVICTION_AGE,
    TRANSACTIONAL_ID_RETENTION,
};
use laminarmq_types::transactions::Protocol::{Classic, Version2};
use laminarmq_types::transactions::TransactionError::{
    Concurrent, Fenced, InvalidState, UnknownProducer,
};
use laminarmq_types::transactions::{Join, Outcome, Producer};

const TIMEOUT: Duration = Duration::from_secs(60);

struct Bench {
    coordinator: Coordinator<u32>,
    log: Vec<Bytes>,
    first_kept: u64,
    answers: BTreeMap<u32, Answer>,
    markers: Vec<MarkerOrder>,
    now: Now,
    /// The last reply handle or producer id.
    last: u32,
}

fn partition(partition: i32) -> Participant {
    Participant {
        topic: Uuid([1; 16]),
        partition,
    }
}

fn of(config: CoordinatorConfig) -> Coordinator<u32> {
    let mut next = 0u128;
    Coordinator::new(
        config,
        Box::new(move || {
            next += 1;
            next.to_le_bytes()
        }),
    )
}

impl Bench {
    fn with(config: CoordinatorConfig) -> Self {
        let now = Now {
            mono: Duration::ZERO,
            wall_ms: 1_000,
            expiry_ms: 1_000,
        };
        let mut bench = Self {
            coordinator: of(config),
            log: Vec::new(),
            first_kept: 1,
            answers: BTreeMap::new(),
            markers: Vec::new(),
            now,
            last: 0,
        };
        bench.restart();
        bench
    }

    fn new() -> Self {
        Self::with(CoordinatorConfig {
            epoch_max: 2,
            ..CoordinatorConfig::default()
        })
    }

    fn restart(&mut self) {
        self.coordinator = of(self.coordinator.config);
        for (index, command) in (1..)
            .zip(&self.log)
            .filter(|(index, _)| *index >= self.first_kept)
        {
            self.coordinator.apply(LogIndex(index), command).unwrap();
        }
        self.markers.clear();
        self.call(|it, now, out| it.on_elected(now, out));
    }

    /// Commits all proposals that follow from the call.
    fn call(&mut self, call: impl FnOnce(&mut Coordinator<u32>, Now, &mut Outputs<u32>)) {
        let mut out = Vec::new();
        call(&mut self.coordinator, self.now, &mut out);
        while !out.is_empty() {
            match out.remove(0) {
                Output::Reply { reply, answer } => {
                    assert_eq!(self.answers.insert(reply, answer), None);
                }
                Output::Trim { first_kept } => self.first_kept = first_kept.get(),
                Output::Propose { token, command } => {
                    self.log.push(command.clone());
                    self.coordinator
                        .apply(LogIndex(self.log.len() as u64), &command)
                        .unwrap();
                    self.coordinator
                        .on_proposed(token, true, self.now, &mut out);
                }
            }
        }
        self.markers.extend(self.coordinator.take_markers());
    }

    fn pass(&mut self, time: Duration) {
        self.now.mono += time;
        self.now.wall_ms += i64::try_from(time.as_millis()).unwrap();
        self.now.expiry_ms = self.now.wall_ms;
        self.call(|it, now, out| it.tick(now, out));
    }

    /// Confirms the markers, and returns their partitions and outcomes.
    fn mark(&mut self) -> Vec<(i32, Outcome)> {
        let markers = std::mem::take(&mut self.markers);
        for order in &markers {
            self.call(|it, now, out| it.on_marked(order, now, out));
        }
        markers
            .iter()
            .map(|it| (it.participant.partition, it.ending.outcome))
            .collect()
    }

    /// `None`: the request waits.
    fn send(&mut self, id: &str, request: Request) -> Option<Answer> {
        self.last += 1;
        let reply = self.last;
        self.call(|it, now, out| it.handle(id, request, reply, now, out));
        self.answers.remove(&reply)
    }

    fn ask(&mut self, question: Question) -> Result<Verdict, TransactionError> {
        self.call(|it, now, out| it.ask(question, 0, now, out));
        self.answers
            .remove(&0)
            .unwrap()
            .map(|response| match response {
                Response::Verdict(verdict) => verdict,
                _ => panic!("{response:?}"),
            })
    }

    fn try_init(
        &mut self,
        id: &str,
        current: Option<Producer>,
    ) -> Option<Result<Producer, TransactionError>> {
        let request = Request::Init {
            timeout_ms: 60_000,
            current,
            spare_id: (self.last + 100).into(),
        };
        self.send(id, request).map(producer)
    }

    fn init(&mut self) -> Producer {
        self.try_init("t", None).unwrap().unwrap()
    }

    fn add(
        &mut self,
        producer: Producer,
        number: i32,
        protocol: Protocol,
    ) -> Option<Result<(), TransactionError>> {
        let request = Request::Add {
            producer,
            participants: vec![partition(number)],
            protocol,
        };
        self.send("t", request).map(|it| it.map(drop))
    }

    fn end(
        &mut self,
        current: Producer,
        outcome: Outcome,
        protocol: Protocol,
    ) -> Result<Producer, TransactionError> {
        let request = Request::End {
            producer: current,
            outcome,
            protocol,
            spare_id: Some((self.last + 100).into()),
        };
        producer(self.send("t", request).unwrap())
    }

    fn outcome(&mut self, producer: Producer, number: u64) -> Option<Outcome> {
        match self
            .ask(Question::Resolve(TransactionRef {
                producer_id: producer.id,
                number,
                coordinator: 0,
            }))
            .unwrap()
        {
            Verdict::Open(_) => None,
            Verdict::Ended(ending) => Some(ending.outcome),
        }
    }

    fn state(&self) -> Option<StateName> {
        self.coordinator.describe("t").unwrap().map(|it| it.state)
    }
}

fn producer(answer: Answer) -> Result<Producer, TransactionError> {
    answer.map(|response| match response {
        Response::Producer(producer) => producer,
        _ => panic!("{response:?}"),
    })
}

#[test]
fn the_next_transaction_waits_for_all_markers_which_are_repeated_also_after_a_restart() {
    let mut bench = Bench::new();
    let producer = bench.init();
    assert_eq!(
        [0, 1].map(|it| bench.add(producer, it, Classic)),
        [Some(Ok(())); 2]
    );
    assert_eq!(bench.end(producer, Outcome::Commit, Classic), Ok(producer));
    bench.restart();
    bench.markers.pop();
    assert_eq!(bench.mark(), [(0, Outcome::Commit)]);
    assert_eq!(
        (bench.state(), bench.add(producer, 2, Classic)),
        (Some(StateName::PrepareCommit), None)
    );
    bench.pass(MARKER_RETRY.max(TRANSACTION_WAIT_MAX));
    assert_eq!(bench.answers.remove(&bench.last), Some(Err(Concurrent)));
    assert_eq!(bench.add(producer, 2, Classic), None);
    assert_eq!(bench.mark(), [(1, Outcome::Commit)]);
    assert!(bench.answers[&bench.last].is_ok());
    assert_eq!(bench.end(producer, Outcome::Abort, Classic), Ok(producer));
    assert_eq!(bench.mark(), [(2, Outcome::Abort)]);
    assert_eq!(bench.state(), Some(StateName::CompleteAbort));
}

#[test]
fn a_classic_write_needs_its_partition_in_the_open_transaction() {
    let mut bench = Bench::new();
    let producer = bench.init();
    let join = |number| {
        Question::Join(Join {
            transactional_id: "t".to_owned(),
            coordinator: 0,
            producer,
            participant: partition(number),
            protocol: Classic,
        })
    };
    assert_eq!(bench.ask(join(0)), Err(InvalidState));
    bench.add(producer, 0, Classic);
    assert!(matches!(bench.ask(join(0)), Ok(Verdict::Open(it)) if it.number == 1));
    assert_eq!(bench.ask(join(1)), Err(InvalidState));
    bench.end(producer, Outcome::Abort, Classic).unwrap();
    assert_eq!(bench.ask(join(0)), Err(InvalidState));
}

/// Flink repeats a commit from a new process, with the classic protocol.
#[test]
fn the_last_commit_can_be_repeated_in_both_protocols_and_across_a_new_producer_id() {
    let mut bench = Bench::new();
    let (mut producer, mut ids) = (bench.init(), Vec::new());
    for _ in 0..4 {
        bench.add(producer, 0, Version2);
        let next = bench.end(producer, Outcome::Commit, Version2).unwrap();
        bench.restart();
        for protocol in [Version2, Classic] {
            assert_eq!(bench.end(producer, Outcome::Commit, protocol), Ok(next));
            assert_eq!(
                bench.end(producer, Outcome::Abort, protocol),
                Err(InvalidState)
            );
            bench.mark();
        }
        assert_eq!(bench.add(producer, 0, Version2), Some(Err(Fenced)));
        ids.push((next.id == producer.id, next.epoch));
        producer = next;
    }
    assert_eq!(ids, [(true, 1), (true, 2), (false, 0), (true, 1)]);
}

#[test]
fn a_late_end_does_not_end_the_next_transaction() {
    let mut bench = Bench::new();
    let first = bench.init();
    let second = bench.end(first, Outcome::Abort, Version2).unwrap();
    bench.add(second, 0, Version2);
    assert_eq!(bench.end(first, Outcome::Abort, Version2), Err(Fenced));
    assert_eq!(bench.state(), Some(StateName::Ongoing));
}

#[test]
fn a_new_producer_aborts_the_transaction_of_the_old_one_and_fences_it() {
    let mut bench = Bench::new();
    let old = bench.init();
    bench.add(old, 0, Classic);
    assert_eq!(bench.try_init("t", None), None);
    assert_eq!(bench.mark(), [(0, Outcome::Abort)]);
    let new = producer(bench.answers[&bench.last]).unwrap();
    assert_eq!(bench.end(old, Outcome::Commit, Classic), Err(Fenced));
    assert_eq!(bench.try_init("t", Some(old)), Some(Err(Fenced)));
    // A repeated request for a new epoch has the same result.
    let next = bench.try_init("t", Some(new));
    assert!(matches!(next, Some(Ok(it)) if it != new));
    assert_eq!(bench.try_init("t", Some(new)), next);
}

#[test]
fn a_transaction_times_out_also_across_a_restart() {
    for (protocol, may_continue) in [(Classic, false), (Version2, true)] {
        let mut bench = Bench::new();
        let producer = bench.init();
        bench.add(producer, 0, protocol);
        bench.pass(TIMEOUT - Duration::from_secs(1));
        bench.restart();
        assert_eq!(bench.outcome(producer, 1), None);
        bench.pass(Duration::from_secs(1));
        assert_eq!(bench.mark(), [(0, Outcome::Abort)]);
        assert!(bench.end(producer, Outcome::Commit, protocol).is_err());
        assert_eq!(
            bench.end(producer, Outcome::Abort, protocol).is_ok(),
            may_continue
        );
    }
}

#[test]
fn a_partition_that_has_lost_a_marker_learns_the_outcome() {
    let mut bench = Bench::new();
    let producer = bench.init();
    let outcomes = [Outcome::Commit, Outcome::Abort, Outcome::Commit];
    for outcome in outcomes {
        bench.add(producer, 0, Classic);
        bench.end(producer, outcome, Classic).unwrap();
        bench.mark();
    }
    bench.add(producer, 0, Classic);
    assert_eq!(
        [1, 2, 3].map(|it| bench.outcome(producer, it)),
        outcomes.map(Some)
    );
    assert_eq!(
        [4, 5].map(|it| bench.outcome(producer, it)),
        [None, Some(Outcome::Abort)]
    );
    assert_eq!(
        bench.outcome(
            Producer {
                id: 9_999,
                epoch: 0
            },
            1
        ),
        Some(Outcome::Abort)
    );
}

#[test]
fn a_recovery_aborts_open_transactions_and_gives_new_producer_ids() {
    let mut bench = Bench::new();
    let old = bench.init();
    bench.add(old, 0, Version2);
    bench.log.push(recovered_command().into());
    bench.restart();
    assert_eq!(bench.mark(), [(0, Outcome::Abort)]);
    assert_eq!(bench.end(old, Outcome::Abort, Version2), Err(Fenced));
    assert_ne!(bench.init().id, old.id);
}

#[test]
fn new_ids_are_refused_at_the_limit_until_unused_ones_expire() {
    let mut bench = Bench::with(CoordinatorConfig {
        state_bytes: 700,
        ..CoordinatorConfig::default()
    });
    let producer = bench.init();
    assert!(bench.try_init("u", None).unwrap().is_ok());
    assert_eq!(
        bench.try_init("v", None),
        Some(Err(TransactionError::TooManyIds))
    );
    assert_eq!(bench.add(producer, 0, Classic), Some(Ok(())));
    bench.end(producer, Outcome::Commit, Classic).unwrap();
    bench.mark();
    bench.pass(TRANSACTIONAL_ID_RETENTION - GROUP_EXPIRY_INTERVAL);
    assert_eq!(bench.end(producer, Outcome::Commit, Classic), Ok(producer));
    bench.pass(GROUP_EXPIRY_INTERVAL);
    assert_eq!((bench.state(), bench.coordinator.memory()), (None, 0));
    assert_eq!(bench.add(producer, 0, Classic), Some(Err(UnknownProducer)));
    assert!(bench.try_init("v", None).unwrap().is_ok());
}

#[test]
fn checkpoints_keep_the_log_short_and_have_open_transactions() {
    let mut bench = Bench::with(CoordinatorConfig {
        checkpoint_bytes: 1_000,
        ..CoordinatorConfig::default()
    });
    let producer = bench.init();
    bench.add(producer, 7, Classic);
    for n in 0..8_000 {
        bench
            .try_init(&format!("id-{}", n % 1_000), None)
            .unwrap()
            .unwrap();
    }
    assert!(bench.first_kept > 1_000, "{}", bench.first_kept);
    let before = bench.coordinator.list(|_| true);
    bench.restart();
    assert!(bench.coordinator.list(|_| true) == before);
    bench.end(producer, Outcome::Commit, Classic).unwrap();
    assert_eq!(bench.mark(), [(7, Outcome::Commit)]);
}

#[test]
fn a_rejected_abort_of_a_timed_out_transaction_is_repeated_by_the_next_tick() {
    let mut bench = Bench::new();
    let producer = bench.init();
    bench.add(producer, 0, Classic);
    bench.now.mono += TIMEOUT;
    bench.now.expiry_ms += i64::try_from(TIMEOUT.as_millis()).unwrap();
    let mut out = Vec::new();
    bench.coordinator.tick(bench.now, &mut out);
    let Some(Output::Propose { token, .. }) = out.pop() else {
        panic!("no abort")
    };
    bench
        .coordinator
        .on_not_proposed(token, bench.now, &mut out);
    bench.coordinator.tick(bench.now, &mut out);
    assert_eq!(out, []);
    bench.pass(Duration::from_secs(1));
    assert_eq!(bench.mark(), [(0, Outcome::Abort)]);
}

impl Bench {
    fn transact(&mut self, producer: Producer, outcome: Outcome, protocol: Protocol) -> Producer {
        assert_eq!(self.add(producer, 0, protocol), Some(Ok(())));
        let next = self.end(producer, outcome, protocol).unwrap();
        self.mark();
        next
    }

    /// Starts a new process with the first entries of the log.
    fn restore(&mut self, entries: usize) {
        self.log.truncate(entries);
        self.restart();
        self.coordinator
            .set_first_producer_id((self.last + 100).into());
    }

    fn with_room_for(ids: u64) -> Self {
        Self::with(CoordinatorConfig {
            state_bytes: ids * 322,
            ..CoordinatorConfig::default()
        })
    }

    fn has(&self, id: &str) -> bool {
        self.coordinator.describe(id).unwrap().is_some()
    }
}

#[test]
fn a_snapshot_issues_no_epoch_twice_and_no_epoch_zero() {
    let mut bench = Bench::new();
    let (first, snapshot) = (bench.init(), bench.log.len());
    let lost = bench.init();
    bench.restore(snapshot);
    let by_init = bench.init();
    bench.transact(by_init, Outcome::Commit, Classic);
    assert_eq!(
        [first, lost].map(|it| bench.add(it, 0, Classic)),
        [Some(Err(Fenced)); 2]
    );
    assert_eq!(bench.init().id, by_init.id);
    bench.restore(snapshot);
    let by_end = bench.transact(first, Outcome::Commit, Version2);
    assert!(lost.id < by_init.id && by_init.id < by_end.id);
    assert_eq!([by_init.epoch, by_end.epoch], [1, 1]);
}

#[test]
fn an_outcome_belongs_to_the_producer_id_that_wrote_the_transaction() {
    let mut bench = Bench::new();
    let old = bench.init();
    bench.transact(old, Outcome::Commit, Classic);
    bench.restore(bench.log.len());
    bench.mark();
    let new = bench.init();
    bench.add(new, 0, Classic);
    assert_eq!(bench.outcome(old, 2), Some(Outcome::Abort));
    bench.end(new, Outcome::Commit, Classic).unwrap();
    assert_eq!(
        [1, 2].map(|it| bench.outcome(old, it)),
        [Some(Outcome::Commit), Some(Outcome::Abort)]
    );
}

#[test]
fn a_request_that_meets_the_fence_of_a_restore_does_not_undo_it() {
    let mut bench = Bench::new();
    let producer = bench.init();
    bench.add(producer, 0, Classic);
    let commit = Request::End {
        producer,
        outcome: Outcome::Commit,
        protocol: Classic,
        spare_id: None,
    };
    bench.call(|it, now, out| {
        it.fence_all(1000, out);
        it.handle("t", commit, 1001, now, out);
    });
    bench.pass(Duration::from_secs(1));
    assert_eq!(
        [1000, 1001].map(|it| bench.answers[&it]),
        [Ok(Response::Aborted(1)), Err(Fenced)]
    );
    assert_eq!(bench.mark(), [(0, Outcome::Abort)]);
}

#[test]
fn a_full_coordinator_evicts_the_oldest_ids_that_were_used_once() {
    for (transactions, is_marked, stays) in [(1, true, false), (1, false, true), (2, true, true)] {
        let mut bench = Bench::with_room_for(17);
        let producer = bench.init();
        for _ in 0..transactions {
            bench.add(producer, 0, Classic);
            bench.end(producer, Outcome::Commit, Classic).unwrap();
            if is_marked {
                bench.mark();
            }
        }
        for id in 10..30 {
            bench.pass(Duration::from_secs(1));
            bench.try_init(&id.to_string(), None);
        }
        bench.pass(TRANSACTIONAL_ID_EVICTION_AGE - TIMEOUT);
        assert_eq!(
            bench.try_init("99", None),
            Some(Err(TransactionError::TooManyIds))
        );
        assert!(bench.coordinator.is_full() && bench.has("t"));
        bench.pass(TIMEOUT);
        assert_eq!(
            ["t", "10", "20"].map(|it| bench.has(it)),
            [stays, false, true]
        );
        assert!(!bench.coordinator.is_full() && bench.try_init("99", None).unwrap().is_ok());
    }
}

#[test]
fn known_ids_continue_after_the_limit_is_lowered_and_expire_as_configured() {
    let mut bench = Bench::with_room_for(20);
    bench.init();
    for id in 10..30 {
        bench.try_init(&id.to_string(), None);
    }
    bench.coordinator.config.state_bytes /= 2;
    bench.coordinator.config.id_expiry = TIMEOUT;
    bench.restart();
    let producer = bench.init();
    bench.transact(producer, Outcome::Commit, Classic);
    bench.pass(TIMEOUT);
    assert!(!bench.has("10"));
}

#[test]
fn a_restored_partition_aborts_only_its_own_transactions() {
    let mut bench = Bench::new();
    let producer = bench.init();
    bench.add(producer, 0, Classic);
    for (restored, count) in [(1, 0), (0, 1), (0, 0)] {
        assert_eq!(
            bench.coordinator.abort_in(|it| *it == partition(restored)),
            Ok(count)
        );
        bench.pass(Duration::from_secs(1));
    }
    assert_eq!(bench.end(producer, Outcome::Commit, Classic), Err(Fenced));
}

#[test]
fn foreign_commit_outlasts_checkpoints_and_answers_only_its_repetition() {
    let mut bench = Bench::with(CoordinatorConfig {
        checkpoint_bytes: 1_000,
        ..CoordinatorConfig::default()
    });
    let store = |bench: &mut Bench, producer| {
        let commit = ForeignCommit {
            producer,
            may_be_bumped: true,
            stored_ms: bench.now.wall_ms,
        };
        bench.call(|it, now, out| it.store_foreign("t", commit, 0, now, out));
        bench.answers.remove(&0).unwrap().map(drop)
    };
    let repeat = |bench: &mut Bench, epoch| {
        let producer = Producer { id: 7, epoch };
        bench.end(producer, Outcome::Commit, Classic).is_ok()
    };
    let foreign = Producer { id: 7, epoch: 5 };
    store(&mut bench, foreign).unwrap();
    let own = bench.init();
    assert_eq!(store(&mut bench, own), Err(Fenced));
    bench.add(own, 0, Classic);
    while bench.first_kept == 1 {
        bench.try_init("other", None);
    }
    bench.restart();
    let confirmed = [3, 4, 5, 6].map(|epoch| repeat(&mut bench, epoch));
    assert_eq!(confirmed, [false, true, true, false]);
    assert!(bench.end(foreign, Outcome::Abort, Classic).is_err());
    assert_eq!(
        (bench.state(), bench.mark()),
        (Some(StateName::Ongoing), vec![])
    );

    bench.log.push(recovered_command().into());
    bench.restart();
    assert!(
        !repeat(&mut bench, 5),
        "a restore may have lost its records"
    );
    store(&mut bench, foreign).unwrap();
    bench.pass(TRANSACTIONAL_ID_RETENTION + GROUP_EXPIRY_INTERVAL);
    assert!(!repeat(&mut bench, 5));
}
