//! Brings the tiers that this node leads up to date, at the start of a round.
//!
//! The backup copies what they still lack at the cut, and the next round uploads that again. So further passes take the records that have
//! arrived meanwhile, until few are left.

use super::records::TierRecords;
use super::writer::TierWriter;
use crate::error::BackupError;
use crate::history::folder::History;
use crate::limits::{
    AGENT_PAGE_CACHE_BYTES, TIER_COMMIT_POLL, TIER_COMMIT_POLLS_MAX, TIER_COMMIT_REPEAT_POLLS,
    TIER_PAGE_REQUESTS_MAX,
};
use crate::node::agent::Agent;
use crate::node::host::TierRules;
use crate::node::messages::{Upload, Uploaded};
use crate::node::objects::Objects;
use crate::node::pace::Pace;
use crate::store::StoreError;
use crate::tiering::reader::TierReader;
use crate::tiering::retention::TierRetention;
use futures_util::{StreamExt, stream};
use laminarmq_replica::{GroupId, Offset, PageRef, PointRef, TierChange, TierExtension, TierOwner};
use laminarmq_types::backup::ShardRequest;
use laminarmq_types::tiering::{SecuredTier, TierReport};
use laminarmq_types::time::millis;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

/// No further pass follows once this part of all uploaded bytes is left.
const NEGLIGIBLE_PART: u64 = 100;
/// A pass follows one that was no larger only if more than this number of runs is left.
const BACKLOG_RUNS_MIN: u64 = 8;

/// The uploads that no tier has yet.
pub(crate) type TierWriters = BTreeMap<GroupId, TierWriter>;

/// What a round has uploaded of one partition.
#[derive(Default)]
struct Copied {
    bytes: u64,
    offsets: u64,
    last_pass_bytes: u64,
}

struct TierUpload<'a> {
    agent: &'a Agent,
    history: &'a History,
    upload: &'a Upload,
    secured: &'a BTreeMap<GroupId, SecuredTier>,
    /// The point in the names of the objects.
    point: u64,
    /// Monotonic time.
    deadline: Duration,
    rules: BTreeMap<GroupId, TierRules>,
    /// Of the partitions that this node leads.
    reports: BTreeMap<GroupId, TierReport>,
    writers: &'a mut TierWriters,
    records: TierRecords<'a>,
    objects: Objects<'a>,
    copied: BTreeMap<GroupId, Copied>,
    /// The partitions whose pages could not be written or committed.
    stalled: BTreeSet<GroupId>,
    page_error: Option<BackupError>,
}

pub(crate) async fn run(
    agent: &Agent,
    history: &History,
    upload: &Upload,
    secured: &BTreeMap<GroupId, SecuredTier>,
    pace: &mut Pace,
    writers: &mut TierWriters,
) -> Uploaded {
    let rules = agent.host.layout().tiers;
    // The expiry counts on all later points having these topics. That is certain only after the next claim, if the request is late.
    let claims = agent.host.claims();
    let point = upload.point.max(claims.number + 1);
    if claims.history != history.id.0 {
        return Uploaded::default();
    }
    writers
        .values_mut()
        .for_each(TierWriter::forget_unconfirmed_runs);
    let mut tiers = TierUpload {
        agent,
        history,
        upload,
        secured,
        point,
        deadline: agent.host.now().mono + agent.config.upload_time,
        rules,
        reports: BTreeMap::new(),
        writers,
        records: TierRecords::new(agent, history, upload.point.saturating_sub(1)),
        objects: Objects::new(agent, history, point, pace),
        copied: BTreeMap::new(),
        stalled: BTreeSet::new(),
        page_error: None,
    };
    tiers.refresh().await;
    let retention_error = tiers.apply_retention().await;
    let behind = tiers.copy_all().await;
    Uploaded {
        retention_error: retention_error
            .map(|error| format!("expired records of a tier cannot be deleted: {error}")),
        ..tiers.finish(&behind).await
    }
}

