//! Deletes the objects of tiers that neither a point nor a cluster can need.
//!
//! The start of a partition only rises, and a deleted topic never returns. So of consecutive points, the first one says which older
//! objects they need. It also speaks for the running cluster, whose tiers may have objects that no point names yet.

use crate::error::BackupError;
use crate::format::catalog::Catalog;
use crate::format::names::{ObjectId, TIER};
use crate::history::expiry::ExpiryMode;
use crate::history::folder::History;
use crate::limits::DELETIONS_MAX;
use crate::store::Listed;
use crate::tiering::format::TierObject;
use futures_util::TryStreamExt;
use laminarmq_replica::{Offset, Tier};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// What the remaining points of a history need of its tiers.
#[derive(Default)]
pub(crate) struct NeededTiers {
    /// The first of consecutive points, each with its partitions by topic id and number.
    firsts: BTreeMap<u64, BTreeMap<([u8; 16], u32), Partition>>,
    /// The last such point that is damaged. It may need any older object.
    damaged: u64,
}

/// A partition at a point. One that the point lacks has the default, and so keeps everything.
#[derive(Default)]
struct Partition {
    start: Offset,
    tier: Option<Arc<Tier>>,
}

impl Partition {
    /// Whether this point or a later one may name the object.
    fn may_need(&self, object: &TierObject) -> bool {
        let is_of_tier = |tier: &Arc<Tier>| {
            let mut sources = tier.sources.iter();
            object.owner.generation >= tier.generation
                || sources
                    .any(|source| source.owner == object.owner && object.offsets.start < source.end)
        };
        object.offsets.end > self.start && self.tier.as_ref().is_none_or(is_of_tier)
    }
}

impl NeededTiers {
    pub(crate) fn add_first(&mut self, number: u64, catalog: &Catalog) {
        let partitions = catalog.partitions().map(|(name, log)| {
            let partition = log.map(|log| Partition {
                start: log.start_offset(),
                tier: log.tier.clone(),
            });
            (name, partition.unwrap_or_default())
        });
        self.firsts.insert(number, partitions.collect());
    }

    pub(crate) fn add_damaged(&mut self, number: u64) {
        self.damaged = number;
    }

    /// `points` are the remaining ones. The first point that names an object is that of its name, the one before, or a later one.
    fn contains(&self, object: &TierObject, points: &BTreeSet<u64>) -> bool {
        let point = object.id.point;
        let name = (object.owner.topic, object.owner.partition);
        let mut later = self
            .firsts
            .range(point..)
            .filter_map(|(_, partitions)| partitions.get(&name));
        points.last().is_none_or(|newest| point > *newest)
            || points.range(point - 1..=point).next().is_some()
            || point < self.damaged
            || later.any(|partition| partition.may_need(object))
    }
}

impl History {
    /// Call it after the expired points are deleted. Returns the number of objects.
    pub(crate) async fn expire_tiers(
        &self,
        needed: &NeededTiers,
        points: &BTreeSet<u64>,
        mode: ExpiryMode,
    ) -> Result<usize, BackupError> {
        let is_unused = |object: &TierObject| !needed.contains(object, points);
        if self.sweep_tiers(is_unused, ExpiryMode::DryRun).await? == 0 {
            return Ok(0);
        }
        let borrowed = self.bucket().borrowed().await?;
        self.sweep_tiers(|object| is_unused(object) && !borrowed.has(object), mode)
            .await
    }

    /// Deletes the marks and origins of points that are gone. A partial point may lack a tier, so later ones stay until a complete one follows.
    pub(crate) async fn expire_marks(
        &self,
        points: &BTreeSet<u64>,
        last_complete: u64,
    ) -> Result<(), BackupError> {
        let marks = self.marks().await?.into_iter();
        let is_stale =
            |mark: &ObjectId| mark.point < last_complete && !points.contains(&mark.point);
        let mut paths = Vec::from_iter(marks.filter(is_stale).map(|mark| self.id.borrowed(mark)));
        let origins = self.origins().await?.into_iter();
        paths.extend(
            origins
                .filter(is_stale)
                .map(|origin| self.id.origin(origin)),
        );
        self.delete(&paths).await
    }

    /// Removes the objects of tiers that `is_unused` selects, and returns their number. It does not look at the marks.
    pub async fn sweep_tiers(
        &self,
        is_unused: impl Fn(&TierObject) -> bool,
        mode: ExpiryMode,
    ) -> Result<usize, BackupError> {
        let mut objects = self.objects_in(TIER, 0);
        let mut count = 0;
        let mut paths = Vec::new();
        while let Some(Listed { name, .. }) = objects.try_next().await? {
            // A kill leaves a file under a temporary name in a directory.
            let finished = name
                .split_once('#')
                .map_or(&*name, |(finished, _)| finished);
            if !TierObject::parse(self.id, finished).is_some_and(|object| is_unused(&object)) {
                continue;
            }
            count += 1;
            paths
                .extend((mode == ExpiryMode::Delete).then(|| format!("{}/{TIER}/{name}", self.id)));
            if paths.len() >= DELETIONS_MAX {
                self.delete(&std::mem::take(&mut paths)).await?;
            }
        }
        self.delete(&paths).await?;
        Ok(count)
    }
}
