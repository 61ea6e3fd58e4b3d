//! Logs of tiered topics that continue after they have lost records.

use crate::common::{self, Group, Node, config, offset_after_loss};
use crate::tiering::{POINT, TIER_END, evict, evicted, extend, filled, recovery_of, starts};
use laminarmq::{MemEnv, Part, poll_ready};
use laminarmq_replica::{
    Flush, LogIndex, Offset, OffsetAnswer, OffsetQuery, PeerBody, PointRef, Replica, ReplicaConfig,
    ReplicaId, Tier, TierChange, TierUse, Token, TrimProposed,
};
use std::sync::Arc;

const VOTERS: [u64; 3] = [1, 2, 3];

fn tier_of_point() -> Arc<Tier> {
    Arc::clone(evicted(Flush::Sync).replica.tier().unwrap())
}

fn recover(node: &mut Node) {
    let change = recovery_of(tier_of_point());
    assert!(node.replica.change_tier(&change, Token(903)).unwrap());
}

/// A sole voter that has kept this number of batches of ten records, and has skipped the later offsets.
fn continued_after(batches: u64) -> Node {
    let mut node = filled(Flush::Sync);
    let mut log = common::log(&node.disk);
    // The first entry is no batch.
    poll_ready(log.truncate_suffix(batches + 2)).unwrap();
    let state = node.saved.as_ref().unwrap();
    let next = |end| offset_after_loss(end, 0);
    node.saved = Some(Replica::skip_lost_offsets(&node.config, &mut log, state, next).unwrap());
    drop(log);
    node.restart(true);
    node.settle();
    node
}

fn is_read_from_tier(node: &Node, offset: u64) -> bool {
    let plan = node.replica.fetch(node.query(offset, 1)).unwrap();
    plan.tier_read().is_some()
}

#[test]
fn local_records_stay_beside_a_recovered_tier_that_replaces_their_gap() {
    let mut node = continued_after(12);
    assert_eq!(node.replica.loss_end(), Offset(1_000_120));
    assert_eq!(node.replica.tier_revision(), 0);
    recover(&mut node);
    node.settle();
    assert_eq!(starts(&node), (0, 0));
    assert!(is_read_from_tier(&node, 110) && is_read_from_tier(&node, 199));
    assert!(!is_read_from_tier(&node, 200));

    assert_eq!(evict(&mut node, TIER_END), TrimProposed::Queued);
    node.settle();
    node.restart(true);
    node.settle();
    assert_eq!(starts(&node), (0, 200));
}

#[test]
fn log_without_records_begins_after_its_recovered_tier() {
    let mut node = continued_after(0);
    recover(&mut node);
    node.settle();
    assert_eq!(starts(&node), (0, 200));
}

#[test]
fn copy_beside_a_tier_that_ends_within_a_gap_begins_with_that_gap() {
    let mut node = continued_after(12);
    recover(&mut node);
    node.settle();
    let rest = node.replica.committed_tier().unwrap().unwrap().rest;
    assert_eq!((rest.index, rest.offset), (LogIndex(14), TIER_END));
}

#[test]
fn loss_is_stored_before_corrupt_records_are_discarded() {
    let mut node = filled(Flush::Sync);
    extend(&mut node);
    node.settle();
    for part in [Part::Store, Part::Index] {
        let second = node.replica.log().segments().nth(1).unwrap();
        node.disk.set_file(second.base_index, part, None);
    }
    node.restart_damaged();
    node.settle();
    let lost = node.replica.damage().unwrap().lost;
    node.replica.discard_lost(&lost).unwrap();
    node.settle();
    assert!(node.replica.damage().is_some());
    assert!(is_read_from_tier(&node, lost[0].start.get()));
    while let Some(damage) = node.replica.damage() {
        node.replica.discard_lost(&damage.lost).unwrap();
        node.settle();
    }
    assert!(is_read_from_tier(&node, lost[0].start.get()));
}

