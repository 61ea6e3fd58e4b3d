//! Uploads the records of one partition that follow its tier: first runs, then the pages that list them.

use super::records::TierRecords;
use crate::error::BackupError;
use crate::format::block::TRAILER_BYTES_MAX;
use crate::format::document;
use crate::format::names::ObjectId;
use crate::history::folder::History;
use crate::limits::{TIER_BLOCK_BYTES, TIER_FAN_OUT, TIER_LEAF_BLOCKS_MAX};
use crate::node::agent::Agent;
use crate::node::host::{Config, StableBatches};
use crate::node::objects::Objects;
use crate::tiering::format::{Page, TierObject, TierRun, encode_block};
use laminarmq_kafka::batch::{BatchHeader, NO_TIMESTAMP};
use laminarmq_replica::{
    BatchSummary, GroupId, Offset, PageRef, Payload, Tier, TierExtension, TierOwner, TierSource,
};
use laminarmq_types::ShardError;
use laminarmq_types::limits::TIMESTAMP_AFTER_MAX_MS;
use laminarmq_types::tiering::TierReport;
use std::time::Duration;

impl Config {
    /// The size of a block. Here and below, only very small objects get less than the limit.
    pub(super) fn tier_block_bytes(&self) -> usize {
        TIER_BLOCK_BYTES.min(self.block_bytes / 2)
    }

    /// A round that was asked for uploads the partitions that have at least this size beside their tiers. It is small, because many
    /// partitions that are all below it must not fill a disk.
    pub(crate) fn tier_demand_bytes_min(&self) -> u64 {
        self.tier_block_bytes() as u64 / 64
    }

    fn leaf_blocks_max(&self) -> usize {
        (self.block_bytes / 512).clamp(4, TIER_LEAF_BLOCKS_MAX)
    }

    fn fan_out(&self) -> usize {
        (self.block_bytes / 4096).clamp(2, TIER_FAN_OUT)
    }
}

/// It outlasts a round that has failed, so that nothing which has arrived is uploaded again.
pub(crate) struct TierWriter {
    group: GroupId,
    owner: TierOwner,
    /// The first offset of its runs.
    from: Offset,
    runs: Vec<TierRun>,
    /// The number of runs that the store is known to have.
    stored_runs: usize,
    /// Set once the store has the pages too.
    pub(crate) extension: Option<TierExtension>,
}

/// A run that is being filled. Its name has its offsets, so its blocks are sealed last.
struct OpenRun {
    content: Vec<u8>,
    /// Each with the size of its content.
    blocks: Vec<BatchSummary>,
}

impl TierWriter {
    pub(crate) fn new(group: GroupId, owner: TierOwner, from: Offset) -> Self {
        Self {
            group,
            owner,
            from,
            runs: Vec::new(),
            stored_runs: 0,
            extension: None,
        }
    }

    /// Whether its records still continue the tier, for this owner.
    pub(crate) fn continues(&self, owner: TierOwner, report: &TierReport) -> bool {
        self.owner == owner && self.from == report.next_offset
    }

    /// The first offset that it lacks.
    pub(crate) fn end(&self) -> Offset {
        self.blocks()
            .next_back()
            .map_or(self.from, |block| block.offsets.end)
    }

    fn blocks(&self) -> impl DoubleEndedIterator<Item = &BatchSummary> {
        self.runs.iter().flat_map(|run| &run.blocks)
    }

    pub(crate) fn has_runs(&self) -> bool {
        !self.runs.is_empty()
    }

    /// Whether it takes no more records until the tier has these.
    pub(crate) fn is_full(&self, config: &Config) -> bool {
        self.extension.is_some() || self.blocks().count() >= config.leaf_blocks_max()
    }

    /// Call it when no write is in progress. It keeps the runs before the first for which `has_failed` is true.
    pub(crate) fn confirm_runs(&mut self, has_failed: impl Fn(&ObjectId) -> bool) {
        self.stored_runs = self
            .runs
            .iter()
            .take_while(|run| !has_failed(&run.id))
            .count();
        self.forget_unconfirmed_runs();
    }

    /// The outcome of the writes of a round that was interrupted is unknown.
    pub(crate) fn forget_unconfirmed_runs(&mut self) {
        self.runs.truncate(self.stored_runs);
    }

    /// Uploads records up to about `end`, until it is full, a write fails, the slice is over, or this monotonic time has come. Returns their size.
    pub(crate) async fn copy(
        &mut self,
        agent: &Agent,
        records: &mut TierRecords<'_>,
        objects: &mut Objects<'_>,
        end: Offset,
        deadline: Duration,
    ) -> Result<u64, ShardError> {
        let mut bytes = 0;
        let mut is_exhausted = false;
        while !is_exhausted
            && self.end() < end
            && !self.is_full(&agent.config)
            && !objects.has_failed()
        {
            let mut run = OpenRun {
                content: objects.take_buffer(),
                blocks: Vec::new(),
            };
            let filled = self
                .fill(agent, records, &mut run, objects.tier_run_bytes(), end)
                .await;
            let is_empty = run.blocks.is_empty();
            if !is_empty {
                // The point would wait for a whole further write.
                if objects.await_room_for_tier_run(run.content.len()).await && agent.is_slice_over()
                {
                    break;
                }
                bytes += run.content.len() as u64;
                self.store(run, objects).await;
            }
            is_exhausted = is_empty || agent.host.now().mono >= deadline || agent.is_slice_over();
            filled?;
        }
        Ok(bytes)
    }

