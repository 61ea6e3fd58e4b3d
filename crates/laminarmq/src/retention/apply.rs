//! Keeps a log near the limits of a policy, whatever the size of its segments.

use std::time::Duration;

use super::{Policy, is_older, plan};
use crate::env::{LogEnv, poll_ready};
use crate::error::TruncateError;
use crate::format::INDEX_ENTRY_LENGTH;
use crate::limits::{RECLAIMED_BYTES_MIN, RETENTION_PARTS};
use crate::log::{Log, ReclaimError};
use crate::record::SegmentInfo;

/// What the owner of a log knows about its records, beyond their timestamps.
#[derive(Clone, Copy)]
pub(crate) struct Protection<'a> {
    /// The records from this index on are kept.
    pub(crate) needed: u64,
    /// By the base index of a segment: an age that its newest record does not exceed, whatever the system's clock says.
    pub(crate) max_age_of: &'a dyn Fn(u64) -> Option<Duration>,
}

impl<E: LogEnv> Log<E> {
    /// Deletes the records that a policy does not retain, and frees their space. Blocks. Sizes include the index files.
    ///
    /// The write segment is rolled after an eighth of `max_age_ms`, so with regular calls a record is deleted at most that much too
    /// late. If deleting whole segments leaves more than twice `max_bytes`, and at least 1 MiB too much, the rest of the first segment is
    /// copied as by [`Log::reclaim`]. A segment with a timestamp in the future counts as being as old as the next one.
    ///
    /// # Errors
    ///
    /// See [`ReclaimError`]. Some of the records may be deleted nevertheless.
    pub fn apply_retention(&mut self, policy: &Policy) -> Result<(), ReclaimError> {
        let protection = Protection {
            needed: u64::MAX,
            max_age_of: &|_| None,
        };
        self.apply_retention_with(policy, protection, &|| {})
    }

    /// As [`Log::apply_retention`], for records that are not protected. It calls `make_room` if a deletion needs free space.
    pub(crate) fn apply_retention_with(
        &mut self,
        policy: &Policy,
        protection: Protection<'_>,
        make_room: &dyn Fn(),
    ) -> Result<(), ReclaimError> {
        let needed = protection.needed;
        let mut segments = self.dated_segments(protection);
        redate_future_segments(&mut segments, self.now_ms());
        let start = plan(&segments, self.now_ms(), policy).start_index;
        self.delete_segments_below(start.min(needed))?;
        if let Some(max_age_ms) = policy.max_age_ms {
            self.expire_write_segment(max_age_ms, protection, make_room)?;
        }
        let Some(max_bytes) = policy.max_bytes else {
            return Ok(());
        };
        match self
            .start_within(max_bytes)?
            .filter(|start| *start <= needed)
        {
            Some(start) if start == self.end_index() => poll_ready(self.clear_safely(make_room))?,
            Some(start) => {
                poll_ready(self.truncate_prefix(start))?;
                self.reclaim()?;
            }
            None => {}
        }
        Ok(())
    }

    /// Deletes the sealed segments that have only records below `index`, which needs no free space.
    pub(crate) fn delete_segments_below(&mut self, index: u64) -> Result<(), TruncateError> {
        let bases = self.segments().skip(1).map(|segment| segment.base_index);
        let start = bases.take_while(|base| *base <= index).last();
        start.map_or(Ok(()), |start| poll_ready(self.truncate_prefix(start)))
    }

    /// The segments, with the size of each index added to that of its store.
    pub(crate) fn sized_segments(&self) -> impl Iterator<Item = SegmentInfo> {
        self.segments()
            .zip(self.all_segments())
            .map(|(info, segment)| SegmentInfo {
                store_bytes: info.store_bytes + segment.count * INDEX_ENTRY_LENGTH as u64,
                ..info
            })
    }

    fn dated_segments(&self, protection: Protection<'_>) -> Vec<SegmentInfo> {
        let now_ms = self.now_ms();
        Vec::from_iter(self.sized_segments().map(|mut segment| {
            if let Some(newest) = &mut segment.max_timestamp
                && let Some(age) = (protection.max_age_of)(segment.base_index)
            {
                let age_ms = i64::try_from(age.as_millis()).unwrap_or(i64::MAX);
                *newest = now_ms.saturating_sub(age_ms).max(*newest);
            }
            segment
        }))
    }

    fn expire_write_segment(
        &mut self,
        max_age_ms: u64,
        protection: Protection<'_>,
        make_room: &dyn Fn(),
    ) -> Result<(), TruncateError> {
        let segments = self.dated_segments(protection);
        let write = segments.last().expect("a log has a segment");
        let now_ms = self.now_ms();
        let has_expired = |segment: &SegmentInfo| is_older(segment, None, now_ms, max_age_ms);
        let count = segments.len();
        if count == 1 && has_expired(write) && write.end_index <= protection.needed {
            return poll_ready(self.clear_safely(make_room));
        }
        // While needed records hold up the deletion, further rolls would only multiply the files.
        let is_held_up = count > 1 && has_expired(&segments[0]);
        if !is_held_up && now_ms.abs_diff(write.created_ms) > max_age_ms / RETENTION_PARTS {
            poll_ready(self.roll_if_possible())?;
        }
        Ok(())
    }

    /// The last start in the first segment that leaves `max_bytes`, if it frees enough to be worth a copy.
    fn start_within(&self, max_bytes: u64) -> Result<Option<u64>, TruncateError> {
        let total: u64 = self
            .sized_segments()
            .map(|segment| segment.store_bytes)
            .sum();
        let excess = total.saturating_sub(max_bytes);
        let least = max_bytes.max(RECLAIMED_BYTES_MIN);
        let first = self.sized_segments().next().expect("a log has a segment");
        if excess < least {
            return Ok(None);
        }
        if excess >= first.store_bytes {
            return Ok(Some(first.end_index));
        }
        let mut low = self.start_index();
        let mut high = first.end_index;
        let mut found = None;
        while low < high {
            let middle = low.midpoint(high);
            let position = poll_ready(self.entry(middle))?.position;
            // The records that an earlier copy has left out have no entries.
            let entries = self.all_segments()[0]
                .count
                .saturating_sub(first.end_index - middle);
            let freed = position + entries * INDEX_ENTRY_LENGTH as u64;
            if freed <= excess {
                found = (freed >= least / 2).then_some(middle);
                low = middle + 1;
            } else {
                high = middle;
            }
        }
        Ok(found)
    }
}

/// Otherwise one record from a time when the clock was ahead would keep all later ones.
fn redate_future_segments(segments: &mut [SegmentInfo], now_ms: i64) {
    let mut next_created_ms = now_ms;
    for segment in segments.iter_mut().rev() {
        if segment.max_timestamp > Some(now_ms) {
            segment.max_timestamp = Some(next_created_ms);
        }
        if segment.created_ms <= now_ms {
            next_created_ms = segment.created_ms;
        }
    }
}
