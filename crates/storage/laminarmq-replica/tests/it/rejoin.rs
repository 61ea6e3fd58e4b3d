//! A replica that lost acknowledged entries never continues under its old id. It rejoins under a new id with an empty
//! log, first as a learner, then as a voter.

use crate::common::{self, Group, Node, config};
use laminarmq::MemEnv;
use laminarmq_replica::{
    LogIndex, LogPoint, MemberStep, Membership, MembershipAt, MembershipChange, Offset, PeerBody,
    PeerError, PeerMessage, ReplicaConfig, ReplicaId, Role, Term, Token, TrimTo,
};

/// Enters a joint configuration, and leaves it.
fn change(group: &mut Group, leader: u64, steps: Vec<MemberStep>, token: u64) {
    for (number, change) in [MembershipChange::Enter(steps), MembershipChange::Leave]
        .iter()
        .enumerate()
    {
        let token = Token(token + number as u64);
        let node = group.node(leader);
        node.replica.propose_membership(change, token).unwrap();
        group.settle();
    }
}

/// Returns a replica that knows the membership `known`, and is not part of it.
fn joiner(id: u64, known: &MembershipAt) -> Node {
    Node::new(ReplicaConfig {
        members: known.members.clone(),
        members_index: known.index,
        ..config(id, &[1])
    })
}

fn three() -> (Group, u64) {
    let mut group = Group::of(&[1, 2, 3]);
    let leader = group.elect();
    for token in 0..6 {
        group.node(leader).propose(token, 2);
        group.settle();
    }
    group.tick();
    group.tick();
    (group, leader)
}

/// Trims the log up to the last entries, on the leader and on its followers.
fn trim(group: &mut Group, leader: u64) {
    group.node(leader).replica.roll_next();
    group.node(leader).propose(90, 2);
    group.settle();
    let node = group.node(leader);
    node.replica
        .propose_trim(TrimTo::Offset(Offset(12)), Token(91))
        .unwrap();
    group.settle();
    group.tick();
    assert!(group.node(leader).replica.log().start_index() > 1);
}

#[test]
fn how_many_have_an_entry_is_counted_over_those_that_have_a_vote() {
    let (mut group, leader) = three();
    let [second, third] = [leader % 3 + 1, (leader + 1) % 3 + 1];
    let last = group.node(leader).replica.applied_index();
    let on = |group: &mut Group, n| group.node(leader).replica.durable_on(n).unwrap().get();
    assert_eq!([1, 2, 3].map(|n| on(&mut group, n)), [last.get(); 3]);

    // The third replica is down.
    let away = group.nodes.remove(&third).unwrap();
    group.node(leader).propose(10, 1);
    group.settle();
    let next = LogIndex(last.get() + 1);
    let counts = [1, 2, 3].map(|n| on(&mut group, n));
    assert_eq!(counts, [next.get(), next.get(), last.get()]);
    let replica = &group.node(leader).replica;
    let has = [1, 2, 3].map(|n| next <= replica.visible_on(n));
    assert_eq!(has, [true, true, false]);
    assert!(last <= replica.visible_on(3));
    // A quorum has all committed entries. A follower knows that, but not which replicas have them.
    let replica = &mut group.node(second).replica;
    assert!(next <= replica.visible_on(2));
    assert!(LogIndex(next.get() + 1) > replica.visible_on(1));
    assert!(last > replica.visible_on(3));

    // A learner does not count, whatever it has. A voter does.
    let known = group.node(leader).replica.membership().clone();
    group.nodes.insert(4, joiner(4, &known));
    let four = ReplicaId(4);
    change(&mut group, leader, vec![MemberStep::Learner(four)], 20);
    let replica = &group.node(leader).replica;
    assert!(replica.progress(four).unwrap().matched > next);
    assert!(next > replica.visible_on(3));
    let swap = vec![
        MemberStep::Voter(four),
        MemberStep::Remove(ReplicaId(third)),
    ];
    let enter = MembershipChange::Enter(swap);
    let replica = &mut group.node(leader).replica;
    replica.propose_membership(&enter, Token(30)).unwrap();
    group.settle();
    assert!(group.node(leader).replica.members().is_joint());
    assert_eq!(on(&mut group, 3), last.get(), "of the old ones too");
    let leave = MembershipChange::Leave;
    let replica = &mut group.node(leader).replica;
    replica.propose_membership(&leave, Token(31)).unwrap();
    group.settle();
    assert!(next <= group.node(leader).replica.visible_on(3));

    // The removed replica returns, and no longer counts.
    group.nodes.insert(third, away);
    assert!(group.node(leader).replica.durable_on(4).unwrap() == LogIndex(0));
}

