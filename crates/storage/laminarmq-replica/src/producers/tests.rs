use super::*;
use crate::derived_state::DerivedState;

fn stamp(id: i64, epoch: i16, base_sequence: i32) -> ProducerStamp {
    ProducerStamp {
        id,
        epoch,
        base_sequence,
    }
}

fn batch(index: u64, base_sequence: i32, records: u32) -> KnownBatch {
    KnownBatch {
        index: LogIndex(index),
        base_offset: Offset(index * 100),
        base_sequence,
        last_delta: records - 1,
        timestamp: 5,
    }
}

/// Producer 7, epoch 1, with batches of ten records at the indices from 1 on.
fn of_batches(count: u64) -> Producers {
    let mut producers = Producers::default();
    for number in 0..count {
        let sequence = i32::try_from(number * 10).unwrap();
        producers.append(7, 1, batch(number + 1, sequence, 10));
    }
    producers
}

#[test]
fn the_next_batch_is_let_through_and_a_gap_is_not() {
    let producers = of_batches(3);
    assert_eq!(producers.check(stamp(7, 1, 30), 0), Ok(Verdict::Next));
    for given in [31, 29, 40, 0] {
        let gap = SequenceError::Gap {
            expected: 30,
            given,
        };
        // A batch with one record does not match any known batch, since those have ten.
        assert_eq!(producers.check(stamp(7, 1, given), 0), Err(gap));
    }
}

#[test]
fn the_last_five_batches_are_known_again() {
    let producers = of_batches(8);
    for number in 3..8 {
        let sequence = number * 10;
        let index = u64::try_from(number).unwrap() + 1;
        let known = batch(index, sequence, 10);
        let verdict = producers.check(stamp(7, 1, sequence), 9);
        assert_eq!(verdict, Ok(Verdict::Duplicate(known)));
    }
    // Older batches are no longer known, and a batch with another length is not a duplicate.
    for (sequence, last_delta) in [(20, 9), (70, 8)] {
        let verdict = producers.check(stamp(7, 1, sequence), last_delta);
        assert!(
            matches!(verdict, Err(SequenceError::Gap { .. })),
            "{verdict:?}"
        );
    }
}

#[test]
fn growth_of_a_checkpoint_is_known_before_the_batch() {
    for count in 0..8 {
        let before = of_batches(count).table;
        let after = of_batches(count + 1).table;
        let growth = after.encode().len() - before.encode().len();
        assert_eq!(before.growth_bytes(7), growth as u64, "{count}");
    }
}

#[test]
fn an_unknown_producer_may_begin_anywhere() {
    assert_eq!(of_batches(1).check(stamp(8, 0, 44), 0), Ok(Verdict::Next));
}

#[test]
fn an_old_epoch_is_refused_and_a_new_one_begins_at_zero() {
    let mut producers = of_batches(2);
    let old = SequenceError::OldEpoch {
        current: 1,
        given: 0,
    };
    assert_eq!(producers.check(stamp(7, 0, 20), 0), Err(old));
    let gap = SequenceError::Gap {
        expected: 0,
        given: 20,
    };
    assert_eq!(producers.check(stamp(7, 2, 20), 0), Err(gap));
    assert_eq!(producers.check(stamp(7, 2, 0), 0), Ok(Verdict::Next));
    producers.append(7, 2, batch(3, 0, 10));
    // Batches of the old epoch are not duplicates of those of the new one.
    let gap = SequenceError::Gap {
        expected: 10,
        given: 20,
    };
    assert_eq!(producers.check(stamp(7, 2, 20), 9), Err(gap));
}

#[test]
fn sequence_numbers_wrap_to_zero() {
    let mut producers = Producers::default();
    producers.append(7, 0, batch(1, i32::MAX - 1, 2));
    assert_eq!(producers.check(stamp(7, 0, 0), 0), Ok(Verdict::Next));
    producers.append(7, 0, batch(2, 0, 3));
    assert_eq!(producers.check(stamp(7, 0, 3), 0), Ok(Verdict::Next));
    let mut producers = Producers::default();
    producers.append(7, 0, batch(1, i32::MAX - 1, 10));
    assert_eq!(producers.check(stamp(7, 0, 8), 0), Ok(Verdict::Next));
}

