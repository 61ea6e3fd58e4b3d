//! Idle groups are quiesced: they send almost no messages, and still detect lost nodes.

use crate::common::{Group, Node, config};
use laminarmq_replica::{
    MemberStep, MembershipChange, PeerBody, PeerMessage, ReplicaConfig, ReplicaId, Role, Token,
};

const QUIESCE_TICKS: u32 = 20;
const ELECTION_TICKS: u32 = 10;

fn resting(id: u64, voters: &[u64]) -> ReplicaConfig {
    ReplicaConfig {
        quiesce_ticks: QUIESCE_TICKS,
        election_ticks: ELECTION_TICKS,
        ..config(id, voters)
    }
}

fn group() -> Group {
    let voters = [1, 2, 3];
    Group::new(voters.map(|id| Node::new(resting(id, &voters))))
}

fn tick_without(group: &mut Group, lost: impl FnMut(ReplicaId, ReplicaId, &PeerMessage) -> bool) {
    for node in group.nodes.values_mut() {
        node.replica.tick();
    }
    group.settle_without(lost);
}

/// Ticks until all replicas are quiesced. Returns the number of ticks.
fn until_all_rest(group: &mut Group) -> u32 {
    for ticks in 0..10 * ELECTION_TICKS {
        if group.nodes.values().all(|node| node.replica.is_quiesced()) {
            return ticks;
        }
        group.tick();
    }
    panic!("a replica is not quiesced");
}

/// Returns the number of messages that are sent in this number of ticks.
fn messages(group: &mut Group, ticks: u32) -> usize {
    let mut sent = 0;
    for _ in 0..ticks {
        tick_without(group, |_, _, _| {
            sent += 1;
            false
        });
    }
    sent
}

fn other_than(group: &Group, id: u64) -> u64 {
    *group.nodes.keys().find(|other| **other != id).unwrap()
}

#[test]
fn quiesced_group_sends_almost_no_messages() {
    let mut group = group();
    let leader = group.elect();
    group.node(leader).propose(1, 1);
    group.settle();
    let term = group.node(leader).replica.leader_epoch();
    until_all_rest(&mut group);
    let sent = messages(&mut group, 10 * QUIESCE_TICKS);
    // If the group is not quiesced: a heartbeat and a response for two followers, every other tick.
    let awake = 10 * QUIESCE_TICKS as usize * 2;
    assert!((1..awake / 8).contains(&sent), "{sent} messages of {awake}");
    assert!(group.node(leader).replica.is_leader());
    assert_eq!(group.node(leader).replica.leader_epoch(), term);
}

#[test]
fn group_is_not_quiesced_if_disabled() {
    let mut group = Group::of(&[1, 2, 3]);
    group.elect();
    let sent = messages(&mut group, 10 * QUIESCE_TICKS);
    assert_eq!(sent, 10 * QUIESCE_TICKS as usize * 2);
}

#[test]
fn proposal_unquiesces_the_group_and_is_committed() {
    let mut group = group();
    let leader = group.elect();
    for token in 0..5 {
        until_all_rest(&mut group);
        group.node(leader).propose(token, 1);
        assert!(!group.node(leader).replica.is_quiesced());
        group.settle();
        assert_eq!(group.node(leader).seen.committed.len() as u64, token + 1);
        assert!(!group.nodes.values().any(|node| node.replica.is_quiesced()));
        // All replicas must know the commit index before the group is quiesced again.
        until_all_rest(&mut group);
        for node in group.nodes.values() {
            assert_eq!(node.replica.high_watermark().get(), token + 1);
        }
    }
}

#[test]
fn unreachable_leader_is_replaced_as_fast_as_without_quiescence() {
    let mut group = group();
    let leader = group.elect();
    until_all_rest(&mut group);
    group.nodes.remove(&leader);
    for node in group.nodes.values_mut() {
        node.replica.unquiesce(ELECTION_TICKS / 2);
        assert!(!node.replica.is_quiesced());
    }
    let mut ticks = 0;
    while !group.nodes.values().any(|node| node.replica.is_leader()) {
        group.tick();
        ticks += 1;
        // The first of two election timeouts, each between one and two times the minimum, of which a half had passed.
        assert!(ticks <= ELECTION_TICKS * 3 / 2 + 1, "there is no leader");
    }
    // No replica campaigns before the minimum has passed.
    assert!(ticks >= ELECTION_TICKS / 2);
}

#[test]
fn unreported_leader_failure_is_detected_eventually() {
    let mut group = group();
    let leader = group.elect();
    until_all_rest(&mut group);
    group.nodes.remove(&leader);
    let mut ticks = 0;
    while !group.nodes.values().any(|node| node.replica.is_leader()) {
        group.tick();
        ticks += 1;
        assert!(
            ticks <= 3 * QUIESCE_TICKS + 4 * ELECTION_TICKS,
            "there is no leader"
        );
    }
    assert!(
        ticks > 2 * QUIESCE_TICKS,
        "it was quiesced and received no message"
    );
}

