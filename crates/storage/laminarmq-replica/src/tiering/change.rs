//! The changes of a tier. Each names the state that it expects, so a late or repeated one has no effect.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::{FirstBlock, PageRef, PointRef, SourceClip, Tier, TierSource};
use crate::{Offset, Term};

/// What the backup asks the leader of a partition to commit.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum TierChange {
    /// Adds uploaded records.
    Extend(TierExtension),
    /// Moves the start for retention, or only describes the block at the start.
    Expire {
        /// That of the tier whose pages were read.
        generation: u64,
        /// The new start.
        start: Offset,
        /// The block that has it. `None`: the start is the end of the tier.
        first_block: Option<FirstBlock>,
    },
    /// Deletes the records that are only in the tier, because tiering was turned off.
    Clear {
        /// The revision that it must have.
        revision: u64,
    },
    /// Ends the tier before an object that the bucket has lost, if the log still has the records from there on. They are uploaded again.
    Truncate {
        /// That of the tier whose pages were read.
        generation: u64,
        /// The pages before the loss. The last one is clipped at the local start if the log has only a part of its records.
        pages: Vec<PageRef>,
    },
    /// Takes the tier of a restore point as far as no new records have its offsets, if that has a later revision.
    Recover(TierRecovery),
    /// Clears [`Tier::dropped_from`] if it names this point.
    AcceptDrop(PointRef),
}

/// Returns its tier to a log that has lost it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct TierRecovery {
    /// The last known state.
    pub tier: Arc<Tier>,
    /// The point that has it.
    pub point: PointRef,
    /// A log that ends before the tier continues here, above all offsets that it may have used.
    pub next_offset: Offset,
}

/// A leaf page that continues a tier.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct TierExtension {
    /// The end of the tier. For an empty one: the first uploaded offset.
    pub from: Offset,
    /// All pages without a parent, with the new ones.
    pub pages: Vec<PageRef>,
    /// That of the new pages. Its owner has the generation that the tier must have.
    pub source: TierSource,
    /// The end of the tier in the last restore point.
    pub secured_end: Offset,
}

impl Tier {
    /// Its successor without records.
    #[must_use]
    pub fn cleared(&self) -> Self {
        Self {
            revision: self.revision,
            generation: self.generation + u64::from(!self.is_empty()),
            loss_end: self.loss_end,
            dropped_from: self.dropped_from,
            ..Self::default()
        }
    }

    /// Its successor without the records before this offset.
    #[must_use]
    pub(crate) fn trimmed(&self, start: Offset) -> Self {
        if start >= self.end {
            return self.cleared();
        }
        let mut tier = self.clone();
        if start > tier.start {
            (tier.start, tier.first_block) = (start, None);
        }
        tier.pages
            .retain(|page| page.summary.offsets.end > tier.start);
        tier.sources.retain(|source| source.end > tier.start);
        tier
    }

    /// Its successor with further records, in a log with this start. `None`: they do not continue it.
    pub(crate) fn extended(&self, extension: &TierExtension, local_start: Offset) -> Option<Self> {
        let source = extension.source;
        let continues = self.is_empty() || extension.from == self.end;
        if !continues || source.owner.generation != self.generation || source.end <= local_start {
            return None;
        }
        let mut tier = self.clone();
        if tier.is_empty() {
            tier.start = extension.from.max(local_start);
        }
        tier.sources
            .pop_if(|last| (last.owner, last.key_id) == (source.owner, source.key_id));
        tier.sources.push(source);
        tier.pages.clone_from(&extension.pages);
        tier.end = source.end;
        tier.secured_end = tier.secured_end.max(extension.secured_end.min(self.end));
        tier = tier.trimmed(tier.start);
        let first_offset = |tier: &Self| tier.pages.first().map(|page| page.summary.offsets.start);
        if first_offset(&tier) != first_offset(self) {
            // A new parent also lists pages that were trimmed during the upload.
            tier.first_block = None;
        }
        tier.is_valid().then_some(tier)
    }

    /// Its successor with only these first pages. `None`: a log with this start lacks some of the other records.
    pub(crate) fn truncated(&self, pages: &[PageRef], local_start: Offset) -> Option<Self> {
        let last_end = pages.last().map(|page| page.summary.offsets.end);
        let end = last_end.unwrap_or_default().max(self.start);
        if end < local_start || end >= self.end {
            return None;
        }
        let mut tier = Self {
            // The new objects have the offsets of old ones, which earlier points still name.
            generation: self.generation + 1,
            end,
            secured_end: self.secured_end.min(end),
            foreign_end: self.foreign_end.min(end),
            first_block: None,
            pages: pages.to_vec(),
            ..self.clone()
        };
        // A trim has dropped the source of a page that ends before the start.
        if let Some(last_page) = pages.last().filter(|_| end > self.start) {
            let last = self
                .sources
                .iter()
                .position(|source| source.reaches(last_page))?;
            tier.sources.truncate(last + 1);
            for source in tier.sources.iter_mut().filter(|source| source.end > end) {
                source.clip = last_page.written_end.map(|_| SourceClip {
                    level: last_page.level,
                    written_end: source.end,
                });
                source.end = end;
            }
        }
        Some(tier.trimmed(tier.start)).filter(Self::is_valid)
    }

    /// `other` in the place of this tier. A restore point has all of it.
    #[must_use]
    pub(crate) fn replaced_by(&self, other: &Self) -> Self {
        Self {
            revision: self.revision.max(other.revision),
            generation: self.generation.max(other.generation),
            secured_end: other.end,
            loss_end: self.loss_end,
            ..other.clone()
        }
    }

    /// This tier as that of another topic, whose log has other terms.
    #[must_use]
    pub fn borrowed(&self) -> Self {
        Self {
            foreign_end: self.end,
            term: Term(0),
            dropped_from: None,
            ..self.clone()
        }
    }

    /// Its successor with the recovered records before `end`, for a log with this start. The log has new records from there on.
    #[must_use]
    pub(crate) fn recovered(
        &self,
        recovery: &TierRecovery,
        local_start: Offset,
        end: Offset,
    ) -> Self {
        let known = &*recovery.tier;
        let dropped_from = (end < known.end).then_some(recovery.point);
        let whole = Self {
            loss_end: self.loss_end.max(end.min(known.end)),
            dropped_from: dropped_from.or(known.dropped_from),
            // Without a point, the local records stay until the next one.
            secured_end: if recovery.point.number > 0 {
                known.end
            } else {
                known.secured_end
            },
            ..self.replaced_by(known)
        };
        if whole.reaches(local_start) && whole.end <= end {
            return whole;
        }
        let part = whole.truncated(&PageRef::all_before(&known.pages, end), local_start);
        part.unwrap_or_else(|| whole.cleared())
    }

    #[must_use]
    pub(crate) fn with_loss(&self, loss_end: Offset) -> Self {
        Self {
            loss_end,
            ..self.clone()
        }
    }
}
