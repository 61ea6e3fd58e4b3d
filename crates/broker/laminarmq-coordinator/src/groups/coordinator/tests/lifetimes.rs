//! Session timeouts, LeaveGroup, crashes, deletion, and expiry of offsets.

use super::*;
use crate::groups::LogStarts;
use crate::groups::test_catalog::TestCatalog;

const DAY: Duration = Duration::from_secs(24 * 3600);

#[test]
fn session_timeout_removes_member_and_starts_rebalance() {
    let mut bench = Bench::new();
    let (ids, generation) = bench.stable("g", 2);
    bench.pass(SESSION / 2);
    assert_eq!(bench.beat("g", generation, &ids[1]), Ok(()));
    bench.pass(SESSION / 2);
    assert_eq!(
        bench.beat("g", generation, &ids[0]),
        Err(GroupError::UnknownMember)
    );
    assert_eq!(
        bench.beat("g", generation, &ids[1]),
        Err(GroupError::Rebalancing)
    );
    let reply = bench.join("g", again(&ids[1]));
    let joined = bench.joined(reply);
    assert_eq!(
        (joined.leader.as_str(), joined.members.len()),
        (ids[1].as_str(), 1)
    );
}

#[test]
fn session_does_not_expire_during_pending_join() {
    let mut bench = Bench::new();
    let (ids, generation) = bench.stable("g", 2);
    let waiting = bench.join("g", again(&ids[0]));
    for _ in 0..5 {
        bench.pass(SESSION - Duration::from_millis(1));
        assert_eq!(
            bench.beat("g", generation, &ids[1]),
            Err(GroupError::Rebalancing)
        );
        assert!(bench.waits(waiting));
    }
    let other = bench.join("g", again(&ids[1]));
    assert_eq!(bench.joined(waiting).members.len(), 2);
    assert_eq!(bench.joined(other).generation, generation + 1);
}

#[test]
fn group_without_members_keeps_its_offsets() {
    let mut bench = Bench::new();
    let (ids, generation) = bench.stable("g", 2);
    bench.commit("g", generation, &ids[0], 5).unwrap();
    assert_eq!(bench.leave("g", &[member(&ids[0])]), [Ok(())]);
    assert_eq!(bench.state("g"), GroupStateName::PreparingRebalance);
    assert_eq!(bench.leave("g", &[member(&ids[1])]), [Ok(())]);
    assert_eq!(
        bench.leave("g", &[member(&ids[1])]),
        [Err(GroupError::UnknownMember)]
    );
    for _ in 0..2 {
        let group = bench.describe("g");
        assert_eq!(
            (group.state, group.members.len()),
            (GroupStateName::Empty, 0)
        );
        assert_eq!(group.protocol_type, "consumer");
        assert_eq!(bench.fetch("g"), Some(5));
        bench.crash();
    }
    assert_eq!(bench.coordinator.timers.len(), 0, "nothing is waited for");
    assert!(bench.coordinator.groups.is_empty());
    let (_, later) = bench.stable("g", 1);
    assert!(later > generation + 1, "being empty was a generation too");
}

#[test]
fn members_continue_after_coordinator_crash() {
    let mut bench = Bench::new();
    let (ids, generation) = bench.stable("g", 3);
    bench.commit("g", generation, &ids[1], 8).unwrap();
    let before = bench.describe("g");
    bench.pass(SESSION - Duration::from_millis(1));
    bench.crash();
    // The sessions of all members restart.
    bench.pass(SESSION - Duration::from_millis(1));
    assert_eq!(bench.describe("g"), before);
    for id in &ids {
        assert_eq!(bench.beat("g", generation, id), Ok(()));
        let sync = bench.sync("g", generation, id, &[]);
        assert_eq!(bench.synced(sync), Ok(id.clone()));
    }
    assert_eq!(bench.commit("g", generation, &ids[2], 9), Ok(()));
    assert_eq!(bench.fetch("g"), Some(9));
    let reply = bench.join("g", again(&ids[0]));
    assert!(bench.waits(reply), "the leader is still the leader");
    bench.crash();
    bench.pass(SESSION);
    assert_eq!(
        bench.state("g"),
        GroupStateName::Empty,
        "those that do not come back are out"
    );
}

