//! Configures how much freed memory the allocator of glibc keeps.
//!
//! By default glibc has up to eight arenas per core, and serves large requests from them once a large block was freed.
//! Memory that clients used at different times then stays resident, up to several times the limit of the buffers. On a
//! broker with little memory, large buffers are returned to the system as soon as they are freed, which costs some
//! speed.
//!
//! By default it also returns the end of an arena as soon as two batches there are free, and the next requests fault these pages in
//! again. A broker with enough memory keeps them, which saves a tenth of its processor time for large batches.

use std::ffi::c_int;

/// Below this limit, memory use is more important than speed.
const LITTLE: u64 = 2 << 30;

/// The free ends of all arenas together keep at most this fraction (1/n) of the memory.
const KEPT_PART: u64 = 16;
const ARENAS_PER_CORE: u64 = 8;
/// Maximum size of the free end of one arena, in bytes. Also the highest threshold for `mmap` that glibc would choose itself.
const KEPT_BYTES_MAX: c_int = 32 << 20;

// Constants from glibc's malloc.h, where they are part of its ABI.
const M_TRIM_THRESHOLD: c_int = -1;
const M_MMAP_THRESHOLD: c_int = -3;
const M_ARENA_MAX: c_int = -8;

/// Configures the allocator for a broker with this much memory. Must be called before other threads are started.
pub(super) fn tune(memory: u64) {
    if memory < LITTLE {
        set(M_ARENA_MAX, 2);
        set(M_MMAP_THRESHOLD, 128 << 10);
        set(M_TRIM_THRESHOLD, 1 << 20);
        return;
    }
    let cores = std::thread::available_parallelism().map_or(1, usize::from) as u64;
    let kept = c_int::try_from(memory / KEPT_PART / (ARENAS_PER_CORE * cores));
    set(
        M_TRIM_THRESHOLD,
        kept.unwrap_or(c_int::MAX).min(KEPT_BYTES_MAX),
    );
    // Once any threshold is set, glibc does not raise this one any more.
    set(M_MMAP_THRESHOLD, KEPT_BYTES_MAX);
}

#[cfg(all(target_os = "linux", target_env = "gnu"))]
#[expect(unsafe_code, reason = "glibc has no other way to set this")]
fn set(parameter: c_int, value: c_int) {
    unsafe extern "C" {
        safe fn mallopt(parameter: c_int, value: c_int) -> c_int;
    }
    // A failure affects only speed and the amount of memory that is kept.
    let _ = mallopt(parameter, value);
}

#[cfg(not(all(target_os = "linux", target_env = "gnu")))]
fn set(_parameter: c_int, _value: c_int) {}
