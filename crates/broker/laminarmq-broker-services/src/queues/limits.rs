//! Limits of the requests about queues that the HTTP API and the command line make, and of the background work.

use laminarmq_broker_node::limits::api::{LEADER_WAIT_MAX, REMOTE_WAITS_MAX};
use laminarmq_broker_node::limits::{
    CONTROL_REQUEST_BYTES_MAX, PEER_CALL_BYTES_MAX, PEER_FORWARDS_MAX, TOPIC_PARTITIONS_MAX,
};
use laminarmq_control::limits::CONTROL_WAIT_MAX;
pub(crate) use laminarmq_control::limits::{JOB_WAIT_MAX, JOBS_MAX, LEASE_MIN};
use laminarmq_types::queues::dead_letter::HEADER_BYTES_MAX;
use laminarmq_types::queues::detail::DETAIL_BYTES_MAX;
use laminarmq_types::queues::limits::REASON_BYTES_MAX;
use laminarmq_types::queues::schedules::{self, NAME_BYTES_MAX};
use std::time::Duration;

/// Maximum size of the jobs of a response as JSON, in bytes, unless it has only one.
pub const JOBS_BYTES_MAX: usize = 1 << 20;
/// Maximum size of that one, in bytes.
pub(crate) const JOB_BYTES_MAX: usize = PEER_CALL_BYTES_MAX - 1024;
/// Maximum size of a new job as JSON, in bytes. The rest is for the headers of its dead letter, in base64.
pub(crate) const NEW_JOB_BYTES_MAX: usize =
    JOB_BYTES_MAX - 2 * (HEADER_BYTES_MAX as usize + DETAIL_BYTES_MAX);
/// A queue whose `max.message.bytes` is at least this takes larger jobs, up to that size. Only Kafka clients can receive them.
pub(crate) const LARGE_JOB_BYTES_MIN: usize = NEW_JOB_BYTES_MAX / 4 * 3;
/// Memory that a request to the API reserves for each job before it knows their sizes, in bytes.
pub const JOB_BYTES_ESTIMATE: usize = 32 << 10;

/// Maximum number of partitions that one request asks at the same time.
pub(crate) const CONCURRENT_PARTITIONS_MAX: usize = 32;
/// The same if they respond with jobs.
pub(crate) const CONCURRENT_PEEKS_MAX: usize = 4;
/// A page of queues ends once they have this many partitions.
pub(crate) const LISTED_PARTITIONS: usize = 256;
// A request can list all partitions of a topic, with four digits and a comma for each.
const _: () = assert!(5 * TOPIC_PARTITIONS_MAX < CONTROL_REQUEST_BYTES_MAX / 2);

/// Upper bound of the size of an outcome as JSON without its texts, in bytes.
pub(crate) const OUTCOME_BYTES: usize = 160;
/// Maximum size of the outcomes with texts in one request to a leader, in bytes. JSON needs up to six bytes for a byte of text.
pub(crate) const OUTCOMES_BYTES_MAX: usize = CONTROL_REQUEST_BYTES_MAX as usize - 1024;
const _: () =
    assert!(6 * (REASON_BYTES_MAX + DETAIL_BYTES_MAX) + OUTCOME_BYTES < OUTCOMES_BYTES_MAX);

/// Maximum number of schedules in one request to a leader, and in one of its rounds.
pub(crate) const SCHEDULES_PER_REQUEST: usize = 256;
const _: () = assert!(SCHEDULES_PER_REQUEST * (NAME_BYTES_MAX + 3) < OUTCOMES_BYTES_MAX);
const _: () = assert!(7 * schedules::JOB_BYTES_MAX < OUTCOMES_BYTES_MAX);

/// How long a leader waits for a job on behalf of a watcher. New leaders and partitions are noticed after this time.
pub(crate) const WATCH_WAIT: Duration = Duration::from_secs(1);
/// Maximum number of such waits on other nodes. Further watchers poll.
pub(crate) const REMOTE_WATCHES_MAX: usize = PEER_FORWARDS_MAX / 4;
const _: () = assert!(REMOTE_WATCHES_MAX + REMOTE_WAITS_MAX < PEER_FORWARDS_MAX);
/// A long poll that was woken so often without getting a job pauses before each further wait.
pub const MISSES_WITHOUT_PAUSE: u32 = 8;

/// A longer lease starts with this duration and is then extended, so that a response that is lost between nodes does not hold
/// its jobs for hours.
pub(crate) const FIRST_LEASE_MAX: Duration = Duration::from_secs(60);
/// A leader that has some jobs for a request asks further partitions for at most this long, while the first leases run.
pub(crate) const LEASE_FILL_MAX: Duration = Duration::from_millis(100);

/// A step of a redrive takes no further letters after this time.
pub(crate) const REDRIVE_STEP: Duration = Duration::from_secs(2);

/// Maximum number of times that a replacement is prepared and sent.
pub(crate) const REPLACEMENT_ATTEMPTS_MAX: usize = 3;

/// A leader searches for an id for this long, and is then asked to continue.
pub(crate) const SEARCH_STEP: Duration = Duration::from_secs(1);
/// No further step of a search begins after this time, so that the command still gets its response.
pub(crate) const SEARCH_TIME_MAX: Duration = Duration::from_secs(15);
/// No further job with the id is cancelled after this time. The rest is for those that the search has found last.
pub(crate) const CANCEL_TIME_MAX: Duration = Duration::from_secs(18);
const _: () =
    assert!(SEARCH_TIME_MAX.as_secs() + SEARCH_STEP.as_secs() < CANCEL_TIME_MAX.as_secs());
const _: () =
    assert!(CANCEL_TIME_MAX.as_secs() + LEADER_WAIT_MAX.as_secs() < CONTROL_WAIT_MAX.as_secs());

/// The description of a queue names a transaction that has been open for so many milliseconds.
pub(crate) const SLOW_TRANSACTION_MS: i64 = 5000;

/// Time between two checks of all share groups. A check also applies the retention of declared queues.
pub(crate) const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Maximum number of partitions that are checked at once.
pub(crate) const CHECKS_AT_ONCE: usize = 64;

/// Maximum wait for a partition during a check.
pub(crate) const CHECK_WAIT_MAX: Duration = Duration::from_secs(5);

/// Maximum time for which a trim waits until queues have purged its jobs.
pub(crate) const TRIM_PREPARATION_MAX: Duration = Duration::from_secs(5);

/// Maximum number of partitions whose dead letters are moved at once.
pub(crate) const DEAD_LETTER_MOVES_MAX: usize = 4;

/// Maximum wait for the commit of dead letters.
pub(crate) const DEAD_LETTER_WAIT_MAX: Duration = Duration::from_secs(5);

/// Maximum number of reads of share groups that wait for the tier at the same time.
pub(crate) const TIER_READS_MAX: usize = 16;
