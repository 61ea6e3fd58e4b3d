//! The limits that the decisions of shards, the metadata and the coordinators depend on. `laminarmq_broker_node::limits` has all limits.

use std::time::Duration;

/// Size of the header of a record batch, in bytes.
pub const BATCH_OVERHEAD_BYTES: u32 = 61;

/// Default of the topic config `max.message.bytes`: 1 MiB of records and 12 bytes of log overhead, as in
/// Kafka, so that the defaults of clients fit.
pub const BATCH_BYTES_DEFAULT: u32 = (1 << 20) + 12;

/// Maximum of the topic config `max.message.bytes`.
pub const BATCH_BYTES_MAX: u32 = 64 << 20;

/// How far the timestamp of a record may be ahead of the clock, in milliseconds: an hour, as in Kafka
/// (`message.timestamp.after.max.ms`). Timestamps in microseconds or nanoseconds are far beyond it.
pub const TIMESTAMP_AFTER_MAX_MS: i64 = 3_600_000;

/// Heartbeat interval of a leader in ticks. Together with the ticks, heartbeats are the cost of an idle
/// group.
pub const HEARTBEAT_TICKS: u32 = 2;

/// Number of ticks without a heartbeat after which a node counts as unreachable. The groups that have a
/// replica on it are no longer quiesced.
pub const NODE_TIMEOUT_TICKS: u32 = 6;

/// Maximum number of nodes in a cluster.
pub const NODES_MAX: usize = 256;

/// Maximum replication factor.
pub const REPLICAS_MAX: usize = 32;

/// Replication factor of internal topics, and the default of others, if there are enough nodes.
pub const REPLICATION_DEFAULT: usize = 3;

/// Maximum length of the address, the rack or the directory id of a node, in bytes.
pub const NODE_TEXT_BYTES_MAX: usize = 264;

/// Maximum number of partitions that the balancer moves to or from one node at the same time.
pub const MOVES_PER_NODE_MAX: usize = 32;

/// Maximum number of partitions in one command about moves.
pub const MOVES_PER_COMMAND_MAX: usize = 512;

/// Ticks after which the leader of a partition repeats a report about its move.
pub const MOVE_REPORT_TICKS: u32 = 10;

/// Interval at which the balancer plans while the cluster is balanced.
pub const BALANCE_IDLE_INTERVAL: Duration = Duration::from_secs(5);

/// Time for which a starting node that knows no others waits for their connections. Its data directory may be a copy from before
/// they joined.
pub const BOOTSTRAP_ALONE_WAIT: Duration = Duration::from_millis(1500);

/// Maximum length of a group id, in bytes.
pub const GROUP_ID_BYTES_MAX: usize = 1024;

/// Maximum length of a member id, group instance id or protocol name, in bytes.
pub const GROUP_NAME_BYTES_MAX: usize = 1024;

/// Maximum length of the part of the client id that is used as the prefix of the member id, in bytes.
pub const GROUP_CLIENT_ID_BYTES_MAX: usize = 255;

/// Maximum number of consumer groups per partition of `__consumer_offsets`.
pub const GROUPS_PER_PARTITION_MAX: usize = 32 << 10;

/// Maximum number of members per group. The same limit applies to member ids that were assigned and have
/// not joined yet.
pub const GROUP_MEMBERS_MAX: usize = 4096;

/// Maximum number of protocols per member.
pub const GROUP_PROTOCOLS_MAX: usize = 64;

/// Maximum size of the subscriptions and assignments of all members of a group, in bytes: about the size of
/// the group's record.
pub const GROUP_BYTES_MAX: u64 = 8 << 20;

/// Maximum number of partitions of the topics that a group with the consumer protocol is subscribed to.
pub const GROUP_PARTITIONS_MAX: usize = 50_000;

/// Maximum length of the regular expression of a subscription, in bytes.
pub const GROUP_PATTERN_BYTES_MAX: usize = 8 << 10;

/// Maximum memory for the groups of one partition of `__consumer_offsets`, in bytes: their stored state and
/// their active members.
pub const GROUP_STATE_BYTES_MAX: u64 = 128 << 20;

/// Maximum size of the offsets in one command, in bytes. A longer list is split.
pub const GROUP_OFFSETS_BYTES: u64 = 256 << 10;

/// Maximum size of a checkpoint chunk in bytes, unless it contains a single larger record.
pub const GROUP_CHUNK_BYTES: u64 = 256 << 10;

/// Maximum size of the uncommitted commands of a partition of `__consumer_offsets`, in bytes. A single
/// larger command is allowed.
pub const GROUP_PROPOSED_BYTES_MAX: usize = 8 << 20;

/// Maximum number of uncommitted commands of a partition of `__consumer_offsets`.
pub const GROUP_PROPOSED_MAX: usize = 256;

