//! Reads tiers with the product's reader, without time, faults and a cache of pages.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::ops::Range;
use std::sync::Arc;

use laminarmq_backup::{Bucket, TierReader, TimeSearch};
use laminarmq_kafka::batch::BatchLimits;
use laminarmq_replica::{FetchPlan, FoundOffset, Offset, Tier, TierBlock, TierQuery};

use crate::checkers::Broken;
use crate::disk::{Disk, lock};
use crate::nodes::backup::executor::complete;
use crate::nodes::backup::store::DirectStore;

/// The paths of objects, each with the offset after the last record that cannot be read without it.
pub(super) type Needed = BTreeMap<String, u64>;

pub(super) struct Remote {
    pub(super) store: Arc<DirectStore>,
}

fn reader_of(store: &Arc<DirectStore>) -> TierReader {
    let bucket = Bucket {
        store: store.clone(),
        cipher: None,
    };
    TierReader::new(bucket, 0)
}

fn unreadable(error: impl Display) -> Broken {
    format!("its tier cannot be read: {error}")
}

/// Consecutive blocks of one object.
fn download(
    store: &Arc<DirectStore>,
    tier: &Arc<Tier>,
    offset: Offset,
    max_bytes: u64,
) -> Result<Vec<TierBlock>, Broken> {
    let reader = reader_of(store);
    let blocks = complete(async {
        let extent = reader.locate(tier, offset, max_bytes).await?;
        reader.download(&extent).await
    });
    blocks.map_err(unreadable)
}

impl Remote {
    pub(super) fn fill(&self, plan: &mut FetchPlan<Disk>) -> Result<(), Broken> {
        if let Some(read) = plan.tier_read() {
            let blocks = download(&self.store, &read.tier, read.offsets.start, read.max_bytes)?;
            plan.fill_from_tier(&blocks);
        }
        Ok(())
    }

    pub(super) fn search(
        &self,
        query: TierQuery,
        local: Option<FoundOffset>,
    ) -> Result<Option<FoundOffset>, Broken> {
        let reader = reader_of(&self.store);
        let mut search = TimeSearch::new(query, local);
        while let Some(extent) = complete(search.next_extent(&reader)).map_err(unreadable)? {
            let blocks = complete(reader.download(&extent)).map_err(unreadable)?;
            search
                .scan(&blocks, &BatchLimits::default())
                .map_err(unreadable)?;
        }
        Ok(search.result())
    }

    /// Reads all blocks with these offsets, and returns the objects that it has read.
    pub(super) fn walk(&self, tier: &Arc<Tier>, offsets: Range<u64>) -> Result<Needed, Broken> {
        let store = self.store.another();
        let mut needed = Needed::new();
        let mut next = offsets.start;
        while next < offsets.end {
            let blocks = download(&store, tier, Offset(next), u64::MAX)?;
            let end = blocks.last().map_or(next, |block| block.offsets.end.get());
            if end <= next {
                return Err(format!("its tier has no block with the offset {next}"));
            }
            next = end.min(offsets.end);
            let paths = std::mem::take(&mut *lock(&store.paths_read));
            needed.extend(paths.into_iter().map(|path| (path, next)));
        }
        Ok(needed)
    }
}
