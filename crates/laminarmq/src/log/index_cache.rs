//! Moves the index entries of the write segment from memory to its file.

use super::{IndexCache, Log};
use crate::env::SegmentEnv;

impl<E: SegmentEnv> Log<E> {
    /// The memory of the write segment's index entries in bytes.
    #[must_use]
    pub fn index_cache_bytes(&self) -> usize {
        self.write_segment().entries.memory_bytes()
    }

    /// Whether [`Log::entry`] uses no file for this index, or for a later one.
    #[must_use]
    pub fn has_entries_in_memory(&self, index: u64) -> bool {
        let segment = self.write_segment();
        index >= segment.base() + segment.entries.range().start && segment.damage.is_none()
    }

    /// Writes the index entries of the write segment to its file, and frees the memory of all but the newest `kept`. This lets
    /// many logs with [`IndexCache::Recent`] share a limit. Entries that cannot be written stay in memory.
    pub async fn shrink_index_cache(&mut self, kept: u64) {
        if self.poisoned.is_some() || self.write_segment().damage.is_some() {
            return;
        }
        let segment = self.write_segment_mut();
        match segment.flush_index().await {
            Ok(()) => segment
                .entries
                .free_below(segment.count.saturating_sub(kept)),
            Err(error) => {
                tracing::debug!(segment = segment.base(), %error, "cannot write index entries; keeping them in memory");
            }
        }
    }

    /// Writes pending index entries once there are enough for a block, and drops entries that need not stay in
    /// memory.
    pub(super) async fn flush_index_block(&mut self) {
        let is_recent = self.options.index_cache == IndexCache::Recent;
        let segment = self.write_segment_mut();
        if segment.flush_index_block().await && is_recent {
            segment.forget_written();
        }
    }
}
