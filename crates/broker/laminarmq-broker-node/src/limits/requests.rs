//! Limits of client connections and their requests.

use super::{BATCH_BYTES_DEFAULT, DESCRIPTORS_RESERVED};
use std::time::Duration;

/// Maximum size of a request frame in bytes, without its 4-byte length prefix.
pub const FRAME_BYTES_MAX: u32 = 100 << 20;

/// Minimum size of a request frame: API key, API version and correlation id.
pub const FRAME_BYTES_MIN: u32 = 8;

/// Default number of concurrent client connections. Further ones wait in the listen backlog, or replace an
/// idle connection.
pub const CONNECTIONS_DEFAULT: usize = 4096;

/// Interval at which idle connections are detected.
pub const ADMISSION_ROUND: Duration = Duration::from_secs(1);

/// Number of these intervals without a request after which a connection may be closed in favour of a new
/// one.
pub const IDLE_ROUNDS_MIN: u32 = 2;

/// Time for which a connection keeps its seat while it waits at the limit, and others wait for a seat. An idle connection makes room sooner.
pub(crate) const PLACE_GRACE: Duration = Duration::from_secs(4);

/// Maximum number of seats for such connections on a node without logins. A command waits behind those that have none.
pub(crate) const WAITING_SEATS_MAX: usize = 512;

/// Maximum number of connections beyond the limit for commands on the node's own machine.
pub(crate) const COMMAND_PLACES_MAX: usize = 8;

/// Number of intervals after which such a connection makes way for another command.
pub(crate) const COMMAND_PLACE_ROUNDS: u64 = 5;

/// Number of intervals for which health reports that a client has waited.
pub(crate) const WAITING_REPORT_ROUNDS: u64 = 5;

/// Default limit of the request bytes in memory, over all connections.
pub const BYTES_IN_FLIGHT_DEFAULT: u32 = 512 << 20;

/// Default limit of the fetch response bytes in memory, over all connections. Includes responses that are
/// being sent.
pub const FETCH_BYTES_IN_FLIGHT_DEFAULT: u32 = 512 << 20;

/// Maximum size of the records in a fetch response, in bytes. Higher limits in a request are lowered to it.
pub const FETCH_BYTES_MAX: u32 = 55 << 20;

/// Maximum time that a fetch waits for data.
pub const FETCH_WAIT_MAX: Duration = Duration::from_secs(60);

/// Maximum time that a produce request waits for acknowledgement by the replicas.
pub const PRODUCE_WAIT_MAX: Duration = Duration::from_secs(120);

/// A connection has about as many bytes of produce requests in progress as were acknowledged in this time.
pub const PRODUCE_WINDOW_PERIOD: Duration = Duration::from_secs(1);

/// Minimum of those bytes. The request that reaches it may have any size.
pub const PRODUCE_WINDOW_BYTES_MIN: usize = 1 << 20;

/// Maximum time that a request waits for a change of topics.
pub const CHANGE_WAIT_MAX: Duration = Duration::from_secs(300);

/// Minimum timeout for operations that sync to disk, even if the client asks for less.
pub const CHANGE_WAIT_MIN: Duration = Duration::from_secs(1);

/// Default idle timeout: a connection without pending requests is closed after this time without receiving
/// data.
pub const IDLE_DEFAULT: Duration = Duration::from_secs(600);

/// Timeout for reading a request, or each [`FRAME_AT_ONCE_BYTES`] of a larger one, without its waits for memory and for its quota. The
/// connection is closed after it.
pub const FRAME_WAIT_MAX: Duration = Duration::from_secs(60);

/// Write timeout: a connection is closed if the client reads nothing of a response for this time.
pub const WRITE_STALL_MAX: Duration = Duration::from_secs(30);

/// Maximum size of a response that is copied to be written together with others of its connection, in
/// bytes. Larger ones are written without copying.
pub const JOINED_RESPONSE_BYTES_MAX: usize = 4 << 10;

/// Minimum size of a batch that a connection drops and reads again if its client is slow, in bytes.
pub const DROPPED_BUFFER_BYTES_MIN: usize = 64 << 10;

/// How long a client may take no bytes before its connection drops the batches whose memory others need.
pub const DROP_AFTER: Duration = Duration::from_millis(50);

/// Size at which the batched responses of a connection are written, in bytes.
pub const JOINED_BYTES_MAX: usize = 32 << 10;

/// Number of responses at which a batch of them is written.
pub const JOINED_RESPONSES_MAX: usize = 1024;

