//! The limits of backups. Those of their format are in `laminarmq_backup::limits`.

use std::time::Duration;

pub(crate) const INTERVAL_DEFAULT: Duration = Duration::from_secs(60);
pub(crate) const INTERVAL_MIN: Duration = Duration::from_millis(100);
/// Retention and compaction wait for a complete point for at most a day.
pub(crate) const INTERVAL_MAX: Duration = Duration::from_hours(12);
pub(crate) const RETENTION_DEFAULT: Duration = Duration::from_hours(7 * 24);

/// File descriptors for the requests to the store, and its idle connections.
pub(crate) const DESCRIPTORS: usize = 32 + TIER_DESCRIPTORS;

/// The part of them for reads from the tiers.
pub const TIER_DESCRIPTORS: usize = 28;

/// Maximum size in bytes of the cache of the tiers. A larger one would not make sequential readers faster.
pub(crate) const TIER_CACHE_BYTES_MAX: u64 = 256 << 20;

/// A backup on the disk of the data directory leaves the budget of background work while its point is later than this.
pub(crate) const DELAY_IN_STEPS_MAX: Duration = Duration::from_secs(60);

/// Such a backup leaves a quarter of the disk free, up to the first of these sizes in bytes; or a twentieth, up to the second.
pub(crate) const FREE_BYTES_OF_SMALL_DISK_MAX: u64 = 1 << 30;
pub(crate) const FREE_BYTES_OF_LARGE_DISK_MAX: u64 = 32 << 30;

/// Points, and the packs of an idle cluster, have at most about this size in bytes.
pub(crate) const SMALL_OBJECT_BYTES: u64 = 64 << 10;
