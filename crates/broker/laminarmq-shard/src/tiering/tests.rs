//! Evictions of the records that a tier has too.

use crate::backup::BackupInput;
use crate::space::Level;
use crate::test_cluster::{LONG, TestCluster};
use crate::tests::{ONE, QUORUM, read};
use crate::*;
use laminarmq_replica::{
    BatchSummary, Offset, PageRef, Tier, TierChange, TierExtension, TierOwner, TierSource,
};
use laminarmq_types::backup::ShardRequest;
use laminarmq_types::ids::NodeId;
use laminarmq_types::tiering::{
    CheckedTiers, Eviction, LocalRetention, SecuredTier, StoreState, TierCheck,
};
use std::time::Duration;

const END: Offset = Offset(100);

fn ask_leader(cluster: &mut TestCluster, request: ShardRequest) {
    let input = BackupInput::Ask(Arc::new(request), Box::new(drop));
    cluster.input(1, Input::Backup(input));
}

/// A restore point has all records in the tier.
fn tiered_cluster() -> TestCluster {
    let mut cluster = TestCluster::new();
    for number in 0..100 {
        cluster.append(1, number, QUORUM, 0);
    }
    let summary = BatchSummary {
        offsets: Offset(0)..END,
        bytes: 100,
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
            end: END,
            clip: None,
        },
        secured_end: Offset(0),
    });
    ask_leader(&mut cluster, ShardRequest::ChangeTiers(vec![(ONE, change)]));
    let secured = SecuredTier::of(cluster.replica(1).tier().unwrap());
    ask_leader(
        &mut cluster,
        ShardRequest::SecureTiers([(ONE, secured)].into()),
    );
    ask_leader(
        &mut cluster,
        ShardRequest::LimitEvictions(TierCheck::passed()),
    );
    cluster
}

/// Lets all local records exceed their age, and returns the first one that is left.
fn local_start_after_retention(cluster: &mut TestCluster) -> Offset {
    let local = LocalRetention {
        is_tiered: true,
        age_ms: Some(1),
        bytes: None,
    };
    for hours in 0..2 {
        let input = Input::Retain {
            group: ONE,
            retention: Retention {
                local,
                ..Retention::default()
            },
            queue: None,
            now_ms: 1 << 50,
            latest_ms: 1 << 50,
            steady: Duration::from_hours(hours),
            reply: 0,
        };
        cluster.input(1, input);
    }
    cluster.replica(1).local_start_offset()
}

fn node(number: i32) -> NodeId {
    NodeId::new(number).unwrap()
}

#[test]
fn local_retention_leaves_evictions_to_a_full_replica() {
    let mut cluster = tiered_cluster();
    cluster.space(1).set_full_nodes([node(2)].into());
    assert_eq!(local_start_after_retention(&mut cluster), Offset(0));
    // No other node can take the leadership.
    cluster.space(1).set_full_nodes([node(2), node(3)].into());
    cluster.space(1).set_level(Level::Stopped);
    assert_eq!(local_start_after_retention(&mut cluster), Offset(0));
    let request = ShardRequest::Evict(node(1), Eviction::All, [ONE].into());
    ask_leader(&mut cluster, request);
    assert_eq!(cluster.replica(1).local_start_offset(), END);
}

#[test]
fn records_that_the_store_may_have_lost_are_not_evicted() {
    let mut cluster = tiered_cluster();
    let lost = CheckedTiers {
        lost_ends: [(ONE, Offset(1))].into(),
        ..CheckedTiers::default()
    };
    let unchecked = CheckedTiers {
        unchecked: [ONE].into(),
        ..CheckedTiers::default()
    };
    let mut local_start_after = |check| {
        ask_leader(&mut cluster, ShardRequest::LimitEvictions(check));
        let request = ShardRequest::Evict(node(1), Eviction::All, [ONE].into());
        ask_leader(&mut cluster, request);
        local_start_after_retention(&mut cluster)
    };
    assert_eq!(local_start_after(TierCheck::Pending), Offset(0));
    assert_eq!(local_start_after(TierCheck::Needed), Offset(0));
    assert_eq!(local_start_after(TierCheck::Done(lost)), Offset(0));
    assert_eq!(local_start_after(TierCheck::Done(unchecked)), Offset(0));
    assert_eq!(local_start_after(TierCheck::passed()), END);
}