/// Size of the buffer that a connection keeps for its next responses, in bytes. Idle connections keep it
/// too.
pub const JOINED_BYTES_KEPT: usize = 1 << 10;

/// Maximum time that a shutdown waits for requests that were read before it started.
pub const DRAIN_WAIT_MAX: Duration = Duration::from_secs(10);

/// Size of the read buffer of a connection, in bytes: data that is read before the length of the frame is
/// known.
pub const READ_AHEAD_BYTES: usize = 16 << 10;

/// Frames between nodes up to this size get their whole buffer at once. The buffer of a larger frame grows with the
/// received data, so that announcing a large frame does not allocate memory.
pub const FRAME_RESERVE_BYTES: usize = 4 << 20;

/// The largest part of a request that takes its share of [`Limits::bytes_in_flight`](super::Limits::bytes_in_flight) at once. Covers the requests
/// of common clients with default settings.
pub const FRAME_AT_ONCE_BYTES: u32 = 2 << 20;
const _: () = assert!(BATCH_BYTES_DEFAULT < FRAME_AT_ONCE_BYTES);

/// The first part of a request while more than half of those bytes are in use. Each further part doubles its share.
pub const PERMIT_STEP_BYTES: u32 = 32 << 10;
const _: () = assert!(READ_AHEAD_BYTES <= PERMIT_STEP_BYTES as usize);

/// Maximum number of listeners for Kafka clients.
pub const LISTENERS_MAX: usize = 6;
const _: () = assert!(
    LISTENERS_MAX * 2 * 2 < DESCRIPTORS_RESERVED,
    "each has a socket for IPv4 and one for IPv6, and half of the reserved descriptors are for others"
);

/// Maximum length of the name of a listener, in bytes.
pub const LISTENER_NAME_BYTES_MAX: usize = 64;

/// Maximum length of a host name, in bytes: that of DNS.
pub const HOST_BYTES_MAX: usize = 253;

/// Maximum size in bytes of a fetch that is read from the page cache on a thread that serves connections. That takes about as long
/// as validating a produce request of this size.
pub const CACHED_READ_BYTES_MAX: u64 = 4 << 20;

/// Size in bytes of the first read of a fetch that looks for the end of a run of empty batches. Most runs are short.
pub const EMPTY_RUN_READ_BYTES_MIN: u32 = 4 << 10;

/// Maximum size in bytes of its later reads.
pub const EMPTY_RUN_READ_BYTES_MAX: u32 = 1 << 20;

/// Maximum number of long runs of empty batches that are remembered for a partition.
pub(crate) const EMPTY_RUNS_MAX: usize = 16;

/// Approximate memory for a partition of a fetch session, in bytes, without the name of its topic.
pub const SESSION_PARTITION_BYTES: usize = 448;

/// Fetch sessions leave one in this many bytes of the memory for sessions to share consumers, which cannot work without one.
pub const SHARE_SESSIONS_RESERVE: u32 = 4;

/// Approximate memory for a share session without partitions, in bytes.
pub const SHARE_SESSION_BYTES: u32 = 1 << 10;

/// The same for each of its partitions.
pub const SHARE_PARTITION_BYTES: u32 = 128;

/// Maximum number of partitions in a request of a share consumer.
pub const SHARE_PARTITIONS_MAX: usize = 1 << 15;

/// Maximum number of ranges of offsets with one outcome in such a request.
pub const SHARE_OUTCOMES_MAX: usize = 1 << 17;
const _: () = assert!(laminarmq_types::queues::limits::HELD_MAX < SHARE_OUTCOMES_MAX);

/// Maximum number of partitions that a share fetch asks for jobs at the same time.
pub const SHARE_ROUND_PARTITIONS_MAX: usize = 16;

/// Minimum size in bytes of a batch that is trimmed to its acquired records.
pub const SHARE_TRIM_BYTES_MIN: usize = 1 << 10;

/// The same for a compressed batch, whose trimming takes a blocking thread.
pub const SHARE_TRIM_COMPRESSED_BYTES_MIN: usize = 32 << 10;

/// Maximum time that a response waits for the election of a leader, so that it can name it. Clients that get no name wait as long
/// before they ask for metadata.
pub const LEADER_HINT_WAIT_MAX: Duration = Duration::from_millis(100);

/// Time for which the responses of a connection do not wait again after that wait was in vain.
pub const LEADER_HINT_PAUSE: Duration = Duration::from_secs(1);
