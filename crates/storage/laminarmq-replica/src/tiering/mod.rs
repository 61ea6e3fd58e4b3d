//! The tier of a partition: its oldest records, which are in a bucket (`docs/adr/0048-tiered-storage.md`).
//!
//! ```text
//! start <= end, secured_end <= end
//! the pages are consecutive; the first one has `start`, and the last one ends at `end`
//! each page ends within one source
//! ```
//!
//! A repair may *clip* a page: the tier then uses only its first batches, and has the others from a later upload.
//!
//! The replica only stores where the records are. `laminarmq-backup` writes and reads them.

mod change;
mod derive;
mod format;
pub(crate) mod losses;
mod read;
#[cfg(test)]
mod repair_tests;
pub(crate) mod replica;
#[cfg(test)]
mod tests;

use std::ops::Range;

use serde::{Deserialize, Serialize};

use crate::{Offset, Term};

pub use change::{TierChange, TierExtension, TierRecovery};
pub(crate) use derive::Tiers;
pub use read::{TierBlock, TierQuery, TierRead};

/// Maximum number of pages without a parent, and of sources. A petabyte has fewer than 200 such pages.
pub const TIER_PARTS_MAX: usize = 2048;

/// Maximum level of a page. Its encoding shares a byte with a flag.
const PAGE_LEVEL_MAX: u8 = 127;

/// Maximum size in bytes of an encoded tier: its fields, and a page and a source for each part.
pub(crate) const CHECKPOINT_PART_BYTES_MAX: usize = 106 + TIER_PARTS_MAX * (65 + 62);

/// One state of a tier.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tier {
    /// Counts its changes.
    pub revision: u64,
    /// Counts the times that it became empty or was truncated. An object belongs to one generation.
    pub generation: u64,
    /// The first readable offset.
    pub start: Offset,
    /// The offset after its last batch.
    pub end: Offset,
    /// A restore point has had the tier up to here, so the local records before it may be evicted.
    pub secured_end: Offset,
    /// The batches before this offset are from another topic, so their leader epochs mean nothing here.
    pub foreign_end: Offset,
    /// The log continues without some records before this offset, which it has lost. Consumers read the tier there, also above the local
    /// start. A change of it is no new revision, so that the later revision of a restore point still replaces this one.
    #[serde(default)]
    pub loss_end: Offset,
    /// That of the leader which has proposed this revision. After a loss, the records of later terms are new ones.
    #[serde(default)]
    pub term: Term,
    /// Set if a recovery has dropped records of this point, because new ones had their offsets. It stays until an operator accepts that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub dropped_from: Option<PointRef>,
    /// `None` if the start has moved since the block that has it was looked up.
    pub first_block: Option<FirstBlock>,
    /// The pages without a parent, the oldest first.
    pub pages: Vec<PageRef>,
    /// Who has written the pages, the oldest first.
    pub sources: Vec<TierSource>,
}

/// Names a restore point.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct PointRef {
    /// The id of its history.
    pub history: u64,
    /// 0: the point is unknown, or in another history.
    pub number: u64,
}

impl PointRef {
    /// `None` unless it is a known point of this history.
    #[must_use]
    pub fn number_in(self, history: u64) -> Option<u64> {
        (self.history == history && self.number > 0).then_some(self.number)
    }
}

/// What retention needs to know of the start of a tier, so that it reads no page while nothing is due.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FirstBlock {
    /// The size of the blocks before it in the first page, which are deleted.
    pub bytes_before: u64,
    /// Its size in bytes.
    pub bytes: u64,
    /// See [`BatchSummary::dated_ms`].
    pub dated_ms: i64,
}

/// Describes consecutive batches.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BatchSummary {
    /// Their offsets, with any gap before the first batch.
    pub offsets: Range<Offset>,
    /// Their size in the bucket.
    pub bytes: u64,
    /// Their highest timestamp, or -1.
    pub max_timestamp: i64,
    /// The time from which retention counts their age, in milliseconds since 1970. The time of the upload replaces timestamps that are
    /// missing or far in the future.
    pub dated_ms: i64,
}

/// Names a page, and describes all batches below it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PageRef {
    /// 1 for a page that lists blocks, and otherwise one more than that of the pages that it lists.
    pub level: u8,
    /// The number of the restore point for which it was written.
    pub point: u64,
    /// Makes its name unique.
    pub random: u64,
    /// Its batches. If it is clipped, the size may be too low and the times too late.
    pub summary: BatchSummary,
    /// Set if it is clipped: the offset after its last batch as it was written. Its name has that offset.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub written_end: Option<Offset>,
}

/// The cluster and the partition that have written a part of a tier. The names of its objects begin with them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct TierOwner {
    /// The id of the history in the bucket.
    pub history: u64,
    /// The id of the topic.
    pub topic: [u8; 16],
    /// The number of the partition.
    pub partition: u32,
    /// See [`Tier::generation`].
    pub generation: u64,
}

