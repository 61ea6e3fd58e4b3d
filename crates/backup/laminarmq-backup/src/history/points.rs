//! Lists, selects and loads restore points.

use super::folder::{History, with_retries};
use crate::error::BackupError;
use crate::format::catalog::Catalog;
use crate::format::document;
use crate::format::names::{KEPT, POINTS, Suspect, parse_point};
use crate::format::point::{Head, Summary};
use crate::limits::{
    CHAIN_POINTS_MAX, DOCUMENT_BYTES_MAX, DOWNLOADS_MAX, FAILED_POINTS_MAX, UNREADABLE_POINTS_MAX,
};
use crate::store::{Listed, StoreError};
use bytes::Bytes;
use futures_util::{StreamExt, TryStreamExt, future, stream};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

#[derive(Debug, Clone)]
pub struct Point {
    pub cluster_id: String,
    pub summary: Summary,
    pub catalog: Catalog,
}

impl Point {
    /// The error for entries that are intact, but do not fit together.
    pub fn inconsistent(&self, reason: impl std::fmt::Display) -> BackupError {
        BackupError::Inconsistent {
            point: self.summary.number,
            reason: reason.to_string(),
        }
    }
}

#[derive(Debug, Default)]
pub struct Listing {
    /// That of the newest readable point.
    pub cluster_id: Option<String>,
    /// By number. Only some are read for this, so the others may be damaged.
    pub points: BTreeMap<u64, Summary>,
    pub unreadable: BTreeMap<u64, BackupError>,
    /// Those that do not expire.
    pub kept: BTreeSet<u64>,
    /// The numbers at which chains begin.
    pub(super) chain_starts: BTreeSet<u64>,
}

impl Listing {
    /// Those of all points, ascending.
    pub fn numbers(&self) -> BTreeSet<u64> {
        self.points
            .keys()
            .chain(self.unreadable.keys())
            .copied()
            .collect()
    }
}

/// Consecutive points of a history.
#[derive(Debug, Default)]
pub struct ListingPart {
    pub listing: Listing,
    /// The points that were the first to need an object which a broker has found damaged.
    pub suspects: BTreeSet<u64>,
    /// The number of the oldest point in it, if there are older ones.
    pub next: Option<u64>,
}

/// Selects the newest point that meets all conditions.
#[derive(Debug, Clone, Copy, Default)]
pub struct Selection<'a> {
    pub number: Option<u64>,
    /// Its latest time, in milliseconds since 1970.
    pub at_ms: Option<i64>,
    /// It has this topic. Together with a number or a time, no earlier point is considered for that.
    pub topic: Option<&'a str>,
    pub partial: Partial,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Partial {
    #[default]
    Skip,
    Allow,
}

impl Selection<'_> {
    fn admits(&self, point: &Summary) -> bool {
        self.number.is_none_or(|number| point.number == number)
            && self.at_ms.is_none_or(|at_ms| point.time_ms <= at_ms)
            && (self.partial == Partial::Allow || point.is_complete())
    }

    fn not_found(&self) -> BackupError {
        let kind = match self.partial {
            Partial::Skip => "complete point",
            Partial::Allow => "point",
        };
        let number = self
            .number
            .map_or(String::new(), |number| format!(" {number}"));
        let time = self.at_ms.map_or("", |_| " at that time");
        let topic = self
            .topic
            .map_or(String::new(), |name| format!(" with the topic {name:?}"));
        BackupError::NoPoint(format!("{kind}{number}{time}{topic}"))
    }

    /// Fails if an unreadable point may be the one that was asked for.
    fn check_unreadable(&self, listing: &Listing, chosen: u64) -> Result<(), BackupError> {
        let is_later = |point: &&Summary| {
            point.number > chosen && self.at_ms.is_some_and(|at_ms| point.time_ms > at_ms)
        };
        let end = listing
            .points
            .values()
            .find(is_later)
            .map_or(u64::MAX, |it| it.number);
        let doubtful = match self.number {
            Some(number) => listing.unreadable.get(&number),
            None => listing
                .unreadable
                .range(chosen..end)
                .next()
                .map(|(_, error)| error),
        };
        doubtful.cloned().map_or(Ok(()), Err)
    }
}

impl History {
    /// Reads one point of each chain. A few that the store fails to read count as unreadable, so that the others can be restored.
    pub async fn list(&self) -> Result<Listing, BackupError> {
        self.list_these(self.numbers_in(POINTS, 0).await?).await
    }

