//! Keeps a restored cluster from issuing numbers that its clients have from the time after the backup. The disk knows nothing of that
//! time, so they also depend on the clock (`docs/adr/0039-restores.md`).

use crate::features::Feature;
use crate::limits::{
    PRODUCER_ID_BLOCK, RECOVERED_OFFSETS, RECOVERED_OFFSETS_PER_MS, RECOVERED_PRODUCER_IDS,
    RECOVERED_TERMS,
};
use crate::metadata::{Command, MetadataState};
use laminarmq_replica::{Offset, Term};
use std::ops::Range;

/// The time from which the clock counts, 2026-01-01, in milliseconds since 1970.
pub const ORIGIN_MS: i64 = 1_767_225_600_000;
/// A clock that is further from the origin, about 34 years, counts as wrong. So it never uses more than half of the terms.
const SPAN_MS: u64 = 1000 << 30;
/// A block takes a commit, so the counter of a cluster does not outrun the clock.
const PRODUCER_IDS_PER_MS: u64 = 2 * PRODUCER_ID_BLOCK;

// JavaScript has exact integers up to 2^53. That leaves room for a million starts with a wrong clock.
const _: () = assert!(SPAN_MS * PRODUCER_IDS_PER_MS + (RECOVERED_PRODUCER_IDS << 20) < 1 << 53);

/// Milliseconds since the origin; 0 if the clock is evidently wrong.
fn elapsed_ms(wall_ms: i64) -> u64 {
    let elapsed = u64::try_from(wall_ms.saturating_sub(ORIGIN_MS)).ok();
    elapsed.filter(|it| *it < SPAN_MS).unwrap_or(0)
}

/// The term with which a group continues after a restore. Clients ignore leaders with a lower term than the last one they know, so
/// a later restore of the same backup gets a higher one.
pub fn term_after(known: Term, wall_ms: i64) -> Term {
    let seconds = u32::try_from(elapsed_ms(wall_ms) / 1000).expect("below 2^30");
    let margin = RECOVERED_TERMS + seconds % RECOVERED_TERMS;
    let margin = margin.min((Term::MAX.get() - known.get()) / 2);
    Term(seconds.max(known.get() + margin))
}

/// The offset with which a partition continues after the restore of a point from `point_ms`. `known` is its highest end in any point.
pub fn offset_after(known: Offset, point_ms: i64, wall_ms: i64) -> Offset {
    Offset(known.get() + skipped_offsets(point_ms, wall_ms))
}

/// More offsets than a partition can have used since `known_ms`.
pub fn skipped_offsets(known_ms: i64, wall_ms: i64) -> u64 {
    let age_ms = elapsed_ms(wall_ms).saturating_sub(elapsed_ms(known_ms));
    RECOVERED_OFFSETS + age_ms * RECOVERED_OFFSETS_PER_MS
}

/// The offset with which a partition continues after it has lost records of unknown offsets and times. `known` is the end of the rest.
pub fn offset_after_loss(known: Offset, wall_ms: i64) -> Offset {
    let by_clock = elapsed_ms(wall_ms) * RECOVERED_OFFSETS_PER_MS + RECOVERED_OFFSETS;
    // A partition that ran ahead of the clock would use offsets again if it lost its whole log next.
    match known.get() < by_clock && elapsed_ms(wall_ms) > 0 {
        true => Offset(by_clock),
        false => Offset(known.get() + RECOVERED_OFFSETS),
    }
}

/// Allocates the blocks of producer ids for one process. Each start may follow a restore that nobody has noticed.
#[derive(Debug)]
pub struct ProducerIdAllocator {
    node: u32,
    /// The ids that the first block skips if the clock is behind the counter. `None` after that block.
    jump: Option<u64>,
}

impl ProducerIdAllocator {
    pub fn new(node: u32, random: u64) -> Self {
        let jump = Some(random % RECOVERED_PRODUCER_IDS);
        Self { node, jump }
    }

