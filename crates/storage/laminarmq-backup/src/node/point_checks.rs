//! Reads the older points of a history in turn, a few chains in each run of the maintenance, and remembers the damaged ones.

use crate::error::BackupError;
use crate::format::names::POINTS;
use crate::history::folder::History;
use crate::history::inventory::Inventory;
use crate::limits::CHAIN_POINTS_MAX;
use std::collections::BTreeMap;

#[derive(Default)]
pub(super) struct PointChecks {
    /// The newest point at the last run.
    newest: Option<u64>,
    /// This pass continues before this number. `None`: it begins with the newest point.
    checked_from: Option<u64>,
    /// Each until it is gone or intact.
    pub(super) damaged: BTreeMap<u64, BackupError>,
}

impl PointChecks {
    /// Reads twice as many points as were written since the last run, so a pass takes half of the retention.
    pub(super) async fn advance(
        &mut self,
        history: &History,
        inventory: &Inventory<'_>,
        newest: u64,
    ) -> Result<(), BackupError> {
        let mut numbers = history.numbers_in(POINTS, 0).await?;
        // One is enough for the report.
        while let Some(&number) = self.damaged.keys().next() {
            let exists = numbers.contains(&number)
                || history.exists(&history.id.point(number)).await?
                || history.exists(&history.id.kept(number)).await?;
            if exists && inventory.find_damage(number).await?.is_some() {
                break;
            }
            self.damaged.remove(&number);
        }
        let mut budget = self.newest.map_or(CHAIN_POINTS_MAX as u64, |last| {
            2 * newest.saturating_sub(last)
        });
        self.newest = Some(newest);
        numbers.split_off(&self.checked_from.unwrap_or(newest));
        while budget > 0 {
            let Some(&number) = numbers.last() else {
                self.checked_from = None;
                break;
            };
            // Loading a point reads its whole chain.
            let head = history.read_head(number).await;
            let first = head.map_or(number, |(head, _)| head.chain_start().number);
            self.damaged.extend(
                inventory
                    .find_damage(number)
                    .await?
                    .map(|damage| (number, damage.error)),
            );
            numbers.split_off(&first);
            self.checked_from = Some(first);
            budget = budget.saturating_sub(number - first + 1);
        }
        Ok(())
    }
}