/// Three replicas with the thirty batches. Returns their leader too.
fn replicated(flush: Flush, tier_use: TierUse) -> (Group, u64) {
    let tiered = |id| ReplicaConfig {
        flush,
        tier_use,
        // A follower can then get a gap in parts.
        joined_append_bytes: 0,
        ..config(id, &VOTERS)
    };
    let mut group = Group::new(VOTERS.map(|id| Node::new(tiered(id))));
    let leader = group.elect();
    for token in 0..30 {
        group.node(leader).propose(token, 10);
        group.settle();
    }
    extend(group.node(leader));
    group.settle();
    group.tick();
    (group, leader)
}

fn lose_log(node: &mut Node) {
    node.disk = MemEnv::new();
    node.config.possible_data_loss = true;
    node.restart_damaged();
    node.config.possible_data_loss = false;
}

fn ends(group: &mut Group) -> Vec<u64> {
    (0..100).for_each(|_| group.tick());
    let replicas = group.nodes.values().map(|node| &node.replica);
    Vec::from_iter(replicas.map(|replica| replica.high_watermark().get()))
}

#[test]
fn only_a_majority_that_has_lost_its_logs_makes_the_next_leader_skip_offsets() {
    // The replicas that lose their logs, counted from the leader.
    for (losers, end) in [
        (&[0][..], 300),
        (&[1], 300),
        (&[1, 2], 300),
        (&[0, 1], 1_000_300),
        (&[0, 1, 2], 1_000_000),
    ] {
        let (mut group, leader) = replicated(Flush::Sync, TierUse::OwnOffsets);
        for distance in losers {
            lose_log(group.node((leader - 1 + distance) % 3 + 1));
        }
        assert_eq!(ends(&mut group), [end; 3], "{losers:?}");
        let next = group.elect();
        group
            .node(next)
            .replica
            .transfer_leadership(ReplicaId(next % 3 + 1));
        assert_eq!(ends(&mut group), [end; 3], "{losers:?}");
    }
}

#[test]
fn copy_of_a_source_skips_no_offsets() {
    let (mut group, _) = replicated(Flush::Sync, TierUse::SourceOffsets);
    group.nodes.values_mut().for_each(lose_log);
    assert_eq!(ends(&mut group), [0; 3]);
}

#[test]
fn end_of_an_earlier_epoch_is_after_the_lost_offsets() {
    let (mut group, leader) = replicated(Flush::Sync, TierUse::OwnOffsets);
    let query = OffsetQuery::EndOfEpoch(group.node(leader).replica.leader_epoch());
    group.nodes.values_mut().for_each(lose_log);
    ends(&mut group);
    let leader = group.elect();
    let answer = group.node(leader).replica.offset_for(query).unwrap();
    assert!(matches!(answer, OffsetAnswer::Found(found) if found.offset == Offset(1_000_000)));
}

/// All replicas lose their logs. Their first leader reaches the others for these further ticks, but only with the entries up to
/// `last_received`. Returns the ends once it is back, and its successor has appended a record.
fn ends_after_a_brief_leader(last_received: u64, ticks: u32) -> Vec<u64> {
    let (mut group, _) = replicated(Flush::Sync, TierUse::OwnOffsets);
    group.nodes.values_mut().for_each(lose_log);
    let (mut first, mut ticks_led) = (None, 0);
    for _ in 0..200 {
        for node in group.nodes.values_mut() {
            node.replica.tick();
        }
        ticks_led += u32::from(first.is_some());
        group.settle_without(|from, to, message| match &message.body {
            _ if ticks_led > ticks => [from, to].map(Some).contains(&first),
            PeerBody::Append { entries, .. } => {
                first = Some(from);
                entries
                    .iter()
                    .any(|entry| entry.index.get() > last_received)
            }
            _ => false,
        });
    }
    ends(&mut group);
    let leader = group.elect();
    group.node(leader).propose(0, 1);
    ends(&mut group)
}