impl Agent {
    /// The tiers of these groups on this node, and all others that have records.
    pub(crate) async fn tier_reports(
        &self,
        groups: BTreeSet<GroupId>,
    ) -> BTreeMap<GroupId, TierReport> {
        let answers = self
            .host
            .ask_shards(Arc::new(ShardRequest::Tiers(groups)))
            .await;
        answers
            .into_iter()
            .flat_map(|answer| answer.tiers)
            .collect()
    }

    /// Ends the report that tiers which this node leads have dropped records of these points. Returns whether that is committed.
    pub async fn accept_drops(&self, drops: &BTreeMap<GroupId, PointRef>) -> bool {
        for poll in 0..TIER_COMMIT_POLLS_MAX {
            let reports = self.tier_reports(drops.keys().copied().collect()).await;
            let is_left = |(group, point): &(&GroupId, &PointRef)| {
                let report = reports.get(group);
                report.is_none_or(|report| report.tier.dropped_from == Some(**point))
            };
            let left = drops.iter().filter(is_left);
            let changes =
                Vec::from_iter(left.map(|(group, point)| (*group, TierChange::AcceptDrop(*point))));
            if changes.is_empty() {
                return true;
            }
            if poll % TIER_COMMIT_REPEAT_POLLS == 0 {
                self.change_tiers(changes).await;
            }
            self.host.sleep(TIER_COMMIT_POLL).await;
        }
        false
    }

    pub(crate) async fn change_tiers(&self, changes: Vec<(GroupId, TierChange)>) {
        if !changes.is_empty() {
            self.host
                .ask_shards(Arc::new(ShardRequest::ChangeTiers(changes)))
                .await;
        }
    }
}

/// The order of a pass. A partition with a long backlog must not use up the time of all others in each round.
fn smallest_first(
    due: &BTreeSet<GroupId>,
    reports: &BTreeMap<GroupId, TierReport>,
) -> Vec<GroupId> {
    let mut groups = Vec::from_iter(due.iter().copied());
    groups.sort_by_key(|group| reports[group].pending_bytes);
    groups
}

