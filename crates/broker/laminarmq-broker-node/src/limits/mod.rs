//! All limits of the broker, with compile-time checks of the relations between them.
//!
//! Limits that can be configured are fields of [`Limits`]; the constants here are their defaults and
//! maximums. Everything that a client or another node can make grow has a limit here.

pub mod api;
mod background;
pub(crate) mod backup;
mod batches;
mod cluster;
mod disks;
mod groups;
mod http;
pub mod journal;
mod monitoring;
mod peers;
mod recovery;
mod requests;
mod resources;
pub mod security;
mod topics;

pub use background::*;
pub use backup::TIER_DESCRIPTORS;
pub use batches::*;
pub use cluster::*;
pub use disks::*;
pub use groups::*;
pub use http::*;
pub use laminarmq_types::limits::*;
pub use monitoring::*;
pub use peers::*;
pub use recovery::*;
pub use requests::*;
pub use resources::*;
pub use topics::*;

use std::time::Duration;

/// Configurable limits.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Limits {
    /// Maximum number of concurrent client connections. Default [`CONNECTIONS_DEFAULT`], at least 1.
    pub connections: usize,
    /// Maximum number of pending produce requests with one batch per connection, and of its other pending requests. Default
    /// [`REQUESTS_IN_FLIGHT_DEFAULT`], at least 1.
    pub requests_in_flight: usize,
    /// Maximum size of the request frames in memory, in bytes. Default [`BYTES_IN_FLIGHT_DEFAULT`], at
    /// least `frame_bytes`.
    pub bytes_in_flight: u32,
    /// Maximum size of the responses in memory, in bytes. Default [`FETCH_BYTES_IN_FLIGHT_DEFAULT`],
    /// at least [`BATCH_BYTES_MAX`].
    pub fetch_bytes_in_flight: u32,
    /// Maximum size of a request frame, in bytes. Default and maximum [`FRAME_BYTES_MAX`].
    pub frame_bytes: u32,
    /// Idle timeout of a client connection. Default [`IDLE_DEFAULT`].
    pub idle: Duration,
    /// Size of the tail cache over all partitions, in bytes. Default [`TAIL_CACHE_BYTES_DEFAULT`].
    pub tail_cache_bytes: u64,
    /// Maximum number of partitions on this node. Default and maximum [`PARTITIONS_MAX`].
    pub partitions: usize,
    /// Maximum number of file descriptors of the process, for connections, files and directories. Default
    /// [`DESCRIPTORS_DEFAULT`].
    pub descriptors: usize,
    /// Memory limit of the process, in bytes. All other limits are lowered to their share of it. Default
    /// [`MEMORY_DEFAULT`], at least [`MEMORY_MIN`].
    pub memory: u64,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            connections: CONNECTIONS_DEFAULT,
            requests_in_flight: REQUESTS_IN_FLIGHT_DEFAULT,
            bytes_in_flight: BYTES_IN_FLIGHT_DEFAULT,
            fetch_bytes_in_flight: FETCH_BYTES_IN_FLIGHT_DEFAULT,
            frame_bytes: FRAME_BYTES_MAX,
            idle: IDLE_DEFAULT,
            tail_cache_bytes: TAIL_CACHE_BYTES_DEFAULT,
            partitions: PARTITIONS_MAX,
            descriptors: DESCRIPTORS_DEFAULT,
            memory: MEMORY_DEFAULT,
        }
    }
}

