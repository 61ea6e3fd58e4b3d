//! The limits of share groups in a partition.

use std::time::Duration;

pub use laminarmq_replica::queues::{GROUP_NAME_BYTES_MAX, GROUPS_MAX, REASON_BYTES_MAX};

/// Maximum number of jobs of a partition that the workers of one group hold.
pub const HELD_MAX: usize = 8192;

/// Maximum number of deliveries that a queue with a rate saves up.
pub const BURST_MAX: u32 = 1_000_000;

/// Maximum duration of a lock or a lease, and of each extension.
pub const LEASE_MAX: Duration = Duration::from_hours(12);

/// Maximum wait before a retry.
pub const RETRY_DELAY_MAX: Duration = Duration::from_hours(7 * 24);

/// The highest delivery limit. Kafka's protocol counts deliveries in 15 bits.
pub const DELIVERIES_MAX: u16 = 10_000;

/// How long a letter that a redrive cannot move stays out of its way.
pub const REDRIVE_SKIP_DELAY: Duration = Duration::from_secs(30);
