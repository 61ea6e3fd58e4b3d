//! A replica that may be missing acknowledged entries is in doubt: it elects no leader that lacks them, and recovers
//! them.

use crate::common::{self, Group, Node, config};
use laminarmq::{Log, MemEnv, poll_ready};
use laminarmq_replica::{
    EntryKind, Flush, LogIndex, LogPoint, MemberStep, MembershipChange, Offset, Payload, PeerBody,
    PeerEntry, PeerError, PeerMessage, ReplicaConfig, ReplicaId, Role, Term, TierUse, Token,
    TrimProposed, TrimTo, Tuning,
};

const VOTERS: [u64; 3] = [1, 2, 3];

/// The config of a replica that acknowledges after a write to the page cache.
fn careless(id: u64) -> ReplicaConfig {
    ReplicaConfig {
        flush: Flush::Os,
        quiesce_ticks: 20,
        ..config(id, &VOTERS)
    }
}

fn group() -> Group {
    Group::new(VOTERS.map(|id| Node::new(careless(id))))
}

/// Simulates a host crash: everything that was not synced is lost.
fn lose(node: &mut Node, is_told: bool) {
    node.config.possible_data_loss = is_told;
    node.restart(true);
}

fn commit(group: &mut Group, leader: u64, token: u64) {
    group.node(leader).propose(token, 1);
    group.settle();
    let committed = &group.node(leader).seen.committed;
    assert_eq!(committed.last().map(|it| it.0), Some(token));
}

fn ticks(group: &mut Group, count: u32) {
    for _ in 0..count {
        group.tick();
    }
}

fn values(node: &Node) -> Vec<String> {
    let start = node.replica.start_offset().get();
    let values = node.values(start).into_iter();
    values.map(|(_, value)| value).collect()
}

fn no_one_leads(group: &Group) -> bool {
    !group.nodes.values().any(|node| node.replica.is_leader())
}

#[test]
fn no_leader_is_elected_without_entries_that_a_voter_may_have_lost() {
    // Without a doubt, the two replicas that lack the record elect one of them.
    for is_told in [true, false] {
        let mut group = group();
        let leader = group.elect();
        let (loser, other) = (leader % 3 + 1, 6 - leader - (leader % 3 + 1));
        commit(&mut group, leader, 1);
        let away = group.nodes.remove(&other).unwrap();
        commit(&mut group, leader, 2);
        lose(group.node(loser), is_told);
        let holder = group.nodes.remove(&leader).unwrap();
        group.nodes.insert(other, away);
        ticks(&mut group, 200);
        assert_eq!(no_one_leads(&group), is_told);
        assert_eq!(group.node(loser).replica.is_in_doubt(), is_told);
        if !is_told {
            continue;
        }
        group.nodes.insert(leader, holder);
        let next = group.elect();
        ticks(&mut group, 10);
        assert!(!group.node(loser).replica.is_in_doubt());
        commit(&mut group, next, 3);
        ticks(&mut group, 10);
        for node in group.nodes.values() {
            assert_eq!(values(node), ["t1-0", "t2-0", "t3-0"]);
        }
    }
}

#[test]
fn doubt_is_unproven_if_the_leader_and_a_follower_have_it() {
    use laminarmq_replica::DoubtOutcome;
    // The replicas in doubt, counted from the leader.
    for (losers, is_unproven) in [
        (&[0][..], false),
        (&[1], false),
        (&[0, 1], true),
        (&[0, 1, 2], true),
    ] {
        let synced = |id| ReplicaConfig {
            flush: Flush::Sync,
            ..careless(id)
        };
        let mut group = Group::new(VOTERS.map(|id| Node::new(synced(id))));
        let leader = group.elect();
        commit(&mut group, leader, 1);
        for distance in losers {
            lose(group.node((leader - 1 + distance) % 3 + 1), true);
        }
        ticks(&mut group, 200);
        let mut outcomes = group
            .nodes
            .values()
            .map(|node| node.replica.doubt_outcome());
        assert_eq!(
            outcomes.any(|outcome| outcome == DoubtOutcome::Unproven),
            is_unproven,
            "{losers:?}"
        );
    }
}

