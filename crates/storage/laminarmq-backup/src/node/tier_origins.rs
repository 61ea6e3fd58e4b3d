//! Knows the tiers that no point of the history has yet, so that a partition can get its tier back from the first moment on.

use super::agent::Agent;
use super::error::RestartError;
use super::host::Layout;
use super::tier_round::reports_of_leaders;
use super::writer::newest_head;
use crate::error::BackupError;
use crate::format::catalog::Catalog;
use crate::format::names::HistoryId;
use crate::history::folder::History;
use crate::history::origins::TiersByGroup;
use laminarmq_replica::{GroupId, Tier};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Has an entry for each tiered partition for which the catalog has no tier. `None`: it has taken over no tier either.
#[derive(Default)]
pub(super) struct TierOrigins(BTreeMap<GroupId, Option<Arc<Tier>>>);

impl TierOrigins {
    /// It reads the store only for new partitions. A topic that is being restored has not written its origin yet.
    pub(super) async fn update(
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

    pub(super) fn get(&self, group: GroupId) -> Option<&Arc<Tier>> {
        self.0.get(&group)?.as_ref()
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (GroupId, &Arc<Tier>)> {
        let entries = self.0.iter();
        entries.filter_map(|(group, tier)| Some((*group, tier.as_ref()?)))
    }
}

/// Writes the tiers into a history that is about to begin. A partition that has lost its tier gets that of the present history.
pub(super) async fn hand_over(agent: &Agent, next: &History) -> Result<(), RestartError> {
    if !agent.host.has_tiered_topics() {
        return Ok(());
    }
    let layout = agent.host.layout();
    let reports = reports_of_leaders(agent, layout.tiers.keys().copied().collect()).await;
    let is_awaited = reports.values().any(|report| report.awaits_tier);
    // A move happens by itself, and a key may be a mistake. Only an operator abandons a history that the store lacks.
    let is_move = agent.host.claims().location != agent.config.location;
    let mut tiers = match tiers_of_present_history(agent).await {
        Ok(Some(tiers)) => tiers,
        Err(error @ BackupError::Store(_)) => return Err(error.into()),
        Ok(None) if is_awaited && is_move => return Err(RestartError::Awaited),
        Err(error) if is_awaited && !error.is_damage() => return Err(RestartError::Awaited),
        Ok(None) | Err(_) => TiersByGroup::new(),
    };
    for (group, report) in reports {
        if tiers
            .get(&group)
            .is_some_and(|known| known.revision > report.tier.revision)
        {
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

/// `None`: the store lacks its last point, or another cluster has written that.
async fn tiers_of_present_history(agent: &Agent) -> Result<Option<TiersByGroup>, BackupError> {
    let claims = agent.host.claims();
    let history = agent.bucket.history(HistoryId(claims.history));
    let head = newest_head(&history, &claims).await?;
    let number = head.summary.number;
    if !claims.includes(number, head.id) {
        return Ok(None);
    }
    let mut tiers = history.read_origins().await?;
    tiers.extend(history.last_tiers(number).await?);
    Ok(Some(tiers))
}