#[test]
fn leader_steps_down_if_its_followers_are_unreachable() {
    let mut group = group();
    let leader = group.elect();
    until_all_rest(&mut group);
    group.nodes.retain(|id, _| *id == leader);
    group.node(leader).replica.unquiesce(ELECTION_TICKS / 2);
    for _ in 0..2 * ELECTION_TICKS {
        group.tick();
    }
    assert_ne!(group.node(leader).replica.role(), Role::Leader);
}

#[test]
fn group_quiesces_only_if_all_members_agree() {
    let mut group = group();
    let leader = group.elect();
    group.settle();
    // This follower receives everything, but its responses to quiesce requests are lost.
    let mute = other_than(&group, leader);
    for _ in 0..10 * ELECTION_TICKS {
        tick_without(&mut group, |from, _, message| {
            from.get() == mute && matches!(message.body, PeerBody::QuiesceReply { .. })
        });
        assert!(!group.node(leader).replica.is_quiesced());
        assert!(group.node(leader).replica.is_leader());
    }
    until_all_rest(&mut group);
    // This follower lacks an entry.
    group.node(leader).propose(1, 1);
    group.settle_without(|_, to, _| to.get() == mute);
    for _ in 0..10 * ELECTION_TICKS {
        tick_without(&mut group, |_, to, message| {
            to.get() == mute && matches!(message.body, PeerBody::Append { .. })
        });
        assert!(!group.node(leader).replica.is_quiesced());
    }
    until_all_rest(&mut group);
    assert_eq!(group.node(mute).replica.end_offset().get(), 1);
}

/// Otherwise the members would miss its heartbeats, and elect another leader.
#[test]
fn delayed_replies_do_not_quiesce_a_leader_whose_members_are_active() {
    let mut group = group();
    let leader = group.elect();
    group.settle();
    let followers = Vec::from_iter(group.nodes.keys().copied().filter(|id| *id != leader));
    for _ in 0..10 * ELECTION_TICKS {
        let replica = &mut group.node(leader).replica;
        replica.tick();
        let commit = replica.applied_index();
        let delayed = PeerMessage {
            term: replica.leader_epoch(),
            body: PeerBody::QuiesceReply { commit },
        };
        for follower in &followers {
            replica.step(ReplicaId(*follower), delayed.clone()).unwrap();
        }
        group.settle();
        if group.node(leader).replica.is_quiesced() {
            assert!(group.nodes.values().all(|node| node.replica.is_quiesced()));
            return;
        }
    }
    panic!("the leader is not quiesced");
}

#[test]
fn quiescence_includes_learners() {
    let mut group = group();
    let leader = group.elect();
    let mut joining = resting(4, &[1, 2, 3]);
    joining.members_index = group.node(leader).replica.membership().index;
    let enter = MembershipChange::Enter(vec![MemberStep::Learner(ReplicaId(4))]);
    let replica = &mut group.node(leader).replica;
    replica.propose_membership(&enter, Token(1)).unwrap();
    group.settle();
    let leave = MembershipChange::Leave;
    let replica = &mut group.node(leader).replica;
    replica.propose_membership(&leave, Token(2)).unwrap();
    group.settle();
    for _ in 0..5 * ELECTION_TICKS {
        group.tick();
        assert!(!group.node(leader).replica.is_quiesced(), "it is not there");
    }
    group.nodes.insert(4, Node::new(joining));
    until_all_rest(&mut group);
}

#[test]
fn a_restarted_leader_finds_its_group_again() {
    let mut group = group();
    let leader = group.elect();
    until_all_rest(&mut group);
    group.node(leader).restart(true);
    // The other replicas are quiesced, and are not notified of the restart.
    let again = group.elect();
    group.node(again).propose(1, 1);
    group.settle();
    assert_eq!(group.node(again).seen.committed.len(), 1);
    until_all_rest(&mut group);
}

#[test]
fn quiesce_request_of_a_replaced_leader_is_ignored() {
    let mut group = group();
    let first = group.elect();
    let old = group.node(first).replica.leader_epoch();
    let next = other_than(&group, first);
    group
        .node(first)
        .replica
        .transfer_leadership(ReplicaId(next));
    group.settle();
    assert!(group.node(next).replica.is_leader());
    let third = *group
        .nodes
        .keys()
        .find(|id| **id != first && **id != next)
        .unwrap();
    let last = group.node(third).replica.applied_index();
    let stale = PeerMessage {
        term: old,
        body: PeerBody::Quiesce { commit: last },
    };
    group.tick();
    let replica = &mut group.node(third).replica;
    // Whatever it responds, it follows the new leader, and is not quiesced.
    let _ = replica.step(ReplicaId(first), stale);
    assert!(!replica.is_quiesced());
    assert_eq!(replica.leader(), Some(ReplicaId(next)));
}
