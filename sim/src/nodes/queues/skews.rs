//! How wrong the clocks of a partition's leaders have been. A leader can keep a time only as well as its clock does.

use std::collections::BTreeMap;

use crate::clock::Time;

/// A leader goes by a reading of its clock until it gets the next one, at the latest with the next description of the group.
pub(super) const READING_MILLIS: u64 = 1_000;

/// For each difference of a clock from the true time, in milliseconds, when a leader last had it.
#[derive(Default)]
pub(super) struct Skews(BTreeMap<i64, Time>);

impl Skews {
    pub(super) fn record(&mut self, ahead_ms: i64, now: Time) {
        self.0.insert(ahead_ms, now);
    }

    /// The most milliseconds by which a clock was ahead.
    pub(super) fn lead_since(&self, start: Time) -> u64 {
        self.since(start).fold(0, i64::max).unsigned_abs()
    }

    /// The most milliseconds by which two clocks differed.
    pub(super) fn spread_since(&self, start: Time) -> u64 {
        let extremes = self.since(start).min().zip(self.since(start).max());
        extremes.map_or(0, |(least, most)| most.abs_diff(least))
    }

    fn since(&self, start: Time) -> impl Iterator<Item = i64> {
        let recent = self
            .0
            .iter()
            .filter(move |(_, seen)| seen.after_millis(READING_MILLIS) >= start);
        recent.map(|(ahead_ms, _)| *ahead_ms)
    }
}
