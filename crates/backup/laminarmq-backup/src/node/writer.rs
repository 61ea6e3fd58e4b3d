//! The newest point of the cluster's history, and the creation of the next one.

use super::agent::Agent;
use super::cut::Cut;
use super::error::RoundError;
use super::host::Layout;
use super::plan::bytes_from;
use crate::error::BackupError;
use crate::format::catalog::{Catalog, Changes};
use crate::format::document;
use crate::format::names::{HistoryId, ObjectId, POINTS};
use crate::format::point::{Head, Period, Summary};
use crate::history::expiry::ExpiryMode;
use crate::history::folder::{DataObject, History};
use crate::history::inventory::Inventory;
use crate::limits::{CHAIN_POINTS_MAX, CHAIN_TIME_MAX, DELETED_TOPICS_MAX, INLINE_CHANGES_DIVISOR};
use crate::store::Creation;
use crate::tiering::borrowing::BorrowedPart;
use crate::tiering::node::origins::TierOrigins;
use crate::tiering::node::round as tier_round;
use laminarmq_replica::{GroupId, PointRef, Tier};
use laminarmq_types::backup::{BackupClaims, BackupCommand, Bounds};
use laminarmq_types::tiering::SecuredTier;
use laminarmq_types::time::millis;
use laminarmq_types::topic_names::is_internal;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// A chain expires as a whole, so it spans at most this part of the retention.
const CHAIN_TIME_DIVISOR: u32 = 8;

/// Drop it after an error: the store may then have another point than it knows.
pub(crate) struct Writer<'a> {
    agent: &'a Agent,
    pub(crate) history: History,
    pub(super) head: Head,
    pub(super) catalog: Catalog,
    origins: TierOrigins,
    /// Whether the store has the catalog, so that the next point can build on it.
    is_stored: bool,
}

/// A point whose entries the store has. If it cannot be stored, the next round tries it again, and so uploads nothing twice.
pub(super) struct Draft {
    history: HistoryId,
    head: Head,
    /// Empty if there are pages.
    body: Vec<u8>,
    pages: Vec<(ObjectId, Vec<u8>)>,
    /// The runs and packs that were uploaded for it, with their sizes.
    objects: Vec<(ObjectId, u32)>,
    /// Set if it needs a mark: what its tiers have borrowed.
    borrowed: Option<(ObjectId, Vec<BorrowedPart>)>,
    /// Whether it is the first point with some of those parts.
    pub(super) has_new_borrowed_parts: bool,
    /// The size of all that it adds to the store.
    pub(super) bytes: u64,
}

impl<'a> Writer<'a> {
    pub(super) async fn open(agent: &'a Agent) -> Result<Self, RoundError> {
        agent.host.commit(BackupCommand::Barrier).await?;
        if agent.host.claims().location != agent.config.location {
            // A mistyped location must not end the history.
            agent.bucket.histories().await?;
            tier_round::check_new_location(agent).await?;
            agent.restart().await?;
        }
        let claims = agent.host.claims();
        let history = agent.bucket.history(HistoryId(claims.history));
        let head = newest_head(&history, &claims).await.map_err(unreadable)?;
        let number = head.summary.number;
        if !claims.includes(number, head.id) {
            return Err(if number + 1 >= claims.number {
                conflict(agent, history.id, &head).await
            } else if !agent.leads() || claims != agent.host.claims() {
                RoundError::Replaced
            } else {
                RoundError::Vanished(number)
            });
        }
        let mut writer = Self {
            agent,
            history,
            head,
            catalog: Catalog::default(),
            origins: TierOrigins::default(),
            is_stored: false,
        };
        writer.write_label().await?;
        if number > 0 {
            writer.load_catalog().await?;
        }
        Ok(writer)
    }

    /// Nodes read it to check that they have the same store and key.
    async fn write_label(&self) -> Result<(), RoundError> {
        let path = self.history.id.label();
        for _ in 0..2 {
            if self.history.create(&path, Vec::new()).await? == Creation::Exists {
                return self
                    .history
                    .read(&path, 0)
                    .await
                    .map(drop)
                    .map_err(unreadable);
            }
        }
        Err(RoundError::Overwrites)
    }

