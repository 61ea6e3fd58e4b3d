//! The settings of a group coordinator.

use laminarmq_types::limits;
use std::time::Duration;

/// See `GroupConfig` of the broker, which documents and validates them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CoordinatorConfig {
    pub initial_rebalance_delay: Duration,
    pub session_timeout_min: Duration,
    pub session_timeout_max: Duration,
    pub offsets_retention: Duration,
    /// Whether an offset stays beyond its retention while its partition has the record at it.
    pub keeps_offsets_with_records: bool,
    pub state_bytes: u64,
    /// Minimum size of the commands between two checkpoints.
    pub checkpoint_bytes: u64,
}

impl CoordinatorConfig {
    /// Memory above `state_bytes` that only established groups may use.
    pub fn reserve_bytes(&self) -> u64 {
        self.state_bytes / 4
    }
}

impl Default for CoordinatorConfig {
    fn default() -> Self {
        Self {
            initial_rebalance_delay: limits::GROUP_INITIAL_DELAY_DEFAULT,
            session_timeout_min: limits::GROUP_SESSION_MIN_DEFAULT,
            session_timeout_max: limits::GROUP_SESSION_MAX_DEFAULT,
            offsets_retention: limits::OFFSETS_RETENTION_DEFAULT,
            keeps_offsets_with_records: false,
            state_bytes: limits::GROUP_STATE_BYTES_MAX,
            checkpoint_bytes: limits::GROUP_CHECKPOINT_BYTES_MIN,
        }
    }
}
