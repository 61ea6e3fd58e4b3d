//! Reads that never wait for the disk, for threads that serve connections.

use std::fs::File;

/// Returns exactly `length` bytes from `position`, or `None` if not all of them are in the page cache.
#[cfg(target_os = "linux")]
#[expect(unsafe_code, reason = "rustix needs a zeroed buffer for this call")]
pub(super) fn read_cached(file: &File, position: u64, length: usize) -> Option<Vec<u8>> {
    use libc::c_ulong;
    use std::os::fd::AsRawFd;

    const BUFFER_COUNT: c_ulong = 1;
    let mut bytes = Vec::<u8>::with_capacity(length);
    let buffer = libc::iovec {
        iov_base: bytes.as_mut_ptr().cast(),
        iov_len: length,
    };
    // Older versions of musl have no function for this call. A 64-bit kernel ignores the upper half of the position.
    // SAFETY: the kernel writes at most `length` bytes, for which `bytes` has capacity. The descriptor is open while the file is
    // borrowed.
    let read = unsafe {
        libc::syscall(
            libc::SYS_preadv2,
            libc::c_long::from(file.as_raw_fd()),
            &raw const buffer,
            BUFFER_COUNT,
            position as c_ulong,
            (position >> 32) as c_ulong,
            c_ulong::from(rustix::io::ReadWriteFlags::NOWAIT.bits()),
        )
    };
    if usize::try_from(read) != Ok(length) {
        return None;
    }
    // SAFETY: the kernel has initialized `length` bytes.
    unsafe { bytes.set_len(length) };
    Some(bytes)
}

/// This system does not tell whether a read would wait for the disk.
#[cfg(not(target_os = "linux"))]
pub(super) fn read_cached(_file: &File, _position: u64, _length: usize) -> Option<Vec<u8>> {
    None
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use std::io::{IoSliceMut, Write};

    use rustix::io::{ReadWriteFlags, preadv2};

    use super::*;

    #[test]
    fn cached_read_returns_the_whole_range_or_nothing() {
        let content: Vec<u8> = (0..=250).cycle().take(200_000).collect();
        let mut file = tempfile::tempfile().unwrap();
        file.write_all(&content).unwrap();
        let mut byte = [0];
        let probe = &mut [IoSliceMut::new(&mut byte)];
        let is_supported = preadv2(&file, probe, 0, ReadWriteFlags::NOWAIT).is_ok();
        let expected = is_supported.then(|| content[100_000..].to_vec());
        assert_eq!(read_cached(&file, 100_000, 100_000), expected);
        assert_eq!(read_cached(&file, 100_000, 100_001), None);
    }
}
