//! Reads the records that the tiers take: from the logs, or from the last point if they are lost there.
//!
//! A repair drops all objects after a lost one from a tier, and they may have the only intact copy of a record. So the points keep the
//! earlier tier until the new one has reached its end. Where the log has continued after a loss, it has gaps that no read notices, so
//! the earlier tier comes first there. The point's copy of the log fills the skipped offsets after that tier.

use super::saved_log::SavedLog;
use crate::error::BackupError;
use crate::history::folder::History;
use crate::history::points::Point;
use crate::limits::AGENT_PAGE_CACHE_BYTES;
use crate::node::agent::Agent;
use crate::node::host::StableBatches;
use crate::tiering::format::{clip_block, next_offset};
use crate::tiering::reader::TierReader;
use bytes::Bytes;
use laminarmq_kafka::batch::BatchHeader;
use laminarmq_replica::{GroupId, Offset, Payload, TierBlock};
use laminarmq_types::ShardError;
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

/// It lasts for one round.
pub(crate) struct TierRecords<'a> {
    agent: &'a Agent,
    history: &'a History,
    last_point: u64,
    /// The tiers under repair, each with its end in that point.
    pub(crate) repair_ends: BTreeMap<GroupId, Offset>,
    /// See [`Tier::loss_end`](laminarmq_replica::Tier::loss_end).
    pub(crate) loss_ends: BTreeMap<GroupId, Offset>,
    /// See [`SecuredTier::skipped_log_end`](laminarmq_types::tiering::SecuredTier::skipped_log_end).
    pub(crate) skipped_log_ends: BTreeMap<GroupId, Offset>,
    /// It is loaded at the first need, and a failure is not repeated.
    point: Option<Result<Arc<Point>, BackupError>>,
    saved_log: SavedLog,
    reader: TierReader,
}

impl<'a> TierRecords<'a> {
    pub(crate) fn new(agent: &'a Agent, history: &'a History, last_point: u64) -> Self {
        Self {
            agent,
            history,
            last_point,
            repair_ends: BTreeMap::new(),
            loss_ends: BTreeMap::new(),
            skipped_log_ends: BTreeMap::new(),
            point: None,
            saved_log: SavedLog::default(),
            reader: TierReader::new(agent.bucket.clone(), AGENT_PAGE_CACHE_BYTES),
        }
    }

    /// As [`Host::read_stable`](crate::node::host::Host::read_stable). It returns the error of the log if the point has no copy either.
    pub(crate) async fn read(
        &mut self,
        group: GroupId,
        offset: Offset,
        max_bytes: u64,
    ) -> Result<StableBatches, ShardError> {
        let loss_end = self.loss_ends.get(&group).copied().unwrap_or_default();
        let local = self.agent.host.read_stable(group, offset, max_bytes).await;
        let is_corrupt = matches!(local, Err(ShardError::Unreadable(_)));
        if self.repair_ends.contains_key(&group) && (is_corrupt || offset < loss_end) {
            // The intact records after a loss are new, even if the earlier tier has their offsets.
            let end = if is_corrupt {
                Offset(u64::MAX)
            } else {
                loss_end
            };
            return self.prefer_earlier_tier(group, offset..end, local).await;
        }
        local
    }

    /// Reads the first of these offsets from the point. `local` is the result of the same read of the log.
    async fn prefer_earlier_tier(
        &mut self,
        group: GroupId,
        offsets: Range<Offset>,
        local: Result<StableBatches, ShardError>,
    ) -> Result<StableBatches, ShardError> {
        let offset = offsets.start;
        let host = &self.agent.host;
        let name = || host.layout().name_of(group);
        match self.download(group, offset).await {
            Ok(Some(block)) => Ok(batches_from(clip_block(block, offsets.end), offset)),
            Ok(None) => self.fill_skipped(group, offset, local?).await,
            Err(BackupError::TierDamaged { path, end, .. }) if local.is_ok() => {
                let block = block_before(local?, offset..end);
                if block.batches.iter().any(has_no_records) {
                    tracing::warn!(
                        partition = %name(),
                        offsets = ?block.offsets,
                        object = path,
                        "the object is damaged, so the records that the disks have lost at these offsets stay discarded"
                    );
                }
                Ok(batches_from(block, offset))
            }
            Err(error) => {
                tracing::warn!(
                    partition = %name(),
                    %offset,
                    %error,
                    "cannot replace lost records with their copy in the tier, retrying in the next round"
                );
                local.and(Err(ShardError::TierUnavailable(error.to_string())))
            }
        }
    }