    pub(super) async fn load_catalog(&mut self) -> Result<(), BackupError> {
        (self.catalog, self.is_stored) = (Catalog::default(), false);
        match self.history.load(self.head.summary.number).await {
            Ok(point) => {
                self.catalog = point.catalog;
                self.is_stored = true;
            }
            Err(error) if error.is_damage() => {
                tracing::error!(%error, "the last restore point is damaged; uploading all logs again");
                if self.agent.host.has_tiered_topics() {
                    self.catalog.detached_tiers = self
                        .history
                        .last_tiers(self.head.summary.number - 1)
                        .await?;
                }
            }
            Err(error) => return Err(error),
        }
        Ok(())
    }

    pub(crate) fn secured_tiers(&self) -> BTreeMap<GroupId, SecuredTier> {
        let tiered = self.agent.host.layout().tiers.into_keys();
        let groups = tiered.chain(self.catalog.tiers_by_group().map(|(group, _)| group));
        let secured = groups.map(|group| (group, self.secured(group)));
        secured
            .filter(|(_, tier)| *tier != SecuredTier::default())
            .collect()
    }

    /// What the last point has of a partition, also if its tier has not begun.
    pub(crate) fn secured(&self, group: GroupId) -> SecuredTier {
        let of_point = self
            .catalog
            .tier_of(group)
            .map(|tier| SecuredTier::of(tier));
        let tier = of_point.or_else(|| {
            self.origins
                .get(group)
                .map(|tier| SecuredTier::of_origin(tier))
        });
        let log = self.catalog.logs.get(&group);
        tier.unwrap_or_default()
            .with_log_end(log.map(|log| log.head.end.offset).unwrap_or_default())
    }

    /// About the size of the entries within these bounds that the backup lacks.
    pub(crate) fn new_bytes(&self, group: GroupId, bounds: &Bounds) -> u64 {
        let known = self.catalog.logs.get(&group).map(|log| log.head.end.index);
        bytes_from(bounds, known.unwrap_or_default().max(bounds.start.index))
    }

    /// Call it before the tiers of these topics are announced or compared.
    pub(super) async fn find_origins(&mut self, layout: &Layout) -> Result<(), BackupError> {
        (self.origins)
            .update(&self.history, &self.catalog, layout)
            .await
    }

    /// The tier that a partition gets if it has lost its own.
    pub(crate) fn known_tier(&self, group: GroupId) -> Option<&Arc<Tier>> {
        self.catalog
            .tier_of(group)
            .or_else(|| self.origins.get(group))
    }

    /// The point from which an operator can restore [`Self::known_tier`].
    pub(crate) fn point_with_tier(&self, group: GroupId) -> PointRef {
        let has_log = self.catalog.logs.contains_key(&group)
            && !self.catalog.detached_tiers.contains_key(&group);
        PointRef {
            history: self.history.id.0,
            number: if has_log { self.head.summary.number } else { 0 },
        }
    }

    /// Keeps the points with the records that tiers have dropped since the last one.
    pub(super) async fn keep_dropped_records(&self, cut: &Cut) -> Result<(), BackupError> {
        let points = cut.reports.iter().filter_map(|(group, (_, report))| {
            let point = report.tier.as_ref()?.dropped_from?;
            let known = self
                .catalog
                .tier_of(*group)
                .and_then(|tier| tier.dropped_from);
            point
                .number_in(self.history.id.0)
                .filter(|_| known != Some(point))
        });
        for point in BTreeSet::from_iter(points) {
            self.keep_for_dropped_records(point).await?;
        }
        Ok(())
    }

    /// A point that is gone or damaged must not stop all later ones.
    async fn keep_for_dropped_records(&self, point: u64) -> Result<(), BackupError> {
        match self.history.keep(point).await {
            Ok(()) => tracing::warn!(
                point,
                "keeping a restore point, because a tier has dropped records that it has; `laminarmq backup keep --undo` lets it expire"
            ),
            Err(error @ BackupError::Store(_)) => return Err(error),
            Err(error) => {
                tracing::error!(point, %error, "cannot keep the restore point with the records that a tier has dropped");
            }
        }
        Ok(())
    }

    pub(crate) fn next_number(&self) -> u64 {
        self.head.summary.number + 1
    }

    /// Lets the next point have the whole catalog, because the store lacks that of the last one, or changes cannot express the difference.
    pub(super) fn begin_chain(&mut self) {
        self.is_stored = false;
    }

