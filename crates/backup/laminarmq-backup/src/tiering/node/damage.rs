//! Has the maintenance check the tiers once a read has found a damaged object. The disks may still have records of that object, or of
//! others that are lost too, and only a check keeps those from being evicted.

use super::round::reports_of_leaders;
use crate::error::{BackupError, TierDamage};
use crate::format::names::TierSuspect;
use crate::node::agent::Agent;
use crate::node::maintenance::own_history;
use crate::node::messages::Request;
use laminarmq_replica::GroupId;
use laminarmq_types::tiering::TierCheck;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::MutexGuard;

impl Agent {
    /// Returns whether a check will follow. Each call causes one, so repeat it for an object only if it has failed.
    pub async fn report_tier_damage(&self, group: GroupId, error: &BackupError) -> bool {
        // The check finds missing objects in a list, but needs a mark for an altered one.
        if let &BackupError::TierDamaged {
            start: offset,
            damage: TierDamage::Altered,
            ..
        } = error
            && !self.mark_tier_suspect(TierSuspect { group, offset }).await
        {
            return false;
        }
        match self.host.metadata_leader() {
            Some(leader) => self.ask::<()>(leader, &Request::CheckTiers).await.is_some(),
            None => false,
        }
    }

    /// Whether a repair may need a tier of the last point, which a new history would lack. It is false while the store is in doubt,
    /// because only a new history may end that.
    pub async fn has_unfinished_repair(&self) -> bool {
        let groups = BTreeSet::from_iter(self.host.layout().tiers.into_keys());
        if groups.is_empty() || self.status().tier_check == TierCheck::Needed {
            return false;
        }
        let reports = reports_of_leaders(self, groups.clone()).await;
        let heard = self.heard.borrow();
        groups.iter().any(|group| {
            let report = reports.get(group);
            match heard.tier_of(*group) {
                // A replica that has just found corruption makes no report.
                Some(secured) => report.is_none_or(|report| {
                    secured.is_lost_in(report.tier.revision) || report.repair_end(secured).is_some()
                }),
                None => {
                    report.is_some_and(|report| report.awaits_tier || report.has_untiered_loss())
                }
            }
        })
    }

    /// Reports those errors of the retention that the last round did not have.
    pub(crate) async fn report_retention_damage(&self, errors: Vec<(GroupId, BackupError)>) {
        let known = std::mem::take(&mut *self.retention_damage());
        let mut has_failed = false;
        for (group, error) in errors {
            if known.get(&group) != Some(&error) {
                // After a failure, each further report would delay the round by its own timeouts.
                has_failed = has_failed || !self.report_tier_damage(group, &error).await;
                if has_failed {
                    continue;
                }
            }
            self.retention_damage().insert(group, error);
        }
    }

    fn retention_damage(&self) -> MutexGuard<'_, BTreeMap<GroupId, BackupError>> {
        self.retention_damage.lock().expect("no holder panics")
    }

    /// Returns `false` if the store fails, or the cluster has no history yet.
    async fn mark_tier_suspect(&self, suspect: TierSuspect) -> bool {
        let Ok(Some((history, _))) = own_history(self).await else {
            return false;
        };
        let marked = history.mark_tier_suspect(suspect).await;
        if let Err(error) = &marked {
            tracing::warn!(%error, "cannot mark an altered object with tiered records for its repair; retrying");
        }
        marked.is_ok()
    }
}
