//! Limits of the reads from tiers.

use laminarmq_broker_node::limits::TIER_DESCRIPTORS;
use std::time::Duration;

/// Maximum number of concurrent requests for blocks, and for the pages that list them.
pub(super) const REQUESTS_MAX: usize = 16;

/// Maximum number of slow requests that are repeated at the same time.
pub(super) const REPEATS_MAX: usize = 3;

/// Maximum number of concurrent reports of damaged objects. Each makes one request at a time, with a descriptor of the backup.
pub(super) const REPORTS_MAX: usize = 4;

/// Maximum number of concurrent searches by time.
pub const SEARCHES_MAX: usize = 8;
const _: () = assert!(REQUESTS_MAX + REPEATS_MAX + SEARCHES_MAX <= TIER_DESCRIPTORS);

/// Read-ahead begins only while fewer requests are running, so that a new reader need not wait for one.
pub(super) const READ_AHEAD_REQUESTS_MAX: usize = REQUESTS_MAX * 3 / 4;

/// The pages of tiers get one in this many bytes of the share.
pub(super) const PAGES_DIVISOR: usize = 8;

/// Maximum size of a request in bytes, unless it has a single block.
pub(super) const REQUEST_BYTES_MAX: u64 = 4 << 20;

/// The usual size of a block in bytes. A reader whose part of the cache is smaller gets no read-ahead.
pub(super) const BLOCK_BYTES: u64 = 256 << 10;

/// The read-ahead of a reader is divided into this many requests, so that some run while it reads the result of another.
pub(super) const REQUESTS_PER_WINDOW: u64 = 4;

/// Maximum read-ahead of one reader, in bytes.
pub(super) const WINDOW_BYTES_MAX: u64 = 8 * REQUEST_BYTES_MAX;

/// Every download counts as at least this many bytes, which limits their number in the cache.
pub(super) const CHARGE_BYTES_MIN: u64 = 64 << 10;

/// Maximum number of downloads that wait for their turn. Further readers ask again with their next fetch.
pub(super) const WAITING_MAX: usize = 4096;

/// Maximum number of readers whose positions are known.
pub(super) const READERS_MAX: usize = 2048;

/// Maximum number of failures, and of the other ranges and offsets that are remembered.
pub(super) const REMEMBERED_MAX: usize = 1024;

/// Interval of the work that no event causes. Fetches whose downloads wait for their turn are woken, so that they ask again.
pub(super) const TICK: Duration = Duration::from_millis(250);

/// A download begins only if its reader has asked for it this recently. Readers that have left cost no requests.
pub(super) const DEMAND_TIME: Duration = Duration::from_secs(1);

/// A reader counts as present for this long after it has asked. It exceeds [`DEMAND_TIME`], or the downloads of a reader that
/// pauses would evict its own blocks.
pub(super) const PRESENCE_TIME: Duration = Duration::from_millis(1500);
const _: () = assert!(2 * TICK.as_millis() < DEMAND_TIME.as_millis());
const _: () = assert!(DEMAND_TIME.as_millis() < PRESENCE_TIME.as_millis());

/// Maximum time for which downloaded blocks are kept for their reader while others wait for the memory.
pub(super) const PIN_TIME_MAX: Duration = Duration::from_secs(10);

/// Blocks, waiting downloads and positions of readers are dropped if they were not used for this long.
pub(super) const IDLE_TIME_MAX: Duration = Duration::from_secs(30);

/// A request is repeated after this many times the recent latency.
pub(super) const REPEAT_FACTOR: u32 = 4;
pub(super) const REPEAT_DELAY_MIN: Duration = Duration::from_millis(250);

/// The latency that is assumed before the first download.
pub(super) const LATENCY_AT_START: Duration = Duration::from_millis(250);

/// A request fails after this time, and [`REQUEST_TIME_PER_MIB`]. It exceeds the time for which the store's client retries.
pub(super) const REQUEST_TIME_MAX: Duration = Duration::from_secs(20);
pub(super) const REQUEST_TIME_PER_MIB: Duration = Duration::from_secs(4);

/// Minimum time between a failed download and the next attempt.
pub(super) const RETRY_DELAY: Duration = Duration::from_secs(1);

/// A failure of the store is forgotten after this time, unless it recurs. A damaged object is tried again at this interval.
pub(super) const FAILURE_TIME: Duration = Duration::from_secs(60);

/// Maximum wait of a share group for a download.
pub(super) const FILL_WAIT_MAX: Duration = Duration::from_secs(10);

/// Maximum duration of a search by time. It is below the time for which clients wait for a response by default.
pub(crate) const SEARCH_WAIT_MAX: Duration = Duration::from_secs(20);

/// A download of up to this size in bytes also takes the small runs that follow it, if their pages are read within the next limit.
pub(super) const SMALL_RUN_BYTES_MAX: u64 = BLOCK_BYTES / 4;
pub(super) const SMALL_RUNS_WAIT_MAX: Duration = Duration::from_secs(3);
