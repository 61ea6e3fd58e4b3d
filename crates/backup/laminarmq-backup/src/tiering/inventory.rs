//! Compares the names of the objects of tiers with a point, without reading its pages.
//!
//! On each level, the offsets in the names must cover a tier exactly once. Pages are read only at a gap, to name the missing object, and at
//! an overlap, to find the objects of a failed upload.

use crate::error::BackupError;
use crate::format::catalog::Catalog;
use crate::format::names::{HistoryId, POINTS, TIER, TierSuspect};
use crate::history::expiry::ExpiryMode;
use crate::history::folder::History;
use crate::limits::{AGENT_PAGE_CACHE_BYTES, TIER_LOSSES_MAX, TIER_OVERLAPS_MAX};
use crate::tiering::format::{Page, RUN_LEVEL, TierObject};
use crate::tiering::reader::TierReader;
use futures_util::TryStreamExt;
use laminarmq_replica::{Offset, Tier, TierOwner};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

pub(crate) struct TierInventory<'a> {
    history: &'a History,
    catalog: &'a Catalog,
    pub(crate) reader: TierReader,
    /// By owner and level.
    coverage: BTreeMap<(TierOwner, u8), Coverage>,
    /// The history, and those from which its tiers borrow. It is empty without tiers.
    pub(crate) histories: BTreeSet<HistoryId>,
    /// The size of all such objects in the history.
    pub(crate) bytes: u64,
}

pub(crate) struct TierLoss {
    pub(crate) error: BackupError,
    /// The records that may be lost.
    pub(crate) offsets: Range<Offset>,
}

impl TierLoss {
    /// Describes the failed read of an offset. A failure of the store is no loss.
    fn of_read(tier: &Tier, offset: Offset, error: BackupError) -> Result<Self, BackupError> {
        let offsets = match error {
            BackupError::Store(_) => return Err(error),
            BackupError::TierDamaged { end, .. } if end > offset => offset..end,
            // A missing key affects the whole source.
            _ => {
                let mut ends = tier.sources.iter().map(|source| source.end);
                let start = ends.clone().rfind(|end| *end <= offset);
                let end = ends.find(|end| *end > offset);
                start.unwrap_or(tier.start)..end.unwrap_or(tier.end)
            }
        };
        Ok(Self { error, offsets })
    }
}

/// The offsets of some objects.
#[derive(Default)]
struct Coverage {
    /// The ends of ranges that do not touch each other, by their starts.
    ranges: BTreeMap<Offset, Offset>,
    /// Offsets of objects that share some with an earlier one.
    overlaps: Vec<Range<Offset>>,
}

fn overlap(first: &Range<Offset>, second: &Range<Offset>) -> bool {
    first.start < second.end && second.start < first.end
}

impl Coverage {
    fn add(&mut self, offsets: Range<Offset>) {
        let mut merged = offsets.clone();
        while let Some((&start, &end)) = self.ranges.range(..=merged.end).next_back()
            && end >= merged.start
        {
            if overlap(&offsets, &(start..end)) && self.overlaps.len() < TIER_OVERLAPS_MAX {
                self.overlaps.push(offsets.clone());
            }
            self.ranges.remove(&start);
            merged = merged.start.min(start)..merged.end.max(end);
        }
        self.ranges.insert(merged.start, merged.end);
    }

    /// The first offset from this one on that no object has.
    fn end_from(&self, offset: Offset) -> Offset {
        let last = self.ranges.range(..=offset).next_back();
        last.map_or(offset, |(_, end)| offset.max(*end))
    }
}