/// Maximum number of commands of a partition of `__consumer_offsets` that wait to be proposed. At the
/// limit, no further requests are accepted.
pub const GROUP_QUEUED_MAX: usize = 4096;

/// Maximum size of these commands, in bytes. At the limit, no further requests are accepted.
pub const GROUP_QUEUED_BYTES_MAX: usize = 32 << 20;

/// Minimum size of the commands since the last checkpoint of a partition's groups that triggers the next
/// one, in bytes. They must also have twice the size of the stored state.
pub const GROUP_CHECKPOINT_BYTES_MIN: u64 = 1 << 20;

/// Maximum time that a new member without a member id waits for the rebalance: its client may have
/// disconnected.
pub const GROUP_NEW_MEMBER_WAIT_MAX: Duration = Duration::from_secs(300);

/// Interval at which expired offsets and empty groups are deleted.
pub const GROUP_EXPIRY_INTERVAL: Duration = Duration::from_secs(600);

/// Default of `groups.initial_rebalance_delay`.
///
/// The first member of an empty group waits this long for others, so that a deployment of many consumers
/// causes one rebalance instead of one per consumer. Each new member restarts the delay. Kafka uses 3 s,
/// which is a noticeable delay when a topic is read interactively. The members of a deployment usually join
/// within half a second of each other. A later one only causes another rebalance.
pub const GROUP_INITIAL_DELAY_DEFAULT: Duration = Duration::from_millis(500);

/// Default minimum of the session timeout that a member may request. The same as in Kafka.
pub const GROUP_SESSION_MIN_DEFAULT: Duration = Duration::from_secs(6);

/// Default maximum of the session timeout that a member may request. The same as in Kafka.
pub const GROUP_SESSION_MAX_DEFAULT: Duration = Duration::from_secs(1800);

/// Default retention time of the offsets of a group without members: seven days, as in Kafka.
pub const OFFSETS_RETENTION_DEFAULT: Duration = Duration::from_secs(7 * 24 * 3600);

/// Number of partitions of a declared queue that each of its workers fetches from, if the queue has as many. Each costs the leader
/// work for every fetch.
pub const QUEUE_PARTITIONS_PER_WORKER: usize = 32;

/// Time that a heartbeat has to start a share group in its topics. Clients send no other one meanwhile.
pub const SHARE_START_TIME_MAX: Duration = Duration::from_secs(2);
const _: () = assert!(2 * SHARE_START_TIME_MAX.as_secs() < GROUP_SESSION_MIN_DEFAULT.as_secs());

/// Time for which a request about the offsets of a share group waits for the leaders of its partitions.
pub const SHARE_LEADERS_WAIT_MAX: Duration = Duration::from_secs(4);

/// Time after which members may join a share group again, if a change of its offsets was abandoned.
pub const SHARE_CHANGE_TIME_MAX: Duration = SHARE_LEADERS_WAIT_MAX.saturating_mul(2);

/// Maximum number of groups with configs. Every node keeps them in memory.
pub const GROUPS_WITH_CONFIGS_MAX: usize = 4096;

/// Number of producer ids that are not allocated again, after the highest known one.
pub const RECOVERED_PRODUCER_IDS: u64 = 1 << 32;

/// Minimum distance between the highest known term and the first one of the recovered cluster.
pub const RECOVERED_TERMS: u32 = 1 << 20;

/// Minimum number of offsets that a partition skips after a restore from a backup.
pub const RECOVERED_OFFSETS: u64 = 1_000_000_000;

/// It skips so many more for each millisecond since the point: a million records a second.
pub const RECOVERED_OFFSETS_PER_MS: u64 = 1000;

/// Number of producer ids that the metadata group allocates to a node at a time. Ids that are unused when
/// the node stops are never used.
pub const PRODUCER_ID_BLOCK: u64 = 1000;

/// Maximum number of delayed appends per partition: batches that are in the log and wait for more replicas
/// than a quorum, or for the commit of the batch that they duplicate. At the limit, appends that might be
/// delayed are rejected.
pub const DELAYED_APPENDS_MAX: usize = 64 * REQUESTS_IN_FLIGHT_DEFAULT;

/// Maximum number of partitions per topic.
pub const TOPIC_PARTITIONS_MAX: u32 = 4096;

/// Default of the topic config `segment.ms`: seven days, as in Kafka.
pub const SEGMENT_AGE_DEFAULT_MS: u64 = 7 * 24 * 3600 * 1000;

/// Default of the topic config `segment.bytes`.
pub const SEGMENT_BYTES_DEFAULT: u64 = 1 << 30;

/// Unless `segment.bytes` is set, a segment has at most this fraction (1/n) of `retention.bytes`.
pub const SEGMENTS_PER_RETENTION: u64 = 4;

