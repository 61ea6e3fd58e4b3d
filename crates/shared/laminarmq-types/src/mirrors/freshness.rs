//! Measures how far a mirrored partition is behind in time, without the timestamps of its records.

/// All times are milliseconds on one clock that never goes back.
#[derive(Debug, Clone, Copy, Default)]
pub struct Freshness {
    complete_ms: Option<i64>,
    /// The oldest observation that the mirror has not reached.
    awaited: Option<Observation>,
}

#[derive(Debug, Clone, Copy)]
struct Observation {
    asked_ms: i64,
    source_end: i64,
}

impl Freshness {
    /// A request from `asked_ms` has found `source_end`, which includes open transactions. The mirror has committed up to `end`.
    pub fn observe(&mut self, asked_ms: i64, source_end: i64, end: i64) {
        let latest = Observation {
            asked_ms,
            source_end,
        };
        for observation in self.awaited.take().into_iter().chain([latest]) {
            if observation.source_end <= end {
                self.complete_ms = Some(observation.asked_ms);
            } else {
                self.awaited.get_or_insert(observation);
            }
        }
    }

    /// The mirror has everything that the source had at this time.
    pub fn complete_ms(&self) -> Option<i64> {
        self.complete_ms
    }

    /// Whether offsets that were read from the source by `read_ms` may be committed, as far as this partition is concerned. It
    /// then has the records that their groups have consumed, and those that they have produced from them.
    pub fn admits_offsets_of(&self, read_ms: i64) -> bool {
        self.complete_ms
            .is_some_and(|complete_ms| complete_ms > read_ms)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mirror_that_never_reaches_the_latest_end_still_advances() {
        let mut freshness = Freshness::default();
        for (asked_ms, source_end, end, complete_ms) in [
            (1, 10, 5, None),
            (2, 20, 9, None),
            (3, 30, 10, Some(1)),
            (4, 40, 35, Some(3)),
            (5, 40, 40, Some(5)),
        ] {
            freshness.observe(asked_ms, source_end, end);
            assert_eq!(freshness.complete_ms(), complete_ms);
        }
        assert!(freshness.admits_offsets_of(4) && !freshness.admits_offsets_of(5));
    }
}
