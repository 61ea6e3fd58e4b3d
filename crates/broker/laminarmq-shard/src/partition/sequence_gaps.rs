//! Tracks rejected batches of idempotent producers, so that no later batch is appended before the retry.
//!
//! An idempotent producer sends several batches without waiting for responses. If the first of them is
//! rejected with a retriable error (this replica is not the leader *yet*), the next one may arrive when it
//! is: a sequence gap. The same happens if another leader rejected the first batch, and the client sends
//! the later ones to the new leader before it has put the rejected one back into its queue, as librdkafka
//! may. A client that receives a sequence gap error assumes that records were lost. librdkafka then
//! continues with the next producer epoch and resends every unacknowledged batch in it. Batches that were
//! stored would be stored twice. If the leader has no state for the producer, it would even accept the
//! later batch, and reject the first one permanently.
//!
//! Therefore batches that follow a rejected one get the same retriable error until the rejected batch is
//! retried. The same applies to any sequence gap until the leader has a batch of that producer from its own
//! term. A producer has at most [`IN_FLIGHT_MAX`] batches in flight, so after that many rejections the gap
//! is real and is reported. A producer without state, such as an evicted one, then continues with the oldest of
//! the rejected batches.

use laminarmq_kafka::batch::ProducerStamp;
use std::collections::HashMap;

/// Maximum number of batches that an idempotent producer has in flight.
const IN_FLIGHT_MAX: u8 = 5;
/// Maximum number of tracked producers. One more, and all others are forgotten: most of them continued on
/// another leader long ago. Batches that follow a forgotten one are rejected as a sequence gap.
const PRODUCERS_MAX: usize = 1000;

/// See the module documentation.
#[derive(Debug, Default)]
pub(super) struct SequenceGaps {
    missing: HashMap<i64, MissingBatch>,
    /// Producers were forgotten, so any unknown one may have a rejected batch.
    has_overflowed: bool,
}

/// The oldest batch of a producer that was rejected here, or presumably by another leader, and was not
/// retried yet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct MissingBatch {
    epoch: i16,
    sequence: i32,
    /// Remaining number of later batches that may be rejected because of it.
    left: u8,
    /// For a producer without state: the oldest batch that had to wait, and how many later ones may still be rejected because of it.
    oldest_waiting: Option<(i32, u8)>,
}

impl MissingBatch {
    fn new(epoch: i16, sequence: i32) -> Self {
        let left = IN_FLIGHT_MAX;
        Self {
            epoch,
            sequence,
            left,
            oldest_waiting: None,
        }
    }

    /// Uses up one rejection. Returns false if none was left.
    fn count_down(&mut self) -> bool {
        let may = self.left > 0;
        self.left = self.left.saturating_sub(1);
        may
    }
}

impl SequenceGaps {
    /// Whether no producer is tracked, which is the normal case.
    pub(super) fn is_empty(&self) -> bool {
        self.missing.is_empty()
    }

    /// Records a batch that was rejected and may be retried.
    pub(super) fn refused(&mut self, stamp: ProducerStamp) {
        let refused = MissingBatch::new(stamp.epoch, stamp.base_sequence);
        let oldest = self.entry(stamp.id, refused);
        if oldest.epoch != stamp.epoch || !precedes(oldest.sequence, stamp.base_sequence) {
            *oldest = refused;
        }
    }

    /// Whether a batch must wait for the retry of an earlier one that was rejected here. `expected` is the
    /// next expected sequence number, or `None` if the producer is unknown and any number would be
    /// accepted.
    pub(super) fn must_wait_for_retry(
        &mut self,
        stamp: ProducerStamp,
        expected: Option<i32>,
    ) -> bool {
        let Some(missing) = self.missing.get_mut(&stamp.id) else {
            return false;
        };
        missing.epoch == stamp.epoch
            && precedes(missing.sequence, stamp.base_sequence)
            // The oldest rejected batch may itself be the retry of a stored one.
            && expected.is_none_or(|expected| !precedes(expected, missing.sequence))
            && missing.count_down()
    }

