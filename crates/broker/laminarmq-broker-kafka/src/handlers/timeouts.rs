//! Limits the timeouts that clients request.

use laminarmq_broker_node::limits::CHANGE_WAIT_MIN;
use std::time::Duration;

/// The client's timeout, limited to `max`.
pub(super) fn wait_of(timeout_ms: i32, max: Duration) -> Duration {
    Duration::from_millis(u64::try_from(timeout_ms).unwrap_or(0)).min(max)
}

/// The same for operations that sync to disk, with a minimum: some clients send a timeout of zero, and
/// would never learn that their request succeeded.
pub(super) fn change_wait_of(timeout_ms: i32, max: Duration) -> Duration {
    wait_of(timeout_ms, max).max(CHANGE_WAIT_MIN)
}
