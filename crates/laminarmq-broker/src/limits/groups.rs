//! Limits of consumer groups and their offsets.

use std::time::Duration;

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

/// Maximum size of the metadata of a committed offset, in bytes. The same as in Kafka.
pub const OFFSET_METADATA_BYTES_MAX: usize = 4096;

/// Maximum memory for the groups of one partition of `__consumer_offsets`, in bytes: their stored state and
/// their active members.
pub const GROUP_STATE_BYTES_MAX: u64 = 128 << 20;

/// Minimum of that limit on hosts with little memory: about 20 000 offsets.
pub const GROUP_STATE_BYTES_MIN: u64 = 2 << 20;

/// Maximum size of the offsets in one command, in bytes. A longer list is split.
pub const GROUP_OFFSETS_BYTES: u64 = 256 << 10;

/// Maximum size of a checkpoint chunk in bytes, unless it contains a single larger record.
pub const GROUP_CHUNK_BYTES: u64 = 256 << 10;

/// Maximum size of a command of a partition of `__consumer_offsets`, in bytes: the record of a group, with
/// names and lengths.
pub const GROUP_COMMAND_BYTES_MAX: u32 = 16 << 20;

/// Maximum size of the uncommitted commands of a partition of `__consumer_offsets`, in bytes. A single
/// larger command is allowed.
pub const GROUP_PROPOSED_BYTES_MAX: usize = 8 << 20;

/// The limit that the replica itself applies to uncommitted entries of such a partition, in bytes. It is so
/// high that it is never reached first, and no command is rejected.
pub const GROUP_UNCOMMITTED_BYTES_MAX: u64 = 64 << 20;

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

/// Segment size of `__consumer_offsets`, in bytes: small, so that truncating the start of the log frees
/// space.
pub const GROUP_SEGMENT_BYTES: u64 = 1 << 20;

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

/// Maximum of `groups.initial_rebalance_delay`.
pub const GROUP_INITIAL_DELAY_MAX: Duration = Duration::from_secs(60);

/// Default minimum of the session timeout that a member may request. The same as in Kafka.
pub const GROUP_SESSION_MIN_DEFAULT: Duration = Duration::from_secs(6);

/// Default maximum of the session timeout that a member may request. The same as in Kafka.
pub const GROUP_SESSION_MAX_DEFAULT: Duration = Duration::from_secs(1800);

/// Upper limit of both. The protocol has 31 bits for milliseconds.
pub const GROUP_SESSION_CEILING: Duration = Duration::from_secs(24 * 3600);

/// Default retention time of the offsets of a group without members: seven days, as in Kafka.
pub const OFFSETS_RETENTION_DEFAULT: Duration = Duration::from_secs(7 * 24 * 3600);

/// Maximum of that retention time: 100 years.
pub const OFFSETS_RETENTION_MAX: Duration = Duration::from_secs(100 * 365 * 24 * 3600);

/// Capacity of the request queue of the group coordinator.
pub const GROUP_REQUESTS_LEN: usize = 1024;

/// Capacity of the command queue from the group coordinator to the shards. While it is full, no requests
/// are accepted.
pub const GROUP_OUTBOX_LEN: usize = 1024;

/// Capacity of the queue from the shards to the group coordinator, for committed commands and results of
/// proposals.
pub const GROUP_EVENTS_LEN: usize = 256;

/// Maximum number of groups with configs. Every node keeps them in memory.
pub const GROUPS_WITH_CONFIGS_MAX: usize = 4096;
