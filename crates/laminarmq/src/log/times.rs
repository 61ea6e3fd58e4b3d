//! Finds records by timestamp.
//!
//! An index entry has the largest timestamp of its segment up to and including its record. A binary search finds a
//! record that raises this maximum; its own timestamp equals the maximum. The timestamps of other records are only
//! in the store, so their headers are read one by one.

use std::ops::{ControlFlow, Range};

use super::lookup::Segments;
use crate::error::ReadError;
use crate::format::IndexEntry;
use crate::limits::SEARCH_BLOCK_ENTRIES;
use crate::record::EntryInfo;
use crate::segment::{ReadFile, View};

/// Intersection of `range`, the segment and the log.
fn within<R: ReadFile>(view: &View<'_, R>, log_start: u64, range: &Range<u64>) -> Range<u64> {
    range.start.max(log_start).max(view.base)..range.end.min(view.end())
}

/// Returns the first record in `range` whose timestamp is at or after `timestamp`.
pub(super) async fn first_at_or_after<S: Segments>(
    log: &S,
    range: Range<u64>,
    timestamp: i64,
) -> Result<Option<EntryInfo>, ReadError> {
    for number in 0..log.count() {
        let view = log.view(number);
        let part = within(&view, log.start(), &range);
        if part.is_empty() || view.bounds.summary.max_timestamp < timestamp {
            continue;
        }
        log.prepare(number).await?;
        let is_before = |entry: &IndexEntry| entry.max_timestamp < timestamp;
        let mut index = view.partition_point(view.base, part.end, is_before).await?;
        if index < part.start {
            // The record that raised the maximum to this timestamp is before the range.
            index = first_hidden(&view, part.clone(), timestamp).await?;
        }
        if index < part.end {
            let entry = log.entry_info(index).await?;
            if entry.max_timestamp < timestamp {
                // The search and the lookup agree, unless the index belongs to another store.
                return Err(view.not_written(index));
            }
            return Ok(Some(entry));
        }
    }
    Ok(None)
}

/// Returns the first record in `range` that has the largest timestamp of the range, and that timestamp.
pub(super) async fn newest<S: Segments>(
    log: &S,
    range: Range<u64>,
) -> Result<Option<(EntryInfo, i64)>, ReadError> {
    let mut newest: Option<(u64, i64)> = None;
    for number in 0..log.count() {
        let view = log.view(number);
        let part = within(&view, log.start(), &range);
        let largest = view.bounds.summary.max_timestamp;
        if part.is_empty() || newest.is_some_and(|(_, timestamp)| timestamp >= largest) {
            continue;
        }
        log.prepare(number).await?;
        let found = newest_in(&view, part).await?;
        if newest.is_none_or(|(_, timestamp)| found.1 > timestamp) {
            newest = Some(found);
        }
    }
    match newest {
        Some((index, timestamp)) => Ok(Some((log.entry_info(index).await?, timestamp))),
        None => Ok(None),
    }
}

/// As [`newest`], for a non-empty range inside one segment.
async fn newest_in<R: ReadFile>(
    view: &View<'_, R>,
    range: Range<u64>,
) -> Result<(u64, i64), ReadError> {
    let largest = view.entry(range.end - 1).await?.max_timestamp;
    let is_raised =
        range.start == view.base || view.entry(range.start - 1).await?.max_timestamp < largest;
    if is_raised {
        let is_before = |entry: &IndexEntry| entry.max_timestamp < largest;
        let index = view
            .partition_point(range.start, range.end, is_before)
            .await?;
        return Ok((index, largest));
    }
    let mut newest = (range.start, i64::MIN);
    each_timestamp(view, range, |index, timestamp| {
        if timestamp > newest.1 {
            newest = (index, timestamp);
        }
        ControlFlow::Continue(())
    })
    .await?;
    Ok(newest)
}

/// Returns the first record in `range` whose timestamp is at or after `timestamp`, or the end of the range. An
/// earlier record of the segment has such a timestamp, so records of the range may have one without raising the
/// maximum.
async fn first_hidden<R: ReadFile>(
    view: &View<'_, R>,
    range: Range<u64>,
    timestamp: i64,
) -> Result<u64, ReadError> {
    let before = view.entry(range.start - 1).await?.max_timestamp;
    let is_hidden = |entry: &IndexEntry| entry.max_timestamp <= before;
    let mut found = view
        .partition_point(range.start, range.end, is_hidden)
        .await?;
    each_timestamp(view, range.start..found, |index, other| {
        if other < timestamp {
            return ControlFlow::Continue(());
        }
        found = index;
        ControlFlow::Break(())
    })
    .await?;
    Ok(found)
}

/// Reads the timestamps of the records of `range`, which is inside the segment, until `visit` breaks.
async fn each_timestamp<R: ReadFile>(
    view: &View<'_, R>,
    range: Range<u64>,
    mut visit: impl FnMut(u64, i64) -> ControlFlow<()>,
) -> Result<(), ReadError> {
    let mut places = Vec::new();
    let mut index = range.start;
    while index < range.end {
        let most = (range.end - index).min(SEARCH_BLOCK_ENTRIES);
        view.places(index, usize::try_from(most).unwrap_or(1), &mut places)
            .await?;
        for place in &places {
            let (header, _) = view.chunk_header(index, place.position).await?;
            if visit(index, header.timestamp).is_break() {
                return Ok(());
            }
            index = header.end();
        }
    }
    Ok(())
}
