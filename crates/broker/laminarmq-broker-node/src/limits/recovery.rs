//! Margins of the recovery of a cluster: the lost nodes may have continued after the last entry that is left.

use std::time::Duration;

/// Maximum time that a broker waits, after a failed sync, until it has recorded that for the next start.
pub const FAILED_SYNC_MARK_WAIT_MAX: Duration = Duration::from_secs(5);

/// Maximum time that a restored node of a cluster waits for the coordinators before it admits clients.
pub const RECONCILE_WAIT_MAX: Duration = Duration::from_secs(120);

/// Memory in bytes for the objects that the restore of a cluster downloads.
pub const RECOVERY_DOWNLOAD_BYTES: usize = 64 << 20;

/// Maximum number of downloaded entries in one write.
pub const RECOVERY_APPENDS_MAX: usize = 4096;

/// So many entries at the end of a restored log are searched for its last record.
pub const RECOVERY_END_SEARCH_MAX: usize = 1024;
