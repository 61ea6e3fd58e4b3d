//! The two starts of a log with a tier: evictions, trims and crashes.

use crate::common::{Group, Node, config};
use laminarmq::{Part, poll_ready};
use laminarmq_replica::{
    AbortedTransaction, BatchSummary, FetchError, Flush, LogIndex, Offset, PageRef, PointRef,
    ReplicaConfig, SEGMENT_BYTES_MIN, Tier, TierBlock, TierChange, TierExtension, TierOwner,
    TierRecovery, TierSource, TierUse, Token, TrimProposed, TrimTo,
};
use std::sync::Arc;

pub(crate) const TIER_END: Offset = Offset(200);

/// Thirty batches of ten records each.
pub(crate) fn filled(flush: Flush) -> Node {
    let mut node = Node::new(ReplicaConfig {
        segment_bytes: SEGMENT_BYTES_MIN,
        flush,
        tier_use: TierUse::OwnOffsets,
        ..config(1, &[1])
    });
    node.settle();
    for token in 0..30 {
        node.propose(token, 10);
        node.settle();
    }
    node
}

pub(crate) fn extend(node: &mut Node) {
    assert!(try_extend(node));
}

fn try_extend(node: &mut Node) -> bool {
    let summary = BatchSummary {
        offsets: Offset(0)..TIER_END,
        bytes: 1000,
        max_timestamp: 1,
        dated_ms: 1,
    };
    let owner = TierOwner {
        history: 1,
        topic: [1; 16],
        partition: 0,
        generation: 0,
    };
    let change = TierChange::Extend(TierExtension {
        from: Offset(0),
        pages: vec![PageRef {
            level: 1,
            point: 1,
            random: 1,
            summary,
            written_end: None,
        }],
        source: TierSource {
            owner,
            key_id: None,
            end: TIER_END,
            clip: None,
        },
        secured_end: Offset(0),
    });
    node.replica.change_tier(&change, Token(900)).unwrap()
}

pub(crate) fn evict(node: &mut Node, secured_end: Offset) -> TrimProposed {
    node.replica
        .propose_eviction(LogIndex(u64::MAX), secured_end, Token(901))
        .unwrap()
}

pub(crate) fn evicted(flush: Flush) -> Node {
    let mut node = filled(flush);
    extend(&mut node);
    node.settle();
    assert_eq!(evict(&mut node, TIER_END), TrimProposed::Queued);
    node.settle();
    node
}

pub(crate) fn starts(node: &Node) -> (u64, u64) {
    (
        node.replica.start_offset().get(),
        node.replica.local_start_offset().get(),
    )
}

#[test]
fn eviction_ends_at_the_committed_and_secured_tier() {
    let mut node = filled(Flush::Sync);
    extend(&mut node);
    assert_eq!(evict(&mut node, TIER_END), TrimProposed::Already);
    node.settle();
    assert_eq!(evict(&mut node, Offset(0)), TrimProposed::Already);
    for (secured_end, local_start) in [(100, 100), (300, 200)] {
        assert_eq!(evict(&mut node, Offset(secured_end)), TrimProposed::Queued);
        node.settle();
        assert_eq!(starts(&node), (0, local_start));
    }
    assert_eq!(evict(&mut node, TIER_END), TrimProposed::Already);
}

#[test]
fn tier_survives_a_power_loss_after_an_eviction() {
    for flush in [Flush::Sync, Flush::Os] {
        let mut node = evicted(flush);
        node.restart(true);
        node.settle();
        assert_eq!(starts(&node), (0, 200), "{flush:?}");
    }
}

#[test]
fn trim_moves_each_start_that_it_passes() {
    let mut node = evicted(Flush::Sync);
    for (offset, expected) in [(55, (55, 200)), (20, (55, 200)), (255, (255, 255))] {
        node.replica
            .propose_trim(TrimTo::Offset(Offset(offset)), Token(902))
            .unwrap();
        node.settle();
        assert_eq!(starts(&node), expected);
        let before = node.replica.fetch(node.query(expected.0 - 1, 1));
        assert!(matches!(before, Err(FetchError::OutOfRange { .. })));
    }
    assert!(node.replica.tier().is_none());
}

#[test]
fn first_page_does_not_undo_a_trim_in_progress() {
    let mut node = filled(Flush::Sync);
    node.replica
        .propose_trim(TrimTo::Offset(Offset(55)), Token(902))
        .unwrap();
    assert!(!try_extend(&mut node));
    node.settle();
    extend(&mut node);
    node.settle();
    assert_eq!(starts(&node), (55, 55));
}

#[test]
fn filled_plan_has_the_batches_of_the_local_one() {
    let local = filled(Flush::Sync);
    let batches = |offset, max_bytes| {
        let plan = local.replica.fetch(local.query(offset, max_bytes)).unwrap();
        let whole = plan.read_whole().unwrap();
        Vec::from_iter(whole.into_iter().map(|batch| batch.joined()))
    };
    let blocks = Vec::from_iter((0..20).map(|number| TierBlock {
        offsets: Offset(10 * number)..Offset(10 * number + 10),
        batches: batches(10 * number, 1),
        aborted: Vec::new(),
    }));
    let node = evicted(Flush::Sync);
    let mut plan = node.replica.fetch(node.query(35, 1)).unwrap();
    assert_eq!(plan.fill_from_tier(&blocks[3..]), Offset(40));
    assert_eq!(plan.read().unwrap(), batches(35, 1));
    let mut plan = node.replica.fetch(node.query(185, u64::MAX)).unwrap();
    assert_eq!(plan.fill_from_tier(&blocks[18..]), TIER_END);
    assert!(
        node.replica
            .fetch(node.query(200, 1))
            .unwrap()
            .tier_read()
            .is_none()
    );
}

