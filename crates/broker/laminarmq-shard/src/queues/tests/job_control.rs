//! Purges, single jobs, replacements, ids, reasons and busy keys.

use super::*;
use laminarmq_replica::queues::{IDS_MAX, IdHash};
use laminarmq_types::queues::replacement::producer_for_job;
use laminarmq_types::queues::{JobAction, JobRefusal, JobState, Run, ids};

impl Queue {
    pub(super) fn act(&mut self, offset: u64, action: JobAction) -> Result<Run, JobRefusal> {
        match self.ask(Request::Job(Offset(offset), action)) {
            Answer::Job(result) => result.map(|mut jobs| jobs.runs.remove(0)),
            Answer::Shown(mut jobs, _) => Ok(jobs.runs.remove(0)),
            Answer::Cancelled(cancelled) => Ok(cancelled.job),
            _ => panic!("no job"),
        }
    }

    /// Sends a ready job instead of this one. A repetition has the same epoch.
    fn send_instead(&mut self, offset: u64, epoch: i16) -> Result<u64, ShardError> {
        self.stamp = Some(ProducerStamp {
            id: producer_for_job(offset.cast_signed()),
            epoch,
            base_sequence: 0,
        });
        self.send([(None, None)])
    }

    pub(super) fn send_ids(
        &mut self,
        ids: impl IntoIterator<Item = usize>,
    ) -> Result<u64, ShardError> {
        self.send_due_ids(ids, None)
    }

    fn send_due_ids(
        &mut self,
        ids: impl IntoIterator<Item = usize>,
        due_ms: Option<i64>,
    ) -> Result<u64, ShardError> {
        let hashes =
            Vec::from_iter((0..).zip(ids.into_iter().map(|id| IdHash::of(&id.to_le_bytes()))));
        let jobs = vec![(None, due_ms); hashes.len()];
        self.ids = ids::claim(
            BatchIds::New,
            hashes,
            self.now.wall_ms,
            self.policy.id_window,
        );
        self.send(jobs)
    }

    /// Jobs up to 5000 are delayed: the first ones in memory, and most in a timetable. Then come 200 ready jobs, and 10 delayed
    /// ones that are unread.
    pub(super) fn with_jobs_everywhere() -> Self {
        let mut queue = Self::with(Policy::QUEUE, 0);
        for (count, due_ms) in [(5000, Some(60_000)), (200, None), (10, Some(60_000))] {
            queue.send(vec![(None, due_ms); count]).unwrap();
        }
        queue.progress();
        assert_eq!(
            queue.cluster.replica(2).ledgers()["mails"].timetables.len(),
            1
        );
        queue
    }
}

#[test]
fn delayed_job_is_cancelled_or_run_wherever_it_waits() {
    let mut queue = Queue::with_jobs_everywhere();
    for offset in [1, 2000, 5205] {
        assert_eq!(
            queue.act(offset, JobAction::Show).unwrap().due_ms,
            Some(60_000)
        );
        queue.act(offset, JobAction::Cancel).unwrap();
        queue.act(offset + 1, JobAction::RunNow).unwrap();
        assert_eq!(
            queue.act(offset, JobAction::RunNow),
            Err(JobRefusal::Finished)
        );
    }
    assert_eq!(queue.act(5210, JobAction::Cancel), Err(JobRefusal::Unknown));
    queue.fail_over();
    assert_eq!(queue.progress().unfinished(), 5207);
    let mut ready = queue.work_off(Outcome::Accept);
    ready.retain(|offset| !(5000..5200).contains(offset));
    assert_eq!(ready, [2, 2001, 5206]);
    queue.pass(60_000);
    assert_eq!(queue.work_off(Outcome::Accept).len(), 5004);
    assert!(
        queue.cluster.replica(queue.node).ledgers()["mails"]
            .notes
            .is_empty()
    );
}

#[test]
fn delayed_job_is_replaced_once_wherever_it_waits() {
    let mut queue = Queue::with_jobs_everywhere();
    for (old, new) in [(1, 5210), (2000, 5211), (5205, 5212)] {
        let prepared = queue.act(old, JobAction::PrepareReplacement).unwrap();
        assert_eq!(prepared.due_ms, Some(60_000));
        assert_eq!(queue.send_instead(old, 1), Ok(new));
        assert_eq!(queue.send_instead(old, 1), Ok(new));
        assert!(queue.send_instead(old, 2).is_err());
        assert_eq!(
            queue.act(old, JobAction::PrepareReplacement),
            Err(JobRefusal::Finished)
        );
    }
    queue.fail_over();
    queue.pass(60_000);
    let expected = (0..5213).filter(|offset| ![1, 2000, 5205].contains(offset));
    assert!(queue.work_off(Outcome::Accept).into_iter().eq(expected));
}

#[test]
fn replacement_is_rejected_unless_it_is_prepared_and_the_job_is_free() {
    let mut queue = Queue::with(Policy::QUEUE, 2);
    queue.act(0, JobAction::PrepareReplacement).unwrap();
    assert_eq!(queue.take(LEASE, 1), [0]);
    for old in [0, 1] {
        let result = queue.send_instead(old, 0);
        assert!(matches!(result, Err(ShardError::Unsuitable(_))), "{old}");
    }
    assert_eq!(queue.end(&[0], Outcome::Accept), Ok(()));
    assert_eq!(queue.work_off(Outcome::Accept), [1]);
}