#[test]
fn a_wiped_disk_does_not_open_as_the_replica_that_it_was() {
    for (first_start, opens) in [(true, true), (false, false)] {
        let voter = ReplicaConfig {
            first_start,
            ..config(3, &[1, 2, 3])
        };
        let opened = common::try_open(&voter, &MemEnv::new(), None);
        assert_eq!(opened.is_ok(), opens, "first start: {first_start}");
    }
    // Nor does a replica that joined: it may have become a voter since.
    let joined = ReplicaConfig {
        first_start: false,
        ..config(4, &[1, 2, 3])
    };
    let refused = common::try_open(&joined, &MemEnv::new(), None).err();
    assert!(refused.is_some_and(|error| error.contains("must not vote")));
    // Nor does a log without its state, on the first start or later.
    let (mut group, leader) = three();
    let disk = group.node(leader % 3 + 1).disk.clone();
    let voter = config(leader % 3 + 1, &[1, 2, 3]);
    let refused = common::try_open(&voter, &disk, None).err();
    assert!(refused.is_some_and(|error| error.contains("must not vote")));
}

#[test]
fn joining_replica_neither_campaigns_nor_votes() {
    let known = MembershipAt {
        index: LogIndex(0),
        members: Membership::of_voters([1, 2, 3].map(ReplicaId)),
    };
    let mut node = joiner(4, &known);
    node.settle();
    for _ in 0..200 {
        node.replica.tick();
        assert!(node.settle().is_empty());
    }
    assert_eq!(node.replica.role(), Role::Follower);
    let last = LogPoint {
        index: LogIndex(900),
        term: Term(8),
    };
    let commit = LogPoint::default();
    for body in [
        PeerBody::PreVote { last, commit },
        PeerBody::Vote {
            last,
            commit,
            transfer: true,
        },
    ] {
        let message = PeerMessage {
            term: Term(9),
            body,
        };
        let refused = node.replica.step(ReplicaId(1), message);
        assert_eq!(refused, Err(PeerError::NotMember(ReplicaId(4))));
        assert!(node.settle().is_empty());
    }
    let take_over = PeerMessage {
        term: Term(9),
        body: PeerBody::TimeoutNow,
    };
    node.replica.step(ReplicaId(1), take_over).unwrap();
    node.settle();
    assert_eq!(node.replica.role(), Role::Follower);
}

