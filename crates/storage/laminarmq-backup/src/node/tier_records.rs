//! Reads the records that the tiers take: from the logs, or from the last point if they are corrupt there.
//!
//! A repair drops all objects after a lost one from a tier, and they may have the only intact copy of a record. The points keep the earlier
//! tier of such a log, because the backup cannot copy its corrupt entry either.

use super::agent::Agent;
use super::host::StableBatches;
use crate::error::BackupError;
use crate::format::catalog::Catalog;
use crate::format::tier::next_offset;
use crate::history::folder::History;
use crate::limits::AGENT_PAGE_CACHE_BYTES;
use crate::tier::reader::TierReader;
use laminarmq_core::shard::ShardError;
use laminarmq_core::shard::backup::Export;
use laminarmq_core::shard::tier::SecuredTier;
use laminarmq_replica::{GroupId, LogStart, Offset, Payload, TierBlock};
use std::collections::BTreeMap;

/// It lasts for one round.
pub(super) struct TierRecords<'a> {
    agent: &'a Agent,
    history: &'a History,
    last_point: u64,
    /// The tiers of that point.
    secured: &'a BTreeMap<GroupId, SecuredTier>,
    /// That of the point. It is loaded at the first need, and a failure is not repeated.
    catalog: Option<Result<Catalog, BackupError>>,
    reader: TierReader,
}

impl<'a> TierRecords<'a> {
    pub(super) fn new(
        agent: &'a Agent,
        history: &'a History,
        last_point: u64,
        secured: &'a BTreeMap<GroupId, SecuredTier>,
    ) -> Self {
        Self {
            agent,
            history,
            last_point,
            secured,
            catalog: None,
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
        let secured = self.secured.get(&group).copied().unwrap_or_default();
        if !matches!(local, Err(ShardError::Unreadable(_))) || !secured.extends_beyond(offset) {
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

    /// The block with this offset. `None`: the point has no such block of this log.
    async fn download(
        &mut self,
        group: GroupId,
        offset: Offset,
    ) -> Result<Option<TierBlock>, BackupError> {
        let catalog = match &self.catalog {
            Some(catalog) => catalog,
            None => {
                let point = self.history.load(self.last_point).await;
                self.catalog.insert(point.map(|point| point.catalog))
            }
        };
        let Some(log) = catalog.as_ref().map_err(Clone::clone)?.logs.get(&group) else {
            return Ok(None);
        };
        let tier = log.tier.as_deref();
        let Some(tier) = tier.filter(|tier| (tier.start..tier.end).contains(&offset)) else {
            return Ok(None);
        };
        if !has_entries_before(self.agent, group, log.head.end).await {
            return Ok(None);
        }
        let extent = self.reader.locate(tier, offset, 0).await?;
        Ok(self.reader.download(&extent).await?.pop())
    }
}

/// Whether the log has the entries of a point with this end. One that has lost its end may have other records at the same offsets.
async fn has_entries_before(agent: &Agent, group: GroupId, end: LogStart) -> bool {
    // Only the term is needed, and the entries may be corrupt.
    let export = Export {
        group,
        entries: end.index..end.index,
        is_for_base: false,
    };
    let exported = agent.host.export(export).await;
    exported.is_ok_and(|exported| exported.prev_term == end.prev_term)
}

/// The part of a block that a read of the log at this offset would return.
fn batches_from(mut block: TierBlock, offset: Offset) -> StableBatches {
    block.batches.retain(|batch| next_offset(batch) > offset);
    StableBatches {
        batches: block.batches.into_iter().map(Payload::whole).collect(),
        aborted: block.aborted,
    }
}