#[test]
fn batch_alone_finishes_the_job_that_it_replaces() {
    let mut queue = Queue::with(Policy::QUEUE, 2);
    queue.act(0, JobAction::PrepareReplacement).unwrap();
    assert_eq!(queue.send_instead(0, 0), Ok(2));
    // The ledger forgets the removal, as if a change of leader had lost that entry.
    queue.ask(Request::Reset(Position::Oldest));
    assert_eq!(queue.work_off(Outcome::Accept), [1, 2]);
}

#[test]
fn purge_leaves_later_jobs_and_their_outcomes() {
    let mut queue = Queue::with_jobs_everywhere();
    assert_eq!(queue.work_off(Outcome::Accept).len(), 200);
    queue.ask(Request::Purge(Offset(2000), RemovedIds::Keep));
    queue.fail_over();
    queue.pass(60_000);
    assert!(
        queue
            .work_off(Outcome::Accept)
            .into_iter()
            .eq((2000..5000).chain(5200..5210))
    );
}

#[test]
fn reason_outlasts_its_leader_and_a_postponement_uses_no_delivery() {
    let mut queue = Queue::with(Policy::QUEUE, 1);
    queue.work_off(RELEASE);
    queue.fail_over();
    queue.act(0, JobAction::RunNow).unwrap();
    assert_eq!(queue.take(LEASE, 1), [0]);
    assert_eq!(queue.act(0, JobAction::Cancel), Err(JobRefusal::Held));
    queue
        .end(&[0], Outcome::Postpone { delay_ms: Some(70) })
        .unwrap();
    let run = queue.act(0, JobAction::Show).unwrap();
    assert_eq!(
        (run.state, run.deliveries, run.due_ms),
        (JobState::Delayed, 1, Some(70))
    );
    assert_eq!(run.reason, Some("é".repeat(100).into()));
}

#[test]
fn id_is_stored_once_within_its_window() {
    let mut queue = Queue::with(Policy::QUEUE, 0);
    queue.send_ids([1, 2, 1]).unwrap();
    queue.fail_over();
    queue.pass(300_000);
    queue.send_ids([2]).unwrap();
    queue.send_ids([1, 3]).unwrap();
    queue.pass(1);
    queue.send_ids([1, 3]).unwrap();
    assert_eq!(queue.work_off(Outcome::Accept), [0, 1, 5, 6]);
    queue.pass(400_000);
    assert_eq!(queue.progress().start_offset, Offset(8));
    assert_eq!(queue.cluster.replica(queue.node).job_ids().count(), 0);
}

#[test]
fn purge_frees_the_ids_of_its_jobs_wherever_they_wait() {
    let mut queue = Queue::with(Policy::QUEUE, 0);
    // The last ones stay unread, and the ready ones are within the range of a timetable.
    for (ids, due_ms) in [
        (0..2000, Some(60_000)),
        (2000..2010, None),
        (2010..5000, Some(60_000)),
        (5000..5300, None),
    ] {
        queue.send_due_ids(ids, due_ms).unwrap();
    }
    assert_eq!(queue.take(LEASE, 10).len(), 10);
    queue
        .end(&Vec::from_iter(2000..2010), Outcome::Accept)
        .unwrap();
    assert!(
        !queue.cluster.replica(2).ledgers()["mails"]
            .timetables
            .is_empty()
    );
    let purged = queue.ask(Request::Purge(Offset(5299), RemovedIds::Free));
    assert!(matches!(purged, Answer::Purged(5289)));
    queue.fail_over();
    queue.send_ids(0..5300).unwrap();
    let expected = [5299].into_iter().chain(5300..7300).chain(7310..10_599);
    assert!(queue.work_off(Outcome::Accept).into_iter().eq(expected));
}

#[test]
fn trim_leaves_no_id_of_an_unfinished_job_taken() {
    for is_prepared in [true, false] {
        let mut queue = Queue::with(Policy::QUEUE, 0);
        // Finished jobs and duplicates are within the range of a timetable.
        for (ids, due_ms) in [
            (0..2000, Some(60_000)),
            (2000..2010, None),
            (1990..5000, Some(60_000)),
        ] {
            queue.send_due_ids(ids, due_ms).unwrap();
        }
        assert_eq!(queue.work_off(Outcome::Accept).len(), 10);
        let ledger = &queue.cluster.replica(1).ledgers()["mails"];
        assert!(!ledger.timetables.is_empty());
        queue.ask(Request::PrepareTrim(TrimTo::Offset(Offset(9000))));
        assert_eq!(queue.progress().delayed, 4990, "that trim is invalid");
        let to = TrimTo::HighWatermark;
        if is_prepared {
            queue.ask(Request::PrepareTrim(to));
        }
        let (group, reply) = (ONE, 0);
        queue.cluster.input(1, Input::Trim { group, to, reply });
        assert_eq!(queue.progress().totals.dropped, 4990);
        queue.ask(Request::Purge(Offset(u64::MAX), RemovedIds::Free));
        let first = queue.send_ids(0..5000).unwrap();
        let mut stored = queue.work_off(Outcome::Accept);
        stored.retain(|offset| is_prepared || !(2000..2010).contains(&(offset - first)));
        let unfinished = (0..2000).chain(2010..5000).map(|id| first + id);
        assert!(stored.into_iter().eq(unfinished), "{is_prepared}");
    }
}

