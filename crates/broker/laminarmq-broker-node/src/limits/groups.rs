//! Limits of consumer groups and their offsets.

use std::time::Duration;

/// Maximum size of the metadata of a committed offset, in bytes. The same as in Kafka.
pub const OFFSET_METADATA_BYTES_MAX: usize = 4096;

/// Minimum of that limit on hosts with little memory: about 20 000 offsets.
pub const GROUP_STATE_BYTES_MIN: u64 = 2 << 20;

/// Segment size of `__consumer_offsets`, in bytes: small, so that truncating the start of the log frees
/// space.
pub const GROUP_SEGMENT_BYTES: u64 = 1 << 20;

/// Maximum of `groups.initial_rebalance_delay`.
pub const GROUP_INITIAL_DELAY_MAX: Duration = Duration::from_secs(60);

/// Upper limit of both. The protocol has 31 bits for milliseconds.
pub const GROUP_SESSION_CEILING: Duration = Duration::from_secs(24 * 3600);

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

/// Maximum number of markers and questions to transaction coordinators that are queued on a node, and of those in flight.
pub const TRANSACTION_ERRANDS_MAX: usize = 16_384;

/// Minimum memory for the transactional ids of one partition of `__transaction_state`, in bytes.
pub const TRANSACTION_STATE_BYTES_MIN: u64 = 64 << 10;

/// Maximum size of the pattern of ListTransactions, and of the compiled form of any pattern, in bytes.
pub const TRANSACTION_PATTERN_BYTES_MAX: usize = 256 << 10;
