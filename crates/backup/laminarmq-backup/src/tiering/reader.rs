//! Finds blocks by descending the pages of a tier, and downloads them.

use super::page_cache::PageCache;
use crate::error::{BackupError, TierDamage};
use crate::format::block::{self, Cipher};
use crate::format::document;
use crate::history::folder::{Bucket, with_retries};
use crate::limits::{
    JOINED_REQUESTS_MAX, JOINED_RUNS_MAX, OBJECT_BYTES_MAX, TIER_OBJECT_BYTES_MAX,
};
use crate::tiering::format::{Page, RUN_LEVEL, TierObject, TierRun, clip_block, decode_block};
use bytes::Bytes;
use futures_util::{StreamExt, TryStreamExt, stream};
use laminarmq_replica::{BatchSummary, Offset, PageRef, Tier, TierBlock, TierSource};
use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard};

pub struct TierReader {
    bucket: Bucket,
    pages: Mutex<PageCache>,
}

/// Consecutive blocks of one run, at least one.
#[derive(Debug, Clone)]
pub struct Extent {
    pub(crate) run: TierObject,
    source: TierSource,
    foreign_end: Offset,
    /// That of the first block in the run.
    position: u64,
    pub(super) blocks: Vec<BatchSummary>,
}

impl Extent {
    /// The blocks of a run with these numbers.
    pub(super) fn new(
        tier: &Tier,
        source: TierSource,
        run: &TierRun,
        numbers: Range<usize>,
    ) -> Self {
        Self {
            run: TierObject::of_run(source.owner, run),
            source,
            foreign_end: tier.foreign_end,
            position: bytes_of(&run.blocks[..numbers.start]),
            blocks: run.blocks[numbers].to_vec(),
        }
    }

    pub fn offsets(&self) -> Range<Offset> {
        let last = &self.blocks[self.blocks.len() - 1];
        self.blocks[0].offsets.start..last.offsets.end.min(self.source.end)
    }

    /// The size of its download.
    pub fn bytes(&self) -> u64 {
        bytes_of(&self.blocks)
    }

    /// Keeps the first block, and those that fit with it.
    pub fn truncate(&mut self, max_bytes: u64) {
        let mut bytes = 0_u64;
        let fitting = self.blocks.iter().take_while(|block| {
            bytes = bytes.saturating_add(block.bytes);
            bytes <= max_bytes
        });
        self.blocks.truncate(fitting.count().max(1));
    }

    /// Keeps the first block, and those that begin before this offset.
    pub fn end_before(&mut self, offset: Offset) {
        let count = self
            .blocks
            .partition_point(|block| block.offsets.start < offset);
        self.blocks.truncate(count.max(1));
    }
}

fn bytes_of(blocks: &[BatchSummary]) -> u64 {
    blocks
        .iter()
        .map(|block| block.bytes)
        .fold(0, u64::saturating_add)
}

fn damaged(object: &TierObject, source: &TierSource, damage: TierDamage) -> BackupError {
    BackupError::TierDamaged {
        path: object.to_string(),
        start: object.offsets.start,
        end: object.offsets.end.min(source.end),
        damage,
    }
}

impl TierReader {
    pub fn new(bucket: Bucket, page_cache_bytes: usize) -> Self {
        Self {
            bucket,
            pages: Mutex::new(PageCache::new(page_cache_bytes)),
        }
    }

    /// The block that has this offset, and the following ones of its run as far as they fit.
    ///
    /// # Panics
    /// Unless the tier has the offset.
    pub async fn locate(
        &self,
        tier: &Tier,
        offset: Offset,
        max_bytes: u64,
    ) -> Result<Extent, BackupError> {
        assert!(
            (tier.start..tier.end).contains(&offset),
            "the tier has the offset"
        );
        let found = self
            .find(tier, |batches| batches.offsets.end > offset)
            .await?;
        let mut extent = found.expect("each page has the offsets of its reference");
        extent.truncate(max_bytes);
        Ok(extent)
    }