    /// Call it once the store has all objects of the changes. The catalog is then that of the draft.
    pub(super) fn prepare(&mut self, changes: Changes, time_ms: i64) -> Draft {
        let mut head = self.next_head(&changes, time_ms);
        let uploaded_bytes = changes.bytes() + self.added_tier_bytes(&changes);
        let difference = (!head.earlier.is_empty()).then(|| document::encode(&changes));
        let borrowed_before = self.borrowed_parts();
        self.catalog.apply(changes);
        let borrowed = self.borrowed_parts();
        let has_new_borrowed_parts = !are_within(&borrowed, &borrowed_before);
        // A point remains as long as later ones of its chain do.
        let needs_mark = head.earlier.is_empty() || has_new_borrowed_parts;
        head.summary.bytes = self.catalog.bytes();
        let mut body = difference.unwrap_or_else(|| document::encode(&self.catalog));
        let bytes = uploaded_bytes + head.encode(&body).len() as u64;
        let block_bytes = self.agent.config.block_bytes;
        let mut pages = Vec::new();
        if body.len() > block_bytes / INLINE_CHANGES_DIVISOR {
            let whole = std::mem::take(&mut body);
            pages.extend(
                whole
                    .chunks(block_bytes)
                    .map(|page| (self.new_id(), page.to_vec())),
            );
        }
        head.pages = pages.iter().map(|(id, _)| *id).collect();
        Draft {
            history: self.history.id,
            head,
            body,
            pages,
            objects: self
                .catalog
                .sized_objects()
                .filter(|(id, _)| id.point == self.next_number())
                .collect(),
            borrowed: (needs_mark && !borrowed.is_empty()).then(|| (self.new_id(), borrowed)),
            has_new_borrowed_parts,
            bytes,
        }
    }

    /// About the size of the pages by which the changes extend the tiers.
    fn added_tier_bytes(&self, changes: &Changes) -> u64 {
        let of_logs = (changes.logs.iter())
            .filter_map(|(group, change)| Some((group, change.tier.as_ref()?)));
        let tiers = of_logs.chain(&changes.growing_tiers);
        let added = tiers
            .filter(|(group, _)| self.catalog.knows(**group))
            .map(|(group, tier)| {
                let known = self.catalog.tier_of(*group);
                let kept = known
                    .iter()
                    .flat_map(|known| &known.pages)
                    .map(|page| &page.summary);
                let kept = kept.filter(|summary| {
                    summary.offsets.end
                        > tier
                            .pages
                            .first()
                            .map_or(tier.end, |first| first.summary.offsets.start)
                });
                let all: u64 = tier.pages.iter().map(|page| page.summary.bytes).sum();
                all.saturating_sub(kept.map(|summary| summary.bytes).sum())
            });
        added.sum()
    }

    /// The parts of the catalog's tiers that another history or topic has written.
    fn borrowed_parts(&self) -> Vec<BorrowedPart> {
        let mut parts = Vec::new();
        for (name, log) in self.catalog.partitions() {
            let Some(tier) = log.and_then(|log| log.tier.as_ref()) else {
                continue;
            };
            let borrowed = tier.sources.iter().filter(|source| {
                let owner = source.owner;
                owner.history != self.history.id.0 || (owner.topic, owner.partition) != name
            });
            parts.extend(borrowed.map(|source| BorrowedPart::of(tier, source)));
        }
        parts
    }

    /// For an object of the next point.
    pub(super) fn new_id(&self) -> ObjectId {
        ObjectId {
            point: self.next_number(),
            random: self.agent.host.random(),
        }
    }

    /// Whether a draft follows the newest point.
    fn precedes(&self, draft: &Draft) -> bool {
        (draft.history, draft.head.parent, draft.head.summary.number)
            == (self.history.id, self.head.id, self.next_number())
    }

    /// Whether a draft can still be stored. Another writer of the history may have deleted its objects, to make room in a full store.
    pub(super) async fn can_store(&self, draft: &Draft) -> Result<bool, BackupError> {
        if !self.precedes(draft) {
            return Ok(false);
        }
        let inventory = Inventory::list(&self.history, self.next_number()).await?;
        Ok(inventory.lost(draft.objects.clone()).await?.is_empty())
    }

