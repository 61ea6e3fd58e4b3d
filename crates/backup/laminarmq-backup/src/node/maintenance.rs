//! Lets old points expire, and checks the newest one. It runs beside the rounds of the leader, also while those fail.

use super::agent::{Agent, wait_for};
use super::error::RoundError;
use super::host::until;
use super::messages::Request;
use super::plan::BASE_AGE_FACTOR;
use super::point_checks::PointChecks;
use super::writer::newest_head;
use crate::error::{BackupError, TierDamage};
use crate::format::catalog::Catalog;
use crate::format::names::{HistoryId, ObjectId, POINTS, parse_point};
use crate::history::expiry::{ExpiryMode, expiry_horizon};
use crate::history::folder::History;
use crate::history::inventory::Inventory;
use crate::history::others::OtherHistory;
use crate::history::points::{Partial, Point, Selection};
use crate::limits::{MAINTENANCE_INTERVAL_MAX, RETRY_PAUSE};
use crate::tiering::inventory::{TierInventory, TierLoss};
use crate::tiering::node::round::reports_of_leaders;
use crate::tiering::node::trust::{BegunCheck, TierTrust};
use crate::tiering::repair;
use futures_util::TryStreamExt;
use laminarmq_replica::GroupId;
use laminarmq_types::backup::{BackupCommand, ShardRequest};
use laminarmq_types::tiering::CheckedTiers;
use laminarmq_types::time::millis;
use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::watch;

/// The expiry runs at least so often within the retention.
const EXPIRIES_PER_RETENTION: u32 = 4;
/// After an error, it runs again within this number of intervals between points.
const RETRY_INTERVALS_MAX: u32 = 10;

/// Each list has at least one.
type TierLosses = BTreeMap<GroupId, Vec<TierLoss>>;

/// Connects the maintenance and the rounds of one leadership.
pub(super) struct Maintenance {
    /// The result of the last run, until the rounds take it.
    pub(super) report: watch::Sender<Option<Report>>,
    pub(super) tier_trust: TierTrust,
    /// The size of all points that the rounds have stored, with their objects.
    pub(super) added_bytes: AtomicU64,
}

pub(super) struct Report {
    pub(super) history: HistoryId,
    pub(super) error: Option<String>,
    pub(super) findings: Findings,
}

#[derive(Default)]
pub(super) struct Findings {
    pub(super) size: Option<Size>,
    /// Set if the newest point is damaged, with those of its objects that are missing.
    pub(super) missing: Option<BTreeSet<ObjectId>>,
    /// The runs that have had deleted entries for long enough to be copied without them.
    pub(super) trimmed_runs: BTreeSet<ObjectId>,
    /// Describes the first of [`PointChecks::superseded`].
    pub(super) superseded_damage: Option<String>,
    /// `None`: they could not be listed.
    pub(super) other_histories: Option<Vec<OtherHistory>>,
}

/// The size of a history up to one point.
#[derive(Clone, Copy)]
pub(super) struct Size {
    bytes: u64,
    /// [`Maintenance::added_bytes`] at that point.
    added_bytes: u64,
}

impl Size {
    /// With the points that were stored since.
    pub(super) fn now(self, maintenance: &Maintenance) -> u64 {
        self.bytes
            .saturating_add(maintenance.added_bytes.load(Ordering::Relaxed) - self.added_bytes)
    }
}

#[derive(Debug, thiserror::Error)]
enum MaintenanceError {
    #[error(transparent)]
    Failed(#[from] BackupError),
    #[error("{0}; the next point does without it")]
    NewestDamaged(BackupError),
    #[error(
        "point {0} is damaged: {1}; it keeps old objects until it expires, or until `laminarmq backup prune --damaged` removes it"
    )]
    Damaged(u64, BackupError),
    #[error(
        "deleted records do not leave the backup, because a partition cannot be uploaded again; check that the store has room for a second copy of it, and that it is not corrupt"
    )]
    OldPacks,
    /// The object's name has the id of its topic. The name of the topic is not for everyone who may see this error.
    #[error(transparent)]
    Tier(BackupError),
    #[error(
        "the object {0} with tiered records {1}; wait for the next point, which uploads the records that the disks still have"
    )]
    TierUnderRepair(String, TierDamage),
}

impl MaintenanceError {
    /// For a tier whose damaged records may still be local, so that a trim would be the wrong advice.
    fn under_repair(error: BackupError) -> Self {
        match error {
            BackupError::TierDamaged { path, damage, .. } => Self::TierUnderRepair(path, damage),
            BackupError::Store(_) => error.into(),
            _ => Self::Tier(error),
        }
    }
}

impl Maintenance {
    pub(super) fn new(agent: &Agent) -> Self {
        Self {
            report: watch::Sender::default(),
            tier_trust: TierTrust::new(agent.status().tier_check),
            added_bytes: AtomicU64::default(),
        }
    }

