//! The bounds and defaults of settings, for programs that validate them or show them to their users.

pub use laminarmq_broker_node::limits::{
    BATCH_BYTES_MAX, CLUSTER_PORT_DEFAULT, FLUSH_THREADS_MAX, FRAME_BYTES_MIN, LISTENERS_MAX,
    MEMORY_MAX, MEMORY_MIN, REPLICAS_MAX, RETENTION_MAX, SCRUB_RATE_MAX, SCRUB_RATE_MIN,
    SHARDS_MAX, TOPIC_PARTITIONS_MAX,
};
