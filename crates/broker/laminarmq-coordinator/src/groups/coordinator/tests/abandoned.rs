//! The expiry of offsets in topics that a running group has left. The members subscribe to `t`, and the offset is in `old`.

use super::consumers::{beating, joining};
use super::*;
use crate::groups::test_catalog::TestCatalog;

const RETENTION: Duration = Duration::from_secs(4 * GROUP_EXPIRY_INTERVAL.as_secs());

struct Running {
    bench: Bench,
    /// Sends a heartbeat of the only member.
    beat: Box<dyn Fn(&mut Bench)>,
    generation: i32,
    id: String,
}

fn catalog(left_topic: &'static str) -> TestCatalog {
    TestCatalog::of(&[(left_topic, 1), ("t", 1)])
}

/// A group without members, whose offsets in both topics are about to expire.
fn with_old_offsets(left_topic: &'static str) -> Bench {
    let mut bench = Bench::with(CoordinatorConfig {
        offsets_retention: RETENTION,
        ..config()
    });
    bench.know(catalog(left_topic));
    let commit = commit_of(-1, member(""), &[(key(1, 0), 5), (key(2, 0), 7)]);
    bench.ask("g", Request::Commit(commit));
    bench.pass(RETENTION - SESSION);
    bench
}

impl Running {
    fn classic(mut bench: Bench, join: Join) -> Self {
        let reply = bench.join("g", join);
        bench.pass(2 * DELAY);
        let Joined {
            generation,
            member_id: id,
            ..
        } = bench.joined(reply);
        bench.sync("g", generation, &id, &[]);
        let member_id = id.clone();
        let beat = move |bench: &mut Bench| bench.beat("g", generation, &member_id).unwrap();
        Self {
            bench,
            beat: Box::new(beat),
            generation,
            id,
        }
    }

    fn consumer(mut bench: Bench) -> Self {
        let (generation, _) = bench.told(joining("a"));
        let beat = move |bench: &mut Bench| drop(bench.told(beating("a", generation)));
        Self {
            bench,
            beat: Box::new(beat),
            generation,
            id: "a".to_owned(),
        }
    }

    fn of_both_protocols(left_topic: &'static str) -> [Self; 2] {
        [
            Self::classic(with_old_offsets(left_topic), old_client("c")),
            Self::consumer(with_old_offsets(left_topic)),
        ]
    }

    fn run_for(&mut self, time: Duration) {
        let end = self.bench.now.mono + time;
        while self.bench.now.mono < end {
            (self.beat)(&mut self.bench);
            self.bench.pass(SESSION / 2);
        }
    }

    fn send_commit(&mut self, key: OffsetKey) {
        let commit = commit_of(self.generation, member(&self.id), &[(key, 9)]);
        self.bench.send("g", Request::Commit(commit));
    }

    /// Runs a round of the expiry while a commit of this key is in flight.
    fn expire_during_commit(&mut self, key: OffsetKey) {
        self.bench.commits = false;
        self.send_commit(key);
        self.bench.call(|coordinator, now, out| {
            coordinator.expiry_due = now.mono;
            coordinator.tick(now, out);
        });
        self.bench.commits = true;
        self.bench.commit_all();
    }

    fn offsets(&self) -> Vec<i64> {
        let all = self.bench.coordinator.fetch("g", None).into_iter();
        all.map(|(_, found)| found.unwrap().offset).collect()
    }
}

#[test]
fn offset_expires_a_retention_time_after_its_topic_was_left() {
    for mut group in Running::of_both_protocols("old") {
        group.run_for(RETENTION - SESSION);
        assert_eq!(group.offsets(), [5, 7]);
        group.bench.crash();
        group.bench.know(catalog("old"));
        group.run_for(GROUP_EXPIRY_INTERVAL + SESSION);
        assert_eq!(group.offsets(), [7]);
    }
}

#[test]
fn offsets_stay_if_the_subscription_is_unknown() {
    let of_other_type = Join {
        protocol_type: "connect".to_owned(),
        ..old_client("c")
    };
    let unreadable = Join {
        protocols: vec![("range".to_owned(), Bytes::from_static(b"?"))],
        ..old_client("c")
    };
    for join in [of_other_type, unreadable] {
        let mut group = Running::classic(with_old_offsets("old"), join);
        group.run_for(2 * RETENTION);
        assert_eq!(group.offsets(), [5, 7]);
    }
}

#[test]
fn offset_of_a_left_topic_outlasts_a_suspended_expiry() {
    for mut group in Running::of_both_protocols("restored") {
        group.run_for(2 * RETENTION);
        group.bench.know(catalog("resumed"));
        group.run_for(RETENTION / 4);
        assert_eq!(group.offsets(), [5, 7]);
    }
}

#[test]
fn only_a_commit_in_the_left_topic_keeps_its_offset() {
    let jump_ms = i64::try_from(RETENTION.as_millis()).unwrap();
    for (committed, expected) in [(key(1, 0), &[9, 7][..]), (key(2, 0), &[9])] {
        for mut group in Running::of_both_protocols("old") {
            group.bench.now.wall_ms += jump_ms;
            group.run_for(GROUP_EXPIRY_INTERVAL);
            assert_eq!(group.offsets(), [5, 7], "the time is not confirmed");
            group.bench.now.expiry_ms += jump_ms;
            group.expire_during_commit(committed);
            assert_eq!(group.offsets(), expected);
        }
    }
}
