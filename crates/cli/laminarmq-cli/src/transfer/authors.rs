//! Tracks where a partition of a copy has records of other producers, which a copied group has not read.

use std::ops::Range;

use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Authors {
    /// Nothing is known from this offset on.
    checked: i64,
    /// The start and the end of the offsets that contain all records of other producers.
    others: Option<(i64, i64)>,
}

impl Authors {
    pub(super) fn none_before(checked: i64) -> Self {
        Self {
            checked,
            others: None,
        }
    }

    /// Adds the new offsets of a partition with these bounds. Those below `own_end` are known to be copied records.
    pub(super) fn extended(self, bounds: Range<i64>, own_end: Option<i64>) -> Self {
        let unknown = self.checked.max(own_end.unwrap_or(0)).max(bounds.start);
        let remaining = self
            .others
            .filter(|(_, end)| *end > bounds.start)
            .map(|(start, end)| (start.max(bounds.start), end));
        let widened = (unknown < bounds.end)
            .then(|| (remaining.map_or(unknown, |(start, _)| start), bounds.end));
        Self {
            checked: bounds.end,
            others: widened.or(remaining),
        }
    }

    pub(super) fn first_of_others(self) -> Option<i64> {
        self.others.map(|(start, _)| start)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn other_records_count_until_they_are_deleted() {
        let mut authors = Authors::none_before(0);
        for (bounds, own_end, first) in [
            (0..10, Some(10), None),
            (0..22, Some(20), Some(20)),
            (0..30, Some(30), Some(20)),
            (21..30, None, Some(21)),
            (22..30, None, None),
            (22..40, None, Some(30)),
        ] {
            authors = authors.extended(bounds, own_end);
            assert_eq!(authors.first_of_others(), first, "{authors:?}");
        }
    }
}
