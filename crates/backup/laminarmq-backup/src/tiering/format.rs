//! The objects of a tier: runs of blocks with batches, and the pages that list them.
//!
//! ```text
//! block: u32 count, then producer id i64, first offset u64, marker offset u64 of each aborted transaction, then whole batches
//! ```

use crate::format::names::{HistoryId, ObjectId, TIER};
use bytes::{Buf, BufMut, Bytes, BytesMut};
use laminarmq_kafka::batch::{BatchHeader, set_base_offset_and_epoch};
use laminarmq_replica::{
    AbortedTransaction, BatchSummary, Offset, PageRef, Payload, TierBlock, TierOwner,
};
use serde::{Deserialize, Serialize};
use std::fmt;
use std::ops::Range;

/// The level of a run. Its page has the next one.
pub(crate) const RUN_LEVEL: u8 = 0;

/// A run or a page. Its text is its path.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TierObject {
    pub owner: TierOwner,
    pub offsets: Range<Offset>,
    pub(crate) level: u8,
    pub(crate) id: ObjectId,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Page {
    Runs(Vec<TierRun>),
    Pages(Vec<PageRef>),
}

/// An object with consecutive blocks of one partition.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct TierRun {
    pub(crate) id: ObjectId,
    /// At least one. Their sizes are those after sealing.
    pub(crate) blocks: Vec<BatchSummary>,
}

impl TierObject {
    pub(crate) fn of_page(owner: TierOwner, page: &PageRef) -> Self {
        Self {
            owner,
            offsets: page.written_offsets(),
            level: page.level,
            id: ObjectId {
                point: page.point,
                random: page.random,
            },
        }
    }

    pub(crate) fn of_run(owner: TierOwner, run: &TierRun) -> Self {
        Self {
            owner,
            offsets: summarize(&run.blocks).expect("a run has a block").offsets,
            level: RUN_LEVEL,
            id: run.id,
        }
    }

    /// `None`: it is a name of another program.
    pub(crate) fn parse(history: HistoryId, name: &str) -> Option<Self> {
        let mut parts = name.splitn(7, '-');
        let object = Self {
            owner: TierOwner {
                history: history.0,
                topic: u128::from_str_radix(parts.next()?, 16).ok()?.to_be_bytes(),
                partition: parts.next()?.parse().ok()?,
                generation: parts.next()?.parse().ok()?,
            },
            offsets: Offset(parts.next()?.parse().ok()?)..Offset(parts.next()?.parse().ok()?),
            level: parts.next()?.parse().ok()?,
            id: ObjectId::parse(parts.next()?)?,
        };
        let path = object.to_string();
        (path.rsplit('/').next() == Some(name)).then_some(object)
    }
}

impl fmt::Display for TierObject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            owner,
            offsets,
            level,
            id,
        } = self;
        write!(
            f,
            "{}/{TIER}/{:032x}-{}-{}-{:020}-{:020}-{level}-{id}",
            HistoryId(owner.history),
            u128::from_be_bytes(owner.topic),
            owner.partition,
            owner.generation,
            offsets.start.get(),
            offsets.end.get(),
        )
    }
}

/// Describes these parts together. `None`: there are none, or they are not consecutive.
pub(crate) fn summarize<'a>(
    parts: impl IntoIterator<Item = &'a BatchSummary>,
) -> Option<BatchSummary> {
    let mut all: Option<BatchSummary> = None;
    for part in parts {
        match &mut all {
            _ if part.offsets.is_empty() => return None,
            None => all = Some(part.clone()),
            Some(all) if all.offsets.end == part.offsets.start => all.extend(part),
            Some(_) => return None,
        }
    }
    all
}

impl TierRun {
    /// The blocks that have offsets before `end`.
    pub(crate) fn blocks_before(&self, end: Offset) -> &[BatchSummary] {
        let count = self
            .blocks
            .partition_point(|block| block.offsets.start < end);
        &self.blocks[..count]
    }
}

impl Page {
    /// Whether it is the page that this reference describes. A clipped one has only its offsets in common with it.
    pub(crate) fn matches(&self, reference: &PageRef) -> bool {
        self.describe().is_some_and(|(level, summary)| {
            level == reference.level
                && summary.offsets == reference.written_offsets()
                && reference
                    .written_end
                    .map_or(summary == reference.summary, |end| {
                        end > reference.summary.offsets.end
                    })
        })
    }

    /// The level and the summary that a reference to it has. `None`: it is invalid.
    pub(crate) fn describe(&self) -> Option<(u8, BatchSummary)> {
        match self {
            Self::Runs(runs) if runs.iter().any(|run| run.blocks.is_empty()) => None,
            Self::Runs(runs) => Some((
                RUN_LEVEL + 1,
                summarize(runs.iter().flat_map(|run| &run.blocks))?,
            )),
            Self::Pages(pages) => {
                let level = pages.iter().map(|page| page.level).max()?.checked_add(1)?;
                Some((level, summarize(pages.iter().map(|page| &page.summary))?))
            }
        }
    }

    /// About the memory that it takes, in bytes.
    pub(crate) fn memory_bytes(&self) -> usize {
        match self {
            Self::Runs(runs) => {
                let blocks: usize = runs.iter().map(|run| run.blocks.capacity()).sum();
                size_of_val(&runs[..]) + blocks * size_of::<BatchSummary>()
            }
            Self::Pages(pages) => size_of_val(&pages[..]),
        }
    }
}

