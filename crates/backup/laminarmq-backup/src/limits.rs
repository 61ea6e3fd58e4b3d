//! The limits of backups.

use std::time::Duration;

/// Maximum size of an object in bytes.
pub const OBJECT_BYTES_MAX: usize = 16 << 20;

/// Maximum size in bytes of the entries in an object. The rest is for the index of a pack.
pub const BLOCK_BYTES_MAX: usize = 15 << 20;

/// Maximum number of blocks in a pack.
pub(crate) const PACK_BLOCKS_MAX: usize = 4096;

/// Maximum size in bytes of a document without its compression. A run takes about 90.
pub(crate) const DOCUMENT_BYTES_MAX: u64 = 512 << 20;

/// A point has its changes in separate pages if they exceed this part of a block, so that lists of points stay quick.
pub(crate) const INLINE_CHANGES_DIVISOR: usize = 16;

/// Maximum number of topics that a summary names as deleted. At this limit, the list may be incomplete.
pub(crate) const DELETED_TOPICS_MAX: usize = 100;

/// Maximum number of points from a full one to the last that builds on it.
pub(crate) const CHAIN_POINTS_MAX: usize = 60;

/// Maximum time that a chain spans. It expires as a whole, so it delays the removal of deleted records.
pub(crate) const CHAIN_TIME_MAX: Duration = Duration::from_hours(6);

/// A pack of up to this size in bytes is read with one request, instead of its index first.
pub(crate) const SMALL_PACK_BYTES: u32 = 256 << 10;

/// Attempts of a request after transient errors. The store pauses and retries within each.
pub(crate) const STORE_ATTEMPTS_MAX: u32 = 3;

/// Maximum number of points that the store may fail to read for a list. Each takes all its attempts.
pub(crate) const FAILED_POINTS_MAX: usize = 2;

/// Number of further failed reads after which an object counts as unreadable, and of successful reads of the label before each. In a
/// store whose requests fail at random, that happens to less than one read in a million.
pub(crate) const UNREADABLE_PROBES: u32 = 3;
pub(crate) const LABEL_READS_PER_PROBE: u32 = 8;

/// With more unreadable points than this, the store counts as failing, and nothing is deleted.
pub(crate) const UNREADABLE_POINTS_MAX: usize = 8;

/// Maximum number of concurrent reads of one restore.
pub(crate) const DOWNLOADS_MAX: usize = 32;

/// Maximum number of objects in one deletion.
pub(crate) const DELETIONS_MAX: usize = 1000;

/// Points stay this much longer than their retention, for restores in progress; at most a seventh of the retention.
pub(crate) const EXPIRY_GRACE_MAX: Duration = Duration::from_hours(24);

/// Maximum time between two runs of the maintenance: the expiry, and the check that the needed objects exist.
pub(crate) const MAINTENANCE_INTERVAL_MAX: Duration = Duration::from_hours(6);

/// Maximum number of points that a new leader checks at once. The default retention keeps fewer.
pub(crate) const FIRST_CHECK_POINTS_MAX: u64 = 12_000;

/// Retention and compaction wait at most this long after the last complete point.
pub(crate) const HOLD_TIME_MAX: Duration = Duration::from_hours(24);

/// Interval at which a node checks its free space, and whether it leads.
pub(crate) const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Maximum wait for the response of another node.
pub(crate) const CALL_WAIT_MAX: Duration = Duration::from_secs(3);

/// A node responds after this time that its work is still in progress.
pub(crate) const POLL_WAIT: Duration = Duration::from_secs(1);

/// Number of consecutive requests without a response after which an upload is abandoned.
pub(crate) const POLL_FAILURES_MAX: u32 = 5;

/// Attempts to note the ends of all logs. They outlast an election.
pub(crate) const CUT_ATTEMPTS_MAX: u32 = 16;

/// Time between such attempts.
pub(crate) const RETRY_PAUSE: Duration = Duration::from_millis(250);

/// The node saves the time of the last complete point once that has advanced by this much.
pub(crate) const HOLD_SAVE_STEP: Duration = Duration::from_hours(1);

/// This long after the time for an upload is over, the remaining logs of topics wait for the next round.
pub(crate) const UPLOAD_OVERTIME_MAX: Duration = Duration::from_secs(120);

/// Uploads that no point names are deleted once the store has had no room for a point for this long.
pub(crate) const FULL_STORE_WAIT: Duration = Duration::from_secs(120);

/// The same if a draft names them, for which the expiry may still make room.
pub(crate) const FULL_STORE_DRAFT_WAIT: Duration = Duration::from_hours(1);

/// The time that one round may spend on removing deleted records from runs.
pub(crate) const TRIM_TIME_MAX: Duration = Duration::from_secs(10);