#[test]
fn current_leader_resends_lost_entries() {
    let mut group = group();
    let leader = group.elect();
    let loser = leader % 3 + 1;
    for token in 1..20 {
        commit(&mut group, leader, token);
    }
    let term = group.node(leader).replica.leader_epoch();
    lose(group.node(loser), true);
    assert!(group.node(loser).replica.is_in_doubt());
    assert_eq!(group.node(loser).replica.log().end_index(), 1);
    ticks(&mut group, 10);
    assert!(!group.node(loser).replica.is_in_doubt());
    assert!(group.node(loser).seen.doubt_resolved);
    assert_eq!(group.node(leader).replica.leader_epoch(), term);
    assert_eq!(values(group.node(loser)).len(), 19);
    // It is a full voter again: the leader commits with it alone.
    let other = 6 - leader - loser;
    group.nodes.remove(&other);
    commit(&mut group, leader, 30);
}

#[test]
fn entries_of_a_replica_in_doubt_do_not_count_as_committed() {
    let mut group = group();
    let leader = group.elect();
    commit(&mut group, leader, 1);
    // The entry reaches no other replica, and the restart loses nothing.
    let mut alone = group.nodes.remove(&leader).unwrap();
    alone.propose(2, 1);
    alone.settle();
    alone.config.possible_data_loss = true;
    alone.restart(false);
    alone.settle();
    assert!(alone.replica.is_in_doubt());
    alone.config.possible_data_loss = false;
    alone.restart(false);
    assert!(alone.replica.is_in_doubt());
    assert!(alone.replica.high_watermark() <= Offset(1));
    let next = group.elect();
    commit(&mut group, next, 3);
    group.nodes.insert(leader, alone);
    ticks(&mut group, 10);
    assert_eq!(values(group.node(leader)), ["t1-0", "t3-0"]);
}

#[test]
fn a_doubt_outlives_a_restart_though_the_log_has_grown() {
    let mut group = group();
    let leader = group.elect();
    let loser = leader % 3 + 1;
    for token in 1..5 {
        commit(&mut group, leader, token);
    }
    lose(group.node(loser), true);
    for _ in 0..10 {
        for node in group.nodes.values_mut() {
            node.replica.tick();
        }
        let is_answer =
            |message: &PeerMessage| matches!(message.body, PeerBody::LogStatusReply { .. });
        group.settle_without(|_, _, message| is_answer(message));
    }
    let node = group.node(loser);
    assert!(node.replica.is_in_doubt());
    assert_eq!(node.replica.end_offset(), Offset(4));
    node.config.possible_data_loss = false;
    node.restart(false);
    assert!(node.replica.is_in_doubt());
    ticks(&mut group, 10);
    assert!(!group.node(loser).replica.is_in_doubt());
}

#[test]
fn where_all_lost_their_end_the_furthest_log_wins_and_needs_all() {
    let mut group = group();
    let leader = group.elect();
    commit(&mut group, leader, 1);
    let saver = leader % 3 + 1;
    let tuning = |flush| Tuning {
        flush,
        segment_bytes: 1 << 30,
        entry_bytes_max: 1 << 20,
        tier_use: TierUse::Off,
    };
    let saves = |group: &mut Group, flush| group.node(saver).replica.tune(tuning(flush)).unwrap();
    saves(&mut group, Flush::Sync);
    commit(&mut group, leader, 2);
    saves(&mut group, Flush::Os);
    commit(&mut group, leader, 3);
    for id in VOTERS {
        lose(group.node(id), true);
    }
    // The missing replica holds less than the one that synced. Until it reports its log status, the others cannot know
    // that.
    let late = group.nodes.remove(&leader).unwrap();
    ticks(&mut group, 200);
    assert!(no_one_leads(&group));
    group.nodes.insert(leader, late);
    assert_eq!(group.elect(), saver);
    ticks(&mut group, 10);
    for node in group.nodes.values() {
        assert!(!node.replica.is_in_doubt());
        assert_eq!(values(node), ["t1-0", "t2-0"]);
    }
}

fn change_members(group: &mut Group, leader: u64, step: MemberStep) {
    for change in [MembershipChange::Enter(vec![step]), MembershipChange::Leave] {
        let replica = &mut group.node(leader).replica;
        replica.propose_membership(&change, Token(0)).unwrap();
        ticks(group, 5);
    }
}