#[test]
fn proposals_count_until_the_turn_ends() {
    let mut producers = of_batches(1);
    producers.propose(stamp(7, 1, 10), 9);
    assert_eq!(producers.check(stamp(7, 1, 20), 0), Ok(Verdict::Next));
    // A duplicate, an older batch, or a gap: this can be decided only after the `Ready`.
    for sequence in [10, 0, 30] {
        let verdict = producers.check(stamp(7, 1, sequence), 9);
        assert_eq!(verdict, Ok(Verdict::Unsettled));
    }
    assert_eq!(producers.check(stamp(7, 2, 0), 9), Ok(Verdict::Next));
    // The batch did not reach the log, so it is the next one again.
    producers.end_ready();
    assert_eq!(producers.check(stamp(7, 1, 10), 9), Ok(Verdict::Next));
}

#[test]
fn the_producer_that_was_silent_longest_is_forgotten_first() {
    let mut producers = Producers::default();
    let most = u64::try_from(PRODUCERS_MAX).unwrap();
    for index in 1..=most {
        producers.append(index.cast_signed(), 0, batch(index, 0, 1));
    }
    // The first producer sends another batch, so the second one is the oldest.
    producers.append(1, 0, batch(most + 1, 1, 1));
    producers.append(0, 0, batch(most + 2, 0, 1));
    let gap = |id| producers.check(stamp(id, 0, 9), 0).is_err();
    assert!(gap(1) && gap(0) && gap(3));
    assert!(!gap(2), "forgotten");
    assert_eq!(producers.table.known.len(), PRODUCERS_MAX);
    assert_eq!(producers.table.by_age.len(), PRODUCERS_MAX);
    let bytes = producers.table.encode();
    assert!(bytes.len() as u64 <= PRODUCERS_BYTES_MAX);
    let encoded_bytes = (bytes.len() - checkpoint::HEADER_BYTES) as u64;
    assert_eq!(producers.table.encoded_bytes(), encoded_bytes);
}

#[test]
fn a_cut_forgets_the_batches_behind_it() {
    let mut producers = of_batches(7);
    producers.append(8, 0, batch(8, 0, 1));
    assert!(producers.truncate(LogIndex(6)));
    assert_eq!(producers.check(stamp(7, 1, 50), 9), Ok(Verdict::Next));
    assert!(matches!(
        producers.check(stamp(7, 1, 40), 9),
        Ok(Verdict::Duplicate(_))
    ));
    assert_eq!(producers.check(stamp(8, 0, 5), 0), Ok(Verdict::Next));
    assert_eq!(producers.table.by_age.len(), 1);
}

#[test]
fn truncation_restores_evicted_producers() {
    let mut producers = Producers::default();
    let most = u64::try_from(PRODUCERS_MAX).unwrap();
    for index in 1..=most {
        producers.append(index.cast_signed(), 0, batch(index, 0, 1));
    }
    let before = producers.table.clone();
    producers.append(0, 0, batch(most + 1, 0, 1));
    producers.append(-1, 0, batch(most + 2, 0, 1));
    assert!(!producers.table.known.contains_key(&1));
    assert!(producers.truncate(LogIndex(most + 1)));
    assert_eq!(producers.table, before);
}

#[test]
fn settled_entries_cannot_be_truncated() {
    let mut producers = of_batches(7);
    producers.settle(LogIndex(4));
    assert!(producers.truncate(LogIndex(5)));
    let left = producers.table.clone();
    assert!(!producers.truncate(LogIndex(4)));
    assert_eq!(producers.table, left);
}

/// An operation on a log, and thus on the producer state.
#[derive(Clone, Copy, Debug)]
enum Step {
    /// A batch of this producer, possibly with the next epoch.
    Batch { id: i64, next_epoch: bool },
    /// A checkpoint that contains only this producer.
    Checkpoint { id: i64 },
    /// Truncates this many entries, at most the unsettled ones.
    Cut(usize),
    /// Settles all entries but this many.
    Settle(usize),
}

