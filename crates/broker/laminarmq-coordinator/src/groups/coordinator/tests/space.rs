//! A partition whose memory is full of abandoned groups.

use super::*;

const LIMIT: u64 = 64 << 10;

fn small() -> Bench {
    Bench::with(CoordinatorConfig {
        state_bytes: LIMIT,
        ..config()
    })
}

/// Commits for new groups until one is rejected.
fn fill(bench: &mut Bench) {
    let rejected = (0..LIMIT).find_map(|job| bench.commit(&format!("job-{job}"), -1, "", 1).err());
    assert_eq!(rejected, Some(GroupError::NoRoomForOffsets));
}

/// Commits `offset` for these partitions of topic 1.
fn commit(bench: &mut Bench, group: &str, partitions: &[i32], offset: i64) -> Answer {
    let offsets: Vec<_> = partitions.iter().map(|it| (key(1, *it), offset)).collect();
    bench.ask(group, Request::Commit(commit_of(-1, member(""), &offsets)))
}

/// Adds partitions to an established group until one is rejected.
fn fill_reserve(bench: &mut Bench, group: &str) {
    let rejected = (1..1000).find(|it| commit(bench, group, &[*it], 1) != Answer::Commit(Ok(())));
    assert!(rejected.is_some_and(|partition| partition > 100));
}

#[test]
fn established_group_commits_old_and_new_partitions() {
    let mut bench = small();
    assert_eq!(bench.commit("billing", -1, "", 1), Ok(()));
    fill(&mut bench);
    assert!(bench.coordinator.memory().bytes <= LIMIT);
    let mixed = commit(&mut bench, "billing", &[0, 1, 2, 3, 4], 2);
    assert_eq!(mixed, Answer::Commit(Ok(())));
    assert_eq!(bench.fetch("billing"), Some(2));
    assert_eq!(bench.coordinator.memory().rejections, 1);
}

#[test]
fn full_reserve_rejects_only_offsets_that_need_space() {
    let mut bench = small();
    assert_eq!(bench.commit("billing", -1, "", 1), Ok(()));
    fill(&mut bench);
    fill_reserve(&mut bench, "billing");
    let before = bench.coordinator.memory();
    assert!(before.bytes <= LIMIT + LIMIT / 8);
    assert_eq!(bench.commit("billing", -1, "", 2), Ok(()));
    let rejected = vec![key(1, 5000), key(1, 6000)];
    let mixed = commit(&mut bench, "billing", &[6000, 0, 5000], 3);
    assert_eq!(mixed, Answer::PartialCommit { rejected });
    assert_eq!(bench.fetch("billing"), Some(3));
    let mut longer = commit_of(-1, member(""), &[(key(1, 0), 4)]);
    longer.offsets[0].metadata = Some("x".repeat(1000));
    let full = Answer::Commit(Err(GroupError::NoRoomForOffsets));
    assert_eq!(bench.ask("billing", Request::Commit(longer)), full);
    let after = bench.coordinator.memory();
    assert_eq!(after.bytes, before.bytes);
    assert_eq!(after.rejections, before.rejections + 2);
}

#[test]
fn only_established_groups_join_and_rebalance() {
    let mut bench = small();
    assert_eq!(bench.commit("billing", -1, "", 1), Ok(()));
    fill(&mut bench);
    fill_reserve(&mut bench, "billing");
    let before = bench.coordinator.memory().rejections;
    let reply = bench.join("new", old_client("c"));
    assert_eq!(bench.join_error(reply), GroupError::Full);
    assert_eq!(bench.coordinator.memory().rejections, before + 1);

    let (ids, generation) = bench.stable("billing", 2);
    assert_eq!(bench.commit("billing", generation, &ids[0], 2), Ok(()));
    let joins = [old_client("c"), again(&ids[0]), again(&ids[1])];
    for reply in joins.map(|join| bench.join("billing", join)) {
        assert_eq!(bench.joined(reply).generation, generation + 1);
    }
    let reply = bench.sync("billing", generation + 1, &ids[0], &[(&ids[0], "all")]);
    assert_eq!(bench.synced(reply), Ok("all".to_owned()));
}

#[test]
fn established_groups_continue_after_limit_was_lowered() {
    let mut bench = small();
    assert_eq!(bench.commit("billing", -1, "", 1), Ok(()));
    fill(&mut bench);
    bench.coordinator.config.state_bytes = LIMIT / 2;
    bench.crash();
    let (ids, generation) = bench.stable("billing", 2);
    assert_eq!(bench.commit("billing", generation, &ids[0], 2), Ok(()));
}

#[test]
fn members_are_limited_but_rejoin_without_space() {
    let mut bench = small();
    let (ids, _) = bench.stable("billing", 2);
    fill(&mut bench);
    let is_rejected = |_| {
        let reply = bench.join("billing", old_client("c"));
        !bench.waits(reply) && bench.join_error(reply) == GroupError::Full
    };
    assert!((0..1000).any(is_rejected));
    assert!(bench.coordinator.memory().bytes <= LIMIT + LIMIT / 4);
    let reply = bench.join("billing", again(&ids[0]));
    assert!(bench.waits(reply));
}