    /// The consecutive runs from the start of `offsets` on, as far as they have `max_bytes` together. A slow partition has a run and a
    /// page for each round, so these pages are read several at a time. An error only ends the list; a later read meets it again.
    pub async fn locate_small_runs(
        &self,
        tier: &Tier,
        offsets: Range<Offset>,
        max_bytes: u64,
    ) -> Vec<Extent> {
        let leaves = self.small_leaves(tier, &offsets, max_bytes).await;
        let loads = Vec::from_iter(leaves.iter().map(|leaf| self.load(tier, leaf)));
        let mut pages = stream::iter(loads).buffered(JOINED_REQUESTS_MAX);
        let mut extents = Vec::new();
        let mut next = offsets.start;
        while let Some(Ok((source, page))) = pages.next().await
            && let Page::Runs(runs) = &*page
        {
            for run in runs {
                let blocks = run.blocks_before(source.end);
                let first = blocks.iter().position(|block| block.offsets.start == next);
                if let Some(first) =
                    first.filter(|_| next < offsets.end && extents.len() < JOINED_RUNS_MAX)
                {
                    let mut extent = Extent::new(tier, source, run, first..blocks.len());
                    extent.end_before(offsets.end);
                    next = extent.offsets().end;
                    extents.push(extent);
                }
            }
        }
        extents
    }

    async fn small_leaves(
        &self,
        tier: &Tier,
        offsets: &Range<Offset>,
        max_bytes: u64,
    ) -> Vec<PageRef> {
        let mut unvisited = Vec::from_iter(tier.pages.iter().rev().cloned());
        let mut leaves = Vec::new();
        let mut bytes = 0_u64;
        while leaves.len() < JOINED_RUNS_MAX
            && let Some(reference) = unvisited.pop()
            && reference.summary.offsets.start < offsets.end
        {
            if reference.summary.offsets.end <= offsets.start {
                continue;
            }
            if reference.level == RUN_LEVEL + 1 {
                bytes = bytes.saturating_add(reference.summary.bytes);
                if bytes > max_bytes || reference.written_end.is_some() {
                    break;
                }
                leaves.push(reference);
            } else if let Ok((_, page)) = self.load(tier, &reference).await
                && let Page::Pages(pages) = &*page
            {
                unvisited.extend(pages.iter().rev().cloned());
            } else {
                break;
            }
        }
        leaves
    }

    /// As [`Self::download`], with several requests at a time.
    pub async fn download_all(&self, extents: &[Extent]) -> Result<Vec<TierBlock>, BackupError> {
        let downloads = Vec::from_iter(extents.iter().map(|extent| self.download(extent)));
        stream::iter(downloads)
            .buffered(JOINED_REQUESTS_MAX)
            .try_concat()
            .await
    }

    /// The rest of a run from the first wanted block on. `is_wanted` gets pages and blocks by rising offset. The parts of a page follow
    /// if that is wanted. It must not want what ends before the start.
    pub(crate) async fn find(
        &self,
        tier: &Tier,
        mut is_wanted: impl FnMut(&BatchSummary) -> bool,
    ) -> Result<Option<Extent>, BackupError> {
        let mut unvisited = Vec::from_iter(tier.pages.iter().rev().cloned());
        while let Some(reference) = unvisited.pop() {
            if !is_wanted(&reference.summary) {
                continue;
            }
            let (source, page) = self.load(tier, &reference).await?;
            let runs = match &*page {
                Page::Pages(pages) => {
                    unvisited.extend(pages.iter().rev().cloned());
                    continue;
                }
                Page::Runs(runs) => runs,
            };
            for run in runs {
                let blocks = run.blocks_before(source.end);
                if let Some(first) = blocks.iter().position(&mut is_wanted) {
                    return Ok(Some(Extent::new(tier, source, run, first..blocks.len())));
                }
            }
        }
        Ok(None)
    }

    /// Reads a page that ends after the start of the tier. If it is clipped, so are the pages that it lists. Its runs stay whole, because
    /// their names have their offsets; the tier uses them up to the end of the source.
    pub(crate) async fn load(
        &self,
        tier: &Tier,
        reference: &PageRef,
    ) -> Result<(TierSource, Arc<Page>), BackupError> {
        let source = tier.source_of_page(reference).or(tier.sources.last());
        let source = *source.expect("a tier with pages has a source");
        let object = TierObject::of_page(source.owner, reference);
        let path = object.to_string();
        let altered = || damaged(&object, &source, TierDamage::Altered);
        let cached = self.cache().get(&path);
        let page = match cached {
            Some(page) => page,
            None => {
                let sealed = self
                    .read(&object, &source, 0..OBJECT_BYTES_MAX as u64)
                    .await?;
                let content = self.open(&object, &source, sealed, 0)?;
                Arc::new(document::decode(&content).ok_or_else(altered)?)
            }
        };
        if !page.matches(reference) {
            return Err(altered());
        }
        self.cache().insert(&path, &page);
        match &*page {
            Page::Pages(pages) if reference.written_end.is_some() => {
                let used = PageRef::all_before(pages, reference.summary.offsets.end);
                Ok((source, Arc::new(Page::Pages(used))))
            }
            Page::Pages(_) | Page::Runs(_) => Ok((source, page)),
        }
    }

