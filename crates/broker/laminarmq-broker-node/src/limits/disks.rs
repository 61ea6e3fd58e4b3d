//! Limits of the handling of disks that hang or corrupt data.

use super::TICK;
use std::time::Duration;

/// Interval at which a node with a slow disk reports this to the other nodes.
pub(crate) const SLOW_DISK_REPORT_INTERVAL: Duration = Duration::from_secs(2);

/// Number of ticks without such a report after which the disk no longer counts as slow.
pub(crate) const SLOW_DISK_REPORT_TICKS: u64 = 60;
const _: () = assert!(
    SLOW_DISK_REPORT_INTERVAL.as_millis() * 2 < TICK.as_millis() * SLOW_DISK_REPORT_TICKS as u128,
    "one report may be lost"
);

/// Number of ticks between two warnings about an operation that still hangs: one minute.
pub const HUNG_DISK_WARNING_TICKS: u32 = 600;

/// Maximum time that a node with a hung disk waits for the response to a request that it has forwarded.
pub(crate) const FORWARD_WAIT_MAX: Duration = Duration::from_secs(30);

/// Maximum time that a request about the disk waits for all shards together.
pub const DISK_REPORT_WAIT_MAX: Duration = Duration::from_secs(1);