    /// Whether earlier attempts have left more than a block for the next point. Only that point lets their objects be deleted.
    pub(super) async fn has_abandoned_uploads(&self) -> Result<bool, BackupError> {
        let next = self.next_number();
        let bytes = Inventory::list(&self.history, next)
            .await?
            .bytes_of(&(next..=next));
        Ok(bytes > self.agent.config.block_bytes as u64)
    }

    /// Begins another chain if a point of this one is gone. An operator may have pruned a damaged one.
    ///
    /// Fails if the newest point is gone. Nothing prunes that one, so the store has lost writes, and the catalog may name lost objects.
    pub(super) async fn check_chain(&mut self) -> Result<(), RoundError> {
        if self.is_stored {
            let numbers = self
                .history
                .numbers_in(POINTS, self.head.chain_start().number)
                .await?;
            let newest = self.head.summary.number;
            if !numbers.contains(&newest)
                && !self
                    .history
                    .exists(&self.history.id.point(newest))
                    .await
                    .map_err(BackupError::from)?
            {
                return Err(RoundError::Vanished(newest - 1));
            }
            self.is_stored = self
                .head
                .chain()
                .all(|point| numbers.contains(&point.number));
        }
        Ok(())
    }

    pub(super) async fn store(&mut self, draft: &Draft) -> Result<(), RoundError> {
        assert!(self.precedes(draft), "a point follows the newest one");
        for (id, page) in &draft.pages {
            self.history
                .create(&self.history.id.data(*id), page.clone())
                .await?;
        }
        if let Some((id, parts)) = &draft.borrowed {
            self.history.write_marks(*id, parts).await?;
        }
        let head = &draft.head;
        self.claim(head).await?;
        let number = head.summary.number;
        let path = self.history.id.point(number);
        if self.history.create(&path, head.encode(&draft.body)).await? == Creation::Exists {
            let (found, _) = self.history.read_head(number).await?;
            if found.id != head.id {
                return Err(conflict(self.agent, self.history.id, &found).await);
            }
        }
        self.head = head.clone();
        self.is_stored = true;
        Ok(())
    }

    /// Deletes what failed attempts have uploaded for the newest point. No later point can name an object that this one does not.
    pub(super) async fn remove_unused_objects(&self) {
        if !self.is_stored || self.agent.config.retention.is_none() {
            return;
        }
        let number = self.head.summary.number;
        let named = self
            .catalog
            .objects()
            .chain(self.head.pages.iter().copied());
        let named = BTreeSet::from_iter(named.filter(|id| id.point == number));
        let is_unused = |object| match object {
            DataObject::Stored(id) => id.point == number && !named.contains(&id),
            DataObject::Unfinished(id) => id.point == number,
        };
        if let Err(error) = self
            .history
            .sweep(number, is_unused, ExpiryMode::Delete)
            .await
        {
            tracing::debug!(%error, "cannot delete the objects of a failed upload; they expire with their point");
        }
    }

    fn next_head(&self, changes: &Changes, time_ms: i64) -> Head {
        let last = &self.head;
        let chain_ms = time_ms.abs_diff(last.chain_start().time_ms);
        let continues_chain = self.is_stored
            && last.chain().count() < CHAIN_POINTS_MAX
            && chain_ms < millis(CHAIN_TIME_MAX)
            && self
                .agent
                .config
                .retention
                .is_none_or(|retention| chain_ms < millis(retention / CHAIN_TIME_DIVISOR));
        let from_ms = last.last_complete_ms.unwrap_or(last.summary.time_ms);
        let unprotected = self.report_skipped_records(changes).then_some(Period {
            from_ms,
            to_ms: time_ms,
        });
        Head {
            id: self.agent.host.random().max(1),
            parent: last.id,
            cluster_id: self.agent.config.cluster_id.clone(),
            summary: Summary {
                number: self.next_number(),
                time_ms,
                bytes: 0,
                incomplete_logs: changes.incomplete.len(),
                deleted_topics: self.deleted_topics(changes),
            },
            earlier: last.chain().filter(|_| continues_chain).cloned().collect(),
            last_complete_ms: changes
                .incomplete
                .is_empty()
                .then_some(time_ms)
                .or(last.last_complete_ms),
            unprotected: unprotected.or(last.unprotected),
            pages: Vec::new(),
            marks_gaps: true,
        }
    }

