//! The global allocator: mimalloc for small blocks, that of the system for the others.
//!
//! A request allocates several small blocks on one thread that another thread frees, which is slow in glibc. Large buffers
//! determine the memory of the process, and glibc can be configured to release them at once (`serve::allocator`).
//!
//! The `unsafe` code is sound because only the size selects the allocator, and callers pass the size of a block with each call.

#![allow(unsafe_code, reason = "small produce requests are a fifth faster")]

use std::alloc::{GlobalAlloc, Layout, System};

use mimalloc::MiMalloc;

/// Maximum size of a small block, in bytes.
const SMALL_BYTES_MAX: usize = 4096;

struct BySize;

#[global_allocator]
static ALLOCATOR: BySize = BySize;

#[inline]
fn allocator_of(size: usize) -> &'static dyn GlobalAlloc {
    if size <= SMALL_BYTES_MAX {
        &MiMalloc
    } else {
        &System
    }
}

// SAFETY: both allocators meet the contract, and each block returns to the one that it came from.
unsafe impl GlobalAlloc for BySize {
    #[inline]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        // SAFETY: the caller meets the same contract.
        unsafe { allocator_of(layout.size()).alloc(layout) }
    }

    #[inline]
    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        // SAFETY: the caller meets the same contract.
        unsafe { allocator_of(layout.size()).alloc_zeroed(layout) }
    }

    #[inline]
    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        // SAFETY: the block has this size, so it came from this allocator.
        unsafe { allocator_of(layout.size()).dealloc(block, layout) }
    }

    #[inline]
    unsafe fn realloc(&self, block: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        if (layout.size() <= SMALL_BYTES_MAX) == (size <= SMALL_BYTES_MAX) {
            // SAFETY: both sizes select this allocator.
            return unsafe { allocator_of(size).realloc(block, layout, size) };
        }
        // SAFETY: the caller guarantees that the size is valid for the alignment. Both blocks hold the copied bytes, and the old one
        // is kept if the allocation fails.
        unsafe {
            let moved = self.alloc(Layout::from_size_align_unchecked(size, layout.align()));
            if !moved.is_null() {
                moved.copy_from_nonoverlapping(block, layout.size().min(size));
                self.dealloc(block, layout);
            }
            moved
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_block_keeps_its_bytes_when_it_changes_the_allocator() {
        let want = |length| (0..=250u8).cycle().take(length);
        let mut bytes: Vec<_> = want(SMALL_BYTES_MAX - 1).collect();
        for more in [1, 2, 1 << 20] {
            bytes.reserve_exact(more);
            assert!(bytes.iter().copied().eq(want(SMALL_BYTES_MAX - 1)));
        }
        bytes.truncate(100);
        bytes.shrink_to_fit();
        assert!(bytes.into_iter().eq(want(100)));
    }
}
