//! Lets the new cluster use the tiers of the point.
//!
//! Its history gets the mark first, and the point is checked afterwards. An expiry deletes its points before it reads the marks, so either
//! it sees the mark, or the check fails.

use super::{PointError, PointRecovery, PointRequest};
use laminarmq_backup::{HistoryId, TiersByGroup};
use laminarmq_replica::Tier;

impl PointRecovery {
    /// Writes no mark, so that nothing protects the objects of the tiers.
    pub fn set_read_only(&mut self) {
        self.is_read_only = true;
    }

    /// The size of the records that stay in the store. `None`: no restored partition has a tier.
    pub fn tier_bytes(&self) -> Option<u64> {
        self.tiers().map(Tier::bytes).reduce(u64::saturating_add)
    }

    fn tiers(&self) -> impl Iterator<Item = &Tier> {
        let tiers = self.logs.iter().filter_map(|log| log.tier.as_deref());
        tiers.filter(|tier| !tier.is_empty())
    }

    /// By the groups of the new cluster.
    fn origins(&self) -> TiersByGroup {
        let logs = self.partitions.iter().zip(&self.logs);
        let origins = logs.filter_map(|(partition, log)| {
            let tier = log.tier.clone().filter(|tier| !tier.is_empty())?;
            let topic = self.metadata.topic(&partition.topic)?;
            Some((topic.partitions[partition.partition as usize].group, tier))
        });
        origins.collect()
    }

    /// Call it before the new directories can be used.
    pub(super) async fn borrow_tiers(&mut self) -> Result<(), PointError> {
        if self.tier_bytes().is_none() {
            return Ok(());
        }
        let PointRequest {
            location,
            bucket,
            history: source,
            point,
            env,
            ..
        } = &self.request;
        let history = bucket.history(HistoryId(env.next_u64().max(1)));
        let number = point.summary.number;
        if !self.is_read_only {
            history
                .mark_borrowed(1, env.next_u64(), self.tiers())
                .await
                .map_err(PointError::Mark)?;
            history
                .write_origins(1, env.next_u64(), self.origins())
                .await
                .map_err(PointError::Mark)?;
        }
        if !source.has_point(number).await? {
            return Err(PointError::Expired(number));
        }
        self.metadata
            .begin_history(history.id.0, location.to_string());
        Ok(())
    }
}
