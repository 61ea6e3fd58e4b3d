//! Knows the tiers that no point of the history has yet, so that a partition can get its tier back from the first moment on.

use super::agent::Agent;
use super::host::Layout;
use super::tier_round::reports_of_leaders;
use crate::error::BackupError;
use crate::format::catalog::Catalog;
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

/// Writes the present tiers into a history that is about to begin.
pub(super) async fn hand_over(agent: &Agent, next: &History) -> Result<(), BackupError> {
    if !agent.host.has_tiered_topics() {
        return Ok(());
    }
    let reports = reports_of_leaders(agent, BTreeSet::new()).await;
    let tiers = reports
        .into_iter()
        .map(|(group, report)| (group, report.tier));
    let tiers = TiersByGroup::from_iter(tiers);
    next.write_origins(1, agent.host.random(), tiers).await
}