#[test]
fn generation_is_not_reused_after_crash() {
    let mut bench = Bench::new();
    let (ids, generation) = bench.stable("g", 1);
    let reply = bench.join("g", again(&ids[0]));
    assert_eq!(bench.joined(reply).generation, generation + 1);
    // The crash happens before the assignments are committed.
    bench.crash();
    assert_eq!(
        bench.beat("g", generation + 1, &ids[0]),
        Err(GroupError::IllegalGeneration)
    );
    assert_eq!(
        bench.beat("g", generation, &ids[0]),
        Err(GroupError::Rebalancing)
    );
    let reply = bench.join("g", again(&ids[0]));
    assert_eq!(bench.joined(reply).generation, generation + 2);
}

#[test]
fn follower_applies_commands_and_rejects_requests() {
    let mut bench = Bench::new();
    bench.commit("g", -1, "", 5).unwrap();
    bench.coordinator = bench.replayed();
    let elsewhere = GroupError::NotCoordinator;
    assert_eq!(bench.commit("g", -1, "", 6), Err(elsewhere.clone()));
    let reply = bench.join("g", old_client("c"));
    assert_eq!(bench.join_error(reply), elsewhere);
    assert_eq!(bench.beat("g", 1, "a"), Err(elsewhere));
    assert_eq!(
        bench.coordinator.list(),
        Some(vec![]),
        "only the leader lists them"
    );
    assert_eq!(bench.coordinator.next_deadline(), None);
    bench.call(|coordinator, now, out| coordinator.on_elected(now, out));
    assert_eq!(bench.fetch("g"), Some(5));
}

#[test]
fn log_reset_discards_old_state() {
    let mut bench = Bench::new();
    bench.commit("old", -1, "", 5).unwrap();
    bench.call(|coordinator, _, out| coordinator.on_reset(out));
    let mut other = Bench::new();
    other.commit("new", -1, "", 7).unwrap();
    for (index, command) in &other.log {
        bench.coordinator.apply(*index, command).unwrap();
    }
    bench.call(|coordinator, now, out| coordinator.on_elected(now, out));
    assert_eq!((bench.fetch("old"), bench.fetch("new")), (None, Some(7)));
}

#[test]
fn new_leader_is_loading_until_it_coordinates() {
    let mut bench = Bench::new();
    bench.stable("g", 1);
    let listed_as_leader = |bench: &Bench| bench.coordinator.list_as_leader().map(|it| it.len());
    bench.call(|coordinator, _, out| coordinator.on_resigned(out));
    assert_eq!(bench.coordinator.list().map(|it| it.len()), Some(0));
    assert_eq!(listed_as_leader(&bench), None);
    bench.call(|coordinator, now, out| coordinator.on_elected(now, out));
    assert_eq!(listed_as_leader(&bench), Some(1));
}

#[test]
fn pending_requests_fail_on_leadership_loss() {
    let mut bench = Bench::new();
    let (ids, generation) = bench.stable("g", 1);
    bench.commits = false;
    let commit = commit_of(generation, member(&ids[0]), &[(key(1, 0), 5)]);
    let commit = bench.send("g", Request::Commit(commit));
    bench.call(|coordinator, _, out| coordinator.on_resigned(out));
    assert_eq!(
        bench.take_answer(commit),
        Answer::Commit(Err(GroupError::NotCoordinator))
    );
    // This node is the leader again before the result of the commit is known. It serves no requests
    // until then.
    bench.call(|coordinator, now, out| coordinator.on_elected(now, out));
    assert_eq!(bench.commit("h", -1, "", 6), Err(GroupError::Loading));
    bench.commits = true;
    bench.commit_one();
    assert_eq!(bench.fetch("g"), Some(5), "it was committed all the same");
    assert_eq!(bench.beat("g", generation, &ids[0]), Ok(()));
}