#[test]
fn a_wiped_replica_comes_back_as_another_one() {
    // The log starts at the first entry, or is trimmed. The joining replica starts with the initial membership, or with
    // the current one.
    for (trimmed, young) in [(false, false), (false, true), (true, false), (true, true)] {
        let (mut group, leader) = three();
        let lost = leader % 3 + 1;
        let other = 6 - leader - lost;
        group.nodes.remove(&lost);
        // The joining replica must not mistake this membership change for a new one: 9 is added and removed.
        change(
            &mut group,
            leader,
            vec![MemberStep::Learner(ReplicaId(9))],
            100,
        );
        change(
            &mut group,
            leader,
            vec![MemberStep::Remove(ReplicaId(9))],
            102,
        );
        let founders = MembershipAt {
            index: LogIndex(0),
            members: Membership::of_voters([1, 2, 3].map(ReplicaId)),
        };
        let known = if young {
            group.node(leader).replica.membership().clone()
        } else {
            founders
        };
        if trimmed {
            trim(&mut group, leader);
        }
        let new = ReplicaId(4);
        group.nodes.insert(4, joiner(4, &known));
        group.settle();
        assert!(group.node(leader).replica.progress(new).is_none());
        change(&mut group, leader, vec![MemberStep::Learner(new)], 110);
        let mut ticks = 0;
        while !group.node(leader).replica.is_caught_up(new) {
            group.tick();
            ticks += 1;
            assert!(ticks < 20, "{:?}", group.node(leader).replica.progress(new));
        }
        assert_eq!(group.node(4).replica.members().learners, [new]);
        assert_eq!(group.node(4).replica.role(), Role::Follower);
        let steps = vec![MemberStep::Voter(new), MemberStep::Remove(ReplicaId(lost))];
        change(&mut group, leader, steps, 120);
        group.tick();
        group.tick();
        let want = group.node(leader).replica.membership().clone();
        let mut voters = vec![ReplicaId(leader), ReplicaId(other), new];
        voters.sort_unstable();
        assert_eq!(want.members, Membership::of_voters(voters));
        assert_eq!(*group.node(4).replica.membership(), want);
        // It counts: the leader commits with it, without the third replica.
        group.nodes.remove(&other);
        group.node(leader).propose(130, 1);
        group.settle();
        let committed = &group.node(leader).seen.committed;
        assert_eq!(committed.last().map(|it| it.0), Some(130));
        // After a power loss, it has the same membership.
        group.node(4).restart(true);
        assert_eq!(*group.node(4).replica.membership(), want);
        group.node(leader).replica.transfer_leadership(new);
        group.settle();
        for _ in 0..40 {
            group.tick();
            group.node(leader).replica.transfer_leadership(new);
            group.settle();
        }
        assert!(group.node(4).replica.is_leader());
    }
}

/// The disk of a node was replaced, and returns later. Another replica takes over its log, and has no vote before it has
/// caught up.
#[test]
fn a_log_that_returns_belongs_to_a_new_replica() {
    let (mut group, leader) = three();
    let id = leader % 3 + 1;
    let other = 6 - leader - id;
    let mut returned = group.nodes.remove(&id).unwrap();
    group.node(leader).propose(10, 1);
    group.settle();
    let new = ReplicaId(4);
    returned.config.replica = new;
    returned.saved = returned.saved.map(|saved| saved.taken_over_by(new));
    assert_eq!(returned.saved.as_ref().unwrap().vote, None);
    returned.restart(true);
    let kept = returned.replica.log().end_index();
    assert!(kept > 6);
    for _ in 0..200 {
        returned.replica.tick();
        assert!(returned.settle().is_empty());
    }
    group.nodes.insert(4, returned);
    change(&mut group, leader, vec![MemberStep::Learner(new)], 100);
    for _ in 0..5 {
        group.tick();
    }
    assert!(group.node(leader).replica.is_caught_up(new));
    assert_eq!(group.node(4).replica.log().start_index(), 1);
    let swap = vec![MemberStep::Voter(new), MemberStep::Remove(ReplicaId(id))];
    change(&mut group, leader, swap, 110);
    group.nodes.remove(&other);
    group.node(leader).propose(120, 1);
    group.settle();
    let committed = &group.node(leader).seen.committed;
    assert_eq!(committed.last().map(|it| it.0), Some(120));
    group.node(4).restart(true);
    assert!(group.node(4).replica.members().voters.contains(&new));
}

#[test]
fn a_log_that_is_discarded_is_copied_again() {
    let (mut group, leader) = three();
    let mut returned = group.nodes.remove(&(leader % 3 + 1)).unwrap();
    let new = ReplicaId(4);
    returned.config.replica = new;
    returned.config.discards_log = true;
    returned.saved = returned.saved.map(|saved| saved.taken_over_by(new));
    returned.restart(true);
    assert_eq!(returned.replica.log().end_index(), 1);

    group.nodes.insert(4, returned);
    change(&mut group, leader, vec![MemberStep::Learner(new)], 100);
    (0..5).for_each(|_| group.tick());
    let values = group.node(leader).values(0);
    assert!(!values.is_empty());
    assert_eq!(group.node(4).values(0), values);
}

