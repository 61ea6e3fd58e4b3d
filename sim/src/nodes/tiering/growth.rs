//! Notes when the tiers in the store last grew. Some seeds give a round time for only a few objects, so a backlog can outlast the time in
//! which a cluster must settle.

use std::collections::BTreeMap;

use crate::clock::Time;

#[derive(Default)]
pub(crate) struct TierGrowth {
    /// The greatest end offset of any object, by the part of its path that names the tier.
    ends: BTreeMap<String, u64>,
    pub(crate) last: Time,
}

impl TierGrowth {
    /// An upload of the same offsets is no growth, so one that repeats without end still fails the run.
    pub(crate) fn on_creation(&mut self, path: &str, now: Time) {
        let Some((tier, end)) = tier_and_end(path) else {
            return;
        };
        let known = self.ends.entry(tier.to_owned()).or_default();
        if end > *known {
            (*known, self.last) = (end, now);
        }
    }
}

/// The path of a tier's object ends with its first offset, end offset, level, point and random number.
fn tier_and_end(path: &str) -> Option<(&str, u64)> {
    let parts = Vec::from_iter(path.rsplitn(6, '-'));
    match parts[..] {
        [_, _, _, end, _, tier] if tier.contains("/tier/") => Some((tier, end.parse().ok()?)),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_further_offsets_of_a_tier_count() {
        let mut growth = TierGrowth::default();
        let creations = [
            ("9a/tier/6e-0-0-0000-0005-0-001-aa", true),
            ("9a/tier/6e-0-0-0000-0005-0-002-bb", false),
            ("9a/data/000000000002-cc", false),
            ("9a/tier/6e-1-0-0000-0003-0-002-dd", true),
            ("9a/tier/6e-0-0-0005-0009-0-002-ee", true),
        ];
        for (now, (path, is_growth)) in (1..).map(Time).zip(creations) {
            growth.on_creation(path, now);
            assert_eq!(growth.last == now, is_growth, "{path}");
        }
    }
}