    /// As [`Self::list`], for the last `count` points whose numbers are below `end`. It reads no other point.
    ///
    /// `newest` is about the highest number of a point, if the caller knows that.
    pub async fn list_before(
        &self,
        end: u64,
        count: usize,
        newest: Option<u64>,
    ) -> Result<ListingPart, BackupError> {
        // One more shows whether there are older ones. The first attempt allows for as many gaps.
        let wanted = count.saturating_add(1);
        let span = (wanted as u64).saturating_mul(2);
        let first = newest.map_or(0, |newest| newest.min(end).saturating_sub(span));
        let mut numbers = self.last_numbers(first..end, wanted).await?;
        if numbers.len() < wanted && first > 0 {
            numbers = self.last_numbers(0..end, wanted).await?;
        }
        let has_older = numbers.len() == wanted && numbers.pop_first().is_some();
        let next = numbers.first().copied().filter(|_| has_older);
        let mut listing = self.list_these(numbers).await?;
        // They have expired meanwhile.
        listing
            .unreadable
            .retain(|_, error| !matches!(error, BackupError::Missing(_)));
        let suspects = self.suspects().await?.into_iter();
        Ok(ListingPart {
            listing,
            suspects: suspects.map(Suspect::first_point).collect(),
            next,
        })
    }

    /// The highest `count` numbers of points in a range. It holds no others in memory.
    async fn last_numbers(
        &self,
        range: Range<u64>,
        count: usize,
    ) -> Result<BTreeSet<u64>, StoreError> {
        let add = |mut numbers: BTreeSet<u64>, object: Listed| {
            numbers.extend(parse_point(&object.name).filter(|number| range.contains(number)));
            if numbers.len() > count {
                numbers.pop_first();
            }
            future::ok(numbers)
        };
        let objects = || self.objects_in(POINTS, range.start);
        with_retries(|| Box::pin(objects().try_fold(BTreeSet::new(), add))).await
    }

    async fn list_these(&self, numbers: BTreeSet<u64>) -> Result<Listing, BackupError> {
        // If no point can be read, the cause is the store.
        let failures_max = FAILED_POINTS_MAX.min(numbers.len().saturating_sub(1));
        let mut listing = self.describe_despite(numbers, failures_max).await?;
        listing.kept = self.numbers_in(KEPT, 0).await?;
        Ok(listing)
    }

    /// Selects a point, and reads little of what is older. The listing has the later points, but not which are kept.
    ///
    /// `newest` is about the highest number of a point, if the caller knows that.
    pub async fn search(
        &self,
        selection: Selection<'_>,
        newest: Option<u64>,
    ) -> Result<(Listing, Point), BackupError> {
        const GROWTH_FACTOR: u64 = 4;
        if let Some(number) = selection.number {
            let mut listing = self.describe([number].into()).await?;
            listing
                .unreadable
                .retain(|_, error| !matches!(error, BackupError::Missing(_)));
            let point = self.select(&listing, selection).await?;
            return Ok((listing, point));
        }
        let newest = match newest {
            Some(number) => number,
            None => self.numbers_in(POINTS, 0).await?.pop_last().unwrap_or(0),
        };
        let mut count = CHAIN_POINTS_MAX as u64;
        loop {
            let first = newest.saturating_sub(count);
            let listing = self.describe(self.numbers_in(POINTS, first).await?).await?;
            count = count.saturating_mul(GROWTH_FACTOR);
            let is_ordered = listing
                .points
                .values()
                .is_sorted_by_key(|point| point.time_ms);
            if first > 0 && selection.at_ms.is_some() && !is_ordered {
                continue;
            }
            match self.select(&listing, selection).await {
                Err(BackupError::NoPoint(_)) if first > 0 => {}
                selected => return Ok((listing, selected?)),
            }
        }
    }

    /// The last point before `point` that has another topic of this name, which was deleted.
    pub async fn before_replacement(
        &self,
        point: &Point,
        topic: &str,
    ) -> Result<Option<Summary>, BackupError> {
        let id = |point: &Point| point.catalog.topics.get(topic).map(|logs| logs.id.clone());
        let mut numbers = self.numbers_in(POINTS, 0).await?;
        numbers.retain(|number| *number <= point.summary.number);
        let listing = self.describe(numbers).await?;
        let summaries = Vec::from_iter(listing.points.values());
        for pair in summaries.windows(2).rev() {
            if !pair[1].may_have_deleted(topic) {
                continue;
            }
            let earlier = match self.load(pair[0].number).await {
                // Nothing can be restored from it.
                Err(error) if error.is_damage() => continue,
                loaded => loaded?,
            };
            if id(&earlier).is_some() && id(&earlier) != id(point) {
                return Ok(Some(earlier.summary));
            }
        }
        Ok(None)
    }

    /// Reads the summaries of these points.
    pub(super) async fn describe(&self, numbers: BTreeSet<u64>) -> Result<Listing, BackupError> {
        self.describe_despite(numbers, 0).await
    }