#[test]
fn idle_partition_publishes_evictable_bytes_after_a_check() {
    let mut cluster = tiered_cluster();
    let mut evictable_after = |check| {
        cluster.ticks(LONG);
        ask_leader(&mut cluster, ShardRequest::LimitEvictions(check));
        cluster.status(1).evictable_bytes
    };
    assert_eq!(evictable_after(TierCheck::Needed), 0);
    assert!(evictable_after(TierCheck::passed()) > 0);
}

#[test]
fn log_that_has_lost_its_tier_serves_only_later_offsets() {
    let mut cluster = tiered_cluster();
    let present = cluster.replica(1).tier().unwrap();
    let later = SecuredTier::of(&Tier {
        revision: present.revision + 1,
        end: Offset(50),
        ..Tier::default()
    });
    ask_leader(
        &mut cluster,
        ShardRequest::SecureTiers([(ONE, later)].into()),
    );
    cluster.input(1, read(ONE, 49, None, 1));
    cluster.input(1, read(ONE, 50, None, 2));
    assert!(matches!(
        cluster.answers[..],
        [(1, Err(ShardError::NotAvailable)), (2, Ok(1..))]
    ));
    // A new history has no tier to give back.
    ask_leader(&mut cluster, ShardRequest::SecureTiers([].into()));
    cluster.input(1, read(ONE, 49, None, 3));
    assert!(matches!(cluster.answers[2..], [(3, Ok(1..))]));
}

#[test]
fn full_node_gets_back_the_last_segment_of_an_evicted_log() {
    let mut cluster = tiered_cluster();
    let evict = |cluster: &mut TestCluster| {
        let request = ShardRequest::Evict(node(2), Eviction::All, [ONE].into());
        ask_leader(cluster, request);
        let log = cluster.replica(2).log();
        Vec::from_iter(log.segments().map(|segment| segment.base_index))
    };
    let first = evict(&mut cluster);
    assert_eq!(evict(&mut cluster), first, "the disk is not full yet");
    cluster.space(1).set_full_nodes([node(2)].into());
    let [_, rolled] = evict(&mut cluster)[..] else {
        panic!("the segment was not rolled");
    };
    assert_eq!(evict(&mut cluster), [rolled]);
    let end = cluster.replica(1).log().end_index();
    assert_eq!(evict(&mut cluster), [rolled]);
    assert_eq!(cluster.replica(1).log().end_index(), end);
    assert_eq!(cluster.replica(2).start_offset(), Offset(0));
}

#[test]
fn local_retention_ignores_a_full_node_without_a_replica() {
    let mut cluster = tiered_cluster();
    cluster.space(1).set_full_nodes([node(4)].into());
    assert_eq!(local_start_after_retention(&mut cluster), END);
}

#[test]
fn failing_store_allows_only_needed_evictions_and_a_cut_off_leader_hands_over() {
    let local_start_after = |is_failing, eviction| {
        let mut cluster = tiered_cluster();
        let store = StoreState {
            is_failing,
            ..StoreState::default()
        };
        ask_leader(&mut cluster, ShardRequest::SetStore(store));
        cluster.space(1).set_full_nodes([node(2)].into());
        // The first request seals the only segment.
        for _ in 0..2 {
            let request = ShardRequest::Evict(node(2), eviction, [ONE].into());
            ask_leader(&mut cluster, request);
        }
        cluster.replica(1).local_start_offset()
    };
    assert_eq!(local_start_after(false, Eviction::Oldest), END);
    assert_eq!(local_start_after(true, Eviction::Oldest), Offset(0));
    assert_eq!(local_start_after(true, Eviction::Bytes(1)), END);

    let mut cluster = tiered_cluster();
    let store = StoreState {
        is_failing: false,
        cut_off: [node(1), node(2)].into(),
    };
    ask_leader(&mut cluster, ShardRequest::SetStore(store));
    assert_eq!(cluster.leader(), Some(3));
}