pub(crate) fn encode_block(batches: &[Payload], aborted: &[AbortedTransaction], out: &mut Vec<u8>) {
    out.put_u32_le(u32::try_from(aborted.len()).expect("a block has few transactions"));
    for abort in aborted {
        out.put_i64_le(abort.producer_id);
        out.put_u64_le(abort.first_offset.get());
        out.put_u64_le(abort.marker_offset.get());
    }
    for piece in batches.iter().flat_map(Payload::pieces) {
        out.put_slice(piece);
    }
}

/// The batches before `foreign_end` get the leader epoch 0. `None`: the content is no block with these offsets.
pub(crate) fn decode_block(
    mut content: Bytes,
    offsets: Range<Offset>,
    foreign_end: Offset,
) -> Option<TierBlock> {
    let mut aborted = Vec::new();
    for _ in 0..content.try_get_u32_le().ok()? {
        aborted.push(AbortedTransaction {
            producer_id: content.try_get_i64_le().ok()?,
            first_offset: Offset(content.try_get_u64_le().ok()?),
            marker_offset: Offset(content.try_get_u64_le().ok()?),
        });
    }
    let mut content = BytesMut::from(content);
    let mut batches = Vec::new();
    let mut next = offsets.start;
    while !content.is_empty() {
        let header = BatchHeader::parse(&content).ok()?;
        let end = Offset(u64::try_from(header.next_offset()).ok()?);
        if header.size > content.len() || end <= next {
            return None;
        }
        let mut batch = content.split_to(header.size);
        if end <= foreign_end {
            set_base_offset_and_epoch(batch.first_chunk_mut()?, header.base_offset, 0);
        }
        batches.push(batch.freeze());
        next = end;
    }
    (next == offsets.end && !batches.is_empty()).then_some(TierBlock {
        offsets,
        batches,
        aborted,
    })
}

/// The offset after a batch of a decoded block.
pub(crate) fn next_offset(batch: &Bytes) -> Offset {
    let header = BatchHeader::parse(batch).expect("it was decoded");
    Offset(header.next_offset().unsigned_abs())
}

/// Drops the batches after `end`. A restored partition may have other records at their offsets.
pub(crate) fn clip_block(mut block: TierBlock, end: Offset) -> TierBlock {
    if block.offsets.end <= end {
        return block;
    }
    block.batches.retain(|batch| next_offset(batch) <= end);
    block.aborted.retain(|abort| abort.first_offset < end);
    // A block ends with a batch, which moves consumers past a gap.
    if block.batches.last().map(next_offset) != Some(end) {
        let empty = BatchHeader::empty_batch((end.get() - 1).cast_signed(), 0, 0);
        block.batches.push(Bytes::copy_from_slice(&empty));
    }
    block.offsets.end = end;
    block
}

#[cfg(test)]
mod tests {
    use super::*;
    use laminarmq_kafka::batch::{BatchBuilder, Compression, NewRecord};

    fn batch(offset: i64) -> Payload {
        let mut builder = BatchBuilder::new(Compression::None);
        builder.push(&NewRecord::default()).unwrap();
        let mut bytes = builder.build().to_vec();
        set_base_offset_and_epoch(bytes.first_chunk_mut().unwrap(), offset, 9);
        Payload::whole(bytes.into())
    }

    #[test]
    fn block_is_decoded_only_if_complete() {
        let aborted = [AbortedTransaction {
            producer_id: 4,
            first_offset: Offset(1),
            marker_offset: Offset(30),
        }];
        let mut content = Vec::new();
        encode_block(&[batch(5), batch(7)], &aborted, &mut content);
        let decode = |content: &[u8]| {
            decode_block(
                Bytes::copy_from_slice(content),
                Offset(5)..Offset(8),
                Offset(6),
            )
        };
        let block = decode(&content).unwrap();
        assert_eq!(block.aborted, aborted);
        let epoch = |batch: &Bytes| BatchHeader::parse(batch).unwrap().partition_leader_epoch;
        assert_eq!(Vec::from_iter(block.batches.iter().map(epoch)), [0, 9]);
        for length in 0..content.len() {
            assert_eq!(decode(&content[..length]), None);
        }
    }

    #[test]
    fn clipped_block_ends_with_a_batch_at_its_end() {
        let block = TierBlock {
            offsets: Offset(5)..Offset(10),
            batches: Vec::from([5, 6, 9].map(|offset| batch(offset).joined())),
            aborted: Vec::new(),
        };
        let records_before = |end| {
            let clipped = clip_block(block.clone(), Offset(end));
            let headers = clipped
                .batches
                .iter()
                .map(|batch| BatchHeader::parse(batch).unwrap());
            assert_eq!(clipped.offsets.end, Offset(end.min(10)));
            Vec::from_iter(headers.map(|header| (header.base_offset, header.record_count)))
        };
        assert_eq!(records_before(6), [(5, 1)]);
        assert_eq!(records_before(9), [(5, 1), (6, 1), (8, 0)]);
        assert_eq!(records_before(20), [(5, 1), (6, 1), (9, 1)]);
    }

    #[test]
    fn only_exact_names_are_objects() {
        let name = "000000000000000000000000000000ab-3-1-00000000000000000010-00000000000000000020-1-000000000007-00000000000000cd";
        let object = TierObject::parse(HistoryId(1), name).unwrap();
        assert_eq!(
            (object.owner.partition, object.offsets),
            (3, Offset(10)..Offset(20))
        );
        for other in [
            &name[1..],
            &name.replace("-3-", "-03-"),
            &format!("{name}.bak"),
        ] {
            assert_eq!(TierObject::parse(HistoryId(1), other), None);
        }
    }
}