#[test]
fn plan_ends_between_blocks_that_disagree_about_an_abort() {
    let (local, node) = (filled(Flush::Sync), evicted(Flush::Sync));
    let block = |first: u64, marker: Option<u64>| {
        let plan = local.replica.fetch(local.query(first, 1)).unwrap();
        let abort = |marker| AbortedTransaction {
            producer_id: 1,
            first_offset: Offset(5),
            marker_offset: Offset(marker),
        };
        TierBlock {
            offsets: Offset(first)..Offset(first + 10),
            batches: vec![plan.read_whole().unwrap().remove(0).joined()],
            aborted: Vec::from_iter(marker.map(abort)),
        }
    };
    for (markers, end) in [
        ([Some(15), Some(15)], 20),
        ([Some(9), None], 20),
        ([Some(9), Some(900)], 10),
        ([None, Some(900)], 10),
        ([Some(900), Some(15)], 10),
    ] {
        let mut plan = node.replica.fetch(node.query(0, u64::MAX)).unwrap();
        let blocks = [block(0, markers[0]), block(10, markers[1])];
        assert_eq!(plan.fill_from_tier(&blocks), Offset(end), "{markers:?}");
    }
}

pub(crate) const POINT: PointRef = PointRef {
    history: 3,
    number: 4,
};

pub(crate) fn recovery_of(tier: Arc<Tier>) -> TierChange {
    TierChange::Recover(TierRecovery {
        tier,
        point: POINT,
        next_offset: Offset(5_000),
    })
}

#[test]
fn log_that_has_lost_its_tier_takes_it_from_a_point() {
    let known = Arc::clone(evicted(Flush::Sync).replica.tier().unwrap());
    for (local_start, expected) in [(150, (0, 150)), (250, (250, 250))] {
        let mut node = filled(Flush::Sync);
        node.replica
            .propose_trim(TrimTo::Offset(Offset(local_start)), Token(902))
            .unwrap();
        node.settle();
        let change = recovery_of(Arc::clone(&known));
        assert!(node.replica.change_tier(&change, Token(903)).unwrap());
        node.settle();
        assert_eq!(starts(&node), expected);
        // The later local records may be new ones with the offsets of those in the tier.
        assert!(
            node.replica
                .tier()
                .is_none_or(|tier| tier.end == Offset(local_start))
        );
        assert!(!node.replica.change_tier(&change, Token(904)).unwrap());
    }
}

#[test]
fn log_that_has_lost_its_end_gets_back_the_evicted_part_of_its_tier() {
    let mut node = filled(Flush::Sync);
    extend(&mut node);
    node.settle();
    evict(&mut node, Offset(100));
    node.settle();
    let mut known = Tier::clone(node.replica.tier().unwrap());
    known.revision += 1;
    known.end = Offset(400);
    known.pages[0].summary.offsets.end = known.end;
    known.sources[0].end = known.end;
    let change = recovery_of(Arc::new(known));
    assert!(node.replica.change_tier(&change, Token(903)).unwrap());
    node.settle();
    assert_eq!(starts(&node), (0, 100));
    let tier = node.replica.tier().unwrap();
    assert_eq!((tier.end, tier.generation), (Offset(100), 1));
}

#[test]
fn copy_beside_the_tier_needs_lost_entries_that_may_follow_it() {
    let mut node = filled(Flush::Sync);
    extend(&mut node);
    node.settle();
    let rest = |node: &Node| node.replica.committed_tier().unwrap().unwrap().rest;
    let whole = rest(&node);
    let log = node.replica.log();
    let segment = log
        .segments()
        .find(|segment| whole.index.get() < segment.end_index)
        .unwrap();
    assert!(!segment.is_write);
    assert!(poll_ready(log.entry(segment.base_index)).unwrap().key < TIER_END.get());
    for part in [Part::Store, Part::Index] {
        node.disk.set_file(segment.base_index, part, None);
    }
    node.restart_damaged();
    node.settle();
    assert_eq!(rest(&node).index, LogIndex(segment.base_index));
    assert_eq!(rest(&node).prev_term, whole.prev_term);
}

#[test]
fn followers_get_the_tier_with_the_log() {
    let mut group = Group::of(&[1, 2, 3]);
    let leader = group.elect();
    for token in 0..30 {
        group.node(leader).propose(token, 10);
        group.settle();
    }
    extend(group.node(leader));
    group.settle();
    assert_eq!(evict(group.node(leader), TIER_END), TrimProposed::Queued);
    group.settle();
    group.tick();
    for id in 1..=3 {
        assert_eq!(starts(group.node(id)), (0, 200), "replica {id}");
    }
}
