//! Limits of the HTTP API. `docs/reference/limits.md` states those that clients notice.

use super::{PEER_CALL_BYTES_MAX, PEER_FORWARDS_MAX};
use std::time::Duration;

/// Maximum size of the body of an append, in bytes. Its batches fit into a call between nodes.
pub const APPEND_BYTES_MAX: usize = 3 << 20;
pub const APPEND_RECORDS_MAX: usize = 10_000;
const _: () = assert!(APPEND_BYTES_MAX + 100 * APPEND_RECORDS_MAX < PEER_CALL_BYTES_MAX);
/// Maximum size of any other body, in bytes.
pub const JSON_BYTES_MAX: usize = 256 << 10;
/// Maximum time for a whole body, and between two of its parts.
pub const BODY_WAIT_MAX: Duration = Duration::from_secs(30);
pub const BODY_PAUSE_MAX: Duration = Duration::from_secs(5);
/// A connection is closed if its client accepts no byte for this long.
pub const SEND_STALL_MAX: Duration = Duration::from_secs(30);

/// Maximum time that a request waits for a leader or a coordinator, and for one of their responses.
pub const LEADER_WAIT_MAX: Duration = Duration::from_secs(10);
pub const RESPONSE_WAIT_MAX: Duration = Duration::from_secs(15);
/// Maximum time between two attempts of a request to a leader.
pub const RETRY_PAUSE: Duration = Duration::from_millis(50);
/// Maximum time for the part of a node in an overview.
pub const NODE_WAIT_MAX: Duration = Duration::from_secs(3);
/// Maximum time that a request waits for a place among the connections.
pub const PLACE_WAIT_MAX: Duration = Duration::from_secs(5);
/// Maximum time that a request waits for memory. Health fails before that.
pub const MEMORY_WAIT_MAX: Duration = Duration::from_secs(35);
/// Maximum number of concurrent requests that are not about records.
pub const ADMINISTRATION_MAX: usize = 16;
/// Maximum number of concurrent checks of health, which wait only for each other.
pub const HEALTH_CHECKS_MAX: usize = 8;

/// A page of records ends once it has this many bytes, or has looked at this many.
pub const PAGE_BYTES: usize = 1 << 20;
pub const SCAN_BYTES: usize = 32 << 20;
pub const PAGE_RECORDS_MAX: usize = 10_000;
/// The records that one fetch asks for, in bytes.
pub const FETCH_BYTES: usize = 512 << 10;
/// The most memory that a read reserves before it fetches: for the batches, their records and the page.
pub const READ_MEMORY_BYTES: usize = 3 * PAGE_BYTES;
/// Maximum number of partitions of one read. Its cursor must fit into the head of a request.
pub const READ_PARTITIONS_MAX: usize = 512;
pub const POLL_WAIT_MAX: Duration = Duration::from_secs(60);
/// Interval at which an idle stream is written to, and its login is verified again.
pub const STREAM_HEARTBEAT: Duration = Duration::from_secs(15);

/// Maximum number of partitions with live readers on one node.
pub const TAILS_MAX: usize = 4096;
/// A tail keeps its newest records up to this size, in bytes, and at most as long as one of its fetches waits.
pub const TAIL_BYTES: usize = 64 << 10;
pub const TAIL_WAIT: Duration = Duration::from_secs(2);
/// Maximum number of fetches that wait on other nodes, so that calls are left for appends and transactions. Further tails poll.
pub const REMOTE_WAITS_MAX: usize = PEER_FORWARDS_MAX / 2;
pub const TAIL_POLL_INTERVAL: Duration = Duration::from_millis(250);

/// The number of samples of a subject at each resolution.
pub const HISTORY_SAMPLES: usize = 360;
/// The history grows with the memory of the node up to this many MiB. The tenth that no share has covers it.
pub const HISTORY_MEBIBYTES_MAX: u64 = 4096;
/// For each MiB, a node records one topic (12 KiB) and one group (3 KiB), and for this number of MiB one queue (15 KiB).
pub const HISTORY_MEBIBYTES_PER_QUEUE: usize = 4;
/// For each MiB, a node watches this number of partitions in which a group has unread records.
pub const HISTORY_STALLS_PER_MEBIBYTE: usize = 64;
/// The history outlives a group, so the limits of the coordinator do not cover its name.
pub const HISTORY_NAME_BYTES_MAX: usize = 1000;
/// The time that all nodes get to take a sample before it is shown.
pub const HISTORY_DELAY: Duration = Duration::from_millis(2500);
/// By default, a group is stuck after this time without a commit. It is the default of `max.poll.interval.ms`.
pub const STUCK_AFTER: Duration = Duration::from_secs(300);
/// The number of groups whose lag a node records however little memory it has.
pub const HISTORY_GROUPS_MIN: usize = 500;

/// Maximum size of the body of a request to the schema registry, in bytes. Quoting makes a schema larger.
pub const REGISTRY_BODY_BYTES_MAX: usize = 2 << 20;
/// Maximum time that a read waits for records from a tier. The download goes on, so a later request finds them.
pub const DOWNLOAD_WAIT_MAX: Duration = Duration::from_secs(10);
/// Maximum time that a read of records waits for the schemas that this node does not know.
pub const DECODE_WAIT_MAX: Duration = Duration::from_secs(2);

/// Maximum number of topics or groups on a page.
pub const LISTED_MAX: usize = 1000;
/// Maximum size of a key or a value that is encoded with a schema, in bytes. Parsed JSON can take
/// 80 times as much memory.
pub const ENCODED_JSON_BYTES_MAX: usize = 256 << 10;
/// Maximum time for encoding the records of an append.
pub const ENCODING_WAIT_MAX: Duration = Duration::from_secs(10);