#[test]
fn failed_proposal_reverts_to_committed_state() {
    let mut bench = Bench::new();
    let (ids, generation) = bench.stable("g", 1);
    bench.commits = false;
    let commit = commit_of(generation, member(&ids[0]), &[(key(1, 0), 5)]);
    let commit = bench.send("g", Request::Commit(commit));
    let join = bench.join("g", again(&ids[0]));
    let second = bench.send(
        "h",
        Request::Commit(commit_of(-1, member(""), &[(key(1, 0), 6)])),
    );
    assert_eq!(bench.uncommitted.len(), 3);
    bench.commit_one();
    assert_eq!(bench.take_answer(commit), Answer::Commit(Ok(())));
    let (token, _) = bench.uncommitted.pop_front().unwrap();
    bench.call(|coordinator, now, out| coordinator.on_proposed(token, false, now, out));
    assert_eq!(bench.join_error(join), GroupError::NotCoordinator);
    assert_eq!(
        bench.take_answer(second),
        Answer::Commit(Err(GroupError::NotCoordinator))
    );
    assert_eq!(
        bench.beat("g", generation, &ids[0]),
        Ok(()),
        "it waits for the rest"
    );
    assert_eq!(
        bench.commit("g", generation, &ids[0], 7),
        Err(GroupError::Loading)
    );
    // Later proposals may still be committed.
    bench.commit_all();
    assert_eq!((bench.fetch("g"), bench.fetch("h")), (Some(5), Some(6)));
    assert_eq!(bench.state("g"), GroupStateName::Stable);
    assert_eq!(bench.beat("g", generation, &ids[0]), Ok(()));
}

#[test]
fn close_fails_all_pending_requests() {
    let mut bench = Bench::new();
    bench.commits = false;
    let (join, new) = (
        old_client("a"),
        Join {
            id_first: true,
            ..old_client("a")
        },
    );
    let join = bench.join("g", join);
    let pending = bench.join("h", new);
    let commit = bench.send(
        "h",
        Request::Commit(commit_of(-1, member(""), &[(key(1, 0), 6)])),
    );
    assert_eq!(bench.join_error(pending), GroupError::MemberIdRequired);
    bench.call(|coordinator, _, out| coordinator.close(out));
    assert_eq!(bench.join_error(join), GroupError::NotCoordinator);
    assert_eq!(
        bench.take_answer(commit),
        Answer::Commit(Err(GroupError::NotCoordinator))
    );
}

#[test]
fn only_groups_without_members_can_be_deleted() {
    let mut bench = Bench::new();
    let (ids, generation) = bench.stable("g", 1);
    bench.commit("g", generation, &ids[0], 5).unwrap();
    assert_eq!(bench.delete("g"), Err(GroupError::NotEmpty));
    assert_eq!(bench.delete("none"), Err(GroupError::NotFound));
    bench.leave("g", &[member(&ids[0])]);
    assert_eq!(bench.delete("g"), Ok(()));
    for _ in 0..2 {
        assert_eq!(bench.state("g"), GroupStateName::Dead);
        assert_eq!(bench.fetch("g"), None);
        assert_eq!(bench.delete("g"), Err(GroupError::NotFound));
        bench.crash();
    }
    // A group that only stores offsets can be deleted too.
    bench.commit("s", -1, "", 5).unwrap();
    assert_eq!(bench.delete("s"), Ok(()));
    assert_eq!(bench.coordinator.list(), Some(vec![]));
}

