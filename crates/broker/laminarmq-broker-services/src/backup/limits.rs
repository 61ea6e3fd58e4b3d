//! Limits of the work of the backup. Those that the settings and the disk need are in [`laminarmq_broker_node::limits::backup`].

use laminarmq_broker_node::limits::api::RESPONSE_WAIT_MAX;
use std::time::Duration;

/// Minimum size in bytes of a full object, whatever the memory is.
pub(crate) const BLOCK_BYTES_MIN: usize = 512 << 10;

/// Maximum number of objects that a node writes at the same time.
pub(crate) const WRITES_MAX: usize = 4;

/// Minimum number of object buffers: two that are written, two that are filled, and the rest for reads and the catalog.
pub(crate) const BUFFERS_MIN: usize = 6;

pub(crate) const TAIL_AGE: Duration = Duration::from_hours(24);
pub(crate) const TAIL_AGE_MIN: Duration = Duration::from_secs(2);
pub(crate) const UPLOAD_TIME: Duration = Duration::from_secs(600);

/// The shutdown of a single node waits at most this long for a point. So does a deletion, unless the store responds to a probe.
pub(crate) const POINT_WAIT_MAX: Duration = Duration::from_secs(3);

/// Maximum time of that probe, which ends with the wait. Most points are written before it would begin.
pub(crate) const POINT_PROBE_WAIT_MAX: Duration = Duration::from_secs(2);

/// Maximum time of the probe that comes first if the last wait was in vain.
pub(crate) const STALLED_PROBE_WAIT_MAX: Duration = Duration::from_secs(1);

/// A deletion waits at most this long for a store that responds.
pub(crate) const SLOW_POINT_WAIT_MAX: Duration = Duration::from_secs(10);
// The HTTP API must still be waiting for the deletion itself.
const _: () = assert!(
    STALLED_PROBE_WAIT_MAX.as_secs() + SLOW_POINT_WAIT_MAX.as_secs() < RESPONSE_WAIT_MAX.as_secs()
);

/// Number of deletions without such a point that a node remembers for the commands.
pub(crate) const MISSED_POINTS_MAX: usize = 1000;

/// Maximum number of points in one page of their list.
pub(crate) const LISTED_POINTS_MAX: usize = 100;

/// Maximum time for such a page, with the wait for earlier requests.
pub(crate) const LIST_WAIT_MAX: Duration = Duration::from_secs(10);

/// Retention and compaction do not wait for the backup while free space is below both this fraction of the disk and the next limit.
pub(crate) const HOLD_FREE_PART_MIN: u64 = 4;
pub(crate) const HOLD_FREE_BYTES_MIN: u64 = 32 << 30;

/// Interval at which the delay of the last point is checked.
pub(crate) const DELAY_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Interval at which the starts of the partitions are compared with the last point.
pub(crate) const DELETION_CHECK_INTERVAL: Duration = Duration::from_secs(10);

/// The time between two demands for a last point.
pub(crate) const LAST_POINT_DELAY: Duration = Duration::from_millis(300);

/// The interval at which a stopping node looks for heartbeats, and for a point that another node has asked for.
pub(crate) const LAST_POINT_POLL: Duration = Duration::from_millis(20);

/// How long a stopping node waits for the heartbeats of the others. With one interval of its own, that is less than the time after
/// which they call it unreachable.
pub(crate) const HEARTBEAT_WAIT_MAX: Duration = Duration::from_millis(350);
