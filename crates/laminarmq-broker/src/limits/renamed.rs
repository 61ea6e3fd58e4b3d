//! Former limits and former names of limits, for programs that still use them.

use std::time::Duration;

/// Former name of [`NODE_TIMEOUT_TICKS`](super::NODE_TIMEOUT_TICKS).
#[deprecated(note = "renamed to `NODE_TIMEOUT_TICKS`")]
pub const SILENT_TICKS: u32 = super::NODE_TIMEOUT_TICKS;

/// Former name of [`QUIESCE_TICKS`](super::QUIESCE_TICKS).
#[deprecated(note = "renamed to `QUIESCE_TICKS`")]
pub const REST_TICKS: u32 = super::QUIESCE_TICKS;

/// Former name of [`RPC_WAIT_MAX`](super::RPC_WAIT_MAX).
#[deprecated(note = "renamed to `RPC_WAIT_MAX`")]
pub const ASK_WAIT_MAX: Duration = super::RPC_WAIT_MAX;

/// Former name of [`LEADER_UPDATE_RETRY`](super::LEADER_UPDATE_RETRY).
#[deprecated(note = "renamed to `LEADER_UPDATE_RETRY`")]
pub const NEWS_RETRY_WAIT: Duration = super::LEADER_UPDATE_RETRY;

/// Former name of [`LEADER_UPDATE_FULL_INTERVAL`](super::LEADER_UPDATE_FULL_INTERVAL).
#[deprecated(note = "renamed to `LEADER_UPDATE_FULL_INTERVAL`")]
pub const NEWS_ALL_EVERY: Duration = super::LEADER_UPDATE_FULL_INTERVAL;

/// Former name of [`ISR_UPDATE_INTERVAL`](super::ISR_UPDATE_INTERVAL).
#[deprecated(note = "renamed to `ISR_UPDATE_INTERVAL`")]
pub const IN_SYNC_NEWS_EVERY: Duration = super::ISR_UPDATE_INTERVAL;

/// Former name of [`ISR_UPDATE_GROUPS_MAX`](super::ISR_UPDATE_GROUPS_MAX).
#[deprecated(note = "renamed to `ISR_UPDATE_GROUPS_MAX`")]
pub const IN_SYNC_NEWS_LEN: usize = super::ISR_UPDATE_GROUPS_MAX;

/// Former name of [`FIND_LEADERS_GROUPS_MAX`](super::FIND_LEADERS_GROUPS_MAX).
#[deprecated(note = "renamed to `FIND_LEADERS_GROUPS_MAX`")]
pub const UNHEARD_LEN: usize = super::FIND_LEADERS_GROUPS_MAX;

/// Former name of [`DELAYED_APPENDS_MAX`](super::DELAYED_APPENDS_MAX).
#[deprecated(note = "renamed to `DELAYED_APPENDS_MAX`")]
pub const HELD_APPENDS_MAX: usize = super::DELAYED_APPENDS_MAX;

/// Former name of [`CLOCK_CHECK_INTERVAL`](super::CLOCK_CHECK_INTERVAL).
#[deprecated(note = "renamed to `CLOCK_CHECK_INTERVAL`")]
pub const CLOCK_LOOK_EVERY: Duration = super::CLOCK_CHECK_INTERVAL;

/// Former name of [`BOOTSTRAP_LOG_ATTEMPTS`](super::BOOTSTRAP_LOG_ATTEMPTS).
#[deprecated(note = "renamed to `BOOTSTRAP_LOG_ATTEMPTS`")]
pub const BOOTSTRAP_TELL_EVERY: u32 = super::BOOTSTRAP_LOG_ATTEMPTS;

/// Former name of [`REPLACE_AFTER_ATTEMPTS`](super::REPLACE_AFTER_ATTEMPTS).
#[deprecated(note = "renamed to `REPLACE_AFTER_ATTEMPTS`")]
pub const REPLACE_AFTER_LOOKS: u32 = super::REPLACE_AFTER_ATTEMPTS;

/// Former name of [`FULL_DISK_REPORT_INTERVAL`](super::FULL_DISK_REPORT_INTERVAL).
#[deprecated(note = "renamed to `FULL_DISK_REPORT_INTERVAL`")]
pub const ROOM_NEWS_EVERY: Duration = super::FULL_DISK_REPORT_INTERVAL;

/// Former name of [`FULL_DISK_REPORT_TICKS`](super::FULL_DISK_REPORT_TICKS).
#[deprecated(note = "renamed to `FULL_DISK_REPORT_TICKS`")]
pub const ROOM_NEWS_TICKS: u64 = super::FULL_DISK_REPORT_TICKS;

/// Former name of [`GROUP_METRICS_WAIT_MAX`](super::GROUP_METRICS_WAIT_MAX).
#[deprecated(note = "renamed to `GROUP_METRICS_WAIT_MAX`")]
pub const GROUPS_LOOK_MAX: Duration = super::GROUP_METRICS_WAIT_MAX;

/// Former name of [`SPACE_CHECK_INTERVAL`](super::SPACE_CHECK_INTERVAL).
#[deprecated(note = "renamed to `SPACE_CHECK_INTERVAL`")]
pub const SPACE_LOOK_EVERY: Duration = super::SPACE_CHECK_INTERVAL;

/// Former limit of the attempts of a starting node to reach the others.
#[deprecated(note = "has no effect: a starting node waits for a majority of the nodes")]
pub const BOOTSTRAP_LOOKS: u32 = 20;

/// Former limit of the open files of sealed segments.
#[deprecated(note = "has no effect: open files are a share of `Limits::descriptors`")]
pub const SEALED_FILES_OPEN_MAX: usize = 1024;

/// Former name of [`BACKGROUND_PAUSES_PER_WORK`](super::BACKGROUND_PAUSES_PER_WORK).
#[deprecated(note = "renamed to `BACKGROUND_PAUSES_PER_WORK`")]
pub const COMPACTION_PAUSES_PER_WORK: u32 = super::BACKGROUND_PAUSES_PER_WORK;

/// Former name of [`BACKGROUND_PAUSE_MAX`](super::BACKGROUND_PAUSE_MAX).
#[deprecated(note = "renamed to `BACKGROUND_PAUSE_MAX`")]
pub const COMPACTION_PAUSE_MAX: Duration = super::BACKGROUND_PAUSE_MAX;

/// Not used: each message from another node is delivered when it is decoded.
#[deprecated(note = "it has no effect")]
pub const PEER_DELIVER_LEN: usize = 256;

/// No longer used: a request has released its memory before its response is written.
#[deprecated(note = "it limits nothing")]
pub const JOINED_SHARE_MAX: usize = 1 << 20;