    /// As [`Self::describe`], despite this number of errors of the store. Nothing may be deleted because of such an error.
    async fn describe_despite(
        &self,
        mut numbers: BTreeSet<u64>,
        mut failures_left: usize,
    ) -> Result<Listing, BackupError> {
        let mut listing = Listing::default();
        let mut unreadable_left = UNREADABLE_POINTS_MAX;
        while let Some(&number) = numbers.last() {
            match self.read_head(number).await {
                Ok((head, _)) => {
                    let present = head.chain().filter(|it| numbers.remove(&it.number));
                    listing
                        .points
                        .extend(present.map(|it| (it.number, it.clone())));
                    listing.chain_starts.insert(head.chain_start().number);
                    listing.cluster_id.get_or_insert(head.cluster_id);
                }
                Err(error) => {
                    match error {
                        BackupError::Store(_) if failures_left > 0 => failures_left -= 1,
                        BackupError::Unreadable { .. } if unreadable_left > 0 => {
                            unreadable_left -= 1;
                        }
                        BackupError::Unreadable { path, cause } => {
                            return Err(cause.of_object(&path).into());
                        }
                        _ if error.is_damage() => {}
                        _ => return Err(error),
                    }
                    numbers.remove(&number);
                    listing.unreadable.insert(number, error);
                }
            }
        }
        Ok(listing)
    }

    pub async fn select(
        &self,
        listing: &Listing,
        selection: Selection<'_>,
    ) -> Result<Point, BackupError> {
        let mut may_have_topic = true;
        // A later point may have a much earlier time, from a clock that was behind.
        let admitted = listing
            .points
            .values()
            .filter(|point| selection.admits(point));
        let closest_ms = selection
            .at_ms
            .and(admitted.map(|point| point.time_ms).max());
        for summary in listing.points.values().rev() {
            let is_closest = closest_ms.is_none_or(|time_ms| summary.time_ms == time_ms);
            if may_have_topic && is_closest && selection.admits(summary) {
                selection.check_unreadable(listing, summary.number)?;
                let point = self.load(summary.number).await?;
                if selection
                    .topic
                    .is_none_or(|name| point.catalog.topics.contains_key(name))
                {
                    return Ok(point);
                }
                if selection.at_ms.is_some() {
                    return Err(selection.not_found());
                }
                may_have_topic = false;
            }
            let follows_gap = !listing.points.contains_key(&(summary.number - 1));
            may_have_topic |= follows_gap
                || selection
                    .topic
                    .is_some_and(|name| summary.may_have_deleted(name));
        }
        selection.check_unreadable(listing, 0)?;
        Err(selection.not_found())
    }

    pub async fn has_point(&self, number: u64) -> Result<bool, BackupError> {
        Ok(self.exists(&self.id.point(number)).await?)
    }

    pub async fn load(&self, number: u64) -> Result<Point, BackupError> {
        self.load_chain(number, |_, _| {}).await
    }

    /// As [`Self::load`]. It calls `visit` with the number and the catalog of each point of the chain, in ascending order.
    pub(super) async fn load_chain(
        &self,
        number: u64,
        mut visit: impl FnMut(u64, &Catalog),
    ) -> Result<Point, BackupError> {
        let (last, _) = self.read_head(number).await?;
        let reads = Vec::from_iter(last.chain().map(|it| self.read_head(it.number)));
        let mut chain = stream::iter(reads).buffered(DOWNLOADS_MAX);
        let mut catalog = Catalog::default();
        let mut parent = None;
        while let Some((head, inline)) = chain.try_next().await? {
            let altered = || BackupError::Altered(self.id.point(head.summary.number));
            let body = self.read_body(&head, inline).await?;
            match parent.replace(head.id) {
                None => catalog = document::decode(&body).ok_or_else(altered)?,
                Some(id) if id == head.parent => {
                    catalog.apply(document::decode(&body).ok_or_else(altered)?);
                }
                Some(_) => return Err(altered()),
            }
            visit(head.summary.number, &catalog);
        }
        if !catalog.tiers_by_group().all(|(_, tier)| tier.is_valid()) {
            return Err(BackupError::Altered(self.id.point(number)));
        }
        Ok(Point {
            cluster_id: last.cluster_id,
            summary: last.summary,
            catalog,
        })
    }

    pub(crate) async fn read_head(&self, number: u64) -> Result<(Head, Bytes), BackupError> {
        let path = self.id.point(number);
        Head::decode(self.read(&path, 0).await?, number).ok_or(BackupError::Altered(path))
    }

    async fn read_body(&self, head: &Head, inline: Bytes) -> Result<Vec<u8>, BackupError> {
        let mut body = Vec::from(inline);
        for page in &head.pages {
            if body.len() as u64 > DOCUMENT_BYTES_MAX {
                return Err(BackupError::Altered(self.id.point(head.summary.number)));
            }
            body.extend_from_slice(&self.read(&self.id.data(*page), 0).await?);
        }
        Ok(body)
    }

    /// Exempts a point from the expiry. One that is expiring at this moment may still be lost.
    pub async fn keep(&self, number: u64) -> Result<(), BackupError> {
        self.load(number).await?;
        self.create(&self.id.kept(number), Vec::new())
            .await
            .map(drop)
    }

    /// Undoes [`Self::keep`].
    pub async fn release(&self, number: u64) -> Result<(), BackupError> {
        self.delete(&[self.id.kept(number)]).await
    }
}
