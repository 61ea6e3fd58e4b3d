//! Rewrites consecutive segments as one.
//!
//! - The new files replace those of the first segment. That rename decides the merge: a complete sparse store makes the
//!   segments that begin inside it void, and the next open removes what is left of them.
//! - Their files are removed after the rename is durable, and before the merged segment can be removed.

use std::io;

use super::{RewriteError, RewrittenSegment, SegmentRewrite};
use crate::env::LogEnv;
use crate::log::Log;
use crate::log::removal::{PrefixRemoval, Removals};

impl<E: LogEnv> SegmentRewrite<E> {
    /// Extends the rewrite by the segments that follow, so that one [sparse](Self::sparse) segment replaces all of them. After
    /// [`Log::install`], [`Log::pending_removal`] deletes their files. Versions without this function must not open the log.
    ///
    /// # Panics
    ///
    /// If the segments are not consecutive, or have 2^32 or more records together.
    #[must_use]
    pub fn absorb(mut self, later: impl IntoIterator<Item = Self>) -> Self {
        let mut snapshots = Vec::new();
        for next in later {
            let info = &mut self.old.info;
            let added = next.old.info;
            assert_eq!(
                info.end_index, added.base_index,
                "the segments are consecutive"
            );
            info.end_index = added.end_index;
            info.store_bytes += added.store_bytes;
            info.max_timestamp = info.max_timestamp.max(added.max_timestamp);
            info.is_compacted &= added.is_compacted;
            self.old.header.sparse = u32::try_from(info.end_index - info.base_index)
                .expect("the segments have fewer than 2^32 records");
            self.absorbed.push(next.tokens);
            self.absorbed.extend(next.absorbed);
            snapshots.push(next.old.segment);
        }
        self.old.segment.extend(snapshots.into_iter());
        self
    }

    /// Whether it has [absorbed](Self::absorb) other segments.
    #[must_use]
    pub fn is_merge(&self) -> bool {
        !self.absorbed.is_empty()
    }
}

impl<E: LogEnv> Log<E> {
    /// Returns a job that deletes the files of [absorbed](SegmentRewrite::absorb) and [detached](Log::detach_prefix) segments,
    /// and stores the new start, if any of that is left. Without it, that waits until the log is closed.
    #[must_use]
    pub fn pending_removal(&self) -> Option<PrefixRemoval> {
        self.removals.as_ref()?.pending()
    }

    /// Whether the segments after segment `number` are still those that the rewrite has absorbed.
    pub(super) fn has_absorbed_segments(
        &self,
        number: usize,
        rewritten: &RewrittenSegment,
    ) -> bool {
        let mut later = self.segments.range(number + 1..);
        let mut absorbed = rewritten.absorbed.iter();
        absorbed.all(|tokens| {
            later
                .next()
                .is_some_and(|next| next.fence.is_source_of(tokens))
        })
    }

    /// Makes sure that [`Self::drop_absorbed`] cannot fail.
    pub(super) fn prepare_merge(
        &mut self,
        rewritten: &RewrittenSegment,
    ) -> Result<(), RewriteError> {
        if !rewritten.absorbed.is_empty() && self.removals.is_none() {
            let remover = self.env.remover().ok_or(RewriteError::Io {
                segment: rewritten.base,
                source: io::ErrorKind::Unsupported.into(),
            })?;
            self.removals = Some(Removals::new(remover));
        }
        Ok(())
    }

    /// Forgets the `count` segments after segment `number`, and queues the removal of their files.
    pub(super) fn drop_absorbed(&mut self, number: usize, count: usize) {
        if count > 0 {
            let removals = self.removals.as_ref().expect("the merge was prepared");
            let absorbed = self.segments.drain(number + 1..=number + count);
            removals.add_absorbed(absorbed.map(|segment| segment.base()));
        }
    }
}
