//! Entries that do not fit on the disk are written later, and not acknowledged before that.

use crate::common::{Group, Node, batch, config, run};
use laminarmq::{MemEnv, Part};
use laminarmq_replica::{
    LogIndex, MemberStep, MembershipChange, Offset, ProposeError, ReplicaId, Token, TrimProposed,
    TrimTo,
};

/// Limits the free space of the disk to `bytes`.
fn leave_room(node: &Node, bytes: u64) {
    let length = |base, part| disk_file(&node.disk, base, part);
    let segments = node.replica.log().segments();
    let bases = segments.map(|segment| segment.base_index);
    let used: u64 = bases
        .map(|base| length(base, Part::Store) + length(base, Part::Index))
        .sum();
    let start = node.disk.start_file().map_or(0, |start| start.len() as u64);
    node.disk.set_capacity(Some(used + start + bytes));
}

fn disk_file(disk: &MemEnv, base: u64, part: Part) -> u64 {
    disk.file(base, part).map_or(0, |file| file.len() as u64)
}

fn alone() -> Node {
    let mut node = Node::new(config(1, &[1]));
    node.settle();
    node.propose(1, 2);
    node.settle();
    node
}

#[test]
fn an_entry_without_room_is_acknowledged_once_it_is_written_as_a_whole() {
    for room in (0..200).step_by(9) {
        for crash in [false, true] {
            let mut node = alone();
            let before = node.values(0);
            leave_room(&node, room);
            // Two batches in one write, of which only a part fits.
            node.propose(2, 3);
            node.propose(3, 1);
            node.settle();
            assert!(node.replica.waits_for_room() && node.replica.has_unwritten_data());
            // A retry without more space changes nothing.
            node.replica.retry();
            node.settle();
            assert_eq!(node.seen.committed, [(1, 0)], "room for {room} bytes");
            assert_eq!(node.seen.appended, [(1, 0)], "room for {room} bytes");
            assert_eq!(node.values(0), before, "reads go on");
            let refused = node.replica.propose_batch(batch("more", 1, 0), Token(4));
            assert!(matches!(refused, Err(ProposeError::NoRoom)));

            node.disk.set_capacity(None);
            if crash {
                node.restart(true);
                node.settle();
                assert_eq!(node.values(0), before, "nothing more was promised");
                continue;
            }
            node.replica.retry();
            node.settle();
            assert!(!node.replica.waits_for_room());
            assert_eq!(node.seen.committed, [(1, 0), (2, 2), (3, 5)]);
            node.propose(5, 1);
            node.settle();
            let all = node.values(0);
            assert_eq!(all.len(), 7);
            node.restart(true);
            node.settle();
            assert_eq!(node.values(0), all);
        }
    }
}

#[test]
fn a_follower_without_room_acknowledges_nothing_and_the_others_go_on() {
    let mut group = Group::of(&[1, 2, 3]);
    let leader = group.elect();
    let follower = leader % 3 + 1;
    group.node(leader).propose(1, 1);
    group.settle();
    leave_room(group.node(follower), 20);
    for token in 2..6 {
        group.node(leader).propose(token, 1);
        group.settle();
    }
    let committed = [(1, 0), (2, 1), (3, 2), (4, 3), (5, 4)];
    assert_eq!(group.node(leader).seen.committed, committed);
    let matched = |group: &mut Group| {
        let id = group.node(follower).replica.id();
        group.node(leader).replica.progress(id).unwrap().matched
    };
    let without = matched(&mut group);
    assert!(group.node(follower).replica.waits_for_room());
    assert!(without.get() < group.node(leader).replica.log().end_index() - 1);
    let written = group.node(follower).replica.log().end_index() - 1;
    assert!(
        without.get() <= written,
        "acknowledged before it is written"
    );
    for _ in 0..100 {
        // It still follows the leader: it does not become a candidate.
        group.tick();
        assert_eq!(
            group.node(follower).replica.leader().map(|id| id.get()),
            Some(leader)
        );
    }
    assert_eq!(matched(&mut group), without);

    group.node(follower).disk.set_capacity(None);
    group.node(follower).replica.retry();
    for _ in 0..100 {
        group.tick();
    }
    assert!(!group.node(follower).replica.waits_for_room());
    let end = group.node(leader).replica.log().end_index();
    assert_eq!(matched(&mut group), LogIndex(end - 1));
    assert_eq!(group.node(follower).values(0).len(), 5);
}

