//! Reads the older points of a history in turn, a few chains in each run of the maintenance, and remembers the damaged ones.

use crate::error::BackupError;
use crate::format::names::POINTS;
use crate::history::folder::History;
use crate::history::inventory::{DamagedPoints, Inventory};
use crate::limits::{CHAIN_POINTS_MAX, FIRST_CHECK_POINTS_MAX};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Default)]
pub(super) struct PointChecks {
    /// The newest point at the last run that has ended without an error.
    newest: Option<u64>,
    /// This pass continues before this number. `None`: it begins with the newest point.
    checked_from: Option<u64>,
    /// Each until it is gone or intact.
    pub(super) damaged: BTreeMap<u64, BackupError>,
    /// Damaged points on which an intact one builds, by the last of them. Pruning them would damage the intact one.
    pub(super) superseded: BTreeMap<u64, DamagedPoints>,
}

impl PointChecks {
    /// Reads twice as many points as were written since the last run, so a pass takes half of the retention. The first run reads
    /// many more, because the findings of the previous leader are gone. Points before `horizon_ms` may be lost.
    pub(super) async fn advance(
        &mut self,
        history: &History,
        inventory: &Inventory<'_>,
        newest: u64,
        horizon_ms: i64,
    ) -> Result<(), BackupError> {
        let mut numbers = history.numbers_in(POINTS, 0).await?;
        forget_resolved(&mut self.damaged, history, inventory, &numbers).await?;
        forget_resolved(&mut self.superseded, history, inventory, &numbers).await?;
        for number in history.lost_points(&numbers, horizon_ms).await? {
            self.damaged
                .insert(number, BackupError::Missing(history.id.point(number)));
        }
        for first in inventory.first_damaged_points() {
            if let Some(&number) = numbers.range(first..).next() {
                let last = chain_end(history, &numbers, number).await;
                self.check_chain(inventory, last).await?;
            }
        }
        let mut budget = self.newest.map_or(FIRST_CHECK_POINTS_MAX, |last| {
            2 * newest.saturating_sub(last)
        });
        numbers.split_off(&self.checked_from.unwrap_or(newest + 1));
        while budget > 0
            && let Some(&number) = numbers.last()
        {
            // Loading a point reads its whole chain.
            let head = history.read_head(number).await;
            let first = head.map_or(number, |(head, _)| head.chain_start().number);
            self.check_chain(inventory, number).await?;
            numbers.split_off(&first);
            self.checked_from = Some(first);
            budget = budget.saturating_sub(number - first + 1);
        }
        if numbers.is_empty() {
            self.checked_from = None;
        }
        self.newest = Some(newest);
        Ok(())
    }

    /// `number` is the last point of its chain.
    async fn check_chain(
        &mut self,
        inventory: &Inventory<'_>,
        number: u64,
    ) -> Result<(), BackupError> {
        match inventory.check_chain(number).await? {
            Some(damage) if damage.numbers.contains(&number) => {
                self.damaged.insert(number, damage.error);
            }
            Some(damage) => {
                self.superseded.insert(*damage.numbers.end(), damage);
            }
            None => {}
        }
        Ok(())
    }
}

/// The last of the listed points that is known to build on this one.
async fn chain_end(history: &History, listed: &BTreeSet<u64>, number: u64) -> u64 {
    let mut end = number + CHAIN_POINTS_MAX as u64;
    while let Some(&last) = listed.range(number + 1..end).next_back() {
        end = match history.read_head(last).await {
            Ok((head, _)) if head.chain_start().number <= number => return last,
            Ok((head, _)) => head.chain_start().number,
            Err(_) => break,
        };
    }
    number
}

/// Removes findings up to the first whose point still exists and is damaged. One is enough for the report.
async fn forget_resolved<T>(
    findings: &mut BTreeMap<u64, T>,
    history: &History,
    inventory: &Inventory<'_>,
    listed: &BTreeSet<u64>,
) -> Result<(), BackupError> {
    while let Some(&number) = findings.keys().next() {
        let exists = listed.contains(&number)
            || history.exists(&history.id.point(number)).await?
            || history.exists(&history.id.kept(number)).await?;
        if exists && inventory.find_damage(number).await?.is_some() {
            break;
        }
        findings.remove(&number);
    }
    Ok(())
}
