//! Limits of what a node asks the others for its metrics and probes, and about the metadata quorum.

use std::time::Duration;

/// Interval at which a coordinator asks for the end offsets of partitions without an in-sync replica on its node.
pub(crate) const END_OFFSETS_INTERVAL: Duration = Duration::from_secs(1);

/// Maximum number of groups in a request for end offsets: all partitions of a node, and the metadata.
pub(crate) const END_OFFSETS_GROUPS_MAX: usize = super::PARTITIONS_MAX + 1;

/// Interval at which a node checks after its start whether it has caught up.
pub(crate) const CATCH_UP_CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// Number of these checks for which it waits for the election of a partition's leader.
pub(crate) const CATCH_UP_ELECTION_CHECKS: u32 = 60;

/// Maximum time that a request for the state of the metadata quorum waits for its leader.
pub(crate) const QUORUM_WAIT_MAX: Duration = Duration::from_secs(5);
