//! Limits that a broker and the command line must agree on.

use std::time::Duration;

/// Maximum size of a control request, in bytes.
pub const CONTROL_REQUEST_BYTES_MAX: u32 = 64 << 10;

/// Timeout of a control request.
pub const CONTROL_WAIT_MAX: Duration = Duration::from_secs(30);

/// Minimum of the setting `memory`, in bytes.
pub const MEMORY_MIN: u64 = 128 << 20;

/// Maximum of the setting `memory`, in bytes.
pub const MEMORY_MAX: u64 = 16 << 40;

/// Maximum number of jobs that one request receives, shows or acknowledges.
pub const JOBS_MAX: usize = 500;
/// An acknowledgement has fewer bytes as JSON.
const ACKNOWLEDGEMENT_BYTES_MAX: usize = 120;
const _: () =
    assert!(JOBS_MAX * ACKNOWLEDGEMENT_BYTES_MAX + 4096 <= CONTROL_REQUEST_BYTES_MAX as usize);

/// Maximum time that a control request waits for a job.
pub const JOB_WAIT_MAX: Duration = Duration::from_secs(20);
const _: () = assert!(JOB_WAIT_MAX.as_secs() < CONTROL_WAIT_MAX.as_secs());

/// Minimum duration of a lease.
pub const LEASE_MIN: Duration = Duration::from_secs(1);

/// Maximum number of names in a [`TopicSample`](crate::backup::TopicSample).
pub const SAMPLED_TOPICS_MAX: usize = 5;

/// Maximum number of topics in a command that a reminder suggests. The next check names the following ones.
pub const REMINDED_TOPICS_MAX: usize = 200;

/// The last complete restore point is too old after so many intervals.
pub(crate) const BACKUP_INTERVALS_MAX: u32 = 5;
/// Bounds of the time by which its age may exceed one interval.
pub(crate) const BACKUP_DELAY_MIN: Duration = Duration::from_secs(10);
pub(crate) const BACKUP_DELAY_MAX: Duration = Duration::from_hours(1);

/// Health waits for one interval of the backup after a start or a first error, within these bounds.
pub(crate) const BACKUP_GRACE_MIN: Duration = Duration::from_secs(1);
pub(crate) const BACKUP_GRACE_MAX: Duration = Duration::from_secs(30);

/// Timeout of the request that starts the restore of a topic, and reads the metadata in the backup for that.
pub const RESTORE_START_WAIT_MAX: Duration = Duration::from_mins(10);
