//! Why jobs wait, how they have ended, and the details of their failures.

use super::*;
use crate::queues::{Standing, letter_batches};
use laminarmq_replica::queues::Fate;
use laminarmq_types::queues::{JobAction, Kind};

impl Queue {
    fn standing(&mut self, offset: u64) -> Standing {
        match self.ask(Request::Job(Offset(offset), JobAction::Show)) {
            Answer::Shown(_, standing) => standing,
            _ => panic!("no job"),
        }
    }

    fn fate(&mut self, offset: u64) -> Option<Fate> {
        match self.standing(offset) {
            Standing::Finished(fate) => fate,
            other => panic!("{other:?}"),
        }
    }
}

#[test]
fn next_leader_knows_how_jobs_have_ended() {
    let mut queue = Queue::with(Policy::QUEUE, 6);
    assert_eq!(queue.take(LEASE, 3), [0, 1, 2]);
    queue.end(&[0], Outcome::Accept).unwrap();
    queue.end(&[1, 2], Outcome::Reject).unwrap();
    queue.ask(Request::Archive(vec![Offset(1), Offset(2)], FIRST_LETTER));
    queue.act(3, JobAction::Cancel).unwrap();
    queue.ask(Request::Purge(Offset(5), RemovedIds::Keep));
    queue.work_off(Outcome::Accept);
    queue.fail_over();
    let dead = |letter| Fate::Dead {
        partition: 0,
        letter: Offset(letter),
    };
    let expected = [
        Fate::Accepted,
        dead(70),
        dead(71),
        Fate::Cancelled,
        Fate::Cancelled,
        Fate::Accepted,
    ];
    assert_eq!(
        [0, 1, 2, 3, 4, 5].map(|job| queue.fate(job)),
        expected.map(Some)
    );
}

#[test]
fn job_that_has_ended_before_the_upgrade_or_in_a_purged_timetable_is_not_taken_for_accepted() {
    // The ledger of a plain group has no endings, as that of a queue below feature level 26.
    let mut queue = Queue::with(
        Policy {
            kind: Kind::Plain,
            ..Policy::QUEUE
        },
        3,
    );
    queue.take(LEASE, 1);
    queue.act(1, JobAction::Cancel).unwrap();
    assert!(
        !queue.cluster.replica(2).ledgers()["mails"]
            .endings
            .are_kept()
    );
    queue.policy = Policy::QUEUE;
    queue.end(&[0], Outcome::Accept).unwrap();
    assert_eq!(
        [0, 1].map(|job| queue.fate(job)),
        [Some(Fate::Accepted), None]
    );

    let mut queue = Queue::with_jobs_everywhere();
    queue.ask(Request::Purge(Offset(6000), RemovedIds::Keep));
    for job in [1, 2000, 5100, 5205] {
        assert_ne!(queue.fate(job), Some(Fate::Accepted), "{job}");
    }
}

#[test]
fn waiting_job_names_the_earlier_one_of_its_key_and_counts_those_ahead() {
    let mut queue = Queue::with(
        Policy {
            order: Order::Key,
            ..Policy::QUEUE
        },
        0,
    );
    queue
        .send(["a", "b", "c", "a"].map(|key| (Some(key), None)))
        .unwrap();
    queue.take(LEASE, 1);
    assert_eq!(
        queue.standing(0),
        Standing::Held {
            until_ms: 3_600_000
        }
    );
    let waits = [2, 3].map(|job| match queue.standing(job) {
        Standing::Waiting {
            earlier_with_key,
            ahead,
            ..
        } => (earlier_with_key, ahead),
        other => panic!("{other:?}"),
    });
    assert_eq!(waits, [(None, 1), (Some(Offset(0)), 2)]);
}

#[test]
fn job_is_not_listed_as_failed_before_its_detail_has_an_entry() {
    let mut queue = Queue::with(Policy::QUEUE, 1);
    assert_eq!(queue.take(LEASE, 1), [0]);
    let rejection = Acknowledgement {
        holder: Holder(1),
        offsets: Offset(0)..Offset(1),
        outcome: Outcome::Reject,
        reason: None,
        detail: Some("a trace".into()),
    };
    let list = || Request::List(Listing::Failed, amount(1));
    let requests = [
        Request::Acknowledge(vec![rejection], Atomicity::Each),
        list(),
    ];
    let inputs = requests.map(|request| queue.input_of(request));
    (queue.cluster).input(queue.node, Input::Several(inputs.into()));
    let early = queue.cluster.queue_answers.pop().unwrap().unwrap();
    let have_details = [early, queue.ask(list())].map(|answer| match answer {
        Answer::Jobs(jobs) => Vec::from_iter(jobs.runs.iter().map(|run| run.detail.is_some())),
        _ => panic!("no jobs"),
    });
    assert_eq!(have_details, [vec![], vec![true]]);
}

#[test]
fn details_of_many_failures_outlast_the_leader() {
    const JOBS: u64 = 300;
    let mut queue = Queue::with(Policy::QUEUE, JOBS.try_into().unwrap());
    let text = |job: u64| format!("{job:>8000}");
    let reject = |job: u64| Acknowledgement {
        holder: Holder(1),
        offsets: Offset(job)..Offset(job + 1),
        outcome: Outcome::Reject,
        reason: None,
        detail: Some(text(job).into()),
    };
    while let taken @ [_, ..] = &queue.take(LEASE, 1000)[..] {
        let list = taken.iter().copied().map(reject).collect();
        queue.ask(Request::Acknowledge(list, Atomicity::Each));
    }
    queue.fail_over();
    let mut found = Vec::new();
    while let Answer::Jobs(mut jobs) = queue.ask(Request::List(Listing::Failed, amount(1000)))
        && !jobs.runs.is_empty()
    {
        let entries = letter_batches::limit_details(&mut jobs);
        let Answer::Details(plans) = queue.ask(Request::Details(entries)) else {
            panic!("no details")
        };
        let details = letter_batches::read_details(plans);
        for run in &jobs.runs {
            assert_eq!(
                *details[&run.detail.unwrap()],
                text(run.offsets.start.get())
            );
            found.push(run.offsets.start);
        }
        let moved = jobs.runs.iter().map(|run| run.offsets.start);
        queue.ask(Request::Archive(moved.collect(), FIRST_LETTER));
    }
    assert_eq!(found.len() as u64, JOBS);
}
