//! Limits of topics and partitions, and of the shards and the controller that manage them.

use std::time::Duration;

/// Capacity of a shard's mailbox. Senders wait while it is full.
pub const MAILBOX_LEN: usize = 1024;

/// Maximum number of inputs that a shard takes from its mailbox per step.
pub const SHARD_BATCH_LEN: usize = 256;

/// Maximum number of reads per shard input, so that a fetch of very many partitions does not block other
/// requests.
pub const READS_PER_INPUT: usize = 512;

/// Capacity of the controller's request queue.
pub const CONTROLLER_QUEUE_LEN: usize = 256;

/// Capacity of the queue of committed metadata commands between shard 0 and the controller.
pub const APPLIED_QUEUE_LEN: usize = 4096;

/// Interval at which a node checks whether a new feature level can be finalized, until it is.
pub const FEATURE_CHECK_EVERY: Duration = Duration::from_secs(1);
/// By default, a feature level is finalized after all nodes have supported it for this time. Until then, nodes can return to the
/// previous version.
pub const FINALIZE_AFTER: Duration = Duration::from_secs(24 * 3600);

/// Maximum time that a metadata change waits for a leader of the metadata group.
pub const PROPOSE_WAIT_MAX: Duration = Duration::from_secs(10);

/// Interval at which a starting node retries to register its address.
pub const REGISTER_RETRY_WAIT: Duration = Duration::from_secs(1);

/// Pause of a task that changes the metadata, while it waits for other nodes.
pub const PROPOSE_RETRY_WAIT: Duration = Duration::from_millis(50);

/// Maximum time to wait for the leaders of new partitions. Then the CreateTopics response is sent without
/// them.
pub const LEADERS_WAIT_MAX: Duration = Duration::from_secs(10);

/// Maximum number of partitions per node.
pub const PARTITIONS_MAX: usize = 32 << 10;

/// Maximum number of topics in a CreateTopics or DeleteTopics request.
pub const TOPICS_PER_CHANGE_MAX: usize = 1024;

/// Maximum number of topics and nodes in a DescribeConfigs response.
pub const SETTINGS_RESOURCES_MAX: usize = 4096;

/// Maximum number of partitions in a DescribeTopicPartitions response; clients request the next page.
pub const DESCRIBED_PARTITIONS_MAX: usize = 2000;

/// Maximum number of producers in a DescribeProducers response.
pub const DESCRIBED_PRODUCERS_MAX: usize = 100_000;

/// Maximum of that default.
pub const RETENTION_MAX: Duration = Duration::from_secs(100 * 365 * 24 * 3600);

/// Default interval of the retention check.
pub const RETENTION_CHECK_DEFAULT: Duration = Duration::from_secs(30);

/// Interval of the checks that do not wait for that: of partitions above their size, and of all while disk space is short.
pub const URGENT_RETENTION_CHECK: Duration = Duration::from_secs(2);

/// The pause between attempts to create a topic of the settings on a full disk.
pub const INITIAL_TOPIC_RETRY_WAIT: Duration = Duration::from_secs(2);

/// A node of a cluster tries this long to create a topic that its settings name.
pub const INITIAL_TOPIC_WAIT_MAX: Duration = Duration::from_secs(120);