    async fn fill(
        &self,
        agent: &Agent,
        records: &mut TierRecords<'_>,
        run: &mut OpenRun,
        run_bytes: usize,
        end: Offset,
    ) -> Result<(), ShardError> {
        let block_bytes = agent.config.tier_block_bytes();
        let mut next = self.end();
        while next < end && (run.blocks.is_empty() || run.content.len() + block_bytes <= run_bytes)
        {
            let read = records.read(self.group, next, block_bytes as u64).await?;
            let Some(mut block) = summarize(&read, next, agent.host.now().wall_ms) else {
                break;
            };
            let bytes: usize = read.batches.iter().map(Payload::len).sum();
            // A large batch begins a run, which then exceeds its size only by that batch.
            if !run.blocks.is_empty() && run.content.len() + bytes > run_bytes {
                break;
            }
            let position = run.content.len();
            if position > 0 {
                run.content
                    .reserve_exact((run_bytes + block_bytes).saturating_sub(position));
            }
            encode_block(&read.batches, &read.aborted, &mut run.content);
            block.bytes = (run.content.len() - position) as u64;
            run.content.resize(run.content.len() + TRAILER_BYTES_MAX, 0);
            next = block.offsets.end;
            run.blocks.push(block);
        }
        Ok(())
    }

    async fn store(
        &mut self,
        OpenRun {
            mut content,
            blocks,
        }: OpenRun,
        objects: &mut Objects<'_>,
    ) {
        let mut run = TierRun {
            id: objects.new_id(),
            blocks,
        };
        let path = TierObject::of_run(self.owner, &run).to_string();
        let mut unsealed = 0;
        let mut position = 0;
        for block in &mut run.blocks {
            let length = usize::try_from(block.bytes).expect("it is in memory");
            // A trailer may be shorter than the space that was left for it.
            content.copy_within(unsealed..unsealed + length, position);
            let trailer = objects.history().seal_in_place(
                &path,
                &mut content[position..position + length],
                position,
            );
            content[position + length..][..trailer.len()].copy_from_slice(&trailer);
            block.bytes += trailer.len() as u64;
            unsealed += length + TRAILER_BYTES_MAX;
            position += length + trailer.len();
        }
        content.truncate(position);
        objects.add_tier_run(run.id, path, content).await;
        self.runs.push(run);
    }

    /// Writes the page of its runs, and the pages that this one completes. `tier` is the one that it continues.
    pub(crate) async fn write_pages(
        &mut self,
        agent: &Agent,
        history: &History,
        point: u64,
        tier: &Tier,
    ) -> Result<(), BackupError> {
        assert_eq!(
            self.stored_runs,
            self.runs.len(),
            "a page lists only stored runs"
        );
        if self.extension.is_some() {
            return Ok(());
        }
        let mut pages = tier.pages.clone();
        let mut page = Page::Runs(self.runs.clone());
        loop {
            let (level, summary) = page.describe().expect("its parts are consecutive");
            let reference = PageRef {
                level,
                point,
                random: agent.host.random(),
                summary,
                written_end: None,
            };
            let path = TierObject::of_page(self.owner, &reference).to_string();
            history.create(&path, document::encode(&page)).await?;
            pages.push(reference);
            let siblings = pages
                .iter()
                .rev()
                .take_while(|other| other.level == level)
                .count();
            if siblings < agent.config.fan_out() {
                break;
            }
            page = Page::Pages(pages.split_off(pages.len() - siblings));
        }
        self.extension = Some(TierExtension {
            from: self.from,
            pages,
            source: TierSource {
                owner: self.owner,
                key_id: history.bucket().key_id(),
                end: self.end(),
                clip: None,
            },
            secured_end: Offset(0),
        });
        Ok(())
    }
}

/// Describes a block, without its size. `None`: the read has no batch from this offset on.
fn summarize(read: &StableBatches, from: Offset, now_ms: i64) -> Option<BatchSummary> {
    let mut block = BatchSummary {
        offsets: from..from,
        bytes: 0,
        max_timestamp: NO_TIMESTAMP,
        dated_ms: i64::MIN,
    };
    let credible = 0..=now_ms.saturating_add(TIMESTAMP_AFTER_MAX_MS);
    for batch in &read.batches {
        let head = batch.pieces().into_iter().find(|piece| !piece.is_empty())?;
        let header = BatchHeader::parse(head).ok()?;
        let timestamp = header.max_timestamp;
        block.offsets.end = Offset(header.next_offset().unsigned_abs());
        block.max_timestamp = block.max_timestamp.max(timestamp);
        block.dated_ms = block.dated_ms.max(if credible.contains(&timestamp) {
            timestamp
        } else {
            now_ms
        });
    }
    (!block.offsets.is_empty()).then_some(block)
}