    pub(super) async fn run(&self, agent: &Agent) -> Infallible {
        let config = &agent.config;
        let share = config.retention.map_or(Duration::MAX, |retention| {
            retention / EXPIRIES_PER_RETENTION
        });
        let interval = share.min(MAINTENANCE_INTERVAL_MAX);
        let retry_pause_max = interval.min(config.interval * RETRY_INTERVALS_MAX);
        let mut failures = 0;
        let mut checks = None;
        loop {
            let requests = *agent.maintenance_requests.borrow();
            let pause = if self.run_once(agent, &mut checks, failures).await {
                failures = 0;
                interval
            } else {
                failures += 1;
                retry_pause_max.min(RETRY_PAUSE * (2 << failures.min(20)))
            };
            until(
                agent.host.sleep(pause),
                wait_for(&agent.maintenance_requests, |count| *count != requests),
            )
            .await;
        }
    }

    /// Returns whether everything is in order. `failures` counts the runs before it that were not.
    async fn run_once(
        &self,
        agent: &Agent,
        checks: &mut Option<(HistoryId, PointChecks)>,
        failures: u32,
    ) -> bool {
        let added_bytes = self.added_bytes.load(Ordering::Relaxed);
        let mut findings = Findings::default();
        let tier_check = self.tier_trust.begin_check();
        let (history, result) = match own_history(agent).await {
            Ok(Some((history, newest))) => {
                checks.take_if(|(id, _)| *id != history.id);
                let (_, checks) =
                    checks.get_or_insert_with(|| (history.id, PointChecks::default()));
                let expired = expire(agent, &history, checks).await;
                let check = Check {
                    agent,
                    history: &history,
                    newest,
                    tier_trust: &self.tier_trust,
                    tier_check,
                };
                let checked = check.run(added_bytes, checks, &mut findings).await;
                findings.superseded_damage = checks.superseded.values().next().map(|damage| {
                    let (first, last) = damage.numbers.clone().into_inner();
                    format!("points {first} to {last} are damaged: {}", damage.error)
                });
                findings.other_histories = history.others().await.ok();
                // The damage of a point would hide that nothing expires.
                let result = match checked {
                    Err(MaintenanceError::Damaged(..)) => expired.and(checked),
                    _ => checked.and(expired),
                };
                (history.id, result)
            }
            Err(RoundError::Backup(error @ BackupError::Store(_))) => {
                (HistoryId(agent.host.claims().history), Err(error.into()))
            }
            // The rounds report that.
            Ok(None) | Err(_) => return false,
        };
        let is_ok = result.is_ok();
        let error = match result {
            // A single failed request is no reason to fail health.
            Err(MaintenanceError::Failed(BackupError::Store(_))) if failures == 0 => return false,
            result => result.err().map(|error| error.to_string()),
        };
        self.report.send_replace(Some(Report {
            history,
            error,
            findings,
        }));
        is_ok
    }
}

/// The history of the cluster and the number of its newest point. `None`: it has not begun, or has a point of another cluster.
pub(crate) async fn own_history(agent: &Agent) -> Result<Option<(History, u64)>, RoundError> {
    agent.host.commit(BackupCommand::Barrier).await?;
    let before = agent.host.claims();
    if before.location != agent.config.location {
        return Ok(None);
    }
    let history = agent.bucket.history(HistoryId(before.history));
    let head = newest_head(&history, &before).await?;
    let number = head.summary.number;
    let after = agent.host.claims();
    // Rounds go on meanwhile, and each claim builds on a point of this cluster.
    let is_built_on = (before.number..after.number).contains(&number);
    let is_own = before.includes(number, head.id) || after.includes(number, head.id) || is_built_on;
    Ok((is_own && after.history == before.history).then_some((history, number)))
}

/// `None`: brokers delete nothing.
fn horizon_ms(agent: &Agent) -> Option<i64> {
    Some(expiry_horizon(
        agent.host.now().expiry_ms,
        agent.config.retention?,
    ))
}

async fn expire(
    agent: &Agent,
    history: &History,
    checks: &mut PointChecks,
) -> Result<(), MaintenanceError> {
    let Some(horizon_ms) = horizon_ms(agent) else {
        return Ok(());
    };
    let in_use = agent.host.layout().points_in_use;
    let expired = history
        .expire_except(in_use, horizon_ms, ExpiryMode::Delete)
        .await?;
    if expired.points > 0 {
        tracing::info!(
            points = expired.points,
            objects = expired.objects,
            "deleted expired restore points"
        );
    }
    checks.damaged.extend(expired.damaged);
    Ok(())
}

/// The checks of one run.
struct Check<'a> {
    agent: &'a Agent,
    history: &'a History,
    newest: u64,
    tier_trust: &'a TierTrust,
    tier_check: Option<BegunCheck>,
}

