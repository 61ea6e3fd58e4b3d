//! Deletes old points, and then the objects that no other point needs. Any error stops it.
//!
//! The points that name an object are consecutive, and begin with the one in its name. So only the first remaining point from that one on
//! has to be read, and uploads for the next point are never touched.

use super::folder::History;
use super::points::Listing;
use crate::error::BackupError;
use crate::format::names::{DATA, ObjectId, POINTS};
use crate::limits::{DELETIONS_MAX, EXPIRY_GRACE_MAX};
use futures_util::TryStreamExt;
use laminarmq_core::time::millis;
use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::time::Duration;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ExpiryMode {
    Delete,
    DryRun,
}

/// The numbers of what has expired.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Expiry {
    pub points: usize,
    pub objects: usize,
}

/// The time before which points expire. A restore of the oldest point of the retention has time to finish.
pub fn expiry_horizon(now_ms: i64, retention: Duration) -> i64 {
    let grace = EXPIRY_GRACE_MAX.min(retention / 7);
    now_ms.saturating_sub_unsigned(millis(retention.saturating_add(grace)))
}

impl History {
    /// Removes the points before a time, except for the newest, the newest complete one, kept ones, and those on which others build.
    pub async fn expire(&self, before_ms: i64, mode: ExpiryMode) -> Result<Expiry, BackupError> {
        let mut listing = self.list().await?;
        if let Some((_, error)) = listing.unreadable.pop_first() {
            return Err(error);
        }
        let mut remaining = remaining_points(&listing, before_ms);
        let newest = remaining.last().copied().unwrap_or(0);
        // A list is no snapshot: it may have a new point without the one before that.
        let again = self.numbers_in(POINTS, 0).await?;
        for number in again
            .range(..newest)
            .filter(|it| !listing.points.contains_key(it))
        {
            remaining.extend(with_chain(&listing, *number));
        }
        let inherited = self.inherited_objects(&remaining).await?;
        let expired = Vec::from_iter(
            listing
                .points
                .into_keys()
                .filter(|it| !remaining.contains(it)),
        );
        if mode == ExpiryMode::Delete {
            // One by one and backwards, so that an interruption leaves no point without the earlier ones of its chain.
            for number in expired.iter().rev() {
                self.delete(&[self.id.point(*number)]).await?;
            }
        }
        let is_needed = |id: &ObjectId| {
            id.point > newest || remaining.contains(&id.point) || inherited.contains(id)
        };
        Ok(Expiry {
            points: expired.len(),
            objects: self.sweep(is_needed, mode).await?,
        })
    }

    /// The objects that these points have from other ones.
    async fn inherited_objects(
        &self,
        points: &BTreeSet<u64>,
    ) -> Result<BTreeSet<ObjectId>, BackupError> {
        let mut objects = BTreeSet::new();
        for &number in points {
            if number > 1 && !points.contains(&(number - 1)) {
                objects.extend(self.load(number).await?.catalog.objects());
            }
        }
        Ok(objects)
    }

    async fn sweep(
        &self,
        is_needed: impl Fn(&ObjectId) -> bool,
        mode: ExpiryMode,
    ) -> Result<usize, BackupError> {
        let mut names = self.names_in(DATA, None);
        let mut count = 0;
        let mut paths = Vec::new();
        while let Some(name) = names.try_next().await? {
            let Some(id) = ObjectId::parse(&name).filter(|id| !is_needed(id)) else {
                continue;
            };
            count += 1;
            paths.extend((mode == ExpiryMode::Delete).then(|| self.id.data(id)));
            if paths.len() >= DELETIONS_MAX {
                self.delete(&std::mem::take(&mut paths)).await?;
            }
        }
        self.delete(&paths).await?;
        Ok(count)
    }
}

/// A point and those on which it builds. One that is not listed may build on the last chain before it.
fn with_chain(listing: &Listing, number: u64) -> RangeInclusive<u64> {
    let first = listing.chain_starts.range(..=number).next_back();
    first.copied().unwrap_or(number)..=number
}

fn remaining_points(listing: &Listing, before_ms: i64) -> BTreeSet<u64> {
    let all = || listing.points.values();
    let wanted = all().filter(|it| it.time_ms >= before_ms || listing.kept.contains(&it.number));
    let newest = [all().next_back(), all().rfind(|it| it.is_complete())];
    wanted
        .chain(newest.into_iter().flatten())
        .flat_map(|it| with_chain(listing, it.number))
        .collect()
}
