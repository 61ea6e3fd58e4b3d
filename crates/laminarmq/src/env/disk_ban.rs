//! Asserts in development builds that work which must not wait for the disk uses no file.

use std::cell::Cell;

thread_local! {
    static IS_BANNED: Cell<bool> = const { Cell::new(false) };
}

/// While it exists, this thread must not open, read or change a file of a log.
#[derive(Debug)]
#[must_use]
pub struct DiskBan(());

impl DiskBan {
    /// Bans do not nest.
    pub fn begin() -> Self {
        if cfg!(debug_assertions) {
            IS_BANNED.set(true);
        }
        Self(())
    }
}

impl Drop for DiskBan {
    fn drop(&mut self) {
        lift();
    }
}

/// Ends the ban of this thread, if it has one.
pub(super) fn lift() {
    if cfg!(debug_assertions) {
        IS_BANNED.set(false);
    }
}

#[inline(always)]
#[track_caller]
pub(super) fn assert_none() {
    debug_assert!(
        !IS_BANNED.get(),
        "a thread that must not wait for the disk uses a file"
    );
}
