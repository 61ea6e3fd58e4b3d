//! Aligned memory for direct writes, in huge pages: the system pins one of those as fast as a small one.
//!
//! The `unsafe` code is sound because:
//!
//! - Only [`split_new_slab`] creates blocks, and they do not overlap. A block is not `Clone`, so it is the only way to its bytes.
//! - Each block keeps its slab mapped, and anonymous memory is initialized with zeros.

#![allow(
    unsafe_code,
    reason = "the allocator gives neither huge pages nor their prompt return, see docs/adr/0033"
)]

use std::ffi::c_void;
use std::io;
use std::ops::{Deref, DerefMut};
use std::ptr;
use std::slice;
use std::sync::Arc;

use rustix::mm::{MapFlags, ProtFlags, mmap_anonymous, munmap};

use super::memory::Share;
use crate::limits::{BUFFER_BLOCK_BYTES_MAX, BUFFER_SLAB_BYTES};

/// Twice the size of a slab, so that an aligned one is inside. The rest is never touched, and takes no memory.
const MAPPED_BYTES: usize = 2 * BUFFER_SLAB_BYTES;

struct Slab {
    mapped: *mut c_void,
    _share: Share,
}

/// [`BUFFER_BLOCK_BYTES_MAX`] bytes of a slab, aligned to that size.
pub(super) struct AlignedBlock {
    start: *mut u8,
    slab: Arc<Slab>,
}

// SAFETY: a slab gives no access to its memory, which belongs to no thread.
unsafe impl Send for Slab {}
// SAFETY: as above.
unsafe impl Sync for Slab {}
// SAFETY: a block owns its bytes, as a `Box<[u8]>` does.
unsafe impl Send for AlignedBlock {}
// SAFETY: as above.
unsafe impl Sync for AlignedBlock {}

/// Maps a slab and returns its blocks. `share` counts its memory until the last of them is dropped.
pub(super) fn split_new_slab(share: Share) -> io::Result<impl Iterator<Item = AlignedBlock>> {
    let protection = ProtFlags::READ | ProtFlags::WRITE;
    // SAFETY: the system selects an unused address.
    let mapped =
        unsafe { mmap_anonymous(ptr::null_mut(), MAPPED_BYTES, protection, MapFlags::PRIVATE) }?;
    let slab = Arc::new(Slab {
        mapped,
        _share: share,
    });
    let first = mapped.map_addr(|address| address.next_multiple_of(BUFFER_SLAB_BYTES));
    // SAFETY: the range is inside the mapping, and the advice changes no content. Without huge pages, small ones serve.
    #[cfg(target_os = "linux")]
    let _ =
        unsafe { rustix::mm::madvise(first, BUFFER_SLAB_BYTES, rustix::mm::Advice::LinuxHugepage) };
    let offsets = (0..BUFFER_SLAB_BYTES).step_by(BUFFER_BLOCK_BYTES_MAX);
    Ok(offsets.rev().map(move |offset| AlignedBlock {
        start: first.cast::<u8>().wrapping_add(offset),
        slab: Arc::clone(&slab),
    }))
}

/// Drops the slabs of which the list has all blocks.
pub(super) fn drop_whole_slabs(blocks: &mut Vec<AlignedBlock>) {
    blocks.sort_unstable_by_key(|block| block.start.addr());
    let slabs = blocks.chunk_by(|one, next| Arc::ptr_eq(&one.slab, &next.slab));
    let whole = slabs.filter(|slab| slab.len() == BUFFER_SLAB_BYTES / BUFFER_BLOCK_BYTES_MAX);
    let whole = Vec::from_iter(whole.map(|slab| Arc::as_ptr(&slab[0].slab)));
    blocks.retain(|block| !whole.contains(&Arc::as_ptr(&block.slab)));
}

impl Drop for Slab {
    fn drop(&mut self) {
        // SAFETY: no block is left. The call fails only for an invalid range.
        let _ = unsafe { munmap(self.mapped, MAPPED_BYTES) };
    }
}

impl Deref for AlignedBlock {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        // SAFETY: see the module documentation.
        unsafe { slice::from_raw_parts(self.start, BUFFER_BLOCK_BYTES_MAX) }
    }
}

impl DerefMut for AlignedBlock {
    fn deref_mut(&mut self) -> &mut [u8] {
        // SAFETY: see the module documentation.
        unsafe { slice::from_raw_parts_mut(self.start, BUFFER_BLOCK_BYTES_MAX) }
    }
}