#[test]
fn members_can_change_once_the_log_is_padded_to_their_lost_entry() {
    let mut group = Group::of(&VOTERS);
    let leader = group.elect();
    (0..5000).for_each(|token| group.node(leader).propose(token, 1));
    change_members(&mut group, leader, MemberStep::Learner(ReplicaId(4)));
    for node in group.nodes.values_mut() {
        node.disk = MemEnv::new();
        lose(node, true);
    }
    let leader = group.elect();
    commit(&mut group, leader, 1);
    // The first call proposes only a part of the padding.
    for _ in 0..2 {
        assert!(group.node(leader).replica.lacks_members_entry());
        group.node(leader).replica.pad_to_members_entry().unwrap();
        ticks(&mut group, 5);
    }
    change_members(&mut group, leader, MemberStep::Remove(ReplicaId(4)));
    for node in group.nodes.values() {
        assert!(node.replica.members().learners.is_empty());
        assert_eq!(values(node), ["t1-0"]);
    }
}

#[test]
fn a_saved_log_that_lost_committed_entries_is_in_doubt_until_it_has_them_saved() {
    let mut group = Group::of(&VOTERS);
    let leader = group.elect();
    let loser = leader % 3 + 1;
    for token in 1..5 {
        commit(&mut group, leader, token);
    }
    ticks(&mut group, 4);
    // The transfer makes the new leader persist its commit index.
    group
        .node(leader)
        .replica
        .transfer_leadership(ReplicaId(loser));
    group.settle();
    assert!(group.node(loser).saved.as_ref().unwrap().commit >= LogIndex(4));
    let node = group.node(loser);
    node.disk = MemEnv::new();
    node.restart(false);
    assert!(node.replica.is_in_doubt());
    // A new leader is known, but has sent no entries. The state that is persisted now must not hide the missing
    // entries.
    let mut alone = group.nodes.remove(&loser).unwrap();
    let commit = LogIndex(0);
    for term in 5..8 {
        let before = alone.saved.as_ref().unwrap().term;
        alone.settle();
        assert!(!grants(
            &mut alone,
            leader,
            term,
            PeerBody::Heartbeat { commit }
        ));
        let saved = alone.saved.as_ref().unwrap();
        assert!(saved.term > before && saved.in_doubt);
        alone.restart(false);
        assert!(alone.replica.is_in_doubt());
    }
    group.nodes.insert(loser, alone);
    group.elect();
    ticks(&mut group, 10);
    assert!(!group.node(loser).replica.is_in_doubt());
    assert_eq!(values(group.node(loser)).len(), 4);
    group.node(loser).restart(true);
    assert!(!group.node(loser).replica.is_in_doubt());
}

/// Returns a replica in doubt that has received no messages yet, the leader's id, and the replica's requests.
fn in_doubt() -> (Node, u64, Vec<(ReplicaId, PeerMessage)>) {
    let mut group = group();
    let leader = group.elect();
    commit(&mut group, leader, 1);
    let mut loser = group.nodes.remove(&(leader % 3 + 1)).unwrap();
    lose(&mut loser, true);
    let asked = loser.settle();
    (loser, leader, asked)
}

fn nonce_of(asked: &[(ReplicaId, PeerMessage)]) -> u64 {
    let doubts = asked.iter().filter_map(|(_, message)| match message.body {
        PeerBody::LogStatusRequest { nonce, .. } => Some(nonce),
        _ => None,
    });
    let nonces: Vec<_> = doubts.collect();
    assert_eq!(nonces.len(), 2, "both others are asked");
    nonces[0]
}

fn standing(nonce: u64, index: u64, leads: bool) -> PeerBody {
    PeerBody::LogStatusReply {
        nonce,
        last: LogPoint {
            index: LogIndex(index),
            term: Term(1),
        },
        leads,
    }
}

fn vote_for(index: u64, transfer: bool) -> PeerBody {
    let last = LogPoint {
        index: LogIndex(index),
        term: Term(1),
    };
    PeerBody::Vote {
        last,
        commit: LogPoint::default(),
        transfer,
    }
}

fn grants(node: &mut Node, from: u64, term: u32, body: PeerBody) -> bool {
    let message = PeerMessage {
        term: Term(term),
        body,
    };
    node.replica.step(ReplicaId(from), message).unwrap();
    let is_grant = |(_, message): &(ReplicaId, PeerMessage)| matches!(message.body, PeerBody::VoteReply(reply) if reply.granted);
    node.settle().iter().any(is_grant)
}

