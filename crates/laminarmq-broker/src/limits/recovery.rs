//! Margins of the recovery of a cluster: the lost nodes may have continued after the last entry that is left.

use std::time::Duration;

/// Maximum time that a broker waits, after a failed sync, until it has recorded that for the next start.
pub(crate) const FAILED_SYNC_MARK_WAIT_MAX: Duration = Duration::from_secs(5);

/// Maximum time that a restored node of a cluster waits for the coordinators before it admits clients.
pub(crate) const RECONCILE_WAIT_MAX: Duration = Duration::from_secs(120);
