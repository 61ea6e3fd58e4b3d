//! The memory and the disk space that all write buffers share.

use std::fmt;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};

use super::slab::{AlignedBlock, drop_whole_slabs, split_new_slab};
use crate::limits::{
    BUFFER_BLOCK_BYTES_MAX, BUFFER_MARGIN_PART, BUFFER_POOL_BYTES_MIN, BUFFER_SLAB_BYTES,
    BUFFER_UNPOOLED_PART,
};

/// The memory and the disk space that [`Log::append_behind`](crate::Log::append_behind) may use. Clones share the same limits.
#[derive(Clone)]
pub struct WriteBehind(Arc<Limits>);

struct Limits {
    bytes_max: usize,
    bytes: Arc<AtomicUsize>,
    /// It changes under the lock of `pool`.
    is_direct: AtomicBool,
    /// The unused blocks; none unless `is_direct`.
    pool: Mutex<Vec<AlignedBlock>>,
    has_room: Box<dyn Fn(u64) -> bool + Send + Sync>,
    make_room: Box<dyn Fn() -> bool + Send + Sync>,
}

/// Memory that counts as used until this is dropped.
pub(super) struct Share {
    bytes: usize,
    total: Arc<AtomicUsize>,
}

impl Drop for Share {
    fn drop(&mut self) {
        self.total.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

impl WriteBehind {
    /// All buffers together take at most `bytes_max` of memory. Before a store allocates blocks for its next appends, it asks
    /// `has_room` whether it may take that many bytes of the disk.
    pub fn new(bytes_max: usize, has_room: impl Fn(u64) -> bool + Send + Sync + 'static) -> Self {
        Self::with_reserve(bytes_max, has_room, || false)
    }

    /// As [`Self::new`]. A buffer can find the disk full although its store has the blocks, if a copy of the file shares them (a
    /// reflink). Its write is then repeated each time that `make_room` has freed some space and returned true.
    pub fn with_reserve(
        bytes_max: usize,
        has_room: impl Fn(u64) -> bool + Send + Sync + 'static,
        make_room: impl Fn() -> bool + Send + Sync + 'static,
    ) -> Self {
        Self(Arc::new(Limits {
            bytes_max,
            bytes: Arc::default(),
            is_direct: AtomicBool::new(false),
            pool: Mutex::default(),
            has_room: Box::new(has_room),
            make_room: Box::new(make_room),
        }))
    }

    /// The memory that the buffers take now, in bytes.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.0.bytes.load(Ordering::Relaxed)
    }

    /// Lets busy stores write past the page cache, or ends that and frees its memory. It is off at first, and stays off with a limit
    /// of less than 16 MiB.
    pub fn set_direct(&self, is_direct: bool) {
        let is_direct = is_direct && self.0.bytes_max >= BUFFER_POOL_BYTES_MIN;
        let mut pool = self.pool();
        self.0.is_direct.store(is_direct, Ordering::Relaxed);
        if !is_direct {
            *pool = Vec::new();
        }
    }

    /// Frees the memory for direct writes that is not in use.
    pub fn shrink(&self) {
        drop_whole_slabs(&mut self.pool());
    }

    /// See [`Self::set_direct`].
    #[must_use]
    pub fn is_direct(&self) -> bool {
        self.0.is_direct.load(Ordering::Relaxed)
    }

    pub(in crate::env) fn has_room(&self, bytes: u64) -> bool {
        (self.0.has_room)(bytes)
    }

    pub(super) fn make_room(&self) -> bool {
        (self.0.make_room)()
    }

    pub(super) fn empty_share(&self) -> Share {
        Share {
            bytes: 0,
            total: Arc::clone(&self.0.bytes),
        }
    }

    /// Whether a plain piece can take this many bytes, with a margin for other stores.
    pub(super) fn has_memory(&self, bytes: usize) -> bool {
        self.bytes() + self.with_margin(bytes) <= self.0.bytes_max
    }

    /// The same for an aligned piece.
    pub(super) fn has_blocks(&self, bytes: usize) -> bool {
        let needed = self.with_margin(bytes);
        let can_grow = self.bytes() + needed + BUFFER_SLAB_BYTES <= self.pool_limit();
        self.is_direct() && (can_grow || self.pool().len() * BUFFER_BLOCK_BYTES_MAX >= needed)
    }

    fn with_margin(&self, bytes: usize) -> usize {
        bytes + 2 * BUFFER_BLOCK_BYTES_MAX + self.0.bytes_max / BUFFER_MARGIN_PART
    }

    fn pool_limit(&self) -> usize {
        self.0.bytes_max - self.0.bytes_max / BUFFER_UNPOOLED_PART
    }

    /// Returns false, without a change, if the limit does not allow it.
    pub(super) fn grow(&self, share: &mut Share, bytes: usize) -> bool {
        Self::grow_within(share, bytes, self.0.bytes_max) || {
            self.shrink();
            Self::grow_within(share, bytes, self.0.bytes_max)
        }
    }

    fn grow_within(share: &mut Share, bytes: usize, limit: usize) -> bool {
        let within = |used: usize| Some(used + bytes).filter(|sum| *sum <= limit);
        let taken = (share.total).try_update(Ordering::Relaxed, Ordering::Relaxed, within);
        share.bytes += if taken.is_ok() { bytes } else { 0 };
        taken.is_ok()
    }

    /// Adds `count` blocks of the pool to `blocks`, or returns false and adds none.
    pub(super) fn take_blocks(&self, count: usize, blocks: &mut Vec<AlignedBlock>) -> bool {
        let limit = self.pool_limit();
        let mut pool = self.pool();
        while pool.len() < count {
            let mut share = self.empty_share();
            if !self.is_direct() || !Self::grow_within(&mut share, BUFFER_SLAB_BYTES, limit) {
                return false;
            }
            match split_new_slab(share) {
                Ok(new) => pool.extend(new),
                Err(_) => return false,
            }
        }
        let kept = pool.len() - count;
        blocks.extend(pool.drain(kept..).rev());
        true
    }

    pub(super) fn return_blocks(&self, blocks: Vec<AlignedBlock>) {
        let mut pool = self.pool();
        if self.is_direct() {
            // Blocks that were neighbours become so again, and the disk then gets longer ranges.
            pool.extend(blocks.into_iter().rev());
        }
    }

    fn pool(&self) -> MutexGuard<'_, Vec<AlignedBlock>> {
        self.0.pool.lock().expect("no holder panics")
    }
}

impl fmt::Debug for WriteBehind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("WriteBehind")
            .field("bytes", &self.bytes())
            .field("bytes_max", &self.0.bytes_max)
            .finish_non_exhaustive()
    }
}
