//! Applies `retention.ms` and `retention.bytes` to a tier. It deletes whole blocks, the oldest first.

use super::reader::TierReader;
use crate::error::BackupError;
use laminarmq_replica::{BatchSummary, FirstBlock, Offset, Tier, TierChange};

/// The limits of one partition at one time.
#[derive(Debug, Clone, Copy)]
pub(crate) struct TierRetention {
    /// Blocks with only older records have expired. In milliseconds since 1970.
    pub(crate) oldest_ms: Option<i64>,
    /// A block is deleted if the records after it have at least this size.
    pub(crate) bytes: Option<u64>,
    /// The size of the local records that follow the tier.
    pub(crate) pending_bytes: u64,
    /// Later records stay, because no restore point has them yet.
    pub(crate) secured_end: Offset,
}

impl TierRetention {
    fn deletes(&self, dated_ms: i64, tier_bytes_after: u64) -> bool {
        let bytes_after = tier_bytes_after.saturating_add(self.pending_bytes);
        self.oldest_ms.is_some_and(|oldest_ms| dated_ms < oldest_ms)
            || self.bytes.is_some_and(|limit| bytes_after >= limit)
    }

    /// Whether the pages must be read.
    pub(crate) fn is_due(&self, tier: &Tier) -> bool {
        let Some(first_page) = tier.pages.first() else {
            return false;
        };
        match tier.first_block {
            Some(first) => self.deletes(first.dated_ms, tier.bytes().saturating_sub(first.bytes)),
            None => {
                let is_size_unknown = first_page.summary.offsets.start < tier.start;
                is_size_unknown || self.oldest_ms.is_some() || self.bytes.is_some()
            }
        }
    }

    /// `None`: nothing changes.
    pub(crate) async fn plan(
        &self,
        reader: &TierReader,
        tier: &Tier,
    ) -> Result<Option<TierChange>, BackupError> {
        let bytes_until = |end: Offset| {
            let summaries = tier.pages.iter().map(|page| &page.summary);
            let before = summaries.filter(|summary| summary.offsets.end <= end);
            before
                .map(|summary| summary.bytes)
                .fold(0, u64::saturating_add)
        };
        let total = bytes_until(tier.end);
        let mut deleted = 0_u64;
        let is_kept = |batches: &BatchSummary| {
            let with_these = deleted.saturating_add(batches.bytes);
            let is_deleted = batches.offsets.end <= tier.start
                || (batches.offsets.end <= self.secured_end
                    && self.deletes(batches.dated_ms, total.saturating_sub(with_these)));
            if is_deleted {
                deleted = with_these;
            }
            !is_deleted
        };
        let kept = reader.find(tier, is_kept).await?;
        let first = kept.as_ref().map(|extent| &extent.blocks[0]);
        let start = first.map_or(tier.end, |block| block.offsets.start.max(tier.start));
        let first_block = first.map(|block| FirstBlock {
            bytes_before: deleted.saturating_sub(bytes_until(start)),
            bytes: block.bytes,
            dated_ms: block.dated_ms,
        });
        let change = TierChange::Expire {
            generation: tier.generation,
            start,
            first_block,
        };
        Ok(((start, first_block) != (tier.start, tier.first_block)).then_some(change))
    }
}