#[test]
fn search_skips_the_finished_jobs_between_unfinished_ones() {
    let mut queue = Queue::with(Policy::QUEUE, 0);
    for (count, due_ms) in [(1, Some(60_000)), (3000, None), (1, Some(60_000))] {
        queue.send(vec![(None, due_ms); count]).unwrap();
    }
    queue.work_off(Outcome::Accept);
    let mut candidates = |from| match queue.ask(Request::Candidates(Offset(from), Scope::All)) {
        Answer::Candidates(next) => next.map(|next| {
            (
                next.offsets.start.get(),
                next.offsets.end.get(),
                next.is_last,
            )
        }),
        _ => panic!("no candidates"),
    };
    assert_eq!(candidates(0), Some((0, 1, false)));
    assert_eq!(candidates(1), Some((3001, 3002, true)));
    assert_eq!(candidates(3002), None);
}

#[test]
fn new_ids_are_rejected_at_the_limit_and_known_ones_are_not() {
    let mut queue = Queue::with(Policy::QUEUE, 0);
    queue.send_ids(0..IDS_MAX).unwrap();
    assert_eq!(
        queue.send_ids([IDS_MAX]),
        Err(ShardError::TooManyIds { max: IDS_MAX })
    );
    queue.send_ids([7]).unwrap();
    assert!(
        queue.progress().is_estimate,
        "one description counts only a part"
    );
    let progress = queue.progress();
    assert_eq!(
        (progress.ready, progress.is_estimate, progress.is_out_of_ids),
        (IDS_MAX as u64, false, true)
    );
    queue.pass(300_001);
    queue.send_ids([IDS_MAX]).unwrap();
    assert!(!queue.progress().is_out_of_ids);
}

#[test]
fn busy_key_stops_no_other_and_keeps_its_order() {
    let mut queue = Queue::with(
        Policy {
            order: Order::Key,
            ..Policy::QUEUE
        },
        0,
    );
    for _ in 0..26 {
        queue.send(vec![(Some("busy"), None); 1000]).unwrap();
    }
    queue.send([(Some("quiet"), None)]).unwrap();
    assert_eq!([(); 3].map(|()| queue.take(LEASE, 9)).concat(), [0, 26_000]);
    let ledger = &queue.cluster.replica(2).ledgers()["mails"];
    let parked_end = ledger.timetables.values().next().unwrap().offsets.end.get();
    queue.act(parked_end - 70, JobAction::Cancel).unwrap();
    queue.ask(Request::Purge(Offset(parked_end - 70), RemovedIds::Keep));
    queue.fail_over();
    for offset in parked_end - 69..parked_end + 5 {
        assert_eq!(queue.take(LEASE, 9), [offset]);
        queue.end(&[offset], Outcome::Accept).unwrap();
    }
}

#[test]
fn search_beside_the_window_reads_only_jobs_whose_ids_it_may_lack() {
    let mut queue = Queue::with(Policy::QUEUE, 0);
    let unlisted_end =
        |queue: &mut Queue| match queue.ask(Request::Candidates(Offset(0), Scope::Unlisted)) {
            Answer::Candidates(next) => next.map(|next| next.offsets.end.get()),
            _ => panic!("no candidates"),
        };
    queue.progress();
    queue.send(vec![(None, None); 10]).unwrap();
    queue.send_ids(0..10).unwrap();
    assert_eq!(unlisted_end(&mut queue), None);
    queue.pass(600_000);
    queue.send_ids(0..10).unwrap();
    assert_eq!(unlisted_end(&mut queue), Some(20));
    let copied = vec![(0, IdHash::of_unclaimed())];
    queue.ids = ids::claim(
        BatchIds::Returning,
        copied,
        queue.now.wall_ms,
        queue.policy.id_window,
    );
    queue.send([(None, None)]).unwrap();
    queue.send_ids(10..20).unwrap();
    assert_eq!(unlisted_end(&mut queue), Some(31));
    queue.fail_over();
    assert_eq!(unlisted_end(&mut queue), Some(31));
}

#[test]
fn queue_stays_out_of_ids_between_rejections() {
    let mut queue = Queue::with(
        Policy {
            id_window: Duration::from_hours(1),
            ..Policy::QUEUE
        },
        0,
    );
    queue.send_ids(0..IDS_MAX / 2 + 1).unwrap();
    assert!(!queue.progress().is_out_of_ids);
    queue.send_ids(IDS_MAX..IDS_MAX + IDS_MAX / 2).unwrap_err();
    queue.pass(1_800_000);
    assert!(queue.progress().is_out_of_ids);
    queue.pass(1_900_000);
    assert!(!queue.progress().is_out_of_ids);
}
