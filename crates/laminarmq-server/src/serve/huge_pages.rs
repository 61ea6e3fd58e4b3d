//! Lets the memory for direct writes have huge pages, which saves about a fifth of the processor time for large batches.
//!
//! mimalloc turns them off for the whole process, because a heap with huge pages exceeds small limits of memory.

use std::ffi::{c_int, c_ulong};

// Constants from linux/prctl.h, where they are part of the kernel's ABI.
const PR_SET_THP_DISABLE: c_int = 41;
const PR_THP_DISABLE_EXCEPT_ADVISED: c_ulong = 2;

const SYSTEM_MODE: &str = "/sys/kernel/mm/transparent_hugepage/enabled";

/// Allows huge pages only where they are asked for. A failure affects only speed.
pub(super) fn allow_if_advised() {
    // Linux before 6.18 lacks the exception, but the whole system may have the same rule.
    let system_needs_advice =
        || std::fs::read_to_string(SYSTEM_MODE).is_ok_and(|mode| mode.contains("[madvise]"));
    if !set_disabled(true, PR_THP_DISABLE_EXCEPT_ADVISED) && system_needs_advice() {
        set_disabled(false, 0);
    }
}

/// Returns whether the kernel has accepted it.
#[expect(unsafe_code, reason = "rustix cannot pass the flags")]
fn set_disabled(is_disabled: bool, flags: c_ulong) -> bool {
    const UNUSED: c_ulong = 0;
    unsafe extern "C" {
        fn prctl(option: c_int, ...) -> c_int;
    }
    let is_disabled = c_ulong::from(is_disabled);
    // SAFETY: this option takes only numbers, and changes no memory.
    unsafe { prctl(PR_SET_THP_DISABLE, is_disabled, flags, UNUSED, UNUSED) == 0 }
}
