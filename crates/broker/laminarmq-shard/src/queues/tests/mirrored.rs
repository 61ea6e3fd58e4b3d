//! A queue whose records and state are copied to a mirror.

use super::*;
use crate::queues::{MirrorAnswer, MirrorRequest};
use laminarmq_replica::import::{Import, ImportStep, MirrorMark, MirrorStep};
use laminarmq_replica::queues::{
    DueJob, IdHash, Job, Ledger, ShareChange, ShareSnapshot, ShareStep, Stage,
};
use laminarmq_replica::{FetchQuery, Isolation, LogIndex};
use laminarmq_types::queues::{JobAction, ids};

const DELAYED: u64 = 5000;
const CANCELLED: u64 = 2000;

fn due_ms(offset: u64) -> i64 {
    (1 + offset % 2).cast_signed() * 60_000
}

fn id() -> IdHash {
    IdHash::of(b"order-7")
}

impl Queue {
    /// Most of its delayed jobs are in a timetable. Of the later jobs, one each is accepted, released, rejected, leased and new.
    fn in_use() -> Self {
        let mut queue = Self::with(Policy::QUEUE, 0);
        queue
            .send((0..DELAYED).map(|offset| (None, Some(due_ms(offset)))))
            .unwrap();
        queue.ids = ids::claim(BatchIds::New, vec![(4, id())], 0, queue.policy.id_window);
        queue.send([(None, None); 5]).unwrap();
        queue.progress();
        assert!(queue.take(LEASE, 4).into_iter().eq(DELAYED..DELAYED + 4));
        let release = Outcome::Release {
            delay_ms: Some(90_000),
        };
        for (offset, outcome) in (DELAYED..).zip([Outcome::Accept, release, Outcome::Reject]) {
            queue.end(&[offset], outcome).unwrap();
        }
        queue.ask(Request::Job(Offset(CANCELLED), JobAction::Cancel));
        assert!(!queue.snapshot().ledgers["mails"].timetables.is_empty());
        queue
    }

    /// `None`: there is no answer yet.
    fn ask_mirror(
        &mut self,
        request: MirrorRequest,
    ) -> Option<Result<MirrorAnswer<MemEnv>, ShardError>> {
        let input = Box::new(QueueInput::Mirror(request, 0));
        self.cluster.input(self.node, Input::Queue(ONE, input));
        let result = self.cluster.queue_answers.pop()?;
        Some(result.map(|answer| match answer {
            Answer::Mirror(answer) => *answer,
            _ => panic!("no answer for a mirror"),
        }))
    }

    fn snapshot(&mut self) -> ShareSnapshot {
        match self.ask_mirror(MirrorRequest::Snapshot(Offset(0))) {
            Some(Ok(MirrorAnswer::Snapshot(snapshot))) => snapshot,
            _ => panic!("no snapshot"),
        }
    }

    fn write(&mut self, change: ShareChange) -> Option<Result<LogIndex, ShardError>> {
        let term = self.cluster.replica(self.node).leader_epoch();
        let step = ShareStep {
            generation: 1,
            term,
            change,
        };
        let result = self.ask_mirror(MirrorRequest::Step(step))?;
        Some(result.map(|answer| match answer {
            MirrorAnswer::Written(index) => index,
            _ => panic!("no index"),
        }))
    }

    fn import(&mut self, batches: Vec<u8>, until: Offset, is_finished: bool) {
        let at = self.cluster.replica(self.node).mirror_state().unwrap().at;
        let mark = MirrorMark {
            generation: 1,
            is_finished,
            until,
            bookmark: "".into(),
        };
        let step = MirrorStep::new(at.end, mark, &batches.into(), &BatchLimits::default());
        let step = ImportStep::Mirror(step.unwrap());
        self.cluster.input(
            self.node,
            Input::Import(ONE, Box::new(Import { at, step }), QUORUM, 0),
        );
        self.cluster.appended().remove(0).1.unwrap();
    }

    fn mirror_of(source: &mut Self) -> Self {
        let mut mirror = Self::with(Policy::QUEUE, 0);
        let replica = source.cluster.replica(source.node);
        let query = FetchQuery {
            offset: Offset(0),
            max_bytes: 1 << 30,
            at_least_one: true,
            isolation: Isolation::ReadCommitted,
        };
        let batches = replica.fetch(query).unwrap().read().unwrap().concat();
        mirror.import(batches, replica.high_watermark(), false);
        let snapshot = source.snapshot();
        let original = &snapshot.ledgers["mails"];
        let mut ledger = Ledger::decode_jobs(&original.encode_jobs()).unwrap();
        for (index, timetable) in &original.timetables {
            let request = MirrorRequest::Timetable(snapshot.term, *index);
            let Some(Ok(MirrorAnswer::Timetable(plan))) = source.ask_mirror(request) else {
                panic!("no timetable")
            };
            let list = DueJob::decode_list(&plan.read().unwrap()[0].value).unwrap();
            let index = mirror.write(ShareChange::Timetable(list)).unwrap().unwrap();
            ledger.timetables.insert(index, timetable.clone());
        }
        for change in [
            replacement(None, ledger),
            ShareChange::Ids(Offset(0)..snapshot.end, snapshot.ids),
        ] {
            mirror.write(change).unwrap().unwrap();
        }
        mirror
    }