impl TierUpload<'_> {
    fn owner(&self, group: GroupId) -> TierOwner {
        TierOwner {
            history: self.history.id.0,
            topic: self.rules[&group].topic,
            partition: self.rules[&group].partition,
            generation: self.reports[&group].tier.generation,
        }
    }

    fn secured_end(&self, group: GroupId) -> Offset {
        self.secured(group).end_in(&self.reports[&group].tier)
    }

    fn secured(&self, group: GroupId) -> SecuredTier {
        self.secured.get(&group).copied().unwrap_or_default()
    }

    /// The offset up to which a tier takes records. Its last block may end later.
    fn upload_end(&self, group: GroupId) -> Offset {
        if self.rules[&group].is_copied {
            return self.reports[&group].last_stable_offset;
        }
        // A tier that must not grow still gets back what a repair has dropped.
        let repair_end = self.records.repair_ends.get(&group);
        repair_end.copied().unwrap_or_default()
    }

    /// Asks the shards again, and forgets the uploads that were committed or no longer fit.
    async fn refresh(&mut self) {
        let mut reports = self
            .agent
            .tier_reports(self.rules.keys().copied().collect())
            .await;
        reports.retain(|group, report| {
            // A log that has lost its tier must first get that of the point.
            let is_lost = self.secured(*group).is_lost_in(report.tier.revision);
            report.leads && !is_lost && self.rules.contains_key(group)
        });
        let repair_ends = reports
            .iter()
            .filter_map(|(group, report)| Some((*group, report.repair_end(self.secured(*group))?)));
        self.records.repair_ends = repair_ends.collect();
        let loss_ends = reports
            .iter()
            .map(|(group, report)| (*group, report.tier.loss_end));
        self.records.loss_ends = loss_ends.collect();
        let log_ends = reports.iter().filter_map(|(group, report)| {
            Some((
                *group,
                self.secured(*group).skipped_log_end(report.tier.loss_end)?,
            ))
        });
        self.records.skipped_log_ends = log_ends.collect();
        self.reports = reports;
        let mut writers = std::mem::take(self.writers);
        writers.retain(|group, writer| {
            self.reports.get(group).is_some_and(|report| {
                self.upload_end(*group) > report.next_offset
                    && writer.continues(self.owner(*group), report)
            })
        });
        *self.writers = writers;
    }

    /// Whether the maintenance would meet the cause of this error. It reads the tiers of the newest point.
    fn can_be_checked(&self, group: GroupId, error: &BackupError) -> bool {
        match error {
            BackupError::Store(_) => false,
            BackupError::TierDamaged { end, .. } => *end <= self.secured_end(group),
            _ => true,
        }
    }

    /// Returns the first error.
    async fn apply_retention(&mut self) -> Option<BackupError> {
        let reader = &TierReader::new(self.agent.bucket.clone(), AGENT_PAGE_CACHE_BYTES);
        let now_ms = self.agent.host.now().expiry_ms;
        let mut plans = Vec::new();
        for (group, report) in &self.reports {
            let limits = self.rules[group].retention;
            let retention = TierRetention {
                oldest_ms: limits
                    .age_ms
                    .map(|age_ms| now_ms.saturating_sub_unsigned(age_ms)),
                bytes: limits.bytes,
                pending_bytes: report.pending_bytes,
                secured_end: self.secured_end(*group),
            };
            if retention.is_due(&report.tier) {
                plans.push(async move { (*group, retention.plan(reader, &report.tier).await) });
            }
        }
        let mut changes = Vec::new();
        let mut errors = Vec::new();
        let mut damaged = Vec::new();
        let mut plans = stream::iter(plans).buffered(TIER_PAGE_REQUESTS_MAX);
        while let Some((group, plan)) = plans.next().await {
            match plan {
                Ok(change) => changes.extend(change.map(|change| (group, change))),
                Err(error) => {
                    if self.can_be_checked(group, &error) {
                        damaged.push((group, error.clone()));
                    }
                    errors.push(error.ending_before(self.reports[&group].local_start));
                }
            }
            // In an outage, each further read would wait for its own timeouts.
            let transient = errors
                .iter()
                .filter(|error| matches!(error, BackupError::Store(StoreError::Transient(_))));
            if transient.count() >= TIER_PAGE_REQUESTS_MAX {
                break;
            }
        }
        self.agent.change_tiers(changes).await;
        self.agent.report_retention_damage(damaged).await;
        errors.into_iter().next()
    }

    /// Returns the partitions that needed a further pass when the time was over, or when a write failed.
    async fn copy_all(&mut self) -> BTreeSet<GroupId> {
        let mut due = BTreeSet::from_iter(
            self.reports
                .keys()
                .copied()
                .filter(|group| self.is_due(*group)),
        );
        while !due.is_empty() && self.may_continue() {
            let mut unfinished = BTreeSet::new();
            let mut order = smallest_first(&due, &self.reports);
            if self.agent.host.is_short_of_space() {
                // Only whole segments free much space.
                order.sort_by_key(|group| !self.reports[group].has_pending_segment);
            }
            for group in order {
                if !self.may_continue() || !self.copy(group).await {
                    unfinished.insert(group);
                }
            }
            let config = &self.agent.config;
            let full = self
                .writers
                .iter()
                .filter(|(_, writer)| writer.is_full(config));
            let full = &BTreeSet::from_iter(full.map(|(group, _)| *group)) - &self.stalled;
            self.commit(&full).await;
            self.refresh().await;
            due.retain(|group| {
                self.reports.contains_key(group)
                    && !self.stalled.contains(group)
                    && (unfinished.contains(group) || self.has_backlog(*group))
            });
        }
        due
    }

    /// Each slice has at least one run.
    fn may_continue(&self) -> bool {
        (self.copied.is_empty() || !self.agent.is_slice_over())
            && !self.objects.has_failed()
            && self.page_error.is_none()
            && self.agent.host.now().mono < self.deadline
    }

    /// A page costs requests, so the records of a slow partition wait in the packs of the backup until they are worth one.
    fn is_due(&self, group: GroupId) -> bool {
        let config = &self.agent.config;
        let rules = &self.rules[&group];
        let report = &self.reports[&group];
        if self.upload_end(group) <= report.next_offset {
            return false;
        }
        let bytes_min = if self.upload.is_demanded {
            config.tier_demand_bytes_min()
        } else {
            config.run_bytes_min() as u64
        };
        let local = rules.retention.local;
        let age_max_ms = millis(config.tail_age).min(local.age_ms.unwrap_or(u64::MAX));
        // The timestamps of a backfill are old too, so the points since the upload count as well.
        let is_old = |page: &PageRef| {
            let waited_ms = self
                .point
                .saturating_sub(page.point)
                .saturating_mul(millis(config.interval));
            self.upload
                .time_ms
                .abs_diff(page.summary.dated_ms)
                .min(waited_ms)
                >= age_max_ms
        };
        report.pending_bytes >= local.bytes.unwrap_or(u64::MAX).min(bytes_min)
            || report.has_pending_segment
            || report.has_untiered_loss()
            || report.tier.pages.last().is_none_or(is_old)
            || self.writers.contains_key(&group)
            || self.records.repair_ends.contains_key(&group)
    }

    /// Uploads the stable records of a partition. Returns false if it has stopped before their end, and can continue.
    async fn copy(&mut self, group: GroupId) -> bool {
        let owner = self.owner(group);
        let report = &self.reports[&group];
        let end = self.upload_end(group);
        let writer = self.writers.entry(group);
        let writer = writer.or_insert_with(|| TierWriter::new(group, owner, report.next_offset));
        let from = writer.end();
        let result = writer
            .copy(
                self.agent,
                &mut self.records,
                &mut self.objects,
                end,
                self.deadline,
            )
            .await;
        let copied = self.copied.entry(group).or_default();
        copied.last_pass_bytes = *result.as_ref().unwrap_or(&0);
        copied.bytes += copied.last_pass_bytes;
        copied.offsets += writer.end().get() - from.get();
        if let Err(error) = result {
            // The backup reads the same entries, and reports a lasting error.
            tracing::debug!(%group, %error, "cannot read the records for a tier, retrying in the next round");
            return true;
        }
        let was_stopped = writer.is_full(&self.agent.config) || self.agent.is_slice_over();
        let has_ended = writer.end() >= end || (writer.end() == from && !was_stopped);
        has_ended && !self.objects.has_failed()
    }

    /// Whether the records that have arrived since the last pass are worth another one.
    fn has_backlog(&self, group: GroupId) -> bool {
        let config = &self.agent.config;
        let report = &self.reports[&group];
        let Some(copied) = self
            .copied
            .get(&group)
            .filter(|copied| copied.last_pass_bytes > 0)
        else {
            return false;
        };
        let next = self
            .writers
            .get(&group)
            .map_or(report.next_offset, TierWriter::end);
        let offsets = self.upload_end(group).get().saturating_sub(next.get());
        let bytes = offsets.saturating_mul(copied.bytes) / copied.offsets.max(1);
        let is_shrinking = bytes < copied.last_pass_bytes / 4 * 3;
        bytes >= (config.run_bytes_min() as u64).max(copied.bytes / NEGLIGIBLE_PART)
            && (is_shrinking || bytes > BACKLOG_RUNS_MIN * config.block_bytes as u64)
    }

    /// Writes the pages of these partitions, and waits until their tiers have them.
    async fn commit(&mut self, groups: &BTreeSet<GroupId>) {
        if groups.is_empty() {
            return;
        }
        let failed = self.objects.drain().await;
        for writer in self.writers.values_mut() {
            writer.confirm_runs(|run| failed.contains(run));
        }
        self.write_pages(groups).await;
        for poll in 0..TIER_COMMIT_POLLS_MAX {
            let changes = Vec::from_iter(groups.iter().filter_map(|group| self.change_of(*group)));
            if changes.is_empty() {
                break;
            }
            if poll % TIER_COMMIT_REPEAT_POLLS == 0 {
                self.agent.change_tiers(changes).await;
            }
            self.agent.host.sleep(TIER_COMMIT_POLL).await;
            self.refresh().await;
        }
        let is_left = |group: &&GroupId| self.writers.get(group).is_some_and(TierWriter::has_runs);
        self.stalled
            .extend(Vec::from_iter(groups.iter().filter(is_left)));
    }

    async fn write_pages(&mut self, groups: &BTreeSet<GroupId>) {
        let mut writes = Vec::new();
        for (group, writer) in &mut *self.writers {
            if groups.contains(group) && writer.has_runs() {
                writes.push(writer.write_pages(
                    self.agent,
                    self.history,
                    self.point,
                    &self.reports[group].tier,
                ));
            }
        }
        let mut writes = stream::iter(writes).buffer_unordered(TIER_PAGE_REQUESTS_MAX);
        // Each further write could wait for its own timeouts.
        while self.page_error.is_none()
            && let Some(written) = writes.next().await
        {
            self.page_error = written.err();
        }
    }

    fn change_of(&self, group: GroupId) -> Option<(GroupId, TierChange)> {
        let extension = self.writers.get(&group)?.extension.clone()?;
        let secured_end = self.secured_end(group);
        Some((
            group,
            TierChange::Extend(TierExtension {
                secured_end,
                ..extension
            }),
        ))
    }

    async fn finish(mut self, behind: &BTreeSet<GroupId>) -> Uploaded {
        self.commit(&(&BTreeSet::from_iter(self.writers.keys().copied()) - &self.stalled))
            .await;
        self.writers.retain(|_, writer| writer.has_runs());
        let error = self.objects.finish().await.error.or(self.page_error);
        let is_current = |group: &GroupId| !behind.contains(group) && !self.stalled.contains(group);
        let is_untouched = |group: &GroupId| error.is_none() || !self.copied.contains_key(group);
        let current = self
            .reports
            .keys()
            .copied()
            .filter(is_current)
            .filter(is_untouched);
        Uploaded {
            current_tiers: current.collect(),
            growing_tiers: &(behind - &self.stalled) & &self.reports.keys().copied().collect(),
            store_error: error.map(StoreError::of_upload),
            ..Uploaded::default()
        }
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    /// Of a leader without records.
    pub(crate) fn report() -> TierReport {
        TierReport {
            tier: Arc::default(),
            leads: true,
            has_leader: true,
            local_start: Offset(0),
            next_offset: Offset(0),
            last_stable_offset: Offset(0),
            pending_bytes: 0,
            has_pending_segment: false,
            evictable_bytes: 0,
            pinned_bytes: 0,
            has_only_copy: false,
            awaits_tier: false,
            has_unknown_end: false,
        }
    }

    #[test]
    fn longest_backlog_is_uploaded_last() {
        let backlogs = [(1, 9_000), (2, 20), (3, 10)];
        let reports = BTreeMap::from(backlogs.map(|(group, pending_bytes)| {
            let report = TierReport {
                pending_bytes,
                ..report()
            };
            (GroupId(group), report)
        }));
        let due = BTreeSet::from_iter(reports.keys().copied());
        assert_eq!(smallest_first(&due, &reports), [3, 2, 1].map(GroupId));
    }
}