impl Check<'_> {
    /// `added_bytes` is [`Maintenance::added_bytes`] at the newest point.
    async fn run(
        &self,
        added_bytes: u64,
        checks: &mut PointChecks,
        findings: &mut Findings,
    ) -> Result<(), MaintenanceError> {
        let inventory = self.take_inventory().await?;
        let bytes = inventory
            .bytes_of(&(0..=self.newest))
            .saturating_add(self.bytes_of_points().await?);
        findings.size = Some(Size { bytes, added_bytes });
        if self.newest == 0 {
            return Ok(());
        }
        let checked = self.check_newest(&inventory, findings).await;
        if let Err(MaintenanceError::NewestDamaged(error)) = &checked {
            checks.damaged.insert(self.newest, error.clone());
        }
        checked?;
        let horizon_ms = horizon_ms(self.agent).unwrap_or(i64::MIN);
        checks
            .advance(self.history, &inventory, self.newest, horizon_ms)
            .await?;
        let first = checks.damaged.first_key_value();
        first.map_or(Ok(()), |(number, error)| {
            Err(MaintenanceError::Damaged(*number, error.clone()))
        })
    }

    async fn take_inventory(&self) -> Result<Inventory<'_>, BackupError> {
        let mut inventory = Inventory::list(self.history, 0).await?;
        let stale_marks = inventory.verify_suspects().await?;
        self.delete_marks(&stale_marks).await;
        Ok(inventory)
    }

    async fn bytes_of_points(&self) -> Result<u64, BackupError> {
        let mut points = self.history.objects_in(POINTS, 0);
        let mut bytes = 0_u64;
        while let Some(point) = points.try_next().await? {
            if parse_point(&point.name).is_some_and(|number| number <= self.newest) {
                bytes = bytes.saturating_add(point.bytes);
            }
        }
        Ok(bytes)
    }

    /// Checks that the newest point can be loaded, that it has all of its objects, and that it keeps no deleted records for too long.
    async fn check_newest(
        &self,
        inventory: &Inventory<'_>,
        findings: &mut Findings,
    ) -> Result<(), MaintenanceError> {
        let (objects, trimmed_runs, has_old_packs, tiers) =
            match self.history.load(self.newest).await {
                Ok(point) => (
                    point.catalog.sized_objects().collect(),
                    point.catalog.trimmed_runs(),
                    has_old_packs(self.agent, &point),
                    self.check_tiers(&point.catalog, findings).await,
                ),
                Err(error) if error.is_damage() => {
                    findings.missing = Some(BTreeSet::new());
                    return Err(MaintenanceError::NewestDamaged(error));
                }
                Err(error) => return Err(error.into()),
            };
        let lost = inventory.lost(objects).await?;
        if let Some(error) = lost.values().next().cloned() {
            findings.missing = Some(lost.into_keys().collect());
            return Err(MaintenanceError::NewestDamaged(error));
        }
        if !trimmed_runs.is_empty() {
            findings.trimmed_runs = &trimmed_runs
                & &earlier_trimmed_runs(self.agent, self.history, self.newest).await?;
        }
        if has_old_packs {
            return Err(MaintenanceError::OldPacks);
        }
        tiers
    }

    /// Checks that the tiers have their objects, has lost ones uploaded again where that is possible, and deletes those of failed uploads.
    async fn check_tiers(
        &self,
        catalog: &Catalog,
        findings: &mut Findings,
    ) -> Result<(), MaintenanceError> {
        let inventory = TierInventory::list(self.history, catalog).await?;
        if let Some(size) = &mut findings.size {
            size.bytes = size.bytes.saturating_add(inventory.bytes);
        }
        let mut losses = self.check_tier_suspects(&inventory).await?;
        for (group, tier) in Vec::from_iter(catalog.tiers_by_group()) {
            for loss in inventory.check(tier).await? {
                losses.entry(group).or_default().push(loss);
            }
        }
        self.announce_tiers(self.describe_tiers(catalog, &losses))
            .await;
        self.repair_tiers(&inventory, catalog, &losses).await?;
        if self.agent.config.retention.is_some() {
            let objects = inventory
                .remove_unnamed()
                .await
                .map_err(MaintenanceError::under_repair)?;
            tracing::debug!(objects, "deleted the objects of failed uploads of tiers");
        }
        Ok(())
    }

    /// Has the lost records uploaded again that the disks still have. It fails if there is any loss, and names one that may need a repair first,
    /// because the advice for the others could delete local records.
    async fn repair_tiers(
        &self,
        inventory: &TierInventory<'_>,
        catalog: &Catalog,
        losses: &TierLosses,
    ) -> Result<(), MaintenanceError> {
        let Some(first) = losses.values().flatten().next() else {
            return Ok(());
        };
        let reports = reports_of_leaders(self.agent, losses.keys().copied().collect()).await;
        let mut repairs = Vec::new();
        let mut awaited = None;
        for (group, losses) in losses {
            // The next check tries again if the log has no leader, or must first get its tier back.
            let tiers = catalog.tier_of(*group).zip(reports.get(group));
            let Some((tier, report)) =
                tiers.filter(|(tier, report)| tier.revision <= report.tier.revision)
            else {
                awaited = awaited.or(losses.first());
                continue;
            };
            let local = losses
                .iter()
                .filter(|loss| loss.offsets.end > report.local_start);
            if let Some(loss) = local.min_by_key(|loss| loss.offsets.start) {
                let change = repair::plan(
                    &inventory.reader,
                    tier,
                    loss.offsets.start,
                    report.local_start,
                );
                repairs.push((*group, change.await?));
                awaited.get_or_insert(loss);
            }
        }
        if !repairs.is_empty() {
            let request = ShardRequest::ChangeTiers(repairs);
            self.agent
                .send_to_shards(&self.agent.nodes(), request)
                .await;
            self.tier_trust.note_repair();
        }
        Err(match awaited {
            Some(loss) => MaintenanceError::under_repair(loss.error.clone()),
            None => MaintenanceError::Tier(first.error.clone()),
        })
    }

    async fn announce_tiers(&self, tiers: CheckedTiers) {
        let news = self
            .tier_check
            .and_then(|begun| self.tier_trust.end_check(begun, tiers));
        if let Some(check) = news.filter(|_| self.agent.host.has_tiered_topics()) {
            let request = Request::AnnounceTierCheck(check);
            self.agent
                .ask_all::<()>(&self.agent.nodes(), &request)
                .await;
        }
    }

    fn describe_tiers(&self, catalog: &Catalog, losses: &TierLosses) -> CheckedTiers {
        let mut tiers = CheckedTiers::default();
        for (group, losses) in losses {
            let end = losses.iter().map(|loss| loss.offsets.end).max();
            tiers.lost_ends.extend(end.map(|end| (*group, end)));
        }
        let tiered = self.agent.host.layout().tiers.into_keys();
        tiers
            .unchecked
            .extend(tiered.filter(|group| !catalog.knows(*group)));
        tiers
    }

    /// Checks the runs that `backup verify` has marked, also in borrowed tiers, and deletes the marks of those that are no longer damaged.
    async fn check_tier_suspects(
        &self,
        inventory: &TierInventory<'_>,
    ) -> Result<TierLosses, BackupError> {
        let mut losses = TierLosses::new();
        let mut stale_marks = Vec::new();
        for &id in &inventory.histories {
            for suspect in self.history.bucket().history(id).tier_suspects().await? {
                match inventory.check_suspect(suspect).await? {
                    Some(loss) => losses.entry(suspect.group).or_default().push(loss),
                    None if id == self.history.id => stale_marks.push(id.tier_suspect(suspect)),
                    // A cluster changes no other history.
                    None => {}
                }
            }
        }
        self.delete_marks(&stale_marks).await;
        Ok(losses)
    }

    /// A broker may lack the right to delete.
    async fn delete_marks(&self, paths: &[String]) {
        if let Err(error) = self.history.delete(paths).await {
            tracing::debug!(%error, "cannot delete the marks of objects that are no longer damaged");
        }
    }
}