/// The same for the size of the disk.
const SEGMENTS_PER_DISK: u64 = 128;

/// Neither of them makes segments smaller than this, in bytes.
pub const FITTED_SEGMENT_BYTES_MIN: u64 = 1 << 20;

/// Maximum size in bytes of a segment of a tiered topic that sets none, because space is evicted by whole segments.
pub const TIERED_SEGMENT_BYTES: u64 = 64 << 20;

/// A node gets at most one tiered partition for each this many bytes of its disk. That covers the files that an eviction leaves,
/// the eviction itself, and a few batches between two uploads.
pub const TIERED_REPLICA_DISK_BYTES: u64 = 128 << 10;

/// For a node that is short of space, a partition evicts one in this many of its evictable segments at a time.
pub const EVICTED_PART: usize = 4;

/// For such a node, a tiered partition rolls its only segment once that has this size in bytes.
pub const SHORTAGE_ROLL_BYTES_MIN: u64 = 256 << 10;

/// The same for a node that is full: one block of most file systems, which an empty segment takes too.
pub const FULL_ROLL_BYTES_MIN: u64 = 4 << 10;

/// While space is short, this many deleted bytes of a segment are worth a copy. The roll for it adds two files, which take 8 KiB.
pub const SHORT_DELETED_BYTES_MIN: u64 = 12 << 10;

/// The size of a segment on a disk of this size, unless a config lowers or sets it.
pub fn segment_bytes_of_disk(disk_bytes: u64) -> u64 {
    match disk_bytes {
        // Some file systems report no size.
        0 => SEGMENT_BYTES_DEFAULT,
        _ => {
            (disk_bytes / SEGMENTS_PER_DISK).clamp(FITTED_SEGMENT_BYTES_MIN, SEGMENT_BYTES_DEFAULT)
        }
    }
}

/// The same in a declared queue, where one unfinished job keeps its whole segment.
pub const QUEUE_SEGMENT_BYTES_DEFAULT: u64 = 64 << 20;

/// The value that `queue create` sets. Like a default, it is lowered to fit the disk.
pub const CREATED_QUEUE_SEGMENT_BYTES: u64 = 16 << 20;

/// Default of the topic config `queue.delay.max.ms` in a declared queue without order.
pub const DELAY_MAX_DEFAULT_MS: u64 = 7 * 24 * 3600 * 1000;

/// Maximum of the topic config `queue.delay.max.ms`. A delayed job keeps all later segments.
pub const DELAY_MAX_MS: u64 = 366 * 24 * 3600 * 1000;

/// Minimum of the topic config `segment.bytes`.
pub const SEGMENT_BYTES_MIN: u64 = 1 << 10;

/// Maximum of the topic config `segment.bytes`.
pub const SEGMENT_BYTES_MAX: u64 = 64 << 30;

/// Maximum length of a topic name, in bytes.
pub const TOPIC_NAME_BYTES_MAX: usize = 249;

/// Maximum number of configs per topic in a request.
pub const TOPIC_CONFIGS_MAX: usize = 64;

/// Maximum size of a command of the metadata group, in bytes.
pub const COMMAND_BYTES_MAX: usize = 1 << 20;

/// Maximum length of the value of a config, in bytes. All configs of a topic fit into one command.
pub const CONFIG_VALUE_BYTES_MAX: usize = 16_000;

/// Default number of pending requests per connection.
pub const REQUESTS_IN_FLIGHT_DEFAULT: usize = 128;

/// Default of the topic config `retention.ms`: seven days, as in Kafka.
pub const RETENTION_DEFAULT: Duration = Duration::from_secs(7 * 24 * 3600);

/// Number of such attempts between two log lines about the missing nodes.
pub const BOOTSTRAP_LOG_ATTEMPTS: u32 = 100;

/// Time for which a starting node waits for the last nodes, once a majority is there. They may know that its data directory
/// is an older copy.
pub const BOOTSTRAP_LAST_NODES_WAIT: Duration = Duration::from_millis(500);

/// Number of attempts for which a node with a new data directory waits before it registers the directory. If the node that
/// has the registered directory is only restarting, it returns within this time.
pub const REPLACE_AFTER_ATTEMPTS: u32 = 30;

/// Minimum size of the metadata commands between two checkpoints, and the size of a segment of their log, in bytes.
pub const METADATA_CHECKPOINT_BYTES_MIN: u64 = 256 << 10;

/// Number of deleted partitions that the metadata remembers. A node that was down during more deletions renames the directories
/// of the earlier ones instead of removing them.
pub const DELETED_PARTITIONS_MAX: usize = 1 << 16;