#[test]
fn votes_wait_for_the_answers_of_this_life_and_of_all() {
    let (mut node, leader, asked) = in_doubt();
    let me = node.replica.id().get();
    let other = 6 - me - leader;
    let nonce = nonce_of(&asked);
    let hear = |node: &mut Node, from: u64, body| {
        let message = PeerMessage {
            term: Term(1),
            body,
        };
        node.replica.step(ReplicaId(from), message).unwrap();
        node.settle();
    };
    assert!(!grants(&mut node, leader, 5, vote_for(9, true)));
    hear(&mut node, leader, standing(nonce.wrapping_add(1), 2, false));
    hear(&mut node, other, standing(nonce, 2, false));
    assert!(
        !grants(&mut node, other, 6, vote_for(9, true)),
        "one said nothing"
    );
    hear(&mut node, leader, standing(nonce, 7, false));
    assert!(
        !grants(&mut node, other, 7, vote_for(6, true)),
        "too little"
    );
    assert!(node.replica.is_in_doubt());
    assert!(grants(&mut node, other, 8, vote_for(7, true)));
}

#[test]
fn replica_in_doubt_neither_campaigns_nor_quiesces() {
    let (mut node, leader, _) = in_doubt();
    let said = |body| PeerMessage {
        term: Term(3),
        body,
    };
    let commit = LogIndex(0);
    let rest = || PeerBody::Quiesce { commit };
    for body in [PeerBody::TimeoutNow, rest(), rest()] {
        node.replica.step(ReplicaId(leader), said(body)).unwrap();
        node.settle();
        assert_eq!(node.replica.role(), Role::Follower);
        assert!(!node.replica.is_quiesced());
    }
    // A heartbeat whose commit index is past the end of the log is ignored, but is not an error.
    let commit = LogIndex(40);
    let beyond = node
        .replica
        .step(ReplicaId(leader), said(PeerBody::Heartbeat { commit }));
    assert_eq!(beyond, Ok(()));
    for _ in 0..100 {
        node.replica.tick();
        node.settle();
        assert_eq!(node.replica.role(), Role::Follower);
    }
    let stranger = standing(1, 1, false);
    let refused = node.replica.step(ReplicaId(9), said(stranger));
    assert_eq!(refused, Err(PeerError::NotMember(ReplicaId(9))));
}

#[test]
fn unreachable_leader_does_not_block_votes_of_a_replica_in_doubt() {
    let (mut node, leader, asked) = in_doubt();
    let other = 6 - node.replica.id().get() - leader;
    let nonce = nonce_of(&asked);
    let commit = LogIndex(0);
    let heartbeat = PeerBody::Heartbeat { commit };
    assert!(!grants(&mut node, leader, 3, heartbeat));
    for from in [leader, other] {
        assert!(!grants(&mut node, from, 3, standing(nonce, 7, false)));
    }
    assert!(
        !grants(&mut node, other, 4, vote_for(8, false)),
        "it follows"
    );
    for _ in 0..node.config.election_ticks {
        node.replica.tick();
        node.settle();
    }
    assert!(grants(&mut node, other, 5, vote_for(8, false)));
}

#[test]
fn doubt_ends_only_when_recovered_entries_are_durable() {
    let mut group = Group::of(&VOTERS);
    let leader = group.elect();
    let loser = leader % 3 + 1;
    commit(&mut group, leader, 1);
    ticks(&mut group, 4);
    let mut node = group.nodes.remove(&loser).unwrap();
    node.saved.as_mut().unwrap().commit = LogIndex(2);
    node.disk = MemEnv::new();
    node.restart(false);
    let nonce = nonce_of(&node.settle());
    let term = node.saved.as_ref().unwrap().term;
    let hear = |node: &mut Node, body| {
        let message = PeerMessage { term, body };
        node.replica.step(ReplicaId(leader), message).unwrap();
    };
    let commit = LogIndex(0);
    hear(&mut node, PeerBody::Heartbeat { commit });
    node.settle();
    hear(&mut node, standing(nonce, 1, true));
    let noop = PeerEntry {
        index: LogIndex(1),
        term: Term(1),
        kind: EntryKind::Noop,
        flags: 0,
        payload: Payload::default(),
    };
    let append = PeerBody::Append {
        prev: LogPoint::default(),
        commit,
        entries: vec![noop],
    };
    hear(&mut node, append);
    let effects = node.replica.advance().unwrap();
    assert_eq!(node.replica.log().end_index(), 2);
    assert!(node.replica.is_in_doubt());
    let done = common::run(*effects.persist.expect("to be saved"), &mut node.saved);
    node.replica.on_persisted(done).unwrap();
    // The replica is no longer in doubt. Until that is persisted, a restart would put it in doubt again.
    let effects = node.replica.advance().unwrap();
    assert!(!node.replica.is_in_doubt() && !effects.doubt_resolved);
    assert!(node.saved.as_ref().unwrap().in_doubt);
    let done = common::run(*effects.persist.expect("to be saved"), &mut node.saved);
    assert!(!node.saved.as_ref().unwrap().in_doubt);
    node.replica.on_persisted(done).unwrap();
    assert!(node.replica.advance().unwrap().doubt_resolved);
}