    /// Logs the topics that have lost records since the last point which that does not have. Returns whether there are any.
    fn report_skipped_records(&self, changes: &Changes) -> bool {
        let skips = |group: &GroupId| {
            let log = self.catalog.logs.get(group).zip(changes.logs.get(group));
            log.is_some_and(|(old, new)| new.start_offset() > old.head.end.offset)
        };
        let topics = self.catalog.topics.iter();
        let skipping = Vec::from_iter(
            topics.filter(|(name, logs)| !is_internal(name) && logs.groups.iter().any(skips)),
        );
        for (topic, _) in &skipping {
            tracing::warn!(
                topic,
                "records were deleted before a restore point had them, so they cannot be restored"
            );
        }
        !skipping.is_empty()
    }

    fn deleted_topics(&self, changes: &Changes) -> Vec<String> {
        let deleted = changes.topics.iter().filter(|(name, new)| {
            let old = self.catalog.topics.get(*name);
            old.is_some_and(|old| new.as_ref().is_none_or(|new| new.id != old.id))
        });
        deleted
            .map(|(name, _)| name.clone())
            .take(DELETED_TOPICS_MAX)
            .collect()
    }

    async fn claim(&self, head: &Head) -> Result<(), RoundError> {
        let number = head.summary.number;
        // The conditional write alone would succeed where the point of another cluster has expired.
        if let Some(later) = self.history.numbers_in(POINTS, number).await?.pop_last() {
            let (found, _) = self.history.read_head(later).await?;
            return Err(conflict(self.agent, self.history.id, &found).await);
        }
        let claim = BackupCommand::Claim {
            history: self.history.id.0,
            number,
            parent: head.parent,
            id: head.id,
        };
        self.agent.host.commit(claim).await?;
        self.agent
            .host
            .claims()
            .includes(number, head.id)
            .then_some(())
            .ok_or(RoundError::Replaced)
    }
}

/// Whether each of the parts is within an earlier one.
fn are_within(parts: &[BorrowedPart], earlier: &[BorrowedPart]) -> bool {
    // Several topics may borrow from one owner.
    let mut ranges = BTreeMap::<_, Vec<_>>::new();
    for part in earlier {
        ranges.entry(part.owner).or_default().push(&part.offsets);
    }
    parts.iter().all(|BorrowedPart { owner, offsets }| {
        let mut known = ranges.get(owner).into_iter().flatten();
        known.any(|known| known.start <= offsets.start && offsets.end <= known.end)
    })
}

/// Returns the default for an empty history. If the newest point is damaged, the claims say what its successor needs to know of it.
pub(crate) async fn newest_head(
    history: &History,
    claims: &BackupClaims,
) -> Result<Head, BackupError> {
    let Some(number) = history.numbers_in(POINTS, 0).await?.pop_last() else {
        return Ok(Head::default());
    };
    match (history.read_head(number).await, claims.id_of(number)) {
        (Err(BackupError::Altered(_) | BackupError::Unreadable { .. }), Some(id)) => Ok(Head {
            id,
            summary: Summary {
                number,
                ..Summary::default()
            },
            ..Head::default()
        }),
        (read, _) => Ok(read?.0),
    }
}

/// Says who has written a point that this node does not know.
async fn conflict(agent: &Agent, history: HistoryId, found: &Head) -> RoundError {
    // A replaced leader may not have heard of its successor, nor of the claims of that.
    if let Err(error) = agent.host.commit(BackupCommand::Barrier).await {
        return error.into();
    }
    let claims = agent.host.claims();
    let number = found.summary.number;
    let has_moved_on = claims.history != history.0 || claims.number > number + 1;
    if has_moved_on || claims.includes(number, found.id) {
        RoundError::Replaced
    } else {
        RoundError::Foreign(number)
    }
}

fn unreadable(error: BackupError) -> RoundError {
    match error {
        BackupError::Store(_) => error.into(),
        other => RoundError::Unreadable(other),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use laminarmq_replica::{Offset, TierOwner};

    #[test]
    fn parts_of_one_owner_are_compared_with_each_earlier_one() {
        let owner = TierOwner {
            history: 1,
            topic: [1; 16],
            partition: 0,
            generation: 0,
        };
        let part = |end| BorrowedPart {
            owner,
            offsets: Offset(0)..Offset(end),
        };
        let earlier = [part(1000), part(100)];
        assert!(are_within(&earlier, &earlier));
        assert!(!are_within(&[part(1001)], &earlier));
    }
}