// A batch fits into a request frame with its envelope, and a fetch response can hold the largest batch.
// Otherwise a batch could be accepted that no consumer can read.
const _: () = assert!(BATCH_BYTES_DEFAULT <= BATCH_BYTES_MAX);
const _: () = assert!(BATCH_BYTES_MAX < FRAME_BYTES_MAX);
const _: () = assert!(BATCH_OVERHEAD_BYTES < BATCH_BYTES_DEFAULT);
const _: () = assert!(BATCH_INFLATION_MIN_BYTES <= LOOKUP_INFLATION_BYTES_MAX);
const _: () = assert!(FETCH_BYTES_MAX < FRAME_BYTES_MAX);
// The largest frame, and a fetch response that exceeds its limit, can always get their share. No request
// waits forever.
const _: () = assert!(FRAME_BYTES_MAX <= BYTES_IN_FLIGHT_DEFAULT);
const _: () = assert!(BATCH_BYTES_MAX <= FETCH_BYTES_IN_FLIGHT_DEFAULT);
const _: () = assert!(FETCH_BYTES_MAX <= FETCH_BYTES_IN_FLIGHT_DEFAULT);
// The read buffer belongs to a single small frame, or to the start of a large one.
const _: () = assert!(READ_AHEAD_BYTES < FRAME_RESERVE_BYTES);
const _: () = assert!(FRAME_BYTES_MIN as usize + 4 <= READ_AHEAD_BYTES);
const _: () = assert!(JOINED_RESPONSE_BYTES_MAX <= JOINED_BYTES_MAX);
const _: () = assert!(JOINED_BYTES_KEPT <= JOINED_BYTES_MAX);
const _: () = assert!(TOPIC_CONFIGS_MAX * (CONFIG_VALUE_BYTES_MAX + 128) < COMMAND_BYTES_MAX);
const _: () = assert!(SHARD_BATCH_LEN <= MAILBOX_LEN);
const _: () = assert!(DESCRIBED_PRODUCERS_MAX >= laminarmq_replica::PRODUCERS_MAX);
const _: () = assert!(TOPIC_PARTITIONS_MAX as usize <= PARTITIONS_MAX);
const _: () = assert!(
    SEGMENT_BYTES_MIN <= SEGMENT_BYTES_DEFAULT && SEGMENT_BYTES_DEFAULT <= SEGMENT_BYTES_MAX
);
// Every connection gets its page eventually, and the HTTP library requires this minimum buffer.
const _: () = assert!(PAGES_MAX <= HTTP_CONNECTIONS_MAX);
const _: () = assert!(HTTP_BUFFER_BYTES >= 8 << 10);
const _: () = assert!(PARTITION_TAIL_BYTES_MAX <= TAIL_CACHE_BYTES_DEFAULT);
// The largest possible state of a group fits into its record, with the names of the group, protocol and
// leader. The record of a group, or a list of offsets, fits into a checkpoint chunk.
const _: () = assert!(GROUP_BYTES_MAX + GROUP_CHUNK_BYTES < GROUP_COMMAND_BYTES_MAX as u64);
const _: () = assert!(GROUP_OFFSETS_BYTES <= GROUP_CHUNK_BYTES);
const _: () = assert!(
    2 * (GROUP_PROPOSED_BYTES_MAX as u64 + GROUP_COMMAND_BYTES_MAX as u64)
        <= GROUP_UNCOMMITTED_BYTES_MAX
);
const _: () = assert!(OFFSET_METADATA_BYTES_MAX <= u16::MAX as usize);
const _: () =
    assert!(GROUP_ID_BYTES_MAX <= u16::MAX as usize && GROUP_NAME_BYTES_MAX <= u16::MAX as usize);

// Every batch that a log accepts, and every RPC, fits into a frame between nodes. The header of an append
// is small.
const _: () = assert!(BATCH_BYTES_MAX < PEER_FRAME_BYTES_MAX);
const _: () = assert!(GROUP_COMMAND_BYTES_MAX < PEER_FRAME_BYTES_MAX);
const _: () = assert!(COMMAND_BYTES_MAX < PEER_FRAME_BYTES_MAX as usize);
const _: () = assert!(PEER_CALL_BYTES_MAX < PEER_FRAME_BYTES_MAX as usize - (1 << 10));
const _: () = assert!(
    laminarmq_replica::codec::MESSAGE_OVERHEAD_MAX + PEER_GATHER_BYTES
        < (PEER_FRAME_BYTES_MAX - BATCH_BYTES_MAX) as usize
);
const _: () = assert!(
    PEER_BEATS_PER_FRAME_MAX * laminarmq_replica::codec::HEARTBEAT_BYTES_MAX
        < PEER_FRAME_BYTES_MAX as usize
);
// A single RPC always fits the limit, a write never exceeds the queue limit, and a connection is not idle
// while it sends pings.
const _: () = assert!(PEER_CALL_BYTES_MAX <= PEER_CALLS_BYTES_MAX);
const _: () = assert!(PEER_CALLS_BYTES_MAX <= PEER_QUEUE_BYTES);
const _: () = assert!(PEER_DRAIN_LEN <= PEER_QUEUE_LEN && PEER_DRAIN_BYTES <= PEER_QUEUE_BYTES);
const _: () = assert!(PEER_PING_INTERVAL.as_millis() * 3 < PEER_IDLE_MAX.as_millis());
const _: () = assert!(PEER_BACKOFF_MIN.as_millis() <= PEER_BACKOFF_MAX.as_millis());
const _: () = assert!(PEER_PING_INTERVAL.as_millis() < PEER_SESSION_TIMEOUT.as_millis());
// A host that restarted after a power loss is no longer rejected when the session of its previous process has expired.
const _: () = assert!(PEER_SESSION_TIMEOUT.as_millis() < REJECTED_WAIT_MAX.as_millis());