/// Number of consecutive rounds that may end with a change of the leader before that counts as a failure.
pub(crate) const REPLACED_ROUNDS_MAX: u32 = 4;

/// Number of consecutive rounds that may fail to read a log before the callers that wait for a point learn of it.
pub(crate) const UNREADABLE_ROUNDS_MAX: u32 = 3;

/// Size in bytes of the batches in a block of a tier. It is the least that a reader downloads.
pub(crate) const TIER_BLOCK_BYTES: usize = 256 << 10;

/// Maximum size in bytes of a run of a tier. Only one with a single large batch exceeds [`OBJECT_BYTES_MAX`].
pub const TIER_OBJECT_BYTES_MAX: usize = 65 << 20;

/// A leaf page is written once its runs have this number of blocks.
pub(crate) const TIER_LEAF_BLOCKS_MAX: usize = 1024;

/// Number of pages that a higher page lists.
pub(crate) const TIER_FAN_OUT: usize = 32;

/// Maximum number of pages that a node reads or writes at the same time, for a round.
pub(crate) const TIER_PAGE_REQUESTS_MAX: usize = 12;

/// Memory in bytes for the pages that the retention or the maintenance reads.
pub(crate) const AGENT_PAGE_CACHE_BYTES: usize = 512 << 10;

/// Interval at which a node checks whether a change of a tier is committed.
pub(crate) const TIER_COMMIT_POLL: Duration = Duration::from_millis(20);

/// Maximum number of these checks for one change.
pub(crate) const TIER_COMMIT_POLLS_MAX: u32 = 250;

/// Number of these checks after which the node proposes the change again.
pub(crate) const TIER_COMMIT_REPEAT_POLLS: u32 = 25;

/// One check finds at most this many missing objects of a tier. Each costs a few requests.
pub(crate) const TIER_LOSSES_MAX: usize = 100;

/// While complete points change nothing for a node that needs space, it asks for one at least once in this many checks.
pub(crate) const TIER_DEMAND_CHECKS_MAX: u32 = 64;

/// After a round without a complete point, a node that needs space waits this long before it asks for another.
pub(crate) const TIER_DEMAND_PAUSE: Duration = Duration::from_secs(3);

/// Without tiered topics, a node skips this number of checks before it looks again for tiers that are left.
pub(crate) const TIER_IDLE_CHECKS: u32 = 30;

/// Maximum number of overlapping objects of tiers that one run of the maintenance examines.
pub(crate) const TIER_OVERLAPS_MAX: usize = 1000;

/// Maximum number of borrowed parts in one mark, and of pages and sources in one list of origins. Each takes less than 400 bytes.
pub(crate) const MARK_PARTS_MAX: usize = 32 << 10;

/// Attempts to read all marks, which may expire meanwhile.
pub(crate) const MARK_LIST_ATTEMPTS_MAX: u32 = 4;

/// The upload of the tiers ends after the interval between points, but not before this time. So do all uploads for a nearly full disk.
pub(crate) const SLICE_TIME_MIN: Duration = Duration::from_secs(2);

/// The time for the tiers while a deletion waits for the point.
pub(crate) const DELETION_SLICE_TIME: Duration = Duration::from_secs(1);

/// The least time for the tiers in a round that was requested to upload them.
pub(crate) const FLUSH_SLICE_TIME_MIN: Duration = Duration::from_secs(10);

/// A node repeats each second that its disk is nearly full. The leader believes that for this time.
pub(crate) const SHORTAGE_NOTICE_TIME: Duration = Duration::from_secs(3);

/// Maximum number of concurrent writes, if together they are no larger than one object.
pub(crate) const SMALL_WRITES_MAX: usize = 12;

/// Maximum number of small runs that are read as one, and of the concurrent requests for them.
pub(crate) const JOINED_RUNS_MAX: usize = 48;
pub(crate) const JOINED_REQUESTS_MAX: usize = 16;

/// A node probes the store once work has been in progress or overdue for this time, and at most that often while the store responds.
pub(crate) const PROBE_DELAY: Duration = Duration::from_secs(4);

/// Maximum time of a probe. That for another node must end before [`CALL_WAIT_MAX`].
pub(crate) const PROBE_WAIT_MAX: Duration = Duration::from_secs(5);
pub(crate) const PEER_PROBE_WAIT_MAX: Duration = Duration::from_secs(2);

/// A node counts as cut off from the store for this time after it has last said so.
pub(crate) const CUT_OFF_TIME: Duration = Duration::from_secs(30);

/// Maximum number of other histories in the store that the status describes.
pub(crate) const OTHER_HISTORIES_MAX: usize = 8;
