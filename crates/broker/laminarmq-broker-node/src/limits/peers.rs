//! Limits of the connections between nodes.

use super::{BATCH_BYTES_MAX, PARTITIONS_MAX};
use std::time::Duration;

/// Timeout of a TCP connection attempt to one address of a node.
pub const PEER_CONNECT_WAIT_MAX: Duration = Duration::from_secs(2);

/// Maximum number of addresses that are tried per host name of a node.
pub const PEER_ADDRESSES_MAX: usize = 8;

/// Interval between attempts to resolve a host name of this node.
pub const RESOLVE_RETRY_WAIT: Duration = Duration::from_secs(1);

/// Number of failed attempts per log line.
pub const RESOLVE_WARN_EVERY: u32 = 30;

/// How long a single-node broker retries before it exits. A node of a cluster retries without a limit.
pub const RESOLVE_WAIT_ALONE: Duration = Duration::from_secs(30);

/// Maximum number of nodes that a node connects to.
pub const PEER_NODES_MAX: usize = super::NODES_MAX;

/// Maximum number of connections from other nodes, over all lanes.
pub const PEER_LINKS_MAX: usize = 3 * PEER_NODES_MAX;

/// Maximum number of connections on the port for nodes with an incomplete handshake. A further one closes
/// the oldest.
pub const PEER_HANDSHAKES_MAX: usize = 64;

/// Maximum size of a frame between nodes in bytes, without its header: the largest batch and its envelope.
pub const PEER_FRAME_BYTES_MAX: u32 = BATCH_BYTES_MAX + (1 << 20);

/// Maximum size of a handshake frame, in bytes.
pub const PEER_HELLO_BYTES_MAX: u32 = 1 << 10;

/// Size at which a frame of small messages between nodes is complete, in bytes.
pub const PEER_GATHER_BYTES: usize = 64 << 10;

/// Maximum number of heartbeats per frame between nodes.
pub const PEER_BEATS_PER_FRAME_MAX: usize = 4096;

/// Capacity of the send queue per node and lane: two rounds of heartbeats of all partitions. Further
/// messages are dropped.
pub const PEER_QUEUE_LEN: usize = 2 * PARTITIONS_MAX;

/// Maximum size of the entries in that queue, in bytes. An empty queue accepts any message.
pub const PEER_QUEUE_BYTES: usize = 32 << 20;

/// Minimum of that limit on hosts with little memory.
pub const PEER_QUEUE_BYTES_MIN: usize = 1 << 20;

/// Maximum number of messages per write to another node.
pub const PEER_DRAIN_LEN: usize = 4096;

/// Maximum size of the entries per write to another node, in bytes. A single larger message is allowed.
pub const PEER_DRAIN_BYTES: usize = 1 << 20;

/// Replication throttle in bytes per second for old records to a follower that catches up, while clients
/// write. At 16 MB/s, a disk with 100 MB/s is available for new records most of the time. The rate is
/// higher if the follower would not catch up otherwise.
pub const PEER_BULK_BYTES_PER_SECOND: u64 = 16_000_000;

/// Clients count as writing for this time after a new record.
pub const PEER_BUSY_FOR: Duration = Duration::from_secs(1);

/// Minimum interval between updates of the throttle.
pub const PEER_PACE_EVERY: Duration = Duration::from_millis(20);

/// A message from another node with at most this many bytes of entries is limited only by the length of the mailboxes.
pub const PEER_UNCOUNTED_BYTES: usize = 1 << 10;

/// Size in bytes of the messages of a connection that wait for full mailboxes, from which on the connection is not read.
pub(crate) const PEER_BACKLOG_BYTES: usize = 256 << 10;

/// Interval at which these messages are offered again.
pub(crate) const PEER_DELIVER_RETRY: Duration = Duration::from_millis(1);

/// Maximum time that messages from another node wait for a mailbox that takes none. Then they
/// are dropped.
pub const PEER_DELIVER_WAIT_MAX: Duration = Duration::from_millis(100);

/// Timeout for connecting to another node, and for its handshake.
pub const PEER_HELLO_WAIT_MAX: Duration = Duration::from_secs(5);

/// Write timeout: a connection to a node that reads nothing for this time is closed.
pub const PEER_STALL_MAX: Duration = Duration::from_secs(5);

/// Interval of the pings that check whether the other node still reads.
pub const PEER_PING_INTERVAL: Duration = Duration::from_secs(3);

/// Maximum number of unanswered pings. The largest frame is transmitted in this time at 5 MB/s or more.
pub const PEER_PINGS_UNANSWERED_MAX: u32 = 5;

/// Idle timeout of a connection from another node.
pub const PEER_IDLE_MAX: Duration = Duration::from_secs(30);

/// A process of another node that sends nothing for this time has ended, and another one can take its place. Until then,
/// another process with the same node id is rejected.
pub const PEER_SESSION_TIMEOUT: Duration = Duration::from_millis(3500);

/// Delay before the second attempt to connect to a node. It doubles with each attempt.
pub const PEER_BACKOFF_MIN: Duration = Duration::from_millis(50);

/// Maximum of that delay. Half of each delay is random.
pub const PEER_BACKOFF_MAX: Duration = Duration::from_secs(1);

/// Maximum time that a plan of moves waits for nodes that have just joined.
pub(crate) const FIRST_HEARTBEAT_WAIT_MAX: Duration = Duration::from_secs(5);

/// Time without an attempt to connect after which a node of another cluster is forgotten.
pub(crate) const STRANGER_SILENCE_MAX: Duration = Duration::from_secs(10);

const _: () = assert!(
    PEER_HELLO_WAIT_MAX.as_millis() + 2 * PEER_BACKOFF_MAX.as_millis()
        < STRANGER_SILENCE_MAX.as_millis(),
    "one attempt may time out"
);

/// Maximum number of such nodes that are remembered, and that health names.
pub(crate) const STRANGERS_MAX: usize = 8;

/// Maximum number of pending RPCs per node on the live lane, in each direction.
pub const PEER_CALLS_MAX: usize = 32;

/// The same for requests to the leaders of partitions, which have their own lane and small responses.
pub const PEER_FORWARDS_MAX: usize = 1024;

/// Maximum size of an RPC request or response, in bytes.
pub const PEER_CALL_BYTES_MAX: usize = 4 << 20;

/// Maximum size of all pending RPCs per node and lane, in each direction, in bytes.
pub const PEER_CALLS_BYTES_MAX: usize = 16 << 20;

/// Maximum timeout of an RPC.
pub const PEER_CALL_WAIT_MAX: Duration = Duration::from_secs(120);

/// Maximum time that a closing connection to another node takes to write its queue.
pub const PEER_FINISH_MAX: Duration = Duration::from_secs(1);