    fn promote(&mut self) {
        let end = self.cluster.replica(self.node).end_offset();
        self.import(Vec::new(), end, true);
    }

    /// Accepts all available jobs, and returns them with the number of their delivery.
    fn deliveries(&mut self) -> Vec<(u64, u16)> {
        let mut all = Vec::new();
        while let Answer::Jobs(jobs) = self.ask(acquire(LEASE, 1000))
            && !jobs.runs.is_empty()
        {
            for run in jobs.runs {
                let offsets = Vec::from_iter(run.offsets.start.get()..run.offsets.end.get());
                self.end(&offsets, Outcome::Accept).unwrap();
                all.extend(offsets.into_iter().map(|offset| (offset, run.deliveries)));
            }
        }
        all.sort_unstable();
        all
    }
}

fn replacement(expected: Option<LogIndex>, ledger: Ledger) -> ShareChange {
    ShareChange::Ledger {
        group: "mails".into(),
        expected,
        ledger: Some(ledger),
    }
}

fn due_at(now_ms: i64) -> Vec<(u64, u16)> {
    let due = (0..DELAYED).filter(|offset| *offset != CANCELLED && due_ms(*offset) == now_ms);
    due.map(|offset| (offset, 1)).collect()
}

#[test]
fn promoted_mirror_delivers_the_unfinished_jobs_at_their_times() {
    let mut mirror = Queue::mirror_of(&mut Queue::in_use());
    mirror.fail_over();
    mirror.promote();
    assert_eq!(mirror.deliveries(), [(DELAYED + 3, 2), (DELAYED + 4, 1)]);
    assert_eq!(
        mirror.jobs(Request::List(Listing::Failed, amount(9))),
        [DELAYED + 2]
    );
    let found = mirror.ask(Request::FindId(id()));
    assert!(matches!(found, Answer::Found(Some(offset)) if offset.get() == DELAYED + 4));
    for (wait_ms, jobs) in [
        (59_999, Vec::new()),
        (1, due_at(60_000)),
        (29_999, Vec::new()),
        (2, vec![(DELAYED + 1, 2)]),
        (29_998, Vec::new()),
        (1, due_at(120_000)),
    ] {
        mirror.pass(wait_ms);
        assert!(mirror.deliveries() == jobs, "at {} ms", mirror.now.wall_ms);
    }
    assert_eq!(mirror.progress().unfinished(), 1);
}

#[test]
fn dispatcher_of_a_mirror_writes_nothing_and_loses_no_job() {
    let mut mirror = Queue::mirror_of(&mut Queue::in_use());
    let last = mirror.snapshot().last;
    // Timetables become due, the backoff ends, and the id expires.
    for wait_ms in [0, 60_000, 3_600_000] {
        mirror.pass(wait_ms);
        assert_eq!(mirror.progress().unfinished(), DELAYED + 3);
        for request in [
            acquire(LEASE, 1),
            Request::Purge(Offset(9), RemovedIds::Keep),
            Request::Job(Offset(9), JobAction::Cancel),
            Request::Archive(vec![Offset(DELAYED + 2)], FIRST_LETTER),
        ] {
            assert_eq!(
                mirror.try_ask(request).unwrap().err(),
                Some(ShardError::Mirror)
            );
        }
        assert_eq!(mirror.snapshot().last, last);
    }
    mirror.promote();
    let later = vec![(DELAYED + 1, 2), (DELAYED + 3, 2), (DELAYED + 4, 1)];
    let mut unfinished = [due_at(60_000), due_at(120_000), later].concat();
    unfinished.sort_unstable();
    assert!(mirror.deliveries() == unfinished);
    mirror.fail_over();
    assert_eq!(mirror.deliveries(), []);
}

#[test]
fn step_replaces_the_dispatcher_and_is_answered_after_its_commit() {
    let mut mirror = Queue::with(Policy::QUEUE, 0);
    mirror.import(Vec::new(), Offset(10), false);
    let at = |cursor| Ledger::starting_at(Offset(cursor), LogIndex(0));
    let updated = mirror.write(replacement(None, at(3))).unwrap().unwrap();
    mirror.progress();
    let ledger = Ledger {
        jobs: [(
            Offset(7),
            Job {
                stage: Stage::Delayed(1),
                deliveries: 0,
                key: None,
            },
        )]
        .into(),
        ..at(10)
    };
    for rejected in [
        replacement(Some(updated), at(11)),
        replacement(None, ledger.clone()),
    ] {
        assert_eq!(mirror.write(rejected), Some(Err(ShardError::NotAvailable)));
    }
    let updated = mirror
        .write(replacement(Some(updated), ledger))
        .unwrap()
        .unwrap();
    assert_eq!(mirror.progress().start_offset, Offset(7));
    mirror.cluster.cut.insert(mirror.node);
    assert_eq!(mirror.write(replacement(Some(updated), at(10))), None);
    assert!(
        mirror
            .ask_mirror(MirrorRequest::Snapshot(Offset(0)))
            .is_none()
    );
    mirror.fail_over();
    assert!(matches!(
        mirror.cluster.queue_answers[..],
        [Err(ShardError::Unconfirmed), Err(ShardError::Unconfirmed)]
    ));
    assert_eq!(mirror.snapshot().ledgers["mails"].updated, updated);
}
