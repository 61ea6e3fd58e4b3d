//! Chooses the compacted segments that a pass writes as one, so that their number depends on the remaining records.

use laminarmq::{LogEnv, SegmentInfo, SegmentRewrite};

/// A follower that catches up stores a filler for each removed entry, all in one segment.
const MERGED_ENTRIES_MAX: u64 = 1 << 20;

/// Joins neighbours that are compacted and have at most `bytes_max` together. Pass the results to
/// [`Pass::rewrite`](super::Pass::rewrite).
pub fn merge_small<E: LogEnv>(
    segments: impl IntoIterator<Item = SegmentRewrite<E>>,
    bytes_max: u64,
) -> impl Iterator<Item = SegmentRewrite<E>> {
    let mut segments = segments.into_iter().peekable();
    std::iter::from_fn(move || {
        let first = segments.next()?;
        let head = *first.info();
        let mut bytes = head.store_bytes;
        let mut fits = |next: &SegmentInfo| {
            bytes += next.store_bytes;
            let is_small =
                bytes <= bytes_max && next.end_index - head.base_index <= MERGED_ENTRIES_MAX;
            is_small && head.is_compacted && next.is_compacted
        };
        Some(first.absorb(std::iter::from_fn(|| {
            segments.next_if(|next| fits(next.info()))
        })))
    })
}