/// Whether a tail is older than any plan allows. It keeps all later packs, with the records of other logs.
fn has_old_packs(agent: &Agent, point: &Point) -> bool {
    let age_max_ms = millis(agent.config.tail_age) * (BASE_AGE_FACTOR + 1);
    let mut tails = point.catalog.logs.values().filter_map(|log| log.head.tail);
    point.summary.is_complete()
        && tails.any(|tail| point.summary.time_ms.abs_diff(tail.time_ms) > age_max_ms)
}

/// Those of about a day ago. The retention of a busy log drops a run sooner, without a copy.
async fn earlier_trimmed_runs(
    agent: &Agent,
    history: &History,
    newest: u64,
) -> Result<BTreeSet<ObjectId>, BackupError> {
    let age = agent
        .config
        .tail_age
        .min(agent.config.retention.unwrap_or(Duration::MAX));
    let now_ms = agent.host.now().wall_ms;
    let selection = Selection {
        at_ms: Some(now_ms.saturating_sub_unsigned(millis(age))),
        partial: Partial::Allow,
        ..Selection::default()
    };
    match history.search(selection, Some(newest)).await {
        Ok((_, point)) => Ok(point.catalog.trimmed_runs()),
        Err(error @ BackupError::Store(_)) => Err(error),
        Err(_) => Ok(BTreeSet::new()),
    }
}
