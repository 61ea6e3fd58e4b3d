//! Reads the records that the tiers take: from the logs, or from the last point if they are corrupt there.
//!
//! A repair drops all objects after a lost one from a tier, and they may have the only intact copy of a record. So the points keep the
//! earlier tier until the new one has reached its end.

use super::agent::Agent;
use super::host::StableBatches;
use crate::error::BackupError;
use crate::format::tier::next_offset;
use crate::history::folder::History;
use crate::limits::AGENT_PAGE_CACHE_BYTES;
use crate::tier::reader::TierReader;
use laminarmq_core::shard::ShardError;
use laminarmq_replica::{GroupId, Offset, Payload, Tier, TierBlock};
use std::collections::BTreeMap;
use std::sync::Arc;

type Tiers = BTreeMap<GroupId, Arc<Tier>>;

/// It lasts for one round.
pub(super) struct TierRecords<'a> {
    agent: &'a Agent,
    history: &'a History,
    last_point: u64,
    /// The tiers under repair, each with its end in that point.
    pub(super) repair_ends: BTreeMap<GroupId, Offset>,
    /// Those of the point. They are loaded at the first need, and a failure is not repeated.
    earlier_tiers: Option<Result<Tiers, BackupError>>,
    reader: TierReader,
}

impl<'a> TierRecords<'a> {
    pub(super) fn new(agent: &'a Agent, history: &'a History, last_point: u64) -> Self {
        Self {
            agent,
            history,
            last_point,
            repair_ends: BTreeMap::new(),
            earlier_tiers: None,
            reader: TierReader::new(agent.bucket.clone(), AGENT_PAGE_CACHE_BYTES),
        }
    }

    /// As [`Host::read_stable`](super::host::Host::read_stable). It returns the error of the log if the point has no copy either.
    pub(super) async fn read(
        &mut self,
        group: GroupId,
        offset: Offset,
        max_bytes: u64,
    ) -> Result<StableBatches, ShardError> {
        let local = self.agent.host.read_stable(group, offset, max_bytes).await;
        if !matches!(local, Err(ShardError::Unreadable(_)))
            || !self.repair_ends.contains_key(&group)
        {
            return local;
        }
        match self.download(group, offset).await {
            Ok(Some(block)) => Ok(batches_from(block, offset)),
            Ok(None) => local,
            Err(error) => {
                tracing::warn!(
                    partition = %self.agent.host.layout().name_of(group),
                    %offset,
                    %error,
                    "cannot replace corrupt records with their copy in the tier, retrying in the next round"
                );
                local
            }
        }
    }

    /// The block with this offset. `None`: the tier of the point does not have it.
    async fn download(
        &mut self,
        group: GroupId,
        offset: Offset,
    ) -> Result<Option<TierBlock>, BackupError> {
        let tiers = match &self.earlier_tiers {
            Some(tiers) => tiers,
            None => {
                let point = self.history.load(self.last_point).await;
                self.earlier_tiers
                    .insert(point.map(|point| point.catalog.into_tiers()))
            }
        };
        let tier = tiers.as_ref().map_err(Clone::clone)?.get(&group);
        let Some(tier) = tier.filter(|tier| (tier.start..tier.end).contains(&offset)) else {
            return Ok(None);
        };
        let extent = self.reader.locate(tier, offset, 0).await?;
        Ok(self.reader.download(&extent).await?.pop())
    }
}

/// The part of a block that a read of the log at this offset would return.
fn batches_from(mut block: TierBlock, offset: Offset) -> StableBatches {
    block.batches.retain(|batch| next_offset(batch) > offset);
    StableBatches {
        batches: block.batches.into_iter().map(Payload::whole).collect(),
        aborted: block.aborted,
    }
}