#[test]
fn trim_on_a_full_disk_is_completed_later() {
    let mut node = alone();
    for token in 2..6 {
        node.propose(token, 1);
        node.settle();
    }
    let start = node.replica.log().start_index();
    // The trim entry fits on the disk, but the file with the new start does not.
    leave_room(&node, 10_000);
    node.replica
        .propose_trim(TrimTo::Offset(Offset(3)), Token(9))
        .unwrap();
    let job = node.replica.advance().unwrap().persist.unwrap();
    leave_room(&node, 0);
    node.replica
        .on_persisted(run(*job, &mut node.saved))
        .unwrap();
    node.settle();
    assert_eq!(
        node.replica.start_offset(),
        Offset(3),
        "readers see it at once"
    );
    assert!(node.replica.waits_for_room());
    assert_eq!(node.replica.log().start_index(), start);
    // A restart resumes the trim.
    node.restart(false);
    node.settle();
    assert_eq!(node.replica.start_offset(), Offset(3));
    node.disk.set_capacity(None);
    node.replica.retry();
    node.settle();
    assert!(!node.replica.waits_for_room());
    assert!(node.replica.log().start_index() > start);
    assert_eq!(node.values(3).len(), 3);
}

/// A restart would lose the change. A learner that became a voter on it would not know that it is a member, and would never vote.
#[test]
fn a_follower_without_room_does_not_count_as_knowing_the_members() {
    let mut group = Group::of(&[1, 2, 3]);
    let leader = group.elect();
    let follower = leader % 3 + 1;
    let id = ReplicaId(follower);
    leave_room(group.node(follower), 0);
    let change = MembershipChange::Enter(vec![MemberStep::Learner(ReplicaId(4))]);
    let replica = &mut group.node(leader).replica;
    replica.propose_membership(&change, Token(1)).unwrap();
    group.settle();
    (0..20).for_each(|_| group.tick());
    assert_eq!(group.node(leader).replica.members().learners.len(), 1);
    assert!(!group.node(leader).replica.knows_members(id));

    group.node(follower).disk.set_capacity(None);
    group.node(follower).replica.retry();
    (0..20).for_each(|_| group.tick());
    assert!(group.node(leader).replica.knows_members(id));
}

#[test]
fn only_member_drops_its_unwritten_batches_for_a_trim() {
    let mut node = alone();
    let before = node.values(1);
    leave_room(&node, 2000);
    node.propose(2, 1000);
    node.settle();
    assert!(node.replica.abandon_unwritten_data());
    node.settle();
    assert_eq!(node.seen.committed, [(1, 0)]);
    node.replica
        .propose_trim(TrimTo::Offset(Offset(1)), Token(3))
        .unwrap();
    node.settle();
    node.restart(true);
    node.settle();
    assert_eq!(node.replica.start_offset(), Offset(1));
    assert_eq!(node.values(1), before);
}

/// A group with 20 batches of 50 records in several segments, and a checkpoint after them. Returns its leader and followers.
fn group_with_checkpoint() -> (Group, [u64; 3]) {
    let mut group = Group::new([1, 2, 3].map(|id| {
        let mut config = config(id, &[1, 2, 3]);
        config.segment_bytes = 2000;
        let mut node = Node::new(config);
        node.replica.set_write_ahead(false);
        node
    }));
    let leader = group.elect();
    for token in 0..20 {
        group.node(leader).propose(token, 50);
        group.settle();
    }
    group.node(leader).replica.roll_now();
    (0..5).for_each(|_| group.tick());
    (group, [leader, leader % 3 + 1, (leader + 1) % 3 + 1])
}

