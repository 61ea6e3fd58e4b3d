//! Finds a record of a tier by its time, with the result that a search of a local log would have.
//!
//! It visits only pages and blocks whose highest timestamp could improve the result, the most promising first. A block may disappoint,
//! because its newest record is before the start of the partition.

use super::reader::{Extent, TierReader};
use crate::error::BackupError;
use crate::tiering::format::Page;
use bytes::Bytes;
use laminarmq_kafka::batch::{self, BatchError, BatchHeader, BatchLimits, NO_TIMESTAMP};
use laminarmq_replica::{
    BatchSummary, FetchError, FoundOffset, Offset, PageRef, Term, TierBlock, TierQuery, TimeTarget,
};
use std::cmp::Reverse;
use std::collections::BTreeMap;

/// Of two records, the one with the greater rank is the result.
type Rank = (i64, Reverse<Offset>);

enum Candidate {
    Page(PageRef),
    Block(Extent),
}

pub struct TimeSearch {
    query: TierQuery,
    best: Option<FoundOffset>,
    /// By the greatest rank that their records may have.
    candidates: BTreeMap<Rank, Candidate>,
}

impl TimeSearch {
    /// `local` is the result for the local log.
    pub fn new(query: TierQuery, local: Option<FoundOffset>) -> Self {
        let pages = query.tier.pages.clone();
        let mut search = Self {
            query,
            best: local,
            candidates: BTreeMap::new(),
        };
        search.add_pages(&pages);
        search
    }

    /// The block to pass to [`Self::scan`] next. `None`: the search is complete.
    pub async fn next_extent(
        &mut self,
        reader: &TierReader,
    ) -> Result<Option<Extent>, BackupError> {
        while let Some((rank, candidate)) = self.candidates.pop_last()
            && self.improves(rank)
        {
            let reference = match candidate {
                Candidate::Block(extent) => return Ok(Some(extent)),
                Candidate::Page(reference) => reference,
            };
            let (source, page) = reader.load(&self.query.tier, &reference).await?;
            let runs = match &*page {
                Page::Pages(pages) => {
                    self.add_pages(pages);
                    continue;
                }
                Page::Runs(runs) => runs,
            };
            for run in runs {
                for (number, block) in run.blocks_before(source.end).iter().enumerate() {
                    if let Some(rank) = self.rank_of(block) {
                        let extent = Extent::new(&self.query.tier, source, run, number..number + 1);
                        self.candidates.insert(rank, Candidate::Block(extent));
                    }
                }
            }
        }
        Ok(None)
    }

    /// Decompresses the batches that may have the result.
    pub fn scan(&mut self, blocks: &[TierBlock], limits: &BatchLimits) -> Result<(), FetchError> {
        for block in blocks {
            for batch in &block.batches {
                self.scan_batch(batch, limits)
                    .map_err(|error| FetchError::Batch {
                        offset: block.offsets.start,
                        what: error.to_string(),
                    })?;
            }
        }
        Ok(())
    }

    /// `None`: there is no such record.
    pub fn result(&self) -> Option<FoundOffset> {
        self.best
    }

    fn scan_batch(&mut self, batch: &Bytes, limits: &BatchLimits) -> Result<(), BatchError> {
        let header = BatchHeader::parse(batch)?;
        let base_offset = Offset(header.base_offset.unsigned_abs());
        if !self
            .rank(header.max_timestamp, base_offset)
            .is_some_and(|rank| self.improves(rank))
        {
            return Ok(());
        }
        for record in batch::records(batch, limits)?.bounded() {
            let record = record?;
            let offset = Offset(record.offset.unsigned_abs());
            let rank = self.rank(record.timestamp, offset);
            if offset >= self.query.tier.start && rank.is_some_and(|rank| self.improves(rank)) {
                self.best = Some(FoundOffset {
                    offset,
                    timestamp: Some(record.timestamp),
                    epoch: Term(header.partition_leader_epoch.max(0).cast_unsigned()),
                });
            }
        }
        Ok(())
    }

    fn add_pages(&mut self, pages: &[PageRef]) {
        for page in pages {
            if let Some(rank) = self.rank_of(&page.summary) {
                self.candidates.insert(rank, Candidate::Page(page.clone()));
            }
        }
    }

    /// `None`: none of the records is the result, or the search of the local log has covered them.
    fn rank_of(&self, batches: &BatchSummary) -> Option<Rank> {
        let offsets = &batches.offsets;
        let is_remote =
            offsets.end > self.query.tier.start && offsets.start < self.query.local_start;
        self.rank(batches.max_timestamp, offsets.start)
            .filter(|_| is_remote)
    }

    /// `None`: a record with this timestamp is not the result.
    fn rank(&self, timestamp: i64, offset: Offset) -> Option<Rank> {
        match self.query.target {
            TimeTarget::AtOrAfter(time) => (timestamp >= time).then_some((0, Reverse(offset))),
            TimeTarget::Newest => {
                (timestamp > NO_TIMESTAMP).then_some((timestamp, Reverse(offset)))
            }
        }
    }

    fn improves(&self, rank: Rank) -> bool {
        let best = self
            .best
            .and_then(|found| self.rank(found.timestamp?, found.offset));
        Some(rank) > best
    }
}
