//! Limits of the cluster: elections, heartbeats, and updates between nodes.

use super::{ELECTION_TICKS, HEARTBEAT_TICKS, NODE_TIMEOUT_TICKS, NODES_MAX, PARTITIONS_MAX};
use std::time::Duration;

/// Maximum interval between comparisons of the clocks.
pub const CLOCK_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Interval at which the time is saved for the next start.
pub const CLOCK_SAVE_EVERY: Duration = Duration::from_secs(600);

/// Interval between requests for the time to other nodes, while all agree. Otherwise each check asks.
pub const CLOCK_ASK_WAIT_MAX: Duration = Duration::from_secs(5);

/// The start of 2020. A clock that shows an earlier time has not been set yet and does not limit
/// timestamps.
pub const CLOCK_SET_FROM_MS: i64 = 1_577_836_800_000;

/// Length of a tick, the time unit of elections and heartbeats. The same on all nodes of a cluster.
pub const TICK: Duration = Duration::from_millis(100);

/// The additional time between two ticks of a node that is alone and has nothing that waits for them.
pub(crate) const IDLE_TICK: Duration = Duration::from_millis(900);

const _: () = assert!(
    HEARTBEAT_TICKS * 3 <= ELECTION_TICKS,
    "two heartbeats may be lost"
);

const _: () = assert!(
    HEARTBEAT_TICKS * 2 < NODE_TIMEOUT_TICKS && NODE_TIMEOUT_TICKS <= ELECTION_TICKS,
    "one heartbeat may be lost, and elections start no later than without this detection"
);

/// Timeout of an RPC to another node.
pub const RPC_WAIT_MAX: Duration = Duration::from_secs(5);

/// Interval at which a new node retries to contact the nodes that it has not reached yet.
pub const BOOTSTRAP_RETRY_WAIT: Duration = Duration::from_millis(100);

/// Maximum time that a starting node waits for a response about its data directory.
pub const BOOTSTRAP_REPLY_WAIT: Duration = Duration::from_secs(1);
/// Length of an epoch of a data directory whose node writes, and interval of its reports. An older copy may not be recognised
/// if the directory was used for less than twice this time after it.
pub const EPOCH_LENGTH: Duration = Duration::from_secs(5);
/// Delay before the first report of an epoch to a node is sent again. The node's messages are dropped until then.
pub const EPOCH_REPORT_RETRY: Duration = Duration::from_millis(100);
/// A process that another node rejects for this time stops.
pub const REJECTED_WAIT_MAX: Duration = Duration::from_secs(4);
/// Interval at which a running node checks whether another node rejects it.
pub const REJECTED_CHECK_EVERY: Duration = Duration::from_secs(1);

/// Delay before a failed leader update to a node is sent again.
pub const LEADER_UPDATE_RETRY: Duration = Duration::from_millis(500);

/// Interval of full leader updates to the other nodes: a restarted node has no leaders in its cache.
pub const LEADER_UPDATE_FULL_INTERVAL: Duration = Duration::from_secs(5);

/// Minimum interval between ISR updates to a node, which limits the cost of a replica that often changes
/// its state.
pub const ISR_UPDATE_INTERVAL: Duration = Duration::from_secs(1);

/// Maximum number of groups per ISR update.
pub const ISR_UPDATE_GROUPS_MAX: usize = 16 << 10;

/// Interval at which a node with a full disk reports this to the other nodes.
pub const FULL_DISK_REPORT_INTERVAL: Duration = Duration::from_secs(2);

/// Number of ticks without such a report after which the disk no longer counts as full.
pub const FULL_DISK_REPORT_TICKS: u64 = 60;
const _: () = assert!(
    FULL_DISK_REPORT_INTERVAL.as_millis() * 2 < TICK.as_millis() * FULL_DISK_REPORT_TICKS as u128,
    "one report may be lost"
);

/// Number of ticks for which a node uses a detour that another one has reported. It is repeated after [`LEADER_UPDATE_RETRY`].
pub(crate) const REPORTED_DETOUR_TICKS: u64 = 30;

/// Maximum number of groups per request for unknown leaders. Further groups follow in the next request.
pub const FIND_LEADERS_GROUPS_MAX: usize = 16 << 10;

/// Capacity of a node's leader cache: all partitions of the largest possible cluster.
pub const LED_GROUPS_MAX: usize = PARTITIONS_MAX * NODES_MAX;

/// Default time for which the preferred replica of a partition must be in sync before the leadership returns to it. A node that
/// fails soon after each start thus gets no leaderships.
pub const LEADER_REBALANCE_DELAY_DEFAULT: Duration = Duration::from_secs(30);

/// Interval at which a node looks for leaderships to return.
pub const LEADER_REBALANCE_EVERY: Duration = Duration::from_secs(1);

/// Maximum number of leadership transfers that a node starts at the same time. Each one is an election with syncs on all replicas,
/// during which the partition rejects writes.
pub const LEADER_TRANSFERS_MAX: usize = 128;

/// Maximum time that a request waits for these transfers. A leader aborts a transfer after an election timeout.
pub const LEADER_TRANSFER_WAIT_MAX: Duration = Duration::from_secs(3);

/// Default port for the other nodes, on a node that joins a cluster.
pub const CLUSTER_PORT_DEFAULT: u16 = 9094;

/// Number of nodes for which a node without `--cluster` reserves memory and file descriptors, unless it knows more at its start.
pub const NODES_EXPECTED: usize = 5;

/// Time for which a starting node waits for the response of one contact, and between two attempts to join.
pub const JOIN_RETRY_WAIT: Duration = Duration::from_secs(1);

/// Interval at which a node checks whether it should exchange its list of nodes with another one.
pub const NODES_EXCHANGE_INTERVAL: Duration = Duration::from_millis(200);

/// Interval at which the balancer plans while partitions move, and at which a node tries again to open a new replica.
pub const BALANCE_INTERVAL: Duration = Duration::from_millis(500);

/// Default time for which the cluster must be uneven before partitions move. Nodes that join together thus cause one plan.
pub const REBALANCE_DELAY_DEFAULT: Duration = Duration::from_secs(10);

/// Default time after which other nodes take over the replicas and the vote of a node that is down.
pub const NODE_TIMEOUT_DEFAULT: Duration = Duration::from_secs(1800);

/// Maximum number of reports about moves that wait to be proposed. Further ones are dropped, and repeated by their partitions.
pub const MOVE_REPORTS_LEN: usize = 4096;

/// Maximum size of a request about the membership of the cluster, in bytes.
pub const CONTROL_REQUEST_BYTES_MAX: u32 = laminarmq_control::limits::CONTROL_REQUEST_BYTES_MAX;

/// Maximum size of its response, in bytes: a plan that moves every partition.
pub const CONTROL_RESPONSE_BYTES_MAX: u32 = 32 << 20;

/// Timeout of such a request.
pub const CONTROL_WAIT_MAX: Duration = laminarmq_control::limits::CONTROL_WAIT_MAX;
