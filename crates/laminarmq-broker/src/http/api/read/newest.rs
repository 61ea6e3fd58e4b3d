//! Reads partitions backwards. Logs can only be read forwards, so it reads a window before the cursor in each partition, and keeps
//! the newest records of them all.

use super::fetch::Wanted;
use super::page::Page;
use super::reader::Reader;
use super::record::{Found, RecordView, size};
use crate::http::api::Problem;
use crate::http::api::operation::encode;
use crate::http::api::positions::OffsetAt;
use crate::limits::api::PAGE_BYTES;

use std::cmp::Reverse;
use std::collections::VecDeque;

/// The offsets that a filter looks at in all partitions together.
const FILTER_WINDOW: usize = 100_000;

struct Candidate {
    /// The timestamp, but never above that of a later record of its partition, so that the partition keeps its order.
    time: i64,
    at: usize,
    record: Found,
}

/// Returns whether all partitions are at their start.
pub(super) async fn fill(reader: &mut Reader, page: &mut Page) -> Result<bool, Problem> {
    let partitions =
        Vec::from_iter((0..reader.cursor.offsets.len()).map(|at| reader.cursor.partition(at)));
    let starts = Vec::from_iter(
        reader
            .call
            .offsets(&reader.source.topic, &partitions, OffsetAt::START)
            .await?
            .into_values(),
    );
    page.reserve(&reader.call).await?;
    let mut kept = Vec::new();
    for (at, start) in starts.iter().enumerate() {
        let (records, next) = window(reader, at, *start, page).await?;
        reader.cursor.offsets[at] = next;
        let mut time = i64::MAX;
        kept.extend(records.into_iter().rev().map(|record| {
            time = time.min(record.timestamp);
            Candidate { time, at, record }
        }));
        kept.sort_by_key(|it| Reverse(it.time));
        let mut bytes = 0;
        let fitting = kept
            .iter()
            .take(page.space())
            .take_while(|it| {
                let fits = bytes < page.bytes_max();
                bytes += size(&it.record);
                fits
            })
            .count();
        for Candidate { at, record, .. } in kept.drain(fitting..) {
            reader.cursor.offsets[at] = reader.cursor.offsets[at].max(record.offset + 1);
        }
    }
    for Candidate { at, record, .. } in &kept {
        page.push(
            &encode(&RecordView::of(partitions[*at], record)),
            &reader.cursor,
        );
    }
    Ok(reader
        .cursor
        .offsets
        .iter()
        .zip(starts)
        .all(|(offset, start)| *offset <= start))
}

/// Returns the last records before the cursor in one partition, and the offset before which to continue.
async fn window(
    reader: &Reader,
    at: usize,
    start: i64,
    page: &Page,
) -> Result<(VecDeque<Found>, i64), Problem> {
    let until = reader.cursor.offsets[at];
    let lanes = reader.cursor.offsets.len();
    let limit = page.space();
    // Markers of transactions take offsets too.
    let width = if reader.filter.is_set() {
        (FILTER_WINDOW / lanes).max(limit)
    } else {
        2 * limit
    };
    let mut from = until
        .saturating_sub_unsigned(width as u64)
        .max(start)
        .min(until);
    let mut records = VecDeque::new();
    let mut bytes = 0;
    let mut scanned_bytes = 0;
    let mut next = from;
    let mut began = from;
    while next < until {
        let chunk = reader
            .source
            .read(
                &reader.call,
                reader.cursor.partition(at),
                Wanted::range(next..until, &reader.filter),
            )
            .await?;
        bytes += chunk.records.iter().map(size).sum::<usize>();
        records.extend(chunk.records);
        while records.len() > limit || bytes > PAGE_BYTES && records.len() > 1 {
            let oldest = records.pop_front().expect("it has some");
            (from, bytes) = (oldest.offset + 1, bytes - size(&oldest));
        }
        if chunk.is_last {
            break;
        }
        (next, scanned_bytes) = (chunk.next, scanned_bytes + chunk.scanned_bytes);
        if scanned_bytes > page.scan_bytes_max() / lanes && until - next > 1 {
            // The window is too large for the budget. Its last part is tried, of half the width that the budget has covered.
            let narrower = ((next - began) / 2).clamp(1, until - next);
            (began, next, from) = (until - narrower, until - narrower, until - narrower);
            (records, bytes) = (VecDeque::new(), 0);
            scanned_bytes = 0;
        }
    }
    Ok((records, from))
}
