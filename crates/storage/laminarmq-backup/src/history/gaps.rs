//! Tells points that were deleted on purpose from those that the store has lost.
//!
//! Whoever deletes points marks the point after them. A gap without that mark is a loss, and its last point counts as missing.

use super::folder::History;
use crate::error::BackupError;
use std::collections::BTreeSet;

/// Those of the points that lack their predecessor.
pub(super) fn after_gaps(numbers: &BTreeSet<u64>) -> impl Iterator<Item = u64> {
    let follows_gap = |number: &u64| *number > 1 && !numbers.contains(&(number - 1));
    numbers.iter().copied().filter(follows_gap)
}

impl History {
    /// The last point of each lost range that a restore of a time from `since_ms` on may need. `listed` may be incomplete.
    pub(crate) async fn lost_points(
        &self,
        listed: &BTreeSet<u64>,
        since_ms: i64,
    ) -> Result<Vec<u64>, BackupError> {
        let mut lost = Vec::new();
        for number in Vec::from_iter(after_gaps(listed)) {
            // In this order, because a mark precedes its deletion.
            if self.exists(&self.id.point(number - 1)).await?
                || self.exists(&self.id.pruned(number)).await?
            {
                continue;
            }
            match self.read_head(number).await {
                Ok((head, _)) if head.marks_gaps && head.summary.time_ms >= since_ms => {
                    lost.push(number - 1);
                }
                // Damage is reported with the point that has it.
                Err(error) if !error.is_damage() => return Err(error),
                Ok(_) | Err(_) => {}
            }
        }
        Ok(lost)
    }

    /// Marks these points, each of which follows deleted ones.
    pub(super) async fn mark_gaps(&self, successors: &BTreeSet<u64>) -> Result<(), BackupError> {
        for &number in successors {
            self.create(&self.id.pruned(number), Vec::new()).await?;
        }
        Ok(())
    }

    /// Deletes the marks of the points that an expiry has not left.
    pub(super) async fn remove_stale_marks(
        &self,
        marked: &BTreeSet<u64>,
        remaining: &BTreeSet<u64>,
    ) -> Result<(), BackupError> {
        let newest = remaining.last().copied().unwrap_or(0);
        let stale = (marked.range(..newest)).filter(|number| !remaining.contains(number));
        let stale = Vec::from_iter(stale.map(|number| self.id.pruned(*number)));
        self.delete(&stale).await
    }
}
