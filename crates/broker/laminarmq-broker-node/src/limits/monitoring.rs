//! Limits of what a node asks the others for its metrics and probes, and about the metadata quorum, and of its list of
//! connections.

use std::time::Duration;

/// Interval at which a coordinator asks for the end offsets of partitions without an in-sync replica on its node.
pub const END_OFFSETS_INTERVAL: Duration = Duration::from_secs(1);

/// Maximum number of groups in a request for end offsets: all partitions of a node, and the metadata.
pub(crate) const END_OFFSETS_GROUPS_MAX: usize = super::PARTITIONS_MAX + 1;

/// Interval at which a node checks after its start whether it has caught up.
pub const CATCH_UP_CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// Number of these checks for which it waits for the election of a partition's leader.
pub const CATCH_UP_ELECTION_CHECKS: u32 = 60;

/// Maximum time that a request for the state of the metadata quorum waits for its leader.
pub const QUORUM_WAIT_MAX: Duration = Duration::from_secs(5);

/// Maximum number of client connections in one response.
pub const CONNECTIONS_PER_PAGE: usize = 500;

/// Maximum length of the client id in the list of connections, in bytes.
pub(crate) const CLIENT_ID_BYTES_KEPT: usize = 255;

/// Maximum length of the name, and of the version, of a client's software in that list, in bytes.
pub(crate) const CLIENT_SOFTWARE_BYTES_KEPT: usize = 64;

// JSON needs at most 6 bytes for a byte of text. The other fields of a connection need less than 1 KiB.
const _: () = assert!(
    CONNECTIONS_PER_PAGE * (6 * (CLIENT_ID_BYTES_KEPT + 2 * CLIENT_SOFTWARE_BYTES_KEPT) + 1024)
        <= super::CONTROL_RESPONSE_BYTES_MAX as usize
);

/// Maximum number of replicas without a leader that the report of a node names.
pub const LEADERLESS_REPORTED_MAX: usize = 1000;

/// The sizes of the topics are first recorded this long after the start, when all partitions have published theirs.
pub const GROWTH_FIRST_SAMPLE: Duration = Duration::from_secs(5);

/// The interval of the further samples, and the number that is kept. The growth is the mean since the oldest one.
pub const GROWTH_INTERVAL: Duration = Duration::from_secs(30);
pub const GROWTH_SAMPLES: usize = 10;

/// The growth of a shorter time says too little.
pub const GROWTH_WINDOW_MIN: Duration = Duration::from_secs(10);

/// Health warns of a disk that is full within this time.
pub const GROWTH_HORIZON: Duration = Duration::from_hours(24);

/// For this warning, a disk is short of space if less than one in this many bytes is free or may be evicted.
pub const SHORTAGE_FREE_PART: u64 = 3;

/// On such a disk, the uploads of a tiered topic are too slow if they lack the records of more than this time.
pub const UPLOAD_LAG_MAX: Duration = Duration::from_secs(60);

/// Maximum number of partitions with an unreadable tier that a node names.
pub const TIER_FAILURES_NAMED: usize = 5;

/// Maximum number of topics that this warning names.
pub const GROWTH_TOPICS_NAMED: usize = 5;

/// Maximum number of descriptors of other processes that are looked at, to find those that hold a file.
pub(crate) const FOREIGN_DESCRIPTORS_MAX: usize = 200_000;
