//! Limits of the background work for share groups and queues.

use laminarmq_core::queues::Amount;
use std::time::Duration;

/// Time between two checks of all share groups. A check also applies the retention of declared queues.
pub(crate) const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Maximum number of partitions that are checked at once.
pub(crate) const CHECKS_AT_ONCE: usize = 64;

/// Maximum wait for a partition during a check.
pub(crate) const CHECK_WAIT_MAX: Duration = Duration::from_secs(5);

/// Maximum number of partitions whose dead letters are moved at once.
pub(crate) const DEAD_LETTER_MOVES_MAX: usize = 4;

/// The failed jobs of one move.
pub(crate) const DEAD_LETTERS_PER_MOVE: Amount = Amount {
    records_max: 1000,
    bytes_max: 512 << 10,
};

/// Maximum wait for the commit of dead letters.
pub(crate) const DEAD_LETTER_WAIT_MAX: Duration = Duration::from_secs(5);
