//! A memory-mapped range of a file. Bytes are copied into it without a system call and are then in the page cache,
//! like those of a write.
//!
//! The `unsafe` code is sound because:
//!
//! - No reference to the mapped memory is ever created: bytes are only copied into it, within its checked bounds.
//!   So the file can be read, written and synced by others at the same time.
//! - Only [`Map`] knows the address, and it unmaps the memory once, when it is dropped.
//!
//! The system kills a process that accesses a page which it cannot provide. To prevent that, only the written part
//! of a range is accessed, on a file system that overwrites blocks in place, so that the blocks exist; and the
//! owner of the map drops it before the file is truncated. The range may be longer than the file, so that it need
//! not be mapped again each time the file grows.

#![allow(
    unsafe_code,
    reason = "an append of 12 bytes takes a tenth of the time of a system call, see docs/adr/0010"
)]

use std::ffi::c_void;
use std::fs::File;
use std::io;
use std::ptr::{self, NonNull};

use rustix::fs::{FsWord, fstatfs};
use rustix::mm::{MapFlags, ProtFlags, mmap, munmap};

/// Alignment of a range in bytes. A multiple of the page size, if pages are not larger than this.
const ALIGNMENT: u64 = 64 << 10;

/// ext2, ext3 and ext4, and tmpfs. XFS is not among them, because its files can share blocks with their copies.
const IN_PLACE: [FsWord; 2] = [0xef53, 0x0102_1994];

/// Whether the file system overwrites blocks in place, without allocating new ones.
pub(super) fn is_safe_for(file: &File) -> bool {
    fstatfs(file).is_ok_and(|stat| IN_PLACE.contains(&stat.f_type))
}

/// A memory-mapped range of a file.
#[derive(Debug)]
pub(super) struct Map {
    at: NonNull<c_void>,
    length: usize,
    /// Position of the range in the file.
    start: u64,
    /// End of the written part of the file; no memory after it is accessed.
    written: u64,
}

// SAFETY: the memory does not belong to any thread, and `&Map` does not give access to it.
unsafe impl Send for Map {}
// SAFETY: as above.
unsafe impl Sync for Map {}

impl Map {
    /// Maps the range of `file` that contains the bytes from `from` to `written`, the end of the written part. The
    /// range has at least `stretch` bytes.
    pub(super) fn of(file: &File, from: u64, written: u64, stretch: u64) -> io::Result<Self> {
        let start = from - from % ALIGNMENT;
        let length = usize::try_from((written - start).max(stretch)).map_err(io::Error::other)?;
        let protection = ProtFlags::READ | ProtFlags::WRITE;
        let flags = MapFlags::SHARED;
        // SAFETY: the system selects an unused address.
        let at = unsafe { mmap(ptr::null_mut(), length, protection, flags, file, start) }?;
        let at = NonNull::new(at).ok_or(io::ErrorKind::OutOfMemory)?;
        Ok(Self {
            at,
            length,
            start,
            written,
        })
    }

    /// Sets the end of the written part of the file; returns whether the range extends that far.
    pub(super) fn extend(&mut self, written: u64) -> bool {
        let is_in = written.saturating_sub(self.start) <= self.length as u64;
        if is_in {
            self.written = self.written.max(written);
        }
        is_in
    }

    /// Whether the range contains the bytes from `position` to `end`, and they have been written.
    #[inline]
    pub(super) fn has(&self, position: u64, end: u64) -> bool {
        self.start <= position && position <= end && end <= self.written
    }

    /// End of the usable part, as a position in the file.
    #[inline]
    pub(super) fn end(&self) -> u64 {
        self.written
    }

    /// Copies bytes to that position of the file.
    #[inline]
    pub(super) fn put(&mut self, position: u64, bytes: &[u8]) {
        let end = position + bytes.len() as u64;
        assert!(self.has(position, end), "outside the mapped range");
        let from = usize::try_from(position - self.start)
            .expect("a position in the range is less than its length");
        // SAFETY: `from + bytes.len() <= self.written - self.start <= self.length`, so this stays inside the
        // mapping; `bytes` do not overlap with it, because no reference to it can exist.
        unsafe {
            let to = self.at.as_ptr().cast::<u8>().add(from);
            ptr::copy_nonoverlapping(bytes.as_ptr(), to, bytes.len());
        }
    }
}

impl Drop for Map {
    fn drop(&mut self) {
        // SAFETY: this is the range that was mapped, and its address is not used after this.
        let unmapped = unsafe { munmap(self.at.as_ptr(), self.length) };
        debug_assert!(unmapped.is_ok(), "the range was mapped by this process");
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::FileExt;

    use super::*;

    #[test]
    fn mapped_writes_are_read_from_the_file_and_other_bytes_kept() {
        let file = tempfile::tempfile().unwrap();
        file.write_all_at(&[1; 300_000], 0).unwrap();
        let mut map = Map::of(&file, 200_000, 250_001, 1 << 20).unwrap();
        assert!(map.has(200_000, 250_001) && !map.has(250_000, 250_002));
        assert!(map.extend(300_000) && !map.extend(3 << 20));
        assert!(map.has(200_000, 300_000) && map.has(250_000, 250_000));
        assert!(!map.has(100_000, 200_001) && !map.has(299_999, 300_001));
        assert_eq!(map.end(), 300_000);
        map.put(200_000, b"first");
        map.put(299_996, b"last");
        let mut read = [0; 300_000];
        file.read_exact_at(&mut read, 0).unwrap();
        let mut want = [1; 300_000];
        want[200_000..200_005].copy_from_slice(b"first");
        want[299_996..].copy_from_slice(b"last");
        assert!(read == want);
        drop(map);
        file.read_exact_at(&mut read, 0).unwrap();
        assert!(read == want);
    }

    #[test]
    #[should_panic(expected = "outside the mapped range")]
    fn nothing_is_put_outside() {
        let file = tempfile::tempfile().unwrap();
        file.write_all_at(&[1; 100], 0).unwrap();
        Map::of(&file, 0, 100, 4096).unwrap().put(98, b"abc");
    }
}