#[test]
fn follower_accepts_a_leader_that_joined_while_it_was_offline() {
    let (mut group, leader) = three();
    let away = leader % 3 + 1;
    let mut away = group.nodes.remove(&away).unwrap();
    let new = ReplicaId(4);
    let known = group.node(leader).replica.membership().clone();
    group.nodes.insert(4, joiner(4, &known));
    group.settle();
    change(&mut group, leader, vec![MemberStep::Learner(new)], 100);
    for _ in 0..5 {
        group.tick();
    }
    let steps = vec![
        MemberStep::Voter(new),
        MemberStep::Remove(ReplicaId(leader)),
    ];
    change(&mut group, leader, steps, 110);
    group.nodes.remove(&leader);
    // Of the replicas that know the new membership, 4 and the one that was never down remain. 4 must become the leader.
    let other = 6 - leader - away.config.replica.get();
    for _ in 0..100 {
        group.tick();
        if group.node(other).replica.is_leader() {
            group.node(other).replica.transfer_leadership(new);
            group.settle();
        }
    }
    assert!(group.node(4).replica.is_leader());
    // Now the replica that does not know 4 returns, and the other one stops: the vote and the disk of the first one are
    // needed for a quorum.
    away.restart(true);
    let id = away.config.replica.get();
    group.nodes.insert(id, away);
    group.nodes.remove(&other);
    group.node(4).restart(true);
    for _ in 0..100 {
        group.tick();
    }
    assert!(group.node(4).replica.is_leader());
    group.node(4).propose(200, 1);
    group.settle();
    assert_eq!(group.node(4).seen.committed, [(200, 12)]);
}

/// If the leader has nothing new to send, no message shows it that an unreachable follower accepts appends again. The
/// follower has all entries, and counts as caught up.
#[test]
fn unreachable_follower_with_all_entries_is_caught_up() {
    let (mut group, leader) = three();
    for peer in [1, 2, 3].map(ReplicaId) {
        if peer == ReplicaId(leader) {
            continue;
        }
        let node = group.node(leader);
        assert!(node.replica.is_caught_up(peer));
        node.replica.report_unreachable(peer);
        for _ in 0..4 {
            group.tick();
        }
        let progress = group.node(leader).replica.progress(peer);
        assert!(progress.is_some_and(|it| it.active), "{progress:?}");
        assert!(group.node(leader).replica.is_caught_up(peer));
    }
}

/// Replicas 2 and 3 crash after they have written a whole change, and before they have saved any of it. They are a majority of the
/// old voters, and the new ones have continued without them.
#[test]
fn replica_whose_log_is_two_changes_ahead_needs_the_new_voters() {
    let first = ReplicaConfig {
        campaigns_first: true,
        ..config(1, &[1, 2, 3])
    };
    let others = [2, 3].map(|id| Node::new(config(id, &[1, 2, 3])));
    let mut group = Group::new(others.into_iter().chain([Node::new(first)]));
    assert_eq!(group.elect(), 1);
    change(&mut group, 1, vec![MemberStep::Learner(ReplicaId(4))], 10);
    let known = group.node(1).replica.membership().clone();
    group.nodes.insert(4, joiner(4, &known));
    (0..5).for_each(|_| group.tick());

    let before = [2, 3].map(|id| (id, group.node(id).saved.clone()));
    let swap = vec![
        MemberStep::Voter(ReplicaId(4)),
        MemberStep::Learner(ReplicaId(3)),
    ];
    change(&mut group, 1, swap, 20);
    assert_eq!(
        group.node(1).replica.members().voters,
        [1, 2, 4].map(ReplicaId)
    );
    group.nodes.retain(|id, _| [2, 3].contains(id));
    for (id, saved) in before {
        group.node(id).saved = saved;
        group.node(id).restart(false);
    }
    for _ in 0..200 {
        group.tick();
        assert!(group.nodes.values().all(|it| !it.replica.is_leader()));
    }
}
