//! Plans the repair of a tier with lost objects: it ends before the first lost record that the disks still have, so that the next round
//! uploads the rest again.
//!
//! The tier keeps all objects with evicted records, also damaged ones, because an operator may put those back.

use super::reader::TierReader;
use crate::error::BackupError;
use crate::tiering::format::{Page, TierRun};
use laminarmq_replica::{Offset, PageRef, Tier, TierChange};

/// `lost_start` is the first offset of a loss that ends after the local start.
pub(crate) async fn plan(
    reader: &TierReader,
    tier: &Tier,
    lost_start: Offset,
    local_start: Offset,
) -> Result<TierChange, BackupError> {
    Ok(TierChange::Truncate {
        generation: tier.generation,
        pages: kept_pages(reader, tier, lost_start.max(local_start), local_start).await?,
    })
}

/// The pages before the leaf that has `first_lost`, or before a page above that which cannot be read. If that page has evicted
/// records, it follows, clipped at the local start.
async fn kept_pages(
    reader: &TierReader,
    tier: &Tier,
    first_lost: Offset,
    local_start: Offset,
) -> Result<Vec<PageRef>, BackupError> {
    let mut kept = Vec::new();
    let mut pages = tier.pages.clone();
    loop {
        let count = pages.partition_point(|page| page.summary.offsets.end <= first_lost);
        kept.extend_from_slice(&pages[..count]);
        let page = &pages[count];
        let evicted_bytes = match reader.load(tier, page).await {
            Ok((_, loaded)) => match &*loaded {
                Page::Runs(runs) => bytes_before(runs, local_start),
                Page::Pages(lower) => {
                    pages.clone_from(lower);
                    continue;
                }
            },
            Err(error @ BackupError::Store(_)) => return Err(error),
            // An estimate that is too high would let `retention.bytes` delete records early.
            Err(_) => 0,
        };
        if page.summary.offsets.start < local_start {
            kept.push(page.clipped(local_start, evicted_bytes));
        }
        return Ok(kept);
    }
}

/// The size of the blocks that end at this offset or before it.
fn bytes_before(runs: &[TierRun], end: Offset) -> u64 {
    let blocks = runs.iter().flat_map(|run| &run.blocks);
    let before = blocks.take_while(|block| block.offsets.end <= end);
    before.map(|block| block.bytes).fold(0, u64::saturating_add)
}