#[test]
fn log_lost_after_a_trim_restarts_at_the_start_of_the_leader() {
    let mut group = group();
    let leader = group.elect();
    let loser = leader % 3 + 1;
    for token in 1..7 {
        group.node(leader).propose(token, 5);
        group.settle();
    }
    // Inside a batch: the new start offset is not the base offset of any entry.
    let to = TrimTo::Offset(Offset(12));
    let trimmed = group.node(leader).replica.propose_trim(to, Token(90));
    assert!(matches!(trimmed, Ok(TrimProposed::Queued)));
    group.settle();
    ticks(&mut group, 4);
    assert!(group.node(loser).replica.log().start_index() > 1);
    // The state with the new start is persisted before the log is truncated, and truncation syncs the log.
    group.node(loser).disk = MemEnv::new();
    lose(group.node(loser), true);
    assert!(group.node(loser).replica.is_in_doubt());
    ticks(&mut group, 20);
    assert!(!group.node(loser).replica.is_in_doubt());
    let all = values(group.node(leader));
    assert_eq!(all.len(), 18);
    assert_eq!(values(group.node(loser)), all);
}

#[test]
fn doubt_survives_a_restart() {
    let mut group = group();
    let leader = group.elect();
    commit(&mut group, leader, 1);
    let mut node = group.nodes.remove(&(leader % 3 + 1)).unwrap();
    // No entry is missing; only the config reports a possible loss.
    node.config.possible_data_loss = true;
    node.restart(false);
    assert!(node.replica.is_in_doubt());
    node.settle();
    node.config.possible_data_loss = false;
    node.restart(false);
    assert!(node.replica.is_in_doubt());
    let id = node.replica.id().get();
    group.nodes.insert(id, node);
    ticks(&mut group, 10);
    commit(&mut group, leader, 2);
    ticks(&mut group, 4);
    group.node(id).restart(false);
    assert!(!group.node(id).replica.is_in_doubt());
}

#[test]
fn an_interrupted_truncation_does_not_look_like_a_missing_segment() {
    let mut node = Node::new(ReplicaConfig {
        segment_bytes: 1_024,
        ..config(1, &[1])
    });
    for token in 0..28 {
        node.propose(token, 2);
        node.settle();
    }
    poll_ready(node.replica.close().0.close()).unwrap();
    for fail in [MemEnv::fail_sync, MemEnv::fail_call] {
        for step in 0.. {
            let disk = node.disk.copy();
            let mut log = common::log(&disk);
            assert!(log.segments().len() > 3);
            fail(&disk, Some(step));
            let result = poll_ready(log.truncate_suffix(3));
            // The power loss keeps any of the first three changes that are not synced.
            for mut kept in 0..8_u8 {
                let crashed = disk.crashed_copy(|_| {
                    kept = kept.rotate_right(1);
                    kept >= 128
                });
                let opened = Log::open_damaged(crashed, *log.options(), Some(1));
                let opened = poll_ready(opened).unwrap();
                assert!(!opened.recovery().lacks_last_segment, "step {step}");
                assert_eq!(opened.recovery().segments_dropped, 0);
                assert_eq!(opened.damaged_segments().count(), 0);
                assert!(opened.end_index() >= 3);
            }
            if result.is_ok() {
                break;
            }
        }
    }
}
