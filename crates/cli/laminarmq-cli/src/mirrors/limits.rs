//! The intervals and sizes of a mirror.

use std::time::Duration;

/// Interval of the searches for new topics, partitions and leaders, and of the copies of group offsets.
pub(super) const SCAN_INTERVAL: Duration = Duration::from_secs(2);
/// Interval of the copies of configs, schedules, ACLs and quotas, and of the settings of schemas.
pub(super) const SETTINGS_INTERVAL: Duration = Duration::from_secs(10);
pub(super) const REPORT_INTERVAL: Duration = Duration::from_secs(1);
/// The pause before a step is repeated, and between the checks of a wait.
pub(super) const RETRY_PAUSE: Duration = Duration::from_millis(200);

/// Number of topics, groups or partitions that are queried at the same time.
pub(super) const QUERIES_AT_ONCE: usize = 8;

/// Two lanes let one fetch while the other appends.
pub(super) const LANES_PER_PAIR: usize = 2;
/// The lanes share this many fetched bytes. A lane takes at least one batch.
pub(super) const FETCHED_BYTES: u64 = 16 << 20;
pub(super) const LANE_BYTES_MIN: u64 = 16 << 10;
pub(super) const LANE_BYTES_MAX: u64 = 4 << 20;
/// How long the source waits for new records, in milliseconds.
pub(super) const FETCH_WAIT_MS: i32 = 500;
/// A lane that has caught up collects records for this long, because each step costs an entry in the log of the target.
pub(super) const ROUND_TIME_MIN: Duration = Duration::from_millis(50);

/// A delay gets a remark after this many milliseconds.
pub(super) const DELAY_NOTED_MS: i64 = 3_000;
/// A failure that another attempt may overcome fails health, or a promotion, after this many milliseconds.
pub(super) const DELAY_MAX_MS: i64 = 30_000;
/// Kafka's topics count as deleted after this many milliseconds, because a broker that starts may list only some.
pub(super) const UNLISTED_MAX_MS: i64 = 6_000;
/// Bounds of the pause of a partition after a failure, in milliseconds.
pub(super) const BACKOFF_MIN_MS: i64 = 100;
pub(super) const BACKOFF_MAX_MS: i64 = 5_000;

/// Bounds of the age at which the bookmark of an idle partition is written again, in milliseconds.
pub(super) const BOOKMARK_AGE_MIN_MS: i64 = 1_000;
pub(super) const BOOKMARK_AGE_MAX_MS: i64 = 3_600_000;
/// Unchanged offsets are committed again after this many milliseconds, so that they do not expire.
pub(super) const OFFSET_AGE_MAX_MS: i64 = 45_000;

/// The position of a schedule is copied once it is this many milliseconds old. Until then, its job may bring it.
pub(super) const POSITION_AGE_MS: i64 = 10_000;
/// The time for the leaders of the source to learn that their schedules are stopped. A later job makes the promotion fail.
pub(super) const HAND_OVER_WAIT: Duration = Duration::from_secs(1);