    /// The command that allocates the next block. Pass its result to [`Self::block_of`].
    pub fn command(&self, state: &MetadataState, wall_ms: i64) -> Command {
        let (node, count, next) = (self.node, PRODUCER_ID_BLOCK, state.next_producer_id());
        // Later blocks follow the first one. A start with a wrong clock is less likely to hit one run of ids than many.
        let Some(jump) = self.jump else {
            return Command::AllocateProducerIds { node, count };
        };
        let floor = match elapsed_ms(wall_ms) * PRODUCER_IDS_PER_MS {
            by_clock if by_clock > next => by_clock,
            _ => next + jump,
        };
        match state.level().has(Feature::Restores) {
            true => Command::AllocateProducerIdsFrom { floor, count },
            // Nodes that do this at the same time each skip the whole distance, which puts the counter ahead of the clock.
            false => Command::AllocateProducerIds {
                node,
                count: floor - next + count,
            },
        }
    }

    /// The ids to use of those that were allocated.
    pub fn block_of(&mut self, allocated: Range<u64>) -> Range<u64> {
        self.jump = None;
        let first = allocated.end.saturating_sub(PRODUCER_ID_BLOCK);
        first.max(allocated.start)..allocated.end
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::features::FeatureLevel;
    use crate::metadata::Applied;

    const NOW_MS: i64 = ORIGIN_MS + 400 * 86_400_000;

    #[test]
    fn offsets_after_a_loss_are_above_those_after_an_earlier_one() {
        let (day_ms, known) = (86_400_000, Offset(7));
        let first = offset_after_loss(known, ORIGIN_MS + day_ms);
        // The entries that skipped the offsets may be lost too, with a day of records at almost a million a second.
        let used = Offset(first.get() + 86_400 * 999_999);
        assert!(offset_after_loss(known, ORIGIN_MS + 2 * day_ms) > used);
        assert!(offset_after_loss(used, 0) > used, "with a wrong clock");
    }

    #[test]
    fn whole_log_can_be_lost_a_minute_after_its_end() {
        let first = offset_after_loss(Offset(7), NOW_MS);
        let second = offset_after_loss(first, NOW_MS + 60_000);
        let third = offset_after_loss(Offset(0), NOW_MS + 120_000);
        assert!(first < second && second < third);
    }

    fn backup(level: FeatureLevel, count: u64) -> MetadataState {
        let mut state = MetadataState::new();
        state.apply(Command::FinalizeLevel { level: level.0 });
        state.apply(Command::AllocateProducerIds { node: 1, count });
        state
    }

    /// The first three blocks of a process.
    fn run(mut state: MetadataState, wall_ms: i64, random: u64) -> [Range<u64>; 3] {
        let mut allocator = ProducerIdAllocator::new(1, random);
        [0, 1, 2].map(|later| {
            let command = allocator.command(&state, wall_ms.saturating_add(later));
            match state.apply(Command::decode(&command.encode()).unwrap()) {
                Applied::ProducerIds(ids) => allocator.block_of(ids),
                other => panic!("{other:?}"),
            }
        })
    }

    #[test]
    fn a_restore_continues_above_the_producer_ids_of_the_lost_time() {
        for level in [FeatureLevel::FIRST, FeatureLevel::SUPPORTED] {
            let lost = run(backup(level, 5000), NOW_MS, 7);
            let restored = run(backup(level, 5000), NOW_MS + 10, 7);
            assert!(lost[2].end <= restored[0].start, "{lost:?} {restored:?}");
            assert_eq!(restored[0].end - restored[0].start, PRODUCER_ID_BLOCK);
        }
    }

    #[test]
    fn producer_ids_differ_and_stay_in_range_with_any_wrong_clock() {
        let used = 1 << 50;
        for wall_ms in [i64::MIN, 0, NOW_MS, 4 * ORIGIN_MS, i64::MAX] {
            let [lost, restored] = [1 << 20, u64::MAX]
                .map(|random| run(backup(FeatureLevel::SUPPORTED, used), wall_ms, random));
            assert!(used <= lost[0].start && lost[2].end <= restored[0].start);
            assert!(restored[2].end < 1 << 53);
        }
    }

    #[test]
    fn each_restore_has_a_higher_term_and_leaves_some() {
        let first = term_after(Term(3), NOW_MS);
        for known in [Term(3), first] {
            assert!(term_after(known, NOW_MS + 5000) > term_after(known, NOW_MS));
        }
        for wall_ms in [0, NOW_MS, i64::MAX] {
            assert!(term_after(first, wall_ms).get() >= first.get() + RECOVERED_TERMS);
            assert!(term_after(Term(Term::MAX.get() - 10), wall_ms) < Term::MAX);
        }
    }
}
