//! Deletes old points, and then the objects that no other point needs. An error of the store stops it; a damaged point does not.
//!
//! The points that name an object are consecutive, and begin with the one in its name. So of consecutive remaining points only the first
//! has to be read, and uploads for the next point are never touched.

use super::folder::{DataObject, History};
use super::gaps::gaps;
use super::inventory::{DamagedPoints, Inventory};
use super::points::Listing;
use crate::error::BackupError;
use crate::format::names::{Gap, KEPT, ObjectId, POINTS};
use crate::format::point::Summary;
use crate::limits::{CHAIN_POINTS_MAX, EXPIRY_GRACE_MAX, UNREADABLE_POINTS_MAX};
use crate::tiering::expiry::NeededTiers;
use laminarmq_types::time::millis;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::time::Duration;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ExpiryMode {
    Delete,
    DryRun,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Expiry {
    /// The number of points that have expired.
    pub points: usize,
    /// The number of their objects.
    pub objects: usize,
    /// The remaining points that were found to be damaged. Everything that they may need has stayed.
    pub damaged: BTreeMap<u64, BackupError>,
    /// Why the points could not be marked as deleted. Brokers with a longer retention report them as lost.
    pub mark_error: Option<BackupError>,
}

/// The objects that the remaining points may need.
#[derive(Default)]
struct Needed {
    /// The remaining points. All objects that were written for them stay.
    points: BTreeSet<u64>,
    /// What they have from expired points.
    inherited: BTreeSet<ObjectId>,
    /// The last point whose catalog was needed and is damaged. It may name any older object.
    damaged: u64,
    tiers: NeededTiers,
}

/// The time before which points expire. A restore of the oldest point of the retention has time to finish.
pub fn expiry_horizon(now_ms: i64, retention: Duration) -> i64 {
    let grace = EXPIRY_GRACE_MAX.min(retention / 7);
    now_ms.saturating_sub_unsigned(millis(retention.saturating_add(grace)))
}

impl History {
    /// Removes the points that no restore of a time from `before_ms` on selects, except for kept ones and those on which others build.
    pub async fn expire(&self, before_ms: i64, mode: ExpiryMode) -> Result<Expiry, BackupError> {
        self.expire_except(BTreeSet::new(), before_ms, mode).await
    }

    /// As [`Self::expire`]. The points `in_use` count as kept.
    pub(crate) async fn expire_except(
        &self,
        in_use: BTreeSet<u64>,
        before_ms: i64,
        mode: ExpiryMode,
    ) -> Result<Expiry, BackupError> {
        let kept = self.numbers_in(KEPT, 0).await?;
        let mut listing = self
            .describe(self.all_numbers(&kept, before_ms).await?)
            .await?;
        listing.kept = &kept | &in_use;
        self.check_oldest_wanted(&mut listing, before_ms).await?;
        let numbers = listing.numbers();
        let unmarked = remaining_points(&listing, before_ms);
        let marks = numbers
            .difference(&unmarked)
            .map(|number| (*number, self.id.kept(*number)));
        listing.kept.extend(self.existing(marks.collect()).await?);
        let remaining = remaining_points(&listing, before_ms);
        // The last first, so that an interruption leaves few points without the earlier ones of their chains.
        let expired = numbers
            .iter()
            .rev()
            .filter(|number| !remaining.contains(number));
        let expired = Vec::from_iter(expired.map(|number| self.id.point(*number)));
        let last_complete = listing.points.values().rfind(|point| point.is_complete());
        let last_complete = last_complete.map_or(0, |point| point.number);
        let mut damaged = listing.unreadable;
        damaged.retain(|number, _| remaining.contains(number));
        let needed = self.needed_by(remaining, &mut damaged).await?;
        let sweep = async {
            let objects = self
                .sweep(0, |object| !needed.contains(object), mode)
                .await?;
            if mode == ExpiryMode::Delete {
                self.expire_marks(&needed.points, last_complete).await?;
            }
            Ok::<_, BackupError>(
                objects
                    + self
                        .expire_tiers(&needed.tiers, &needed.points, mode)
                        .await?,
            )
        };
        let (objects, mark_error) = match mode {
            ExpiryMode::DryRun => (sweep.await?, None),
            ExpiryMode::Delete => {
                let deletion = async {
                    self.delete(&expired).await?;
                    sweep.await
                };
                self.with_gap_marks(&needed.points, deletion).await?
            }
        };
        Ok(Expiry {
            points: expired.len(),
            objects,
            damaged,
            mark_error,
        })
    }

    /// The numbers of all points. A list is no snapshot, and a store may leave out names. So there are two lists, and direct reads
    /// at the ends of each gap. A kept point counts also if it is missing, and so does the end of a range that is lost since `since_ms`.
    async fn all_numbers(
        &self,
        kept: &BTreeSet<u64>,
        since_ms: i64,
    ) -> Result<BTreeSet<u64>, BackupError> {
        let mut numbers = self.numbers_in(POINTS, 0).await?;
        numbers.extend(self.numbers_in(POINTS, 0).await?);
        let newest = numbers.last().copied().unwrap_or(0);
        let neighbours = |number: &u64| [number - 1, number + 1];
        numbers.extend(kept.range(..newest));
        let mut candidates = BTreeSet::from_iter(numbers.iter().flat_map(neighbours));
        while !candidates.is_empty() {
            let unknown = candidates
                .difference(&numbers)
                .filter(|number| (1..newest).contains(number));
            let paths = Vec::from_iter(unknown.map(|number| (*number, self.id.point(*number))));
            let found = self.existing(paths).await?;
            candidates = found.iter().flat_map(neighbours).collect();
            numbers.extend(found);
        }
        let lost = self.lost_points(&numbers, since_ms).await?;
        numbers.extend(lost);
        Ok(numbers)
    }

    /// All points before the last complete one before the retention expire, so that one must be intact. If not, it counts as unreadable.
    async fn check_oldest_wanted(
        &self,
        listing: &mut Listing,
        before_ms: i64,
    ) -> Result<(), BackupError> {
        let mut inventory = Inventory::list(self, 0).await?;
        inventory.verify_suspects().await?;
        while let Some(number) = last_complete_before(listing, before_ms)
            && let Some(DamagedPoints { numbers, error }) = inventory.find_damage(number).await?
        {
            let damaged = listing.points.extract_if(numbers, |_, _| true);
            listing
                .unreadable
                .extend(damaged.map(|(number, _)| (number, error.clone())));
        }
        Ok(())
    }

    /// Adds the points that cannot be read for this to `damaged`.
    async fn needed_by(
        &self,
        points: BTreeSet<u64>,
        damaged: &mut BTreeMap<u64, BackupError>,
    ) -> Result<Needed, BackupError> {
        let mut needed = Needed::default();
        for Gap { next: number, .. } in gaps(&points) {
            match self.load(number).await {
                Ok(point) => {
                    needed.inherited.extend(point.catalog.objects());
                    needed.tiers.add_first(number, &point.catalog);
                }
                Err(error) if error.is_damage() => {
                    needed.damaged = number;
                    needed.tiers.add_damaged(number);
                    damaged.insert(number, error);
                }
                Err(error) => return Err(error),
            }
        }
        Ok(Needed { points, ..needed })
    }

    /// Reads all points, and returns those that cannot be loaded or lack an object. It does not read their entries.
    pub async fn damaged_points(&self) -> Result<BTreeMap<u64, BackupError>, BackupError> {
        let kept = self.numbers_in(KEPT, 0).await?;
        let listing = self
            .describe(self.all_numbers(&kept, i64::MIN).await?)
            .await?;
        let mut unchecked = listing.numbers();
        let mut damaged = BTreeMap::new();
        let mut inventory = Inventory::list(self, 0).await?;
        inventory.verify_suspects().await?;
        let mut unreadable_left = UNREADABLE_POINTS_MAX;
        while let Some(&number) = unchecked.last() {
            match inventory.find_damage(number).await? {
                None => drop(unchecked.split_off(with_chain(&listing, number).start())),
                Some(DamagedPoints { numbers, error }) => {
                    if let BackupError::Unreadable { path, cause } = &error {
                        let store_error = || cause.clone().of_object(path);
                        unreadable_left = unreadable_left.checked_sub(1).ok_or_else(store_error)?;
                    }
                    let lost = unchecked.split_off(numbers.start());
                    damaged.extend(lost.into_iter().map(|number| (number, error.clone())));
                }
            }
        }
        Ok(damaged)
    }

    /// Deletes points, also kept ones. The next expiry deletes their objects. The cluster needs its newest point to continue the history.
    pub async fn remove_points(&self, numbers: &BTreeSet<u64>) -> Result<(), BackupError> {
        let points = numbers.iter().rev().map(|number| self.id.point(*number));
        let marks = numbers.iter().map(|number| self.id.kept(*number));
        let paths = Vec::from_iter(points.chain(marks));
        let kept = self.numbers_in(KEPT, 0).await?;
        let remaining = &self.all_numbers(&kept, i64::MIN).await? - numbers;
        let ((), mark_error) = self.with_gap_marks(&remaining, self.delete(&paths)).await?;
        mark_error.map_or(Ok(()), Err)
    }
}

impl Needed {
    fn contains(&self, object: DataObject) -> bool {
        let newest = self.points.last().copied().unwrap_or(0);
        match object {
            DataObject::Unfinished(id) => id.point > newest,
            DataObject::Stored(id) => {
                id.point > newest
                    || id.point < self.damaged
                    || self.points.contains(&id.point)
                    || self.inherited.contains(&id)
            }
        }
    }
}

/// A point and those on which it builds. One that is unreadable may build on the last chain before it, or on other unreadable ones.
fn with_chain(listing: &Listing, number: u64) -> RangeInclusive<u64> {
    let earliest = number.saturating_sub(CHAIN_POINTS_MAX as u64 - 1);
    let first = listing.chain_starts.range(earliest..=number).next_back();
    first.copied().unwrap_or(earliest)..=number
}

/// The point that a restore of this time selects.
fn last_complete_before(listing: &Listing, time_ms: i64) -> Option<u64> {
    let is_selected = |point: &&Summary| point.time_ms < time_ms && point.is_complete();
    Some(listing.points.values().rfind(is_selected)?.number)
}

fn remaining_points(listing: &Listing, before_ms: i64) -> BTreeSet<u64> {
    let readable = || listing.points.values();
    let recent = readable().filter(|point| point.time_ms >= before_ms);
    let last_old = readable().rfind(|point| point.time_ms < before_ms);
    let last_old_complete = last_complete_before(listing, before_ms);
    // Their times are unknown, so only a later point shows that they are old.
    let unreadable = listing.unreadable.range(last_old_complete.unwrap_or(0)..);
    let mut wanted = BTreeSet::from_iter(recent.chain(last_old).map(|point| point.number));
    wanted.extend(last_old_complete);
    wanted.extend(unreadable.map(|(number, _)| *number));
    wanted.extend(&listing.kept);
    let with_chains = wanted
        .into_iter()
        .flat_map(|number| with_chain(listing, number));
    &BTreeSet::from_iter(with_chains) & &listing.numbers()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// One character for each point, whose time is its number. A space begins a chain.
    /// `c`: complete; `p`: partial; `k`: kept; `x`: unreadable; `X`: unreadable and kept; `f`: from the future; `-`: deleted.
    fn listing(text: &str) -> Listing {
        let mut listing = Listing::default();
        let mut number = 0;
        for chain in text.split(' ') {
            if chain.contains(['c', 'p', 'k', 'f']) {
                listing.chain_starts.insert(number + 1);
            }
            for kind in chain.chars() {
                number += 1;
                let summary = Summary {
                    number,
                    time_ms: if kind == 'f' {
                        i64::MAX
                    } else {
                        number.cast_signed()
                    },
                    incomplete_logs: usize::from(kind == 'p'),
                    ..Summary::default()
                };
                listing.kept.extend("kX".contains(kind).then_some(number));
                match kind {
                    '-' => {}
                    'x' | 'X' => drop(
                        listing
                            .unreadable
                            .insert(number, BackupError::Altered(String::new())),
                    ),
                    _ => drop(listing.points.insert(number, summary)),
                }
            }
        }
        listing
    }

    #[test]
    fn each_time_of_the_retention_keeps_its_point() {
        let cases: [(&str, i64, &[u64]); 15] = [
            ("c c c c", 0, &[1, 2, 3, 4]),
            ("c c c c", 3, &[2, 3, 4]),
            ("c c c c", 100, &[4]),
            ("ccc ccc", 6, &[4, 5, 6]),
            ("ccc ccc", 4, &[1, 2, 3, 4, 5, 6]),
            ("c c p p c", 5, &[2, 4, 5]),
            ("ccp p p", 100, &[1, 2, 5]),
            ("p p p", 100, &[3]),
            ("ckc c c", 100, &[1, 2, 5]),
            ("cx c c", 4, &[3, 4]),
            ("c c cx c", 3, &[2, 3, 4, 5]),
            ("cX c c", 100, &[1, 2, 4]),
            ("xxX c c", 100, &[1, 2, 3, 5]),
            ("c f c c c", 5, &[2, 4, 5]),
            ("c c-c c", 5, &[2, 4, 5]),
        ];
        for (points, before_ms, expected) in cases {
            let remaining = remaining_points(&listing(points), before_ms);
            assert_eq!(
                Vec::from_iter(remaining),
                expected,
                "{points:?} before {before_ms}"
            );
        }
    }
}