    /// Whether a batch must wait for those from `expected` on, which another leader may have rejected.
    pub(super) fn is_ahead(&mut self, stamp: ProducerStamp, expected: i32) -> bool {
        if !precedes(expected, stamp.base_sequence) {
            return false;
        }
        let expected_batch = MissingBatch::new(stamp.epoch, expected);
        let missing = self.entry(stamp.id, expected_batch);
        if (missing.epoch, missing.sequence) != (stamp.epoch, expected) {
            *missing = expected_batch;
        }
        missing.count_down()
    }

    /// Whether a batch of a producer without state must wait for an earlier one. `may_lack_batches`: another leader may have
    /// rejected some.
    pub(super) fn must_wait_as_unknown(
        &mut self,
        stamp: ProducerStamp,
        may_lack_batches: bool,
    ) -> bool {
        let must_wait = self.must_wait_for_retry(stamp, None)
            || (may_lack_batches || self.has_overflowed) && self.is_ahead(stamp, 0);
        let missing = self.missing.get_mut(&stamp.id);
        let Some(missing) = missing.filter(|missing| missing.epoch == stamp.epoch) else {
            return must_wait;
        };
        match &mut missing.oldest_waiting {
            // The rejections can be used up between two batches. If the later one were accepted, the earlier one would be lost.
            Some((oldest, left)) if precedes(*oldest, stamp.base_sequence) && *left > 0 => {
                *left -= 1;
                true
            }
            Some((oldest, _)) if precedes(*oldest, stamp.base_sequence) => must_wait,
            oldest => {
                *oldest = Some((stamp.base_sequence, IN_FLIGHT_MAX - 1));
                must_wait
            }
        }
    }

    /// Records that a batch of the producer was accepted.
    pub(super) fn taken(&mut self, id: i64) {
        self.missing.remove(&id);
    }

    /// Forgets the gaps that have used up their rejections: after a leader change the missing batches may still
    /// arrive.
    pub(super) fn begin_leadership(&mut self) {
        self.missing.retain(|_, missing| missing.left > 0);
    }

    fn entry(&mut self, id: i64, new: MissingBatch) -> &mut MissingBatch {
        if self.missing.len() >= PRODUCERS_MAX && !self.missing.contains_key(&id) {
            self.missing.clear();
            self.has_overflowed = true;
        }
        self.missing.entry(id).or_insert(new)
    }
}