#[test]
fn next_leader_skips_the_offsets_if_it_has_only_a_part_of_the_gap() {
    // The no-op, the filler and the batch of the first leader.
    for last_received in 1..=3 {
        let ends = ends_after_a_brief_leader(last_received, 0);
        assert!(ends[0] > 1_000_000 && ends == [ends[0]; 3], "{ends:?}");
    }
}

#[test]
fn log_continues_before_a_gap_whose_batch_is_replaced() {
    // After a heartbeat, the next leader skips nothing.
    assert_eq!(ends_after_a_brief_leader(2, 4), [1; 3]);
}

#[test]
fn restart_between_the_doubt_and_the_election_skips_the_offsets_once() {
    let (mut group, _) = replicated(Flush::Sync, TierUse::OwnOffsets);
    group.nodes.values_mut().for_each(lose_log);
    while group.nodes.values().any(|node| node.replica.is_in_doubt()) {
        for node in group.nodes.values_mut() {
            node.replica.tick();
        }
        group.settle_without(|_, _, message| matches!(message.body, PeerBody::PreVote { .. }));
    }
    for _ in 0..2 {
        for node in group.nodes.values_mut() {
            node.restart(true);
        }
        assert_eq!(ends(&mut group), [1_000_000; 3]);
    }
}

#[test]
fn power_loss_without_syncs_skips_no_offsets() {
    let (mut group, _) = replicated(Flush::Os, TierUse::OwnOffsets);
    for node in group.nodes.values_mut() {
        node.config.possible_data_loss = true;
        node.restart(true);
    }
    assert_eq!(ends(&mut group), [300; 3]);
}

#[test]
fn replicas_that_have_lost_their_logs_get_their_tier_back_although_an_append_is_lost() {
    for dropped in 0..12 {
        let (mut group, _) = replicated(Flush::Sync, TierUse::OwnOffsets);
        group.nodes.values_mut().for_each(lose_log);
        let appends = std::cell::Cell::new(0);
        for _ in 0..100 {
            for node in group.nodes.values_mut() {
                node.replica.tick();
            }
            group.settle_without(|_, _, message| {
                matches!(message.body, PeerBody::Append { .. })
                    && appends.replace(appends.get() + 1) == dropped
            });
        }
        let leader = group.elect();
        recover(group.node(leader));
        assert_eq!(ends(&mut group), [1_000_000; 3]);
        for node in group.nodes.values_mut() {
            node.restart(true);
        }
        assert_eq!(ends(&mut group), [1_000_000; 3]);
        assert!(group.nodes.values().all(|node| starts(node) == (0, 200)));
    }
}

/// The leader and one follower lose their logs, after the third replica has got only this number of the thirty batches. That one leads
/// next. Returns its id, and the tier that the others had.
fn survivor_with(
    batches: u64,
    flush: Flush,
    tier_use: TierUse,
    lose: fn(&mut Node),
) -> (Group, u64, Arc<Tier>) {
    let tiered = |id| ReplicaConfig {
        flush,
        tier_use,
        ..config(id, &VOTERS)
    };
    let mut group = Group::new(VOTERS.map(|id| Node::new(tiered(id))));
    let leader = group.elect();
    let survivor = leader % 3 + 1;
    let first_revision = TierChange::Clear { revision: 0 };
    group
        .node(leader)
        .replica
        .change_tier(&first_revision, Token(900))
        .unwrap();
    for token in 0..30 {
        group.node(leader).propose(token, 10);
        group.settle_without(|from, to, _| {
            token >= batches && [from, to].contains(&ReplicaId(survivor))
        });
    }
    extend(group.node(leader));
    group.settle_without(|from, to, _| [from, to].contains(&ReplicaId(survivor)));
    let tier = Arc::clone(group.node(leader).replica.tier().unwrap());
    for id in VOTERS.into_iter().filter(|id| *id != survivor) {
        lose(group.node(id));
    }
    (group, survivor, tier)
}

/// The replica cannot distinguish this from a power loss.
fn lose_batches(node: &mut Node) {
    poll_ready(common::log(&node.disk).truncate_suffix(2)).unwrap();
    node.config.possible_data_loss = true;
    node.restart(true);
    node.config.possible_data_loss = false;
}

