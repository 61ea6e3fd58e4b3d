//! Each check fails for a history that violates it, and passes for the nearest one that does not.

use super::*;

const WORKER: u64 = 1;

fn at(millis: u64) -> Time {
    Time::default().after_millis(millis)
}

/// It takes a millisecond.
fn exchange(asked_millis: u64) -> Exchange {
    Exchange {
        asked: at(asked_millis),
        answered: at(asked_millis + 1),
        term: 2,
    }
}

fn delivery(asked_millis: u64, grant: Grant) -> Delivery {
    Delivery {
        exchange: exchange(asked_millis),
        worker: WORKER,
        grant,
        is_first: true,
    }
}

fn lock(asked_millis: u64) -> Delivery {
    delivery(asked_millis, Grant::CommittedLock)
}

fn job() -> Content {
    Content {
        key: Some("key".to_owned()),
        value: "value".to_owned(),
        due: None,
    }
}

#[track_caller]
fn assert_broken(result: Result<(), Broken>, text: &str) {
    let failure = result.unwrap_err();
    assert!(failure.contains(text), "{failure}");
}

#[test]
fn an_accept_counts_until_it_is_refused_or_the_job_returns() {
    let mut checker = Checker::default();
    checker.delivered(0, &job(), lock(0)).unwrap();
    checker.requested(0, WORKER, Verdict::Finish, at(10));
    checker.check_finished(1).unwrap();
    checker.refused(0, Verdict::Finish, at(10));
    assert_broken(checker.check_finished(1), "neither accepted");

    checker.requested(0, WORKER, Verdict::Finish, at(20));
    checker.delivered(0, &job(), lock(30)).unwrap();
    assert_broken(checker.check_finished(1), "neither accepted");
}

#[test]
fn a_dead_letter_must_have_the_job() {
    let mut checker = Checker::default();
    checker.stored(0, &job()).unwrap();
    checker.dead_lettered(0, &job()).unwrap();
    checker.check_finished(1).unwrap();
    assert_broken(
        checker.dead_lettered(0, &Content::default()),
        "the dead letter of job 0",
    );
}

#[test]
fn only_a_local_lock_of_a_replaced_leader_may_follow_an_accept() {
    let mut checker = Checker::default();
    checker.delivered(0, &job(), lock(0)).unwrap();
    checker.confirmed(0, WORKER, Verdict::Finish, exchange(10));
    let mut late = delivery(20, Grant::LocalLock);
    assert_broken(checker.delivered(0, &job(), late), "returns after");
    late.exchange.term -= 1;
    checker.delivered(0, &job(), late).unwrap();
    late.grant = Grant::CommittedLock;
    assert_broken(checker.delivered(0, &job(), late), "returns after");
}

#[test]
fn a_clock_excuses_an_early_job_only_if_it_was_ahead_at_the_delivery() {
    let mut checker = Checker::default();
    let delayed = Content {
        due: Some(at(4_000)),
        ..job()
    };
    checker.sent(&delayed, at(0));
    checker.skews.record(5_000, at(10));
    assert_broken(
        checker.delivered(0, &delayed, lock(2_500)),
        "before its time",
    );
    checker.skews.record(5_000, at(2_600));
    checker.delivered(0, &delayed, lock(2_700)).unwrap();
}

#[test]
fn only_its_worker_shortens_a_lease() {
    let mut checker = Checker::default();
    checker
        .delivered(0, &job(), delivery(0, Grant::Lease(1_000)))
        .unwrap();
    checker.requested(0, WORKER + 1, Verdict::Reserve(0), at(10));
    assert_broken(checker.delivered(0, &job(), lock(20)), "during a lease");
    checker.requested(0, WORKER, Verdict::Reserve(0), at(30));
    checker.delivered(0, &job(), lock(40)).unwrap();
}

#[test]
fn jobs_with_one_key_come_in_the_order_of_their_offsets() {
    let mut checker = Checker::ordered_per_key();
    checker.delivered(1, &job(), lock(0)).unwrap();
    assert_broken(checker.delivered(2, &job(), lock(10)), "is unfinished");
    checker.requested(1, WORKER, Verdict::Finish, at(20));
    checker.delivered(2, &job(), lock(30)).unwrap();
    assert_broken(checker.delivered(0, &job(), lock(40)), "came before it");
}
