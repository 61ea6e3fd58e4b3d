//! The offsets and terms with which a log continues after a restore or a loss. They depend on the clock, because the lost ones are unknown.

use crate::limits::{RECOVERED_OFFSETS, RECOVERED_OFFSETS_PER_MS, RECOVERED_TERMS};
use laminarmq_replica::{Offset, Term};

/// The time from which the clock counts, 2026-01-01, in milliseconds since 1970.
pub const ORIGIN_MS: i64 = 1_767_225_600_000;
/// A clock that is further from the origin, about 34 years, counts as wrong. So it never uses more than half of the terms.
pub const SPAN_MS: u64 = 1000 << 30;
/// The least that a log skips after a loss: a second of the clock.
const SKIPPED_OFFSETS_MIN: u64 = 1000 * RECOVERED_OFFSETS_PER_MS;

/// Milliseconds since the origin; 0 if the clock is evidently wrong.
pub fn elapsed_ms(wall_ms: i64) -> u64 {
    let elapsed = u64::try_from(wall_ms.saturating_sub(ORIGIN_MS)).ok();
    elapsed.filter(|it| *it < SPAN_MS).unwrap_or(0)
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
    if known.get() < by_clock && elapsed_ms(wall_ms) > 0 {
        Offset(by_clock.max(known.get() + SKIPPED_OFFSETS_MIN))
    } else {
        Offset(known.get() + RECOVERED_OFFSETS)
    }
}

/// The term with which a group continues after a restore. Clients ignore leaders with a lower term than the last one they know, so
/// a later restore of the same backup gets a higher one.
pub fn term_after(known: Term, wall_ms: i64) -> Term {
    let seconds = u32::try_from(elapsed_ms(wall_ms) / 1000).expect("below 2^30");
    let margin = RECOVERED_TERMS + seconds % RECOVERED_TERMS;
    let margin = margin.min((Term::MAX.get() - known.get()) / 2);
    Term(seconds.max(known.get() + margin))
}

#[cfg(test)]
mod tests {
    use super::*;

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

    #[test]
    fn log_just_behind_the_clock_skips_offsets_too() {
        let known = Offset(offset_after_loss(Offset(0), NOW_MS).get() - 1);
        assert_eq!(
            offset_after_loss(known, NOW_MS).get() - known.get(),
            1_000_000
        );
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