/// Proposes the recovery as often as the rounds of the backup would. Returns the end of the log.
fn recover_in(group: &mut Group, leader: u64, tier: &Arc<Tier>) -> u64 {
    let change = recovery_of(Arc::clone(tier));
    for _ in 0..2 {
        group
            .node(leader)
            .replica
            .change_tier(&change, Token(903))
            .unwrap();
        ends(group);
    }
    assert!(group.node(leader).replica.tier_revision() > tier.revision);
    ends(group)[0]
}

fn tier_end_and_drop(node: &Node) -> (u64, Option<PointRef>) {
    let end = node.replica.tier().map_or(0, |tier| tier.end.get());
    (end, node.replica.tier_dropped_from())
}

#[test]
fn intact_leader_skips_offsets_without_syncs_if_the_others_have_lost_files() {
    let (mut group, ..) = survivor_with(5, Flush::Os, TierUse::OwnOffsets, lose_log);
    assert_eq!(ends(&mut group), [1_000_050; 3]);
}

#[test]
fn recovery_skips_offsets_if_the_election_has_not() {
    let (mut group, leader, tier) = survivor_with(5, Flush::Os, TierUse::OwnOffsets, lose_batches);
    assert_eq!(ends(&mut group), [50; 3]);
    assert_eq!(recover_in(&mut group, leader, &tier), 5_000);
    assert_eq!(tier_end_and_drop(group.node(leader)), (200, None));
    assert!(is_read_from_tier(group.node(leader), 50));
}

#[test]
fn new_records_after_the_tier_drop_nothing() {
    let (mut group, leader, tier) = survivor_with(20, Flush::Os, TierUse::OwnOffsets, lose_batches);
    ends(&mut group);
    group.node(leader).propose(99, 1);
    assert_eq!(recover_in(&mut group, leader, &tier), 201);
    assert_eq!(tier_end_and_drop(group.node(leader)), (200, None));
}

#[test]
fn new_records_keep_their_offsets_and_the_drop_is_stored_until_it_is_accepted() {
    let (mut group, leader, tier) = survivor_with(5, Flush::Os, TierUse::OwnOffsets, lose_batches);
    ends(&mut group);
    group.node(leader).propose(99, 1);
    assert_eq!(recover_in(&mut group, leader, &tier), 5_000);
    assert!(!is_read_from_tier(group.node(leader), 50));
    for node in group.nodes.values_mut() {
        node.restart(true);
    }
    let leader = group.elect();
    let other = PointRef { number: 9, ..POINT };
    for (accepted, expected) in [(other, Some(POINT)), (POINT, None)] {
        let change = TierChange::AcceptDrop(accepted);
        group
            .node(leader)
            .replica
            .change_tier(&change, Token(904))
            .unwrap();
        ends(&mut group);
        for node in group.nodes.values() {
            assert_eq!(tier_end_and_drop(node), (50, expected));
        }
    }
}

#[test]
fn records_of_a_log_that_has_begun_again_are_new_although_their_term_is_old() {
    let mut node = filled(Flush::Sync);
    node.restart(true);
    node.settle();
    assert!(node.replica.leader_epoch() > tier_of_point().term);
    recover(&mut node);
    node.settle();
    assert_eq!(tier_end_and_drop(&node), (0, Some(POINT)));
}

#[test]
fn copy_of_a_source_continues_at_the_end_of_its_tier() {
    for (copied_again, end) in [(1, 200), (160, 210)] {
        let (mut group, leader, tier) =
            survivor_with(5, Flush::Sync, TierUse::SourceOffsets, lose_log);
        ends(&mut group);
        assert!(group.node(leader).replica.may_end_before_tier());
        group.node(leader).propose(99, copied_again);
        assert_eq!(recover_in(&mut group, leader, &tier), end);
        assert_eq!(tier_end_and_drop(group.node(leader)), (200, None));
        assert_eq!(group.node(leader).replica.loss_end(), TIER_END);
    }
}