/// Maximum size of a command of a partition of `__consumer_offsets`, in bytes: the record of a group, with
/// names and lengths.
pub const GROUP_COMMAND_BYTES_MAX: u32 = 16 << 20;

/// The limit that the replica itself applies to uncommitted entries of such a partition, in bytes. It is so
/// high that it is never reached first, and no command is rejected.
pub const GROUP_UNCOMMITTED_BYTES_MAX: u64 = 64 << 20;

/// Maximum number of shard threads.
pub const SHARDS_MAX: usize = 256;

/// Minimum election timeout in ticks. The actual value is random, between this and twice as much: 0.8 to
/// 1.6 s.
pub const ELECTION_TICKS: u32 = laminarmq_replica::ELECTION_TICKS;

/// Ticks after which a leader applies a trim that full disks keep from being committed. A leader that was already replaced
/// when it got the request has stepped down by then.
pub const BLOCKED_TRIM_TICKS: u32 = 4 * ELECTION_TICKS;

/// Ticks after which a leader steps down to discard batches that full disks keep from being committed.
pub const STALLED_TRIM_TICKS: u32 = 3 * BLOCKED_TRIM_TICKS;

/// Ticks after which a leader repeats the start of its log to followers that are full and behind.
pub const START_ANNOUNCEMENT_TICKS: u32 = 10;

/// Minimum time for which a quiesced (idle) group sends no heartbeats, in ticks: 2 s. The maximum is half
/// as much more. Then the leader proposes quiescence again.
pub const QUIESCE_TICKS: u32 = 20;

/// Maximum length of a transactional id, in bytes.
pub const TRANSACTIONAL_ID_BYTES_MAX: usize = 1024;

/// Maximum of a producer's `transaction.timeout.ms`. It is the default of Flink.
pub const TRANSACTION_TIMEOUT_MAX: Duration = Duration::from_secs(3600);

/// A transactional id without an open transaction is forgotten, by default, after this time without a request. The same as in Kafka.
pub const TRANSACTIONAL_ID_RETENTION: Duration = Duration::from_secs(7 * 24 * 3600);

/// Minimum time for which an id is idle before it is evicted for lack of memory. Flink repeats its last commit after a restart, and
/// must be back within the timeout of its transactions anyway.
pub const TRANSACTIONAL_ID_EVICTION_AGE: Duration = TRANSACTION_TIMEOUT_MAX;

/// Maximum number of partitions in a transaction.
pub const TRANSACTION_PARTITIONS_MAX: usize = 10_000;

/// Maximum memory for the transactional ids of one partition of `__transaction_state`, in bytes.
pub const TRANSACTION_STATE_BYTES_MAX: u64 = 128 << 20;

/// The highest epoch that a producer gets. The one after it is left for fencing that producer.
pub const PRODUCER_EPOCH_MAX: i16 = i16::MAX - 1;

/// Maximum number of requests that wait at a transaction coordinator.
pub const TRANSACTION_REQUESTS_MAX: usize = 16_384;

/// Maximum time that a request waits for the markers of the previous transaction. Then the client retries.
pub const TRANSACTION_WAIT_MAX: Duration = Duration::from_secs(2);

/// Interval at which a marker is sent until its partition has confirmed it.
pub const MARKER_RETRY: Duration = Duration::from_secs(2);

/// Interval at which a partition checks its transactions and the requests that wait for their coordinators.
pub const TRANSACTION_SWEEP: Duration = Duration::from_secs(2);

/// The same in ticks.
pub const TRANSACTION_SWEEP_TICKS: u32 = 20;

/// Number of sweeps after which a request no longer waits for the coordinator. It is also the interval at which a partition asks
/// the coordinators about its open transactions.
pub const TRANSACTION_SWEEPS_MAX: u32 = 3;

/// Debug builds check this many entries of each table of a coordinator after a step. More would make large tests quadratic.
pub const ASSERTED_ENTRIES_MAX: usize = 16;

/// Maximum number of attempts to create one restore point that the metadata remembers.
pub const BACKUP_CLAIMS_MAX: usize = 64;

/// Maximum duration in ticks of the pause for a restore point.
pub const BACKUP_PAUSE_TICKS_MAX: u32 = 10;

/// The pause ends early once a shard has delayed so many inputs.
pub const BACKUP_PAUSE_INPUTS_MAX: usize = 16_384;

/// Maximum number of trims of a log of commands that wait for a restore point. A further one replaces the last.
pub const HELD_TRIMS_MAX: usize = 64;

/// Maximum number of entries in one read for a backup. Those that compaction has removed have no bytes that would limit them.
pub const EXPORT_ENTRIES_MAX: u64 = 8192;

/// Maximum size in bytes of such a read, unless it has only one entry.
pub const EXPORT_BYTES_MAX: u64 = 1 << 20;
