//! What a partition remembers about its tier, apart from its log.

use laminarmq_types::tiering::{LocalRetention, SecuredTier};

/// What a tiered partition knows beside its log.
#[derive(Debug, Default)]
pub(crate) struct Tiering {
    /// As of the last check of the retention.
    pub(crate) local: LocalRetention,
    pub(crate) secured: SecuredTier,
    /// The evictable bytes, with the state for which they were measured.
    pub(crate) evictable: Option<(EvictableState, u64)>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct EvictableState {
    pub(crate) tier_revision: u64,
    pub(crate) start_index: u64,
    /// Evicted entries count until a copy without them replaces their segment. `None`: the first segment is not sealed.
    pub(crate) first_segment_bytes: Option<u64>,
}