fn announce_and_retry(group: &mut Group, leader: u64) {
    for _ in 0..30 {
        group.node(leader).replica.announce_start(|_| true);
        (1..=3).for_each(|id| group.node(id).replica.retry());
        group.tick();
    }
}

#[test]
fn full_follower_applies_a_trim_whose_entry_it_cannot_store() {
    let (mut group, [leader, full, _]) = group_with_checkpoint();
    leave_room(group.node(full), 0);
    group.node(leader).propose(20, 100);
    group.settle();
    let replica = &mut group.node(leader).replica;
    (replica.propose_trim(TrimTo::Offset(Offset(510)), Token(21))).unwrap();
    (0..30).for_each(|_| group.tick());
    assert_eq!(group.node(full).replica.start_offset(), Offset(0));

    announce_and_retry(&mut group, leader);
    assert!(!group.node(full).replica.waits_for_room());
    assert_eq!(group.node(full).replica.start_offset(), Offset(510));
    assert_eq!(group.node(full).values(550), group.node(leader).values(550));
}

#[test]
fn early_trim_lets_a_full_majority_commit_again() {
    let (mut group, [leader, followers @ ..]) = group_with_checkpoint();
    for follower in followers {
        leave_room(group.node(follower), 0);
    }
    group.node(leader).propose(20, 100);
    group.settle();
    let replica = &mut group.node(leader).replica;
    assert_eq!(replica.plan_early_trim(TrimTo::Offset(Offset(1001))), None);
    let early = replica.plan_early_trim(TrimTo::Offset(Offset(500)));
    assert!(replica.trim_early(early.unwrap()));
    assert_eq!(replica.start_offset(), Offset(450));

    announce_and_retry(&mut group, leader);
    assert_eq!(group.node(leader).seen.committed.last(), Some(&(20, 1000)));
    let replica = &mut group.node(leader).replica;
    let smaller = replica.propose_trim(TrimTo::Offset(Offset(100)), Token(21));
    assert_eq!(smaller.unwrap(), TrimProposed::Queued, "none is committed");
}

#[test]
fn early_trim_keeps_the_last_committed_checkpoint() {
    let (mut group, [leader, ..]) = group_with_checkpoint();
    for token in 20..25 {
        group.node(leader).propose(token, 50);
        group.settle();
    }
    let node = group.node(leader);
    let early = node.replica.plan_early_trim(TrimTo::HighWatermark);
    (node.replica.propose_trim(TrimTo::HighWatermark, Token(25))).unwrap();
    node.settle();
    assert!(node.replica.trim_early(early.unwrap()));
    node.settle();
    node.restart(true);
    assert_eq!(node.replica.start_offset(), Offset(1000));
}

#[test]
fn full_follower_makes_room_for_the_reset_of_its_log() {
    let (mut group, [leader, full, _]) = group_with_checkpoint();
    leave_room(group.node(full), 0);
    for token in 20..25 {
        group.node(leader).propose(token, 100);
        group.settle();
    }
    leave_room(group.node(full), 0);
    let replica = &mut group.node(leader).replica;
    (replica.propose_trim(TrimTo::HighWatermark, Token(25))).unwrap();
    announce_and_retry(&mut group, leader);
    assert_eq!(group.node(full).replica.start_offset(), Offset(1500));
}

#[test]
fn unwritten_batches_do_not_take_the_space_for_deletions() {
    let mut node = alone();
    leave_room(&node, 0);
    node.propose(2, 1000);
    node.settle();
    node.disk.set_capacity(None);
    node.replica.retry_upkeep();
    node.settle();
    assert!(node.replica.has_unwritten_data() && !node.replica.upkeep_waits_for_room());
}

#[test]
fn early_trim_that_is_never_committed_reaches_all_replicas() {
    let (mut group, [leader, follower, _]) = group_with_checkpoint();
    let replica = &mut group.node(leader).replica;
    let early = replica.plan_early_trim(TrimTo::Offset(Offset(500)));
    assert!(replica.trim_early(early.unwrap()));
    group.settle();
    assert!(group.node(leader).replica.align_starts());
    group.settle();
    assert_eq!(group.node(follower).replica.start_offset(), Offset(450));
}