    /// Replaces the gap with which the log has continued after a loss, as far as the point has its records.
    async fn fill_skipped(
        &mut self,
        group: GroupId,
        offset: Offset,
        mut local: StableBatches,
    ) -> Result<StableBatches, ShardError> {
        let Some(&log_end) = self.skipped_log_ends.get(&group) else {
            return Ok(local);
        };
        let is_skip = |batch: &Payload| {
            let batch = batch.clone().joined();
            has_no_records(&batch) && next_offset(&batch) >= log_end
        };
        match local.batches.iter().position(is_skip) {
            Some(0) if offset < log_end => {}
            Some(0) | None => return Ok(local),
            Some(count) => {
                local.batches.truncate(count);
                return Ok(local);
            }
        }
        let saved = async {
            let point = self.point().await?;
            self.saved_log
                .read(self.agent, self.history, &point, group, offset)
                .await
        };
        match saved.await {
            Ok(batches) if batches.is_empty() => Ok(local),
            Ok(batches) => Ok(StableBatches {
                batches,
                aborted: Vec::new(),
            }),
            Err(
                error @ (BackupError::Missing(_)
                | BackupError::Altered(_)
                | BackupError::Inconsistent { .. }),
            ) => {
                tracing::warn!(
                    partition = %self.agent.host.layout().name_of(group),
                    %offset,
                    %error,
                    "the last restore point is damaged, so the records that the disks have lost from this offset on stay discarded"
                );
                Ok(local)
            }
            Err(error) => Err(ShardError::TierUnavailable(error.to_string())),
        }
    }

    async fn point(&mut self) -> Result<Arc<Point>, BackupError> {
        if let Some(point) = &self.point {
            return point.clone();
        }
        let loaded = self.history.load(self.last_point).await;
        self.point.insert(loaded.map(Arc::new)).clone()
    }

    /// The block with this offset. `None`: the tier of the point does not have it. The error for a damaged run ends with that block.
    async fn download(
        &mut self,
        group: GroupId,
        offset: Offset,
    ) -> Result<Option<TierBlock>, BackupError> {
        let point = self.point().await?;
        let tier = point.catalog.tier_of(group);
        let Some(tier) = tier.filter(|tier| (tier.start..tier.end).contains(&offset)) else {
            return Ok(None);
        };
        let extent = self.reader.locate(tier, offset, 0).await?;
        match self.reader.download(&extent).await {
            Ok(mut blocks) => Ok(blocks.pop()),
            Err(error) => Err(error.ending_before(extent.offsets().end)),
        }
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

/// The part of a read of the log within these offsets. A gap may go beyond them, where the tier has the records again.
fn block_before(read: StableBatches, offsets: Range<Offset>) -> TierBlock {
    let batches = Vec::from_iter(read.batches.into_iter().map(Payload::joined));
    let block = TierBlock {
        offsets: offsets.start..batches.last().map_or(offsets.start, next_offset),
        batches,
        aborted: read.aborted,
    };
    clip_block(block, offsets.end)
}

fn has_no_records(batch: &Bytes) -> bool {
    BatchHeader::parse(batch).is_ok_and(|header| header.record_count == 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn gap(offsets: Range<i64>) -> Bytes {
        let delta = i32::try_from(offsets.end - offsets.start - 1).unwrap();
        Bytes::copy_from_slice(&BatchHeader::empty_batch(offsets.start, delta, 0))
    }

    fn ends(read: &StableBatches) -> Vec<u64> {
        Vec::from_iter(
            read.batches
                .iter()
                .map(|batch| next_offset(&batch.clone().joined()).get()),
        )
    }

    #[test]
    fn earlier_block_gives_no_batch_before_the_offset() {
        let block = TierBlock {
            offsets: Offset(0)..Offset(30),
            batches: vec![gap(0..10), gap(10..20), gap(20..30)],
            aborted: Vec::new(),
        };
        assert_eq!(ends(&batches_from(block.clone(), Offset(10))), [20, 30]);
        assert_eq!(ends(&batches_from(block, Offset(9))), [10, 20, 30]);
    }

    #[test]
    fn gap_of_the_log_ends_with_the_damaged_block() {
        let ends_before = |end| {
            let read = StableBatches {
                batches: vec![Payload::whole(gap(0..10)), Payload::whole(gap(999..1000))],
                aborted: Vec::new(),
            };
            ends(&batches_from(
                block_before(read, Offset(0)..Offset(end)),
                Offset(0),
            ))
        };
        assert_eq!(ends_before(10), [10]);
        assert_eq!(ends_before(50), [10, 50]);
        assert_eq!(ends_before(2000), [10, 1000]);
    }
}
