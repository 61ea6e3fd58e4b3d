//! Tells points that were deleted on purpose from those that the store has lost.
//!
//! The expiry and `backup prune` mark the gaps that they leave. What no mark covers is lost, and its last point counts as missing.

use super::folder::History;
use crate::error::BackupError;
use crate::format::names::{Gap, PRUNED};
use std::collections::BTreeSet;

/// The gaps before and between these points.
pub(super) fn gaps(numbers: &BTreeSet<u64>) -> BTreeSet<Gap> {
    let predecessors = std::iter::once(&0).chain(numbers);
    let pairs = predecessors
        .zip(numbers)
        .map(|(&previous, &next)| Gap { previous, next });
    pairs.filter(|gap| gap.previous + 1 < gap.next).collect()
}

impl History {
    /// The last point of each lost range that a restore of a time from `since_ms` on may need. `listed` may be incomplete.
    pub(crate) async fn lost_points(
        &self,
        listed: &BTreeSet<u64>,
        since_ms: i64,
    ) -> Result<BTreeSet<u64>, BackupError> {
        let mut recent = Vec::new();
        for gap in gaps(listed) {
            if self.needs_mark(gap, since_ms).await? {
                recent.push(gap);
            }
        }
        if recent.is_empty() {
            return Ok(BTreeSet::new());
        }
        // A store may leave names out of a list.
        let mut marks = self.gap_marks().await?;
        marks.extend(self.gap_marks().await?);
        let unmarked = BTreeSet::from_iter(
            recent
                .into_iter()
                .filter_map(|gap| last_unmarked(gap, &marks)),
        );
        let paths = Vec::from_iter(
            unmarked
                .iter()
                .map(|number| (*number, self.id.point(*number))),
        );
        Ok(&unmarked - &self.existing(paths).await?)
    }

    async fn needs_mark(&self, gap: Gap, since_ms: i64) -> Result<bool, BackupError> {
        match self.read_head(gap.next).await {
            Ok((head, _)) => Ok(head.marks_gaps && head.summary.time_ms >= since_ms),
            // That point is reported, and keeps the older objects.
            Err(error) if error.is_damage() => Ok(false),
            Err(error) => Err(error),
        }
    }

    async fn gap_marks(&self) -> Result<BTreeSet<Gap>, BackupError> {
        self.names_in(PRUNED, 0, Gap::parse).await
    }

    /// Runs a deletion that leaves the points `remaining`, and marks its gaps. It deletes also if the store takes no marks, and then
    /// returns that error with its result.
    pub(super) async fn with_gap_marks<T>(
        &self,
        remaining: &BTreeSet<u64>,
        deletion: impl Future<Output = Result<T, BackupError>>,
    ) -> Result<(T, Option<BackupError>), BackupError> {
        let wanted = gaps(remaining);
        let marks = self.gap_marks().await?;
        let unmarked = &wanted - &marks;
        let marked = self.mark_gaps(&unmarked).await;
        let result = deletion.await?;
        // A full store may take the marks only now.
        if marked.is_err()
            && let Err(error) = self.mark_gaps(&unmarked).await
        {
            return Ok((result, Some(error)));
        }
        // Marks that no wider one replaces may be those of a concurrent deletion.
        let is_replaced = |mark: &&Gap| {
            (wanted.iter()).any(|gap| gap.previous <= mark.previous && mark.next <= gap.next)
        };
        let stale = marks.difference(&wanted).filter(is_replaced);
        let stale = Vec::from_iter(stale.map(|mark| self.id.pruned(*mark)));
        self.delete(&stale).await?;
        Ok((result, None))
    }

    async fn mark_gaps(&self, gaps: &BTreeSet<Gap>) -> Result<(), BackupError> {
        for &gap in gaps {
            self.create(&self.id.pruned(gap), Vec::new()).await?;
        }
        Ok(())
    }
}

/// The last number in a gap that no mark covers.
fn last_unmarked(gap: Gap, marks: &BTreeSet<Gap>) -> Option<u64> {
    let mut number = gap.next - 1;
    while let Some(mark) = (marks.iter()).find(|mark| mark.previous < number && number < mark.next)
    {
        number = mark.previous;
    }
    (number > gap.previous).then_some(number)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mark_hides_no_loss_next_to_it() {
        let gap = |previous, next| Gap { previous, next };
        let marks = [gap(10, 20), gap(19, 25)].into();
        assert_eq!(last_unmarked(gap(10, 25), &marks), None);
        assert_eq!(last_unmarked(gap(12, 15), &marks), None);
        assert_eq!(last_unmarked(gap(5, 25), &marks), Some(10));
        assert_eq!(last_unmarked(gap(10, 30), &marks), Some(29));
    }
}