/// A part of a tier with one owner. It begins at the end of the previous one. It is empty if its owner has only written a clipped page
/// above those of earlier sources.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TierSource {
    /// Who has written it.
    pub owner: TierOwner,
    /// The id of the key of its objects. `None`: they are not encrypted.
    pub key_id: Option<[u8; 8]>,
    /// The offset after its last batch. Its objects may have later ones, which the tier does not use.
    pub end: Offset,
    /// Set if it was shortened because a repair has clipped a page.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub clip: Option<SourceClip>,
}

/// Tells which of the clipped pages at its end a source has written. Such pages lie above each other, and have the same end.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct SourceClip {
    /// That of the page that the repair has clipped. A page above it was written after the repair, so by a later source.
    pub level: u8,
    /// The end of the source before the repair.
    pub written_end: Offset,
}

impl PageRef {
    /// The offsets of the page as it was written.
    #[must_use]
    pub fn written_offsets(&self) -> Range<Offset> {
        let offsets = &self.summary.offsets;
        offsets.start..self.written_end.unwrap_or(offsets.end)
    }

    /// The reference to its batches before `end`, which have at least this size.
    ///
    /// # Panics
    /// Unless it has offsets before `end`, and others from there on.
    #[must_use]
    pub fn clipped(&self, end: Offset, bytes: u64) -> Self {
        let offsets = &self.summary.offsets;
        assert!(
            offsets.start < end && end < offsets.end,
            "a page is clipped within its offsets"
        );
        Self {
            summary: BatchSummary {
                offsets: offsets.start..end,
                bytes,
                ..self.summary
            },
            written_end: Some(self.written_offsets().end),
            ..*self
        }
    }

    /// The pages that have offsets before `end`, which is then the end of the last one. Its size is unknown if that clips it.
    #[must_use]
    pub fn all_before(pages: &[Self], end: Offset) -> Vec<Self> {
        let before = pages
            .iter()
            .take_while(|page| page.summary.offsets.start < end);
        let clip = |page: &Self| {
            if page.summary.offsets.end > end {
                page.clipped(end, 0)
            } else {
                page.clone()
            }
        };
        before.map(clip).collect()
    }
}

impl TierSource {
    /// Whether the page is from this source or from an earlier one.
    fn reaches(&self, page: &PageRef) -> bool {
        let end = page.summary.offsets.end;
        match (page.written_end, self.clip) {
            (Some(written_end), Some(clip)) if self.end == end => {
                page.level <= clip.level && written_end <= clip.written_end
            }
            (Some(written_end), None) => written_end <= self.end,
            (None, _) | (Some(_), Some(_)) => end <= self.end,
        }
    }
}

impl BatchSummary {
    /// Adds the batches that follow these.
    pub fn extend(&mut self, next: &Self) {
        self.offsets.end = next.offsets.end;
        self.bytes = self.bytes.saturating_add(next.bytes);
        self.max_timestamp = self.max_timestamp.max(next.max_timestamp);
        self.dated_ms = self.dated_ms.max(next.dated_ms);
    }
}

impl Tier {
    /// Whether it has no records.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.pages.is_empty()
    }

    /// Its size in the bucket. It includes the deleted part of the first page until that is measured.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        let sizes = self.pages.iter().map(|page| page.summary.bytes);
        let deleted = self.first_block.map_or(0, |first| first.bytes_before);
        sizes.fold(0, u64::saturating_add).saturating_sub(deleted)
    }

    /// The source of the batches that end at this offset.
    #[must_use]
    pub fn source_of(&self, end: Offset) -> Option<&TierSource> {
        self.sources.iter().find(|source| source.end >= end)
    }

    /// The source that has written this page.
    #[must_use]
    pub fn source_of_page(&self, page: &PageRef) -> Option<&TierSource> {
        self.sources.iter().find(|source| source.reaches(page))
    }

    /// Whether it has records, and a log with this start continues it. Only a requested trim, or a lost checkpoint, leaves a gap.
    #[must_use]
    pub fn reaches(&self, local_start: Offset) -> bool {
        !self.is_empty() && self.end >= local_start
    }

    /// Whether the invariants hold.
    #[must_use]
    pub fn is_valid(&self) -> bool {
        let (Some(first), Some(last)) = (self.pages.first(), self.pages.last()) else {
            return self.start == self.end && self.sources.is_empty();
        };
        let are_consecutive = self.pages.is_sorted_by(|page, next| {
            page.summary.offsets.end == next.summary.offsets.start
                && !next.summary.offsets.is_empty()
        });
        are_consecutive
            && self.pages.len().max(self.sources.len()) <= TIER_PARTS_MAX
            && self
                .pages
                .iter()
                .all(|page| (1..=PAGE_LEVEL_MAX).contains(&page.level))
            && first.summary.offsets.contains(&self.start)
            && last.summary.offsets.end == self.end
            && self.secured_end <= self.end
            && self
                .sources
                .is_sorted_by(|source, next| (source.end, source.clip) < (next.end, next.clip))
            && self
                .sources
                .last()
                .is_some_and(|source| source.end == self.end)
    }
}
