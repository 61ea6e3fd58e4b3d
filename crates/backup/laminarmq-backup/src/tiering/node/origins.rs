//! Knows the tiers that no point of the history has yet, so that a partition can get its tier back from the first moment on.

use super::round::reports_of_leaders;
use crate::error::BackupError;
use crate::format::catalog::Catalog;
use crate::format::names::HistoryId;
use crate::history::folder::{Bucket, History};
use crate::node::agent::Agent;
use crate::node::error::RestartError;
use crate::node::host::Layout;
use crate::node::messages::Reports;
use crate::node::writer::newest_head;
use crate::store::StoreError;
use crate::tiering::origins::TiersByGroup;
use laminarmq_replica::{GroupId, Tier};
use laminarmq_types::tiering::TierReport;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Has an entry for each tiered partition for which the catalog has no tier. `None`: it has taken over no tier either.
#[derive(Default)]
pub(crate) struct TierOrigins(BTreeMap<GroupId, Option<Arc<Tier>>>);

impl TierOrigins {
    /// It reads the store only for new partitions. A topic that is being restored has not written its origin yet.
    pub(crate) async fn update(
        &mut self,
        history: &History,
        catalog: &Catalog,
        layout: &Layout,
    ) -> Result<(), BackupError> {
        let is_unknown =
            |group: &GroupId| catalog.tier_of(*group).is_none() && !layout.exempt.contains(group);
        let unknown = BTreeSet::from_iter(layout.tiers.keys().copied().filter(is_unknown));
        self.0.retain(|group, _| unknown.contains(group));
        if self.0.len() < unknown.len() {
            let mut origins = history.read_origins().await?;
            for group in unknown {
                let origin = self.0.entry(group).or_default();
                *origin = origins.remove(&group).or(origin.take());
            }
        }
        Ok(())
    }

    pub(crate) fn get(&self, group: GroupId) -> Option<&Arc<Tier>> {
        self.0.get(&group)?.as_ref()
    }
}

/// Writes the tiers into a history that is about to begin. A partition that has lost its tier gets that of the present history.
pub(crate) async fn hand_over(agent: &Agent, next: &History) -> Result<(), RestartError> {
    if !agent.host.has_tiered_topics() {
        return Ok(());
    }
    let layout = agent.host.layout();
    let reports = reports_of_leaders(agent, layout.tiers.keys().copied().collect()).await;
    let mut tiers = tiers_to_pass_on(agent, &reports).await?;
    for (group, report) in reports {
        if has_later_tier(&tiers, group, &report) {
            continue;
        }
        if report.awaits_tier {
            tracing::warn!(
                partition = %layout.name_of(group),
                "a partition has lost records, and the backup has no later tier for it; the new history continues without them"
            );
        }
        tiers.insert(group, report.tier);
    }
    tiers.retain(|group, tier| layout.tiers.contains_key(group) && !tier.is_empty());
    Ok(next.write_origins(1, agent.host.random(), tiers).await?)
}

fn has_later_tier(tiers: &TiersByGroup, group: GroupId, report: &TierReport) -> bool {
    let known = tiers.get(&group);
    known.is_some_and(|known| known.revision > report.tier.revision)
}

/// The tiers of the present history. It fails if they cannot be passed on, and a partition may need one of them.
async fn tiers_to_pass_on(agent: &Agent, reports: &Reports) -> Result<TiersByGroup, RestartError> {
    let is_awaited = reports.values().any(|report| report.awaits_tier);
    let may_be_awaited = is_awaited || reports.values().any(|report| report.has_unknown_end);
    // A move happens by itself, and a key may be a mistake. Only an operator abandons a history that the store lacks.
    let is_move = agent.host.claims().location != agent.config.location;
    let is_needed = match tiers_of_present_history(agent, &agent.bucket).await {
        Ok(Some(tiers)) if !tiers.is_empty() => return Ok(tiers),
        Ok(Some(_)) => is_move && is_awaited,
        Ok(None) => is_move && may_be_awaited,
        Err(error @ BackupError::Store(StoreError::Transient(_))) => return Err(error.into()),
        Err(error @ BackupError::Store(_)) if may_be_awaited => return Err(error.into()),
        Err(BackupError::WrongKey | BackupError::NotEncrypted) if may_be_awaited => {
            let is_needed = is_needed_under_earlier_key(agent, reports).await?;
            is_needed.unwrap_or(is_awaited)
        }
        Err(error) => is_awaited && !error.is_damage(),
    };
    if is_needed {
        Err(RestartError::Awaited)
    } else {
        Ok(TiersByGroup::new())
    }
}

/// Under a new key no round succeeds, so a partition cannot learn whether it has all of its tier. This asks the present history instead.
/// Its tiers are only compared, because one without a key is not authentic. `None`: no earlier key opens it.
async fn is_needed_under_earlier_key(
    agent: &Agent,
    reports: &Reports,
) -> Result<Option<bool>, BackupError> {
    for bucket in agent.bucket.with_earlier_keys() {
        match tiers_of_present_history(agent, &bucket).await {
            Ok(Some(tiers)) => {
                let is_behind = |(group, report)| has_later_tier(&tiers, group, report);
                let mut reports = reports.iter().map(|(group, report)| (*group, report));
                return Ok(Some(reports.any(is_behind)));
            }
            Err(error @ BackupError::Store(_)) => return Err(error),
            Ok(None) | Err(_) => {}
        }
    }
    Ok(None)
}

/// `None`: the store lacks its last point, or another cluster has written that.
async fn tiers_of_present_history(
    agent: &Agent,
    bucket: &Bucket,
) -> Result<Option<TiersByGroup>, BackupError> {
    let claims = agent.host.claims();
    let history = bucket.history(HistoryId(claims.history));
    let head = newest_head(&history, &claims).await?;
    let number = head.summary.number;
    if !claims.includes(number, head.id) {
        return Ok(None);
    }
    let mut tiers = history.read_origins().await?;
    tiers.extend(history.last_tiers(number).await?);
    Ok(Some(tiers))
}
