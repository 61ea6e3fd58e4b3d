//! The encoding of a tier in a checkpoint. It is described in `docs/formats/log-entries.md`.

use bytes::BufMut;

use super::{
    BatchSummary, FirstBlock, PAGE_LEVEL_MAX, PageRef, PointRef, SourceClip, TIER_PARTS_MAX, Tier,
    TierOwner, TierSource,
};
use crate::wire::{Cursor, Decode};
use crate::{Offset, Term};

/// Added to the level of a page, or to the byte before the key of a source, if it is clipped. Further fields then follow the others.
const CLIPPED: u8 = PAGE_LEVEL_MAX + 1;

impl Tier {
    /// The tier in the payload of the checkpoint at `index`. `None`: it has none, or is invalid.
    #[must_use]
    pub fn of_checkpoint(payload: &[u8], index: crate::LogIndex) -> Option<std::sync::Arc<Self>> {
        crate::producers::Checkpoint::decode(payload, index)
            .ok()?
            .tier
    }

    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        out.put_u64_le(self.revision);
        out.put_u64_le(self.generation);
        let ends = [self.end, self.secured_end, self.foreign_end, self.loss_end];
        for offset in [self.start].into_iter().chain(ends) {
            out.put_u64_le(offset.get());
        }
        out.put_u32_le(self.term.get());
        out.put_u8(self.dropped_from.is_some().into());
        if let Some(point) = self.dropped_from {
            out.put_u64_le(point.history);
            out.put_u64_le(point.number);
        }
        out.put_u8(self.first_block.is_some().into());
        if let Some(first) = self.first_block {
            out.put_u64_le(first.bytes_before);
            out.put_u64_le(first.bytes);
            out.put_i64_le(first.dated_ms);
        }
        encode_list(&self.pages, out, PageRef::encode);
        encode_list(&self.sources, out, TierSource::encode);
    }

    /// `None`: invalid input.
    pub(crate) fn decode(cursor: &mut Cursor<'_>) -> Option<Self> {
        let tier = Self {
            revision: counter(cursor)?,
            generation: counter(cursor)?,
            start: offset(cursor)?,
            end: offset(cursor)?,
            secured_end: offset(cursor)?,
            foreign_end: offset(cursor)?,
            loss_end: offset(cursor)?,
            term: Term(cursor.u32().ok()?),
            dropped_from: optional(cursor.u8().ok()?, || PointRef::decode(cursor))?,
            first_block: optional(cursor.u8().ok()?, || FirstBlock::decode(cursor))?,
            pages: decode_list(cursor, PageRef::decode)?,
            sources: decode_list(cursor, TierSource::decode)?,
        };
        tier.is_valid().then_some(tier)
    }
}

impl PointRef {
    fn decode(cursor: &mut Cursor<'_>) -> Option<Self> {
        Some(Self {
            history: cursor.u64().ok()?,
            number: cursor.u64().ok()?,
        })
    }
}

impl FirstBlock {
    fn decode(cursor: &mut Cursor<'_>) -> Option<Self> {
        Some(Self {
            bytes_before: cursor.u64().ok()?,
            bytes: cursor.u64().ok()?,
            dated_ms: cursor.i64().ok()?,
        })
    }
}

impl PageRef {
    fn encode(&self, out: &mut Vec<u8>) {
        out.put_u8(self.level | flag_of(self.written_end.as_ref()));
        out.put_u64_le(self.point);
        out.put_u64_le(self.random);
        out.put_u64_le(self.summary.offsets.start.get());
        out.put_u64_le(self.summary.offsets.end.get());
        out.put_u64_le(self.summary.bytes);
        out.put_i64_le(self.summary.max_timestamp);
        out.put_i64_le(self.summary.dated_ms);
        if let Some(end) = self.written_end {
            out.put_u64_le(end.get());
        }
    }

    fn decode(cursor: &mut Cursor<'_>) -> Option<Self> {
        let flagged_level = cursor.u8().ok()?;
        Some(Self {
            level: flagged_level & !CLIPPED,
            point: cursor.u64().ok()?,
            random: cursor.u64().ok()?,
            summary: BatchSummary {
                offsets: offset(cursor)?..offset(cursor)?,
                bytes: cursor.u64().ok()?,
                max_timestamp: cursor.i64().ok()?,
                dated_ms: cursor.i64().ok()?,
            },
            written_end: optional(flagged_level / CLIPPED, || offset(cursor))?,
        })
    }
}

impl TierSource {
    fn encode(&self, out: &mut Vec<u8>) {
        out.put_u64_le(self.owner.history);
        out.put_slice(&self.owner.topic);
        out.put_u32_le(self.owner.partition);
        out.put_u64_le(self.owner.generation);
        out.put_u8(u8::from(self.key_id.is_some()) | flag_of(self.clip.as_ref()));
        if let Some(key_id) = self.key_id {
            out.put_slice(&key_id);
        }
        out.put_u64_le(self.end.get());
        if let Some(clip) = self.clip {
            out.put_u8(clip.level);
            out.put_u64_le(clip.written_end.get());
        }
    }

    fn decode(cursor: &mut Cursor<'_>) -> Option<Self> {
        let owner = TierOwner {
            history: cursor.u64().ok()?,
            topic: cursor.array().ok()?,
            partition: cursor.u32().ok()?,
            generation: cursor.u64().ok()?,
        };
        let flags = cursor.u8().ok()?;
        Some(Self {
            owner,
            key_id: optional(flags & !CLIPPED, || cursor.array().ok())?,
            end: offset(cursor)?,
            clip: optional(flags / CLIPPED, || SourceClip::decode(cursor))?,
        })
    }
}

impl SourceClip {
    fn decode(cursor: &mut Cursor<'_>) -> Option<Self> {
        Some(Self {
            level: cursor.u8().ok()?,
            written_end: offset(cursor)?,
        })
    }
}

fn flag_of<T>(clip: Option<&T>) -> u8 {
    clip.map_or(0, |_| CLIPPED)
}

/// A number that can still be incremented.
fn counter(cursor: &mut Cursor<'_>) -> Option<u64> {
    u64::try_from(cursor.i64().ok()?).ok()
}

fn offset(cursor: &mut Cursor<'_>) -> Option<Offset> {
    counter(cursor).map(Offset)
}

/// Decodes a field if `count` is 1. The outer `None` stands for invalid input.
fn optional<T>(count: u8, decode: impl FnOnce() -> Option<T>) -> Option<Option<T>> {
    match count {
        0 => Some(None),
        1 => decode().map(Some),
        _ => None,
    }
}

fn encode_list<T>(items: &[T], out: &mut Vec<u8>, encode: fn(&T, &mut Vec<u8>)) {
    out.put_u16_le(u16::try_from(items.len()).expect("bounded by TIER_PARTS_MAX"));
    items.iter().for_each(|item| encode(item, out));
}

fn decode_list<T>(
    cursor: &mut Cursor<'_>,
    decode: fn(&mut Cursor<'_>) -> Option<T>,
) -> Option<Vec<T>> {
    let count = usize::from(cursor.u16().ok()?);
    if count > TIER_PARTS_MAX {
        return None;
    }
    (0..count).map(|_| decode(cursor)).collect()
}
