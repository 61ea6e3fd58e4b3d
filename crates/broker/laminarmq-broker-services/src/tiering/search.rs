//! Searches a tier by time. The blocks go through the cache, where the fetch that usually follows finds them.

use super::damage::DamageReport;
use super::failures::Failure;
use super::{Position, TOO_SLOW, Tiering, blocks_from, unavailable};
use crate::NodeContext;
use laminarmq_backup::{BackupError, TimeSearch};
use laminarmq_kafka::batch::BatchLimits;
use laminarmq_replica::{FoundOffset, GroupId, Offset, Tier, TierBlock, TierQuery};
use laminarmq_types::ShardError;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout;

/// Completes a search whose result in the local log is `local`. It fails at `deadline`, a time of the monotonic clock.
pub(crate) async fn search(
    node: &NodeContext,
    group: GroupId,
    query: TierQuery,
    local: Option<FoundOffset>,
    limits: BatchLimits,
    deadline: Duration,
) -> Result<Option<FoundOffset>, ShardError> {
    let tiering = &node.tiering;
    let searching = async {
        let _permit = tiering.searches.acquire().await;
        let reader = tiering.reader();
        let reader = reader.map_err(|error| ShardError::TierUnavailable(error.to_string()))?;
        let tier = Arc::clone(&query.tier);
        let local_start = query.local_start;
        let failed = |error: BackupError| {
            tiering.fail_search(group, &tier, &error.ending_before(local_start))
        };
        let mut search = TimeSearch::new(query, local);
        while let Some(extent) = search.next_extent(&reader).await.map_err(failed)? {
            let blocks = tiering.blocks(group, &tier, extent.offsets()).await?;
            let scanning =
                node.run_batch_job(move || search.scan(&blocks, &limits).map(|()| search));
            search = scanning
                .await?
                .map_err(|error| unavailable(&error.to_string()))?;
        }
        Ok(search.result())
    };
    let wait = deadline.saturating_sub(node.env.monotonic());
    let result = timeout(wait, searching).await;
    result.map_err(|_| unavailable(TOO_SLOW))?
}

impl Tiering {
    /// Waits for the blocks that have these offsets.
    async fn blocks(
        &self,
        group: GroupId,
        tier: &Arc<Tier>,
        offsets: Range<Offset>,
    ) -> Result<Vec<TierBlock>, ShardError> {
        let mut blocks: Vec<TierBlock> = Vec::new();
        let mut offset = offsets.start.max(tier.start);
        while offset < offsets.end {
            let position = Position { group, offset };
            let ready = self.wait(position, &self.source(position, tier), 0).await?;
            let wanted = |block: &&TierBlock| block.offsets.start < offsets.end;
            blocks.extend(blocks_from(&ready, offset).take_while(wanted).cloned());
            self.cache().release(position);
            self.changed.notify_one();
            offset = blocks.last().map_or(offsets.end, |last| last.offsets.end);
        }
        Ok(blocks)
    }

    /// Records that a page cannot be read.
    fn fail_search(&self, group: GroupId, tier: &Arc<Tier>, error: &BackupError) -> ShardError {
        let (end, is_damage) = match error {
            BackupError::TierDamaged { end, .. } => (*end, true),
            _ => (tier.start.next(), false),
        };
        // Only the end of a damaged page is known.
        let offset = Offset(end.get().saturating_sub(1));
        let reason = self.describe_failure(group, error);
        let is_new = self.record_failure(Failure {
            group,
            offsets: offset..end,
            reason: reason.clone(),
            is_damage,
            source: self.source(Position { group, offset }, tier),
            tried_at: self.env.monotonic(),
        });
        if is_new && is_damage {
            let error = error.clone();
            self.damage.add(group, DamageReport { end, error });
        }
        unavailable(&reason)
    }
}
