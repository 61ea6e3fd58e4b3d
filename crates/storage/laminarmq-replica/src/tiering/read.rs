//! What a replica asks its caller to read from the bucket, and what it gets back.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;

use super::Tier;
use crate::{AbortedTransaction, Isolation, Offset, TimeTarget};

/// The part of a fetch that the local log does not serve. See [`FetchPlan::fill_from_tier`](crate::FetchPlan::fill_from_tier).
#[derive(Clone, Debug)]
pub struct TierRead {
    /// The tier when the fetch was planned.
    pub tier: Arc<Tier>,
    /// It begins with the batch that has the first offset, and takes only batches that begin before the end.
    pub offsets: Range<Offset>,
    /// Maximum size in bytes of the returned batches.
    pub max_bytes: u64,
    /// Return the first batch even if it alone is larger than `max_bytes`.
    pub at_least_one: bool,
    /// The isolation level.
    pub isolation: Isolation,
}

/// The part of a search by time that the local log does not serve.
#[derive(Clone, Debug)]
pub struct TierQuery {
    /// The tier at the time of the query.
    pub tier: Arc<Tier>,
    /// The search of the local log covers the records from this offset on.
    pub local_start: Offset,
    /// The wanted record.
    pub target: TimeTarget,
    /// With [`Isolation::ReadCommitted`], a result at or after it does not count.
    pub last_stable_offset: Offset,
}

/// Consecutive batches from the bucket.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TierBlock {
    /// It begins at the end of the previous block, and ends with its last batch.
    pub offsets: Range<Offset>,
    /// Whole batches, at least one.
    pub batches: Vec<Bytes>,
    /// The aborted transactions that may have records among them.
    pub aborted: Vec<AbortedTransaction>,
}

impl TierBlock {
    /// Whether it and the block before it list the same aborts across their boundary, so that one response may have both. A log that
    /// has lost the marker of a transaction ends that again, at another offset and perhaps with another outcome.
    pub(crate) fn agrees_with(&self, previous: &Self) -> bool {
        let boundary = self.offsets.start;
        let across = |block: &Self| {
            let aborted = block.aborted.iter();
            let open = aborted
                .filter(|abort| abort.first_offset < boundary && boundary <= abort.marker_offset);
            BTreeSet::from_iter(open.map(|abort| abort.marker_offset))
        };
        across(self) == across(previous)
    }

    /// The memory that it holds, in bytes.
    #[must_use]
    pub fn bytes(&self) -> usize {
        let batches: usize = self.batches.iter().map(Bytes::len).sum();
        batches + size_of_val(&self.batches[..]) + size_of_val(&self.aborted[..])
    }
}