impl<'a> TierInventory<'a> {
    /// Lists the history, and those from which its tiers borrow. It makes no request if the cluster has never had a tier.
    pub(crate) async fn list(
        history: &'a History,
        catalog: &'a Catalog,
    ) -> Result<Self, BackupError> {
        let sources = catalog.tiers_by_group().flat_map(|(_, tier)| &tier.sources);
        let owners = BTreeSet::from_iter(sources.map(|source| source.owner));
        let mut histories =
            BTreeSet::from_iter(owners.iter().map(|owner| HistoryId(owner.history)));
        histories.extend(catalog.tiers_by_group().next().map(|_| history.id));
        let mut inventory = Self {
            history,
            catalog,
            reader: TierReader::new(history.bucket().clone(), AGENT_PAGE_CACHE_BYTES),
            coverage: BTreeMap::new(),
            histories: histories.clone(),
            bytes: 0,
        };
        for id in histories {
            let lender = history.bucket().history(id);
            let mut objects = lender.objects_in(TIER, 0);
            while let Some(listed) = objects.try_next().await? {
                let Some(object) = TierObject::parse(id, &listed.name) else {
                    continue;
                };
                if id == history.id {
                    inventory.bytes = inventory.bytes.saturating_add(listed.bytes);
                }
                if owners.contains(&object.owner) {
                    let coverage = inventory.coverage.entry((object.owner, object.level));
                    coverage.or_default().add(object.offsets);
                }
            }
        }
        Ok(inventory)
    }

    /// The objects of this tier that are missing, or whose key is, up to a limit. The disks may have the records of later ones only.
    pub(crate) async fn check(&self, tier: &Tier) -> Result<Vec<TierLoss>, BackupError> {
        let mut losses = Vec::new();
        let mut from = tier.start;
        while losses.len() < TIER_LOSSES_MAX
            && let Some(mut loss) = self.first_loss(tier, from).await?
        {
            if losses.len() + 1 == TIER_LOSSES_MAX {
                loss.offsets.end = self.end_of_losses(tier, loss.offsets.end).await?;
            }
            from = loss.offsets.end;
            losses.push(loss);
        }
        Ok(losses)
    }

    /// The first offset from `from` on after which no object is lost. It bisects, because millions may be.
    async fn end_of_losses(&self, tier: &Tier, mut from: Offset) -> Result<Offset, BackupError> {
        let mut intact = tier.end;
        while from < intact {
            let middle = Offset(from.get().midpoint(intact.get()));
            match self.first_loss(tier, middle).await? {
                Some(loss) => from = loss.offsets.end,
                None => intact = middle,
            }
        }
        Ok(from)
    }

    async fn first_loss(&self, tier: &Tier, from: Offset) -> Result<Option<TierLoss>, BackupError> {
        let key_id = self.history.bucket().key_id();
        // A list shows no missing key, and the abandoned pages of a clipped source hide the loss of those that replaced them.
        let unlisted = tier
            .sources
            .iter()
            .filter(|source| source.key_id != key_id || source.clip.is_some());
        let mut doubtful = BTreeSet::from_iter(unlisted.map(|source| Offset(source.end.get() - 1)));
        for page in &tier.pages {
            let offsets = &page.summary.offsets;
            let gaps = (RUN_LEVEL..=page.level)
                .map(|level| self.first_gap(tier, level, offsets.start.max(from)));
            doubtful.extend(gaps.filter(|gap| *gap < offsets.end));
        }
        // A list may be wrong, so reads decide.
        for offset in doubtful.range(from..) {
            if let Err(error) = self.reader.probe(tier, *offset).await {
                return TierLoss::of_read(tier, *offset, error).map(Some);
            }
        }
        Ok(None)
    }

    /// Reads the run of a mark. `None`: it is intact, or the tier no longer has it.
    pub(crate) async fn check_suspect(
        &self,
        suspect: TierSuspect,
    ) -> Result<Option<TierLoss>, BackupError> {
        let Some(tier) = self.catalog.tier_of(suspect.group) else {
            return Ok(None);
        };
        // A trim may have deleted only the first records of the run.
        let offset = suspect.offset.max(tier.start);
        if offset >= tier.end {
            return Ok(None);
        }
        match self.reader.verify_run(tier, offset).await {
            Ok(()) => Ok(None),
            Err(error) => TierLoss::of_read(tier, offset, error).map(Some),
        }
    }

    fn first_gap(&self, tier: &Tier, level: u8, from: Offset) -> Offset {
        // A page may list those of earlier sources, so a source has no lower bound.
        tier.sources.iter().fold(from, |offset, source| {
            let coverage = self.coverage.get(&(source.owner, level));
            let end = coverage.map_or(offset, |coverage| coverage.end_from(offset));
            offset.max(end.min(source.end))
        })
    }

