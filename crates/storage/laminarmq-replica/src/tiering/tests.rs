use std::sync::Arc;

use super::*;
use crate::LogIndex;
use crate::derived_state::DerivedState;
use crate::wire::Cursor;

pub(super) fn page(offsets: Range<u64>) -> PageRef {
    PageRef {
        level: 1,
        point: 3,
        random: offsets.start,
        summary: BatchSummary {
            offsets: Offset(offsets.start)..Offset(offsets.end),
            bytes: 100,
            max_timestamp: -1,
            dated_ms: 5,
        },
        written_end: None,
    }
}

pub(super) fn extension(tier: &Tier, history: u64, offsets: Range<u64>) -> TierExtension {
    TierExtension {
        from: Offset(offsets.start),
        source: TierSource {
            owner: TierOwner {
                history,
                topic: [7; 16],
                partition: 2,
                generation: tier.generation,
            },
            key_id: (history > 1).then_some([9; 8]),
            end: Offset(offsets.end),
            clip: None,
        },
        pages: [&tier.pages[..], &[page(offsets)]].concat(),
        secured_end: Offset(u64::MAX),
    }
}

/// Offsets 0 to 30, of which another history has the last ten.
fn example() -> Tier {
    let mut tier = Tier::default();
    for (history, offsets) in [(1, 0..10), (1, 10..20), (2, 20..30)] {
        let extension = extension(&tier, history, offsets);
        tier = tier.extended(&extension, Offset(0)).unwrap();
    }
    tier
}

/// As [`example`] with one page above all others, which a repair has clipped at the offset 15.
fn clipped_example() -> Tier {
    let parent = PageRef {
        level: 2,
        ..page(0..30)
    };
    let clipped = parent.clipped(Offset(15), 0);
    let tier = Tier {
        pages: vec![parent],
        ..example()
    };
    tier.truncated(&[clipped], Offset(15)).unwrap()
}

#[test]
fn tier_is_decoded_only_if_complete() {
    let first_block = Some(FirstBlock {
        bytes_before: 1,
        bytes: 2,
        dated_ms: 3,
    });
    let measured = Tier {
        first_block,
        loss_end: Offset(40),
        term: Term(5),
        dropped_from: Some(PointRef {
            history: 6,
            number: 7,
        }),
        ..example()
    };
    for tier in [measured, example().cleared(), clipped_example()] {
        let mut bytes = Vec::new();
        tier.encode(&mut bytes);
        assert_eq!(Tier::decode(&mut Cursor::new(&bytes)), Some(tier));
        for length in 0..bytes.len() {
            assert_eq!(Tier::decode(&mut Cursor::new(&bytes[..length])), None);
        }
    }
}

#[test]
fn new_pages_are_not_secured() {
    assert_eq!(example().secured_end, Offset(20));
}

#[test]
fn trim_drops_whole_pages_and_sources() {
    let tier = example().trimmed(Offset(20));
    assert_eq!((tier.pages.len(), tier.sources.len()), (1, 1));
    assert!(tier.is_valid());
    let empty = tier.trimmed(Offset(30));
    assert!(empty.is_empty() && empty.generation == tier.generation + 1);
}

#[test]
fn extension_survives_a_trim_and_nothing_else() {
    let tier = example();
    let next = extension(&tier, 2, 30..40);
    let extended = tier.trimmed(Offset(15)).extended(&next, Offset(0)).unwrap();
    assert_eq!(extended.start..extended.end, Offset(15)..Offset(40));
    assert_eq!(extended.pages.len(), 3);
    assert_eq!(extended.extended(&next, Offset(0)), None);
    assert_eq!(tier.cleared().extended(&next, Offset(0)), None);
}

#[test]
fn truncation_drops_only_records_that_are_still_local() {
    let tier = example();
    let truncated = tier.truncated(&tier.pages[..1], Offset(10)).unwrap();
    assert_eq!((truncated.end, truncated.sources.len()), (Offset(10), 1));
    assert_eq!(tier.truncated(&tier.pages[..1], Offset(11)), None);
    assert!(tier.truncated(&[], Offset(0)).unwrap().is_empty());
    assert_eq!(tier.truncated(&[], Offset(1)), None);
}

#[test]
fn only_a_committed_checkpoint_changes_the_committed_tier() {
    let mut tiers = Tiers::default();
    tiers.load_checkpoint(LogIndex(5), Some(Arc::new(example())));
    tiers.load_checkpoint(LogIndex(8), Some(Arc::new(example().cleared())));
    tiers.settle(LogIndex(7));
    assert!(tiers.latest().unwrap().is_empty());
    assert!(tiers.undo(LogIndex(8)));
    tiers.settle(LogIndex(9));
    assert_eq!(**tiers.committed().unwrap(), example());
    assert!(!tiers.undo(LogIndex(5)));
}
