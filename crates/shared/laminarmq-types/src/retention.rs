//! The limits beyond which a partition deletes its oldest records.

use crate::tiering::LocalRetention;

/// The topic config that sets [`Retention::is_suspended`].
pub const EXPIRY_SUSPENDED: &str = "expiry.suspended";

/// Retention limits of a partition. `None` means no limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Retention {
    /// Maximum age in milliseconds: a segment is deleted when its newest record is older.
    pub age_ms: Option<u64>,
    /// Maximum size in bytes: a sealed segment is deleted when the segments after it have at least this
    /// size.
    pub bytes: Option<u64>,
    /// Maximum age of the write segment in milliseconds: an older one is rolled by the next entry.
    pub segment_age_ms: Option<u64>,
    /// A write segment of that age is rolled without a further entry, because its records must be compacted in time.
    pub rolls_without_append: bool,
    /// Nothing is deleted, not even the finished jobs of a queue that is short of disk space.
    pub is_suspended: bool,
    /// The size of a segment that suits `bytes`, unless the topic sets its own.
    pub fitted_segment_bytes: Option<u64>,
    /// The limits for records that a tier has too.
    pub local: LocalRetention,
}

impl Retention {
    /// An append at this time rolls a write segment that was created before the result.
    pub fn roll_before_ms(&self, now_ms: i64) -> Option<i64> {
        now_ms.checked_sub_unsigned(self.segment_age_ms?)
    }
}