    /// Deletes objects of failed uploads: the tier has other ones for their offsets. Returns their number.
    ///
    /// A copy of the cluster may have committed such an object, so it stays as long as its point does.
    pub(crate) async fn remove_unnamed(&self) -> Result<usize, BackupError> {
        if self
            .coverage
            .values()
            .all(|coverage| coverage.overlaps.is_empty())
        {
            return Ok(0);
        }
        let points = self.history.numbers_in(POINTS, 0).await?;
        let mut unnamed = Vec::new();
        for (object, tier) in self.overlapping_objects().await? {
            let has_expired =
                points.last() > Some(&object.id.point) && !points.contains(&object.id.point);
            if has_expired && !self.names_or_mark(tier, &object).await? {
                unnamed.push(object);
            }
        }
        if unnamed.is_empty() {
            return Ok(0);
        }
        let borrowed = self.history.bucket().borrowed().await?;
        let is_unused = |object: &TierObject| unnamed.contains(object) && !borrowed.has(object);
        self.history
            .sweep_tiers(is_unused, ExpiryMode::Delete)
            .await
    }

    /// Some of the history's own objects that overlap others within their tiers.
    async fn overlapping_objects(&self) -> Result<Vec<(TierObject, &'a Tier)>, BackupError> {
        let partitions = self.catalog.partitions();
        let tiers = BTreeMap::from_iter(
            partitions.filter_map(|(name, log)| Some((name, log?.tier.as_deref()?))),
        );
        let mut found = Vec::new();
        let mut objects = self.history.objects_in(TIER, 0);
        while found.len() < TIER_OVERLAPS_MAX
            && let Some(listed) = objects.try_next().await?
        {
            let Some(object) = TierObject::parse(self.history.id, &listed.name) else {
                continue;
            };
            let is_inside = |tier: &&Tier| {
                let source = tier.source_of(object.offsets.end);
                object.offsets.end > tier.start
                    && source.is_some_and(|source| source.owner == object.owner)
            };
            let tier = tiers
                .get(&(object.owner.topic, object.owner.partition))
                .copied()
                .filter(is_inside);
            let coverage = self.coverage.get(&(object.owner, object.level));
            if coverage.is_some_and(|coverage| {
                coverage
                    .overlaps
                    .iter()
                    .any(|other| overlap(other, &object.offsets))
            }) {
                found.extend(tier.map(|tier| (object, tier)));
            }
        }
        Ok(found)
    }

    /// As [`Self::names`], but it marks a damaged page for the next check, because no list shows an altered one.
    async fn names_or_mark(&self, tier: &Tier, object: &TierObject) -> Result<bool, BackupError> {
        let result = self.names(tier, object).await;
        if let Err(BackupError::TierDamaged { start: offset, .. }) = result {
            let tiers = self.catalog.tiers_by_group();
            let groups = Vec::from_iter(
                tiers.filter_map(|(group, other)| (**other == *tier).then_some(group)),
            );
            for group in groups {
                self.history
                    .mark_tier_suspect(TierSuspect { group, offset })
                    .await?;
            }
        }
        result
    }

    /// Whether the object is on the path to its last offset, which the tier has.
    async fn names(&self, tier: &Tier, object: &TierObject) -> Result<bool, BackupError> {
        let mut pages = tier.pages.clone();
        while let Some(reference) = pages
            .iter()
            .find(|page| page.summary.offsets.end >= object.offsets.end)
        {
            let (source, page) = self.reader.load(tier, reference).await?;
            if TierObject::of_page(source.owner, reference) == *object {
                return Ok(true);
            }
            match &*page {
                Page::Pages(lower) => pages.clone_from(lower),
                Page::Runs(runs) => return Ok(runs.iter().any(|run| run.id == object.id)),
            }
        }
        unreachable!("the tier has the offset")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn coverage_finds_gaps_and_overlaps_in_any_order() {
        let mut coverage = Coverage::default();
        for (start, end) in [(20, 30), (0, 10), (40, 50), (10, 20)] {
            coverage.add(Offset(start)..Offset(end));
        }
        assert_eq!(
            [5, 30, 45].map(|from| coverage.end_from(Offset(from)).get()),
            [30, 30, 50]
        );
        assert!(coverage.overlaps.is_empty());
        coverage.add(Offset(25)..Offset(40));
        assert_eq!(coverage.end_from(Offset(0)), Offset(50));
        assert_eq!(coverage.overlaps, [Offset(25)..Offset(40)]);
    }
}
