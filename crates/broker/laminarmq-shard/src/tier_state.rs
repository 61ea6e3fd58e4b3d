//! What a partition remembers about its tier, apart from its log.

use laminarmq_types::tiering::{LocalRetention, SecuredTier};

/// What a tiered partition knows beside its log.
#[derive(Debug, Default)]
pub(super) struct Tiering {
    /// As of the last check of the retention.
    pub(super) local: LocalRetention,
    pub(super) secured: SecuredTier,
    /// The evictable bytes, with the state for which they were measured.
    pub(super) evictable: Option<(EvictableState, u64)>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct EvictableState {
    pub(super) tier_revision: u64,
    pub(super) start_index: u64,
    /// Evicted entries count until a copy without them replaces their segment. `None`: the first segment is not sealed.
    pub(super) first_segment_bytes: Option<u64>,
}
