//! File operations through an io_uring of the calling thread.
//!
//! The two `unsafe` places are sound because of these invariants:
//!
//! ```text
//! a ring belongs to one thread, and has at most one entry in flight
//! the memory and the file that an entry refers to are borrowed until its completion has been received
//! ```
//!
//! So nothing here is asynchronous: this is only another interface to the kernel, which a system may prefer or
//! forbid. If it is forbidden, opening a log returns an error that says so.

#![expect(
    unsafe_code,
    reason = "the kernel is given addresses; the module's invariants say why they stay valid"
)]

use std::cell::RefCell;
use std::fs::File;
use std::io::{self, IoSlice};
use std::os::fd::AsRawFd;

use io_uring::squeue::Entry;
use io_uring::{IoUring, opcode, types};

use super::calls::Calls;

/// Number of entries of a ring; there is only one call at a time.
const ENTRIES: u32 = 2;

thread_local! {
    static RING: RefCell<Option<IoUring>> = const { RefCell::new(None) };
}

/// Calls through an io_uring.
#[derive(Debug, Clone, Copy, Default)]
pub struct Uring;

impl Uring {
    /// Checks that the system permits this thread to create a ring.
    pub(super) fn check() -> io::Result<()> {
        with_ring(|_| Ok(()))
    }
}

fn refused(error: &io::Error) -> io::Error {
    let what = format!(
        "io_uring is not permitted ({error}); it may be disabled (sysctl kernel.io_uring_disabled), forbidden \
         to containers, or unknown to this kernel; open the log on plain files instead"
    );
    io::Error::new(error.kind(), what)
}

/// Calls `work` with this thread's ring, which is created on first use.
fn with_ring<T>(work: impl FnOnce(&mut IoUring) -> io::Result<T>) -> io::Result<T> {
    RING.with_borrow_mut(|slot| {
        let ring = match slot {
            Some(ring) => ring,
            None => slot.insert(IoUring::new(ENTRIES).map_err(|error| refused(&error))?),
        };
        work(ring)
    })
}

/// Submits one entry and waits for its completion.
///
/// # Safety
///
/// The file and the memory that the entry refers to must be valid until this returns, and no other code may use the
/// memory in a way that conflicts with the operation.
unsafe fn call(entry: &Entry) -> io::Result<usize> {
    with_ring(|ring| {
        // SAFETY: the caller guarantees that the entry is valid until this function returns. It returns only after
        // it has received the entry's completion, or the process ends.
        unsafe { ring.submission().push(entry) }.expect("no other entry is in flight");
        loop {
            match ring.submit_and_wait(1) {
                Ok(_) => {}
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                // The entry may be in flight, so its memory must not be freed.
                Err(error) => unreachable_ring(&error),
            }
            if let Some(done) = ring.completion().next() {
                let result = done.result();
                return usize::try_from(result)
                    .map_err(|_| io::Error::from_raw_os_error(result.wrapping_neg()));
            }
        }
    })
}

/// Handles a ring that no longer responds. Its entry may still write to memory, so the process must end.
fn unreachable_ring(error: &io::Error) -> ! {
    tracing::error!(%error, "io_uring failed with an operation in flight, aborting the process");
    std::process::abort()
}

/// Length for an entry; the caller splits longer operations.
fn length(bytes: usize) -> u32 {
    u32::try_from(bytes).unwrap_or(1 << 30)
}

impl Calls for Uring {
    fn write(file: &File, bytes: &[u8], position: u64) -> io::Result<usize> {
        let fd = types::Fd(file.as_raw_fd());
        let entry = opcode::Write::new(fd, bytes.as_ptr(), length(bytes.len()));
        let entry = entry.offset(position).build();
        // SAFETY: `file` and `bytes` are borrowed until the call returns, and the kernel only reads them.
        unsafe { call(&entry) }
    }

    fn write_pieces(file: &File, pieces: &[IoSlice<'_>], position: u64) -> io::Result<usize> {
        let fd = types::Fd(file.as_raw_fd());
        // The standard library guarantees that an `IoSlice` has the layout of an `iovec`.
        let entry = opcode::Writev::new(fd, pieces.as_ptr().cast(), length(pieces.len()));
        let entry = entry.offset(position).build();
        // SAFETY: `file`, `pieces` and what they point to are borrowed until the call returns, and the kernel
        // only reads them.
        unsafe { call(&entry) }
    }

    fn read(file: &File, buffer: &mut Vec<u8>, position: u64) -> io::Result<usize> {
        let fd = types::Fd(file.as_raw_fd());
        let filled = buffer.len();
        let room = buffer.spare_capacity_mut();
        let room_length = length(room.len());
        let entry = opcode::Read::new(fd, room.as_mut_ptr().cast(), room_length);
        let entry = entry.offset(position).build();
        // SAFETY: `file` is borrowed and `buffer` exclusively borrowed until the call returns; the kernel writes
        // only to its spare capacity.
        let read = unsafe { call(&entry) }?;
        assert!(
            read <= room_length as usize,
            "a read does not exceed its buffer"
        );
        // SAFETY: the kernel wrote this number of bytes after the initialised part, within the buffer's capacity.
        unsafe { buffer.set_len(filled + read) };
        Ok(read)
    }

    fn sync_data(file: &File) -> io::Result<()> {
        let fd = types::Fd(file.as_raw_fd());
        let entry = opcode::Fsync::new(fd).flags(types::FsyncFlags::DATASYNC);
        let entry = entry.build();
        // SAFETY: `file` is borrowed until the call returns, and the entry refers to no memory.
        unsafe { call(&entry) }.map(drop)
    }
}