    /// Makes one request. Each block has its own buffer.
    pub async fn download(&self, extent: &Extent) -> Result<Vec<TierBlock>, BackupError> {
        let altered = || damaged(&extent.run, &extent.source, TierDamage::Altered);
        let mut position = extent.position;
        let end = position.saturating_add(extent.bytes());
        if end > TIER_OBJECT_BYTES_MAX as u64 {
            return Err(altered());
        }
        let downloaded = self
            .read(&extent.run, &extent.source, position..end)
            .await?;
        let mut rest = &downloaded[..];
        let mut blocks = Vec::with_capacity(extent.blocks.len());
        for summary in &extent.blocks {
            let length = usize::try_from(summary.bytes).expect("its run is limited");
            let sealed = rest.split_off(..length).ok_or_else(altered)?;
            let sealed = match extent.blocks.len() {
                1 => downloaded.slice_ref(sealed),
                _ => Bytes::copy_from_slice(sealed),
            };
            let content = self.open(&extent.run, &extent.source, sealed, position)?;
            let block = decode_block(content, summary.offsets.clone(), extent.foreign_end);
            blocks.push(clip_block(block.ok_or_else(altered)?, extent.source.end));
            position += summary.bytes;
        }
        Ok(blocks)
    }

    /// Reads and checks the objects that have these offsets of the tier, in downloads of about `max_bytes`. `on_extent` gets each
    /// one that is intact.
    pub async fn verify(
        &self,
        tier: &Tier,
        mut offsets: Range<Offset>,
        max_bytes: u64,
        mut on_extent: impl FnMut(&Extent),
    ) -> Result<(), BackupError> {
        while !offsets.is_empty() {
            let extent = self.locate(tier, offsets.start, max_bytes).await?;
            self.download(&extent).await?;
            on_extent(&extent);
            offsets.start = extent.offsets().end;
        }
        Ok(())
    }

    /// Checks a run from this offset of the tier on, with the memory of one block.
    pub(crate) async fn verify_run(&self, tier: &Tier, offset: Offset) -> Result<(), BackupError> {
        let end = self.locate(tier, offset, u64::MAX).await?.offsets().end;
        self.verify(tier, offset..end.min(tier.end), 0, |_| ())
            .await
    }

    /// Checks the pages above an offset of the tier, and that its run exists and reaches its end.
    pub(crate) async fn probe(&self, tier: &Tier, offset: Offset) -> Result<(), BackupError> {
        let extent = self.locate(tier, offset, u64::MAX).await?;
        let end = extent.position.saturating_add(extent.bytes());
        let last = self
            .read(&extent.run, &extent.source, end.saturating_sub(1)..end)
            .await?;
        if last.is_empty() {
            Err(damaged(&extent.run, &extent.source, TierDamage::Altered))
        } else {
            Ok(())
        }
    }

    async fn read(
        &self,
        object: &TierObject,
        source: &TierSource,
        range: Range<u64>,
    ) -> Result<Bytes, BackupError> {
        let path = object.to_string();
        match with_retries(|| self.bucket.store.read(&path, range.clone())).await {
            Ok(found) => found.ok_or_else(|| damaged(object, source, TierDamage::Missing)),
            Err(error) => Err(error.of_object(&path).into()),
        }
    }

    fn open(
        &self,
        object: &TierObject,
        source: &TierSource,
        sealed: Bytes,
        position: u64,
    ) -> Result<Bytes, BackupError> {
        let path = object.to_string();
        let cipher = match source.key_id {
            None => None,
            Some(key_id) => Some(
                self.cipher(key_id)
                    .ok_or_else(|| BackupError::TierNeedsKey(path.clone()))?,
            ),
        };
        block::open(cipher, &path, sealed, position).map_err(|error| match error {
            BackupError::Newer(_) => error,
            _ => damaged(object, source, TierDamage::Altered),
        })
    }

    fn cipher(&self, key_id: [u8; block::KEY_ID_BYTES]) -> Option<&dyn Cipher> {
        let current = self.bucket.cipher.as_ref()?;
        let mut keys = std::iter::once(current).chain(current.earlier_keys());
        keys.find(|key| key.key_id() == key_id).map(Arc::as_ref)
    }

    fn cache(&self) -> MutexGuard<'_, PageCache> {
        self.pages.lock().expect("no holder panics")
    }
}