#[test]
fn groups_are_listed_with_their_states() {
    let mut bench = Bench::new();
    let (ids, generation) = bench.stable("stable", 1);
    bench.commit("stable", generation, &ids[0], 4).unwrap();
    bench.commit("simple", -1, "", 5).unwrap();
    let (ids, _) = bench.stable("left", 1);
    bench.leave("left", &[member(&ids[0])]);
    bench.join("young", old_client("c"));
    let mut list = bench.coordinator.list().unwrap();
    list.sort_by(|one, other| one.group.cmp(&other.group));
    let list: Vec<_> = list
        .iter()
        .map(|g| (&g.group[..], g.state.as_str(), &g.protocol_type[..]))
        .collect();
    let want = [
        ("left", "Empty", "consumer"),
        ("simple", "Empty", ""),
        ("stable", "Stable", "consumer"),
        ("young", "PreparingRebalance", "consumer"),
    ];
    assert_eq!(list, want);
    let mut overview = bench.coordinator.overview().unwrap();
    overview.sort_by(|one, other| one.group.cmp(&other.group));
    let told = overview
        .iter()
        .map(|g| (g.description.members.len(), g.offsets.clone()));
    let want = [
        (0, vec![]),
        (0, vec![(key(1, 0), 5)]),
        (1, vec![(key(1, 0), 4)]),
        (1, vec![]),
    ];
    assert_eq!(told.collect::<Vec<_>>(), want);
}

#[test]
fn offsets_outlast_a_suspended_expiry_and_its_end() {
    let mut bench = Bench::new();
    let suspended = Arc::new(TestCatalog::of(&[("restored", 1)]));
    bench.call(|coordinator, _, out| coordinator.set_catalog(suspended, out));
    bench.commit("g", -1, "", 5).unwrap();
    bench.pass(20 * DAY);
    assert_eq!(bench.fetch("g"), Some(5));

    // The next coordinator has never seen the suspension.
    bench.crash();
    bench.pass(3 * DAY);
    assert_eq!(bench.fetch("g"), Some(5));
    bench.pass(5 * DAY);
    assert_eq!(bench.fetch("g"), None);
}

#[test]
fn offsets_expire_after_last_member_left() {
    let mut bench = Bench::new();
    bench.commit("simple", -1, "", 1).unwrap();
    let (ids, generation) = bench.stable("g", 1);
    bench.commit("g", generation, &ids[0], 5).unwrap();
    let beat_for = |bench: &mut Bench, time: Duration| {
        let end = bench.now.mono + time;
        while bench.now.mono < end {
            assert_eq!(bench.beat("g", generation, &ids[0]), Ok(()));
            bench.pass(SESSION / 2);
        }
    };
    beat_for(&mut bench, 4 * DAY);
    bench.commit("simple", -1, "", 2).unwrap();
    beat_for(&mut bench, 4 * DAY);
    assert_eq!(
        (bench.fetch("simple"), bench.fetch("g")),
        (Some(2), Some(5))
    );
    bench.leave("g", &[member(&ids[0])]);
    bench.pass(4 * DAY);
    assert_eq!((bench.fetch("simple"), bench.fetch("g")), (None, Some(5)));
    assert_eq!(bench.state("simple"), GroupStateName::Dead);
    bench.crash();
    bench.pass(3 * DAY - Duration::from_secs(1));
    assert_eq!(bench.fetch("g"), Some(5));
    bench.pass(Duration::from_secs(1) + GROUP_EXPIRY_INTERVAL);
    assert_eq!(
        (bench.fetch("g"), bench.state("g")),
        (None, GroupStateName::Dead)
    );
}

#[test]
fn offsets_do_not_expire_before_time_is_confirmed() {
    let nine_days = i64::try_from((9 * DAY).as_millis()).unwrap();
    let mut bench = Bench::new();
    bench.commit("g", -1, "", 1).unwrap();
    // The wall clock jumps.
    bench.now.wall_ms += nine_days;
    bench.pass(GROUP_EXPIRY_INTERVAL);
    assert_eq!(bench.fetch("g"), Some(1));
    // The new time is confirmed.
    bench.now.expiry_ms += nine_days;
    bench.pass(GROUP_EXPIRY_INTERVAL);
    assert_eq!(bench.fetch("g"), None);
}

