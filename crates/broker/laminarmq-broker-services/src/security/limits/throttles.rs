//! Limits of quotas and of the audit log.

use std::time::Duration;

/// The debt of a bucket up to which the first produce request of a connection is served before its client aborts it. Its retry on
/// another connection would fare no better.
pub(crate) const NEW_CONNECTION_ADVANCE_MAX: Duration = Duration::from_secs(120);

/// How long before its turn a later produce request is served, if its client might abort it otherwise.
pub(crate) const TURN_ADVANCE_MAX: Duration = Duration::from_secs(30);

/// The wait that any producer is assumed to tolerate. The shortest default timeout is that of kafka-go, 10 seconds.
pub(crate) const PRODUCER_PATIENCE_MIN: Duration = Duration::from_secs(7);

/// The longest wait that a producer is assumed to tolerate, whatever timeout its request states.
pub(crate) const PRODUCER_PATIENCE_MAX: Duration = Duration::from_secs(20);

/// Maximum throttle time of a produce response. The Java client stays silent for all of it, even if the quota is removed.
pub(crate) const PRODUCE_THROTTLE_MAX: Duration = Duration::from_secs(60);

/// Maximum time that a produce request waits unread. Common clients have aborted it by then, which their socket may not show.
pub(crate) const UNREAD_WAIT_MAX: Duration = Duration::from_secs(65);

// Connections that wait for their turns must not keep the debt so high that no new one is served.
const _: () = assert!(
    TURN_ADVANCE_MAX.as_secs() + UNREAD_WAIT_MAX.as_secs() < NEW_CONNECTION_ADVANCE_MAX.as_secs()
);

/// Interval at which a request that waits for its turn looks whether the quota was raised or removed.
pub(crate) const QUOTA_RECHECK_INTERVAL: Duration = Duration::from_secs(1);

/// A fetch returns at most the bytes that its quota grants in this time, or one batch.
pub(crate) const FETCH_QUOTA_TIME: Duration = Duration::from_secs(1);

/// A request over HTTP that would wait longer for its quota is rejected.
pub(crate) const QUOTA_WAIT_MAX: Duration = Duration::from_secs(1);

/// Maximum number of entities in an AlterClientQuotas request.
pub const QUOTA_ALTERATIONS_MAX: usize = 5000;

/// How long it waits for a change. The request has no timeout of its own, and clients time out after 30 seconds.
pub const QUOTA_CHANGE_WAIT_MAX: Duration = Duration::from_secs(20);

/// Size of the queued lines of the audit log, beyond which further ones are dropped. Logins and denials get half of it.
pub(crate) const AUDIT_QUEUE_BYTES_MAX: usize = 4 << 20;

/// Longer fields of an audit line are cut.
pub(crate) const AUDIT_FIELD_BYTES_MAX: usize = 512;
pub(crate) const AUDIT_DETAIL_BYTES_MAX: usize = 2048;

/// Repetitions of a login or a denial within this time become one line.
pub(crate) const AUDIT_SUMMARY_EVERY: Duration = Duration::from_secs(300);

/// Size of the distinct logins, failed logins or denials that get a line between two summaries, for each of these classes.
pub(crate) const AUDIT_CLASS_BYTES_MAX: usize = 128 << 10;

/// The part of it that one principal at one address can use.
pub(crate) const AUDIT_SOURCE_BYTES_MAX: usize = AUDIT_CLASS_BYTES_MAX / 4;

/// Size at which the audit log is rotated.
pub(crate) const AUDIT_FILE_BYTES_MAX: u64 = 32 << 20;

/// Number of rotated files that are kept.
pub(crate) const AUDIT_OLD_FILES: u32 = 7;

/// How often the writer of the audit log looks for summaries that are due, and repeats a failed write.
pub(crate) const AUDIT_TICK: Duration = Duration::from_secs(1);

/// How long a start and a shutdown wait for the file of the audit log.
pub(crate) const AUDIT_WAIT_MAX: Duration = Duration::from_secs(10);