fn steps() -> impl proptest::strategy::Strategy<Value = Vec<Step>> {
    use proptest::prelude::*;
    let step = prop_oneof![
        20 => (0..4_i64, prop::bool::weighted(0.1))
            .prop_map(|(id, next_epoch)| Step::Batch { id, next_epoch }),
        1 => (0..4_i64).prop_map(|id| Step::Checkpoint { id }),
        2 => (0..12_usize).prop_map(Step::Cut),
        2 => (0..12_usize).prop_map(Step::Settle),
    ];
    prop::collection::vec(step, 0..120)
}

/// Builds the state after these entries from scratch. The index of an entry is its position in the
/// list plus one.
fn rebuilt(log: &[Step]) -> Producers {
    let mut producers = Producers::default();
    for (index, step) in (1..).zip(log) {
        let epoch = |id| producers.table.known.get(&id).map_or(0, |it| it.epoch);
        match *step {
            Step::Batch { id, next_epoch } => {
                let epoch = epoch(id) + i16::from(next_epoch);
                producers.append(id, epoch, batch(index, 0, 1));
            }
            Step::Checkpoint { id } => {
                let mut table = producers.table.clone();
                for other in producers.table.known.keys().filter(|other| **other != id) {
                    table.remove(*other);
                }
                producers.load_checkpoint(LogIndex(index), table);
            }
            Step::Cut(_) | Step::Settle(_) => unreachable!("not in a log"),
        }
    }
    producers
}

proptest::proptest! {
    #[test]
    fn the_table_is_that_of_the_log_whatever_was_cut(steps in steps()) {
        let mut log = Vec::new();
        let mut settled = 0;
        let mut producers = Producers::default();
        for step in steps {
            match step {
                Step::Batch { .. } | Step::Checkpoint { .. } => {
                    log.push(step);
                    let index = LogIndex(log.len() as u64);
                    let now = rebuilt(&log);
                    match step {
                        Step::Batch { id, .. } => {
                            let epoch = now.table.known[&id].epoch;
                            producers.append(id, epoch, batch(index.get(), 0, 1));
                        }
                        _ => producers.load_checkpoint(index, now.table),
                    }
                }
                Step::Cut(count) => {
                    let kept = log.len().saturating_sub(count).max(settled);
                    log.truncate(kept);
                    proptest::prop_assert!(producers.truncate(LogIndex(kept as u64 + 1)));
                }
                Step::Settle(but) => {
                    settled = log.len().saturating_sub(but).max(settled);
                    producers.settle(LogIndex(settled as u64));
                }
            }
            proptest::prop_assert_eq!(&producers.table, &rebuilt(&log).table);
            // At most one change per entry that can be truncated.
            proptest::prop_assert!(producers.undo.len() <= log.len() - settled);
        }
    }
}

#[test]
fn a_checkpoint_comes_back_as_it_was() {
    let mut producers = of_batches(7);
    for id in [3, 1, 2] {
        producers.append(id, 0, batch(20 + id.unsigned_abs(), 0, 1));
    }
    let bytes = producers.table.encode();
    let back = Table::decode(&bytes, LogIndex(24)).unwrap();
    assert_eq!(back, producers.table);
    assert_eq!(back.encode(), bytes);
    assert_eq!(
        back.encoded_bytes(),
        (bytes.len() - checkpoint::HEADER_BYTES) as u64
    );
    // All batches in a checkpoint must be before it.
    assert!(Table::decode(&bytes, LogIndex(23)).is_err());
    let nobody = Table::decode(&Table::default().encode(), LogIndex(1)).unwrap();
    assert!(nobody.known.is_empty());
}

#[test]
fn truncated_or_changed_checkpoints_are_rejected_or_consistent() {
    let mut producers = of_batches(2);
    producers.append(8, 0, batch(8, 0, 1));
    let bytes = producers.table.encode();
    for length in 0..bytes.len() {
        assert!(
            Table::decode(&bytes[..length], LogIndex(9)).is_err(),
            "{length}"
        );
    }
    let mut longer = bytes.clone();
    longer.push(0);
    assert!(Table::decode(&longer, LogIndex(9)).is_err());
    for at in 0..bytes.len() {
        for bit in 0..8 {
            let mut changed = bytes.clone();
            changed[at] ^= 1 << bit;
            if let Ok(changed) = Table::decode(&changed, LogIndex(9)) {
                assert_eq!(changed.known.len(), changed.by_age.len());
            }
        }
    }
}
