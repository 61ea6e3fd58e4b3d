//! Limits of the commands of queues.

use std::time::Duration;

use laminarmq_control::limits::{CONTROL_REQUEST_BYTES_MAX, JOB_WAIT_MAX, JOBS_MAX};
use laminarmq_control::queues::DETAIL_BYTES_MAX;

/// Each running command needs up to three file descriptors of the worker, which usually may have 1024.
pub(super) const CONCURRENCY_MAX: u16 = 256;

/// For how long a request is repeated: longer than an election, or the restart of a node.
pub(super) const RETRY_TIME: Duration = Duration::from_secs(30);

/// The pause after a failed request doubles from the first to the second.
pub(super) const RETRY_PAUSE_MIN: Duration = Duration::from_millis(20);
pub(super) const RETRY_PAUSE_MAX: Duration = Duration::from_secs(1);

/// A worker takes a node for lost after this time without a response. The node itself may wait some seconds for a leader.
pub(super) const RESPONSE_WAIT_MAX: Duration = Duration::from_secs(15);

/// With a short lease it waits less, but at least this time.
pub(super) const RESPONSE_WAIT_MIN: Duration = Duration::from_secs(2);

/// The duration of a long poll.
pub(super) const JOB_WAIT: Duration = Duration::from_secs(5);

/// The time for the suggestion of another name, which must not delay its error much.
pub(super) const SUGGESTION_WAIT_MAX: Duration = Duration::from_secs(5);

const _: () = assert!(CONCURRENCY_MAX as usize <= JOBS_MAX);
// A control character takes six bytes in JSON, and the rest of an outcome less than 4 KiB.
const _: () = assert!(6 * DETAIL_BYTES_MAX + 4096 <= CONTROL_REQUEST_BYTES_MAX as usize);
const _: () = assert!(JOB_WAIT.as_millis() <= JOB_WAIT_MAX.as_millis());
const _: () = assert!(JOB_WAIT.as_millis() < RESPONSE_WAIT_MAX.as_millis());