#[test]
fn commit_can_override_offset_retention() {
    let mut bench = Bench::new();
    let mut commit = commit_of(-1, member(""), &[(key(1, 0), 5)]);
    commit.retention_ms = Some(1000);
    bench.ask("g", Request::Commit(commit));
    let longer = commit_of(-1, member(""), &[(key(1, 1), 5)]);
    bench.ask("g", Request::Commit(longer));
    bench.pass(GROUP_EXPIRY_INTERVAL);
    let Answer::Fetch(Ok(all)) = bench.ask("g", Request::Fetch { keys: None }) else {
        panic!()
    };
    assert_eq!(
        all.iter().map(|(key, _)| *key).collect::<Vec<_>>(),
        [key(1, 1)]
    );
}

#[test]
fn group_without_members_and_offsets_is_deleted() {
    let mut bench = Bench::new();
    let (ids, _) = bench.stable("g", 1);
    bench.leave("g", &[member(&ids[0])]);
    assert_eq!(bench.state("g"), GroupStateName::Empty);
    bench.pass(GROUP_EXPIRY_INTERVAL);
    assert_eq!(bench.state("g"), GroupStateName::Dead);
}

#[test]
fn pending_commit_is_not_expired() {
    let mut bench = Bench::new();
    bench.commit("g", -1, "", 5).unwrap();
    bench.pass(7 * DAY - Duration::from_secs(1));
    bench.commits = false;
    let commit = bench.send(
        "g",
        Request::Commit(commit_of(-1, member(""), &[(key(1, 0), 6)])),
    );
    bench.pass(GROUP_EXPIRY_INTERVAL);
    bench.commit_all();
    assert_eq!(bench.take_answer(commit), Answer::Commit(Ok(())));
    assert_eq!(bench.fetch("g"), Some(6));
}

fn keeping_offsets(state_bytes: u64) -> Bench {
    Bench::with(CoordinatorConfig {
        keeps_offsets_with_records: true,
        state_bytes,
        ..config()
    })
}

fn start_log_at(bench: &mut Bench, offset: i64) {
    let starts = LogStarts::from([(key(1, 0), offset)]);
    bench.coordinator.set_log_starts(Arc::new(starts));
}

#[test]
fn offset_stays_while_its_record_does_and_at_least_for_its_retention() {
    let mut bench = keeping_offsets(GROUP_STATE_BYTES_MAX);
    bench.commit("paused", -1, "", 5).unwrap();
    bench.pass(30 * DAY);
    assert_eq!(bench.fetch("paused"), Some(5), "the start is unknown");
    start_log_at(&mut bench, 5);
    bench.pass(30 * DAY);
    assert_eq!(bench.fetch("paused"), Some(5));

    bench.commit("recent", -1, "", 5).unwrap();
    start_log_at(&mut bench, 6);
    bench.pass(6 * DAY);
    assert_eq!(
        ["paused", "recent"].map(|group| bench.fetch(group)),
        [None, Some(5)]
    );
}

#[test]
fn longest_idle_groups_make_room_but_only_beyond_their_retention() {
    let mut bench = keeping_offsets(GROUP_STATE_BYTES_MAX);
    bench.commit("g0", -1, "", 5).unwrap();
    let group_bytes = bench.coordinator.memory().bytes;

    let mut bench = keeping_offsets(group_bytes * 10 + 10);
    let groups: Vec<String> = (0..10).map(|number| format!("g{number}")).collect();
    let missing = |bench: &mut Bench| -> Vec<String> {
        let missing = groups.iter().filter(|group| bench.fetch(group).is_none());
        missing.cloned().collect()
    };
    for group in groups.iter().rev() {
        bench.commit(group, -1, "", 5).unwrap();
        bench.pass(DAY / 24);
    }
    bench.pass(6 * DAY);
    assert_eq!(missing(&mut bench), [""; 0]);
    bench.pass(30 * DAY);
    assert_eq!(missing(&mut bench), ["g8", "g9"]);
}
