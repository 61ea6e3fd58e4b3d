//! Margins of the recovery of a cluster: the lost nodes may have continued after the last entry that is left.

/// Distance between the highest known term and the first one of the recovered cluster.
pub const RECOVERED_TERMS: u32 = 1 << 20;

/// Maximum time that a broker waits, after a failed sync, until it has recorded that for the next start.
pub(crate) const FAILED_SYNC_MARK_WAIT_MAX: std::time::Duration = std::time::Duration::from_secs(5);
