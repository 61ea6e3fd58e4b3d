//! The limits of `laminarmq-core`. They are declared again, so that they are a part of this crate's stable interface.

use std::time::Duration;

macro_rules! shared {
    ($($name:ident: $type:ty,)*) => {$(
        #[doc = concat!("See [`laminarmq_core::limits::", stringify!($name), "`].")]
        pub const $name: $type = laminarmq_core::limits::$name;
    )*};
}

shared! {
    BATCH_OVERHEAD_BYTES: u32,
    BATCH_BYTES_DEFAULT: u32,
    BATCH_BYTES_MAX: u32,
    TIMESTAMP_AFTER_MAX_MS: i64,
    HEARTBEAT_TICKS: u32,
    NODE_TIMEOUT_TICKS: u32,
    NODES_MAX: usize,
    REPLICAS_MAX: usize,
    MOVES_PER_NODE_MAX: usize,
    MOVES_PER_COMMAND_MAX: usize,
    NODE_TEXT_BYTES_MAX: usize,
    GROUP_ID_BYTES_MAX: usize,
    GROUP_NAME_BYTES_MAX: usize,
    GROUP_CLIENT_ID_BYTES_MAX: usize,
    GROUPS_PER_PARTITION_MAX: usize,
    GROUP_MEMBERS_MAX: usize,
    GROUP_PROTOCOLS_MAX: usize,
    GROUP_BYTES_MAX: u64,
    GROUP_STATE_BYTES_MAX: u64,
    GROUP_OFFSETS_BYTES: u64,
    GROUP_CHUNK_BYTES: u64,
    GROUP_PROPOSED_BYTES_MAX: usize,
    GROUP_PROPOSED_MAX: usize,
    GROUP_QUEUED_MAX: usize,
    GROUP_QUEUED_BYTES_MAX: usize,
    GROUP_CHECKPOINT_BYTES_MIN: u64,
    GROUP_NEW_MEMBER_WAIT_MAX: Duration,
    GROUP_EXPIRY_INTERVAL: Duration,
    GROUP_INITIAL_DELAY_DEFAULT: Duration,
    GROUP_SESSION_MIN_DEFAULT: Duration,
    GROUP_SESSION_MAX_DEFAULT: Duration,
    OFFSETS_RETENTION_DEFAULT: Duration,
    GROUPS_WITH_CONFIGS_MAX: usize,
    RECOVERED_PRODUCER_IDS: u64,
    DELAYED_APPENDS_MAX: usize,
    TOPIC_PARTITIONS_MAX: u32,
    SEGMENT_AGE_DEFAULT_MS: u64,
    SEGMENT_BYTES_DEFAULT: u64,
    SEGMENT_BYTES_MIN: u64,
    SEGMENT_BYTES_MAX: u64,
    TOPIC_NAME_BYTES_MAX: usize,
    TOPIC_CONFIGS_MAX: usize,
    COMMAND_BYTES_MAX: usize,
    CONFIG_VALUE_BYTES_MAX: usize,
    REQUESTS_IN_FLIGHT_DEFAULT: usize,
    RETENTION_DEFAULT: Duration,
    BOOTSTRAP_LOG_ATTEMPTS: u32,
    BOOTSTRAP_LAST_NODES_WAIT: Duration,
    REPLACE_AFTER_ATTEMPTS: u32,
    METADATA_CHECKPOINT_BYTES_MIN: u64,
    DELETED_PARTITIONS_MAX: usize,
    GROUP_COMMAND_BYTES_MAX: u32,
    GROUP_UNCOMMITTED_BYTES_MAX: u64,
    SHARDS_MAX: usize,
    ELECTION_TICKS: u32,
    QUIESCE_TICKS: u32,
}
