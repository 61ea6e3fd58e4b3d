//! The values of the macOS kernel that Linux has in `/proc`. Each is `None` if it cannot be read, as in a sandbox.

use std::ffi::CStr;
use std::ptr;

/// The longest value is the host name: `MAXHOSTNAMELEN`, which includes the final NUL.
const VALUE_BYTES_MAX: usize = 256;

pub fn memory_bytes() -> Option<u64> {
    Some(u64::from_ne_bytes(read(c"hw.memsize")?.try_into().ok()?))
}

/// The number of files that a process can open, whatever its resource limit says.
pub fn open_files_max() -> Option<u64> {
    let value = read(c"kern.maxfilesperproc")?.try_into().ok()?;
    i32::from_ne_bytes(value).try_into().ok()
}

pub fn boot_id() -> Option<String> {
    text(c"kern.bootsessionuuid")
}

fn text(name: &CStr) -> Option<String> {
    let value = String::from_utf8(read(name)?).ok()?;
    Some(value.trim_end_matches('\0').to_owned())
}

#[expect(unsafe_code, reason = "rustix does not have this call")]
fn read(name: &CStr) -> Option<Vec<u8>> {
    let mut value = vec![0_u8; VALUE_BYTES_MAX];
    let mut length = value.len();
    let buffer = value.as_mut_ptr().cast();
    // SAFETY: the name ends with NUL, the kernel writes at most `length` bytes to the buffer, and no new value is passed.
    let status =
        unsafe { libc::sysctlbyname(name.as_ptr(), buffer, &raw mut length, ptr::null_mut(), 0) };
    value.truncate(length);
    (status == 0).then_some(value)
}