/// Whether the sequence number `one` comes before `other`. Sequence numbers wrap from `i32::MAX` to 0, so a
/// difference of more than half the range counts as negative.
fn precedes(one: i32, other: i32) -> bool {
    let ahead = other.wrapping_sub(one) & i32::MAX;
    (1..1 << 30).contains(&ahead)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn stamp(id: i64, epoch: i16, base_sequence: i32) -> ProducerStamp {
        ProducerStamp {
            id,
            epoch,
            base_sequence,
        }
    }

    #[test]
    fn batches_after_rejected_one_wait_for_its_retry() {
        let mut gaps = SequenceGaps::default();
        assert!(!gaps.must_wait_for_retry(stamp(7, 0, 20), Some(10)));
        gaps.refused(stamp(7, 0, 10));
        gaps.refused(stamp(7, 0, 20));
        assert!(gaps.must_wait_for_retry(stamp(7, 0, 20), Some(10)));
        assert!(
            gaps.must_wait_for_retry(stamp(7, 0, 30), None),
            "of whom nothing is known"
        );
        // The batch itself, batches of another epoch or producer, and an unrelated gap.
        assert!(!gaps.must_wait_for_retry(stamp(7, 0, 10), None));
        assert!(!gaps.must_wait_for_retry(stamp(7, 1, 20), Some(10)));
        assert!(!gaps.must_wait_for_retry(stamp(8, 0, 20), Some(10)));
        assert!(!gaps.must_wait_for_retry(stamp(7, 0, 20), Some(5)));
        // The first rejected batch was the retry of a stored one.
        assert!(gaps.must_wait_for_retry(stamp(7, 0, 30), Some(20)));
        gaps.taken(7);
        assert!(!gaps.must_wait_for_retry(stamp(7, 0, 20), Some(10)));
        assert!(gaps.is_empty());
    }

    #[test]
    fn gap_is_reported_after_maximum_batches_in_flight() {
        let mut gaps = SequenceGaps::default();
        gaps.refused(stamp(7, 0, 10));
        for number in 1..=5 {
            assert!(gaps.must_wait_for_retry(stamp(7, 0, 10 + number), Some(10)));
        }
        assert!(!gaps.must_wait_for_retry(stamp(7, 0, 20), Some(10)));
        // After a leader change, another leader may have rejected it in the meantime.
        gaps.begin_leadership();
        assert!(gaps.is_empty());
        for number in 1..=5 {
            assert!(gaps.is_ahead(stamp(7, 0, 10 + number), 10));
        }
        assert!(!gaps.is_ahead(stamp(7, 0, 20), 10));
        assert!(gaps.is_ahead(stamp(7, 0, 40), 30), "another gap");
    }

    #[test]
    fn batches_before_rejected_one_do_not_wait() {
        let mut gaps = SequenceGaps::default();
        gaps.refused(stamp(7, 0, 20));
        assert!(!gaps.must_wait_for_retry(stamp(7, 0, 10), None));
        assert!(!gaps.is_ahead(stamp(7, 0, 10), 15), "it is behind");
        gaps.refused(stamp(7, 0, 10));
        assert!(gaps.must_wait_for_retry(stamp(7, 0, 20), None));
        // Sequence numbers wrap around.
        gaps.refused(stamp(8, 0, i32::MAX));
        assert!(gaps.must_wait_for_retry(stamp(8, 0, 4), None));
        assert!(!gaps.must_wait_for_retry(stamp(8, 0, i32::MAX - 1), None));
    }

    #[test]
    fn new_epoch_or_repeated_rejection_resets_gap() {
        let mut gaps = SequenceGaps::default();
        gaps.refused(stamp(7, 0, 10));
        assert!(gaps.must_wait_for_retry(stamp(7, 0, 20), Some(10)));
        gaps.refused(stamp(7, 0, 10));
        for _ in 0..4 {
            assert!(gaps.must_wait_for_retry(stamp(7, 0, 20), Some(10)));
        }
        gaps.refused(stamp(7, 1, 0));
        assert!(!gaps.must_wait_for_retry(stamp(7, 0, 20), Some(10)));
        assert!(gaps.must_wait_for_retry(stamp(7, 1, 5), Some(0)));
    }

    #[test]
    fn unknown_producer_continues_with_its_oldest_batch() {
        for in_flight in 1..=5 {
            let mut gaps = SequenceGaps::default();
            let mut attempts = (40..40 + in_flight).cycle().take(20);
            let accepted = attempts.find(|it| !gaps.must_wait_as_unknown(stamp(7, 0, *it), true));
            assert_eq!(accepted, Some(40), "{in_flight} batches in flight");
        }
    }

    #[test]
    fn forgotten_producer_waits_for_its_first_batch() {
        let mut gaps = SequenceGaps::default();
        assert!(!gaps.must_wait_as_unknown(stamp(0, 0, 10), false));
        for id in 0..1_500 {
            gaps.refused(stamp(id, 0, 0));
        }
        assert!(gaps.must_wait_as_unknown(stamp(0, 0, 10), false));
        assert!(!gaps.must_wait_as_unknown(stamp(0, 0, 0), false));
    }

    #[test]
    fn tracked_producers_are_limited() {
        let mut gaps = SequenceGaps::default();
        for id in 0..2_500 {
            gaps.refused(stamp(id, 0, 10));
            assert!(gaps.missing.len() <= PRODUCERS_MAX);
            // The most recent one is always tracked.
            assert!(gaps.must_wait_for_retry(stamp(id, 0, 20), Some(10)));
        }
    }
}
