//! Fills a page in the order of time.

use std::collections::BTreeMap;
use std::ops::Range;

use laminarmq_admin::Isolation;
use laminarmq_kafka::ErrorCode;
use laminarmq_query::merge::{Limits, Merge, Order};
use laminarmq_query::{Bounds, Position};

use super::fetch::{Scan, Source};
use super::page::Page;
use super::reader::Reader;
use crate::api::positions::OffsetAt;
use crate::api::problem::Problem;
use laminarmq_broker_node::limits::api::{PAGE_BYTES, READ_MEMORY_BYTES};

/// How many offsets a search is expected to pass for each record that it finds.
const OFFSETS_PER_MATCH: usize = 100;

/// Reads up to `until`, or else to the end in its direction. Returns whether it has arrived there.
pub(super) async fn fill(
    reader: &mut Reader,
    page: &mut Page,
    order: Order,
    until: Option<Position>,
) -> Result<bool, Problem> {
    // The ranges depend on the offsets, so these cannot wait for a fetch to check them.
    let with_epoch = Vec::from_iter(reader.cursor.epochs.keys().copied());
    reader.advance_epochs(&with_epoch).await;
    let ranges = ranges(reader, order, until).await?;
    let offsets_per_record = if reader.filter.is_empty() {
        2
    } else {
        OFFSETS_PER_MATCH
    };
    let limits = Limits {
        // Small records take twice the memory of their JSON.
        memory_bytes: 2 * PAGE_BYTES,
        scan_bytes: page.scan_bytes_max(),
        expected_offsets: page.space() * offsets_per_record,
    };
    page.reserve_exactly(&reader.call, READ_MEMORY_BYTES)
        .await?;
    let scan = Scan {
        call: &reader.call,
        source: &reader.source,
        filter: &reader.filter,
    };
    let mut merge = Merge::new(order, ranges, limits);
    while page.space() > 0
        && let Some((partition, record)) = merge.next(&scan).await?
    {
        page.push(partition, &record, &reader.cursor);
    }
    let mut remaining = 0;
    for (partition, Range { start, end }) in merge.left() {
        reader.cursor.set(
            partition,
            match order {
                Order::OldestFirst => start,
                Order::NewestFirst => end,
            },
        );
        remaining += u64::try_from(end - start).unwrap_or(0);
    }
    reader.status.remaining = Some(remaining);
    Ok(remaining == 0)
}

/// The offsets that are left in each partition with a leader.
async fn ranges(
    reader: &mut Reader,
    order: Order,
    until: Option<Position>,
) -> Result<Vec<(i32, Range<i64>)>, Problem> {
    let offsets = reader
        .cursor
        .entries()
        .filter_map(|(partition, offset)| Some((partition, offset?)));
    let offsets = BTreeMap::from_iter(offsets);
    let partitions = Vec::from_iter(offsets.keys().copied());
    let until = until.unwrap_or(match order {
        Order::OldestFirst => Position::End,
        Order::NewestFirst => Position::Start,
    });
    let Source {
        topic, isolation, ..
    } = &reader.source;
    // Before the last stable offsets, so that a record that arrives between them is not held back.
    let watermarks = match isolation {
        Isolation::ReadCommitted => {
            reader
                .call
                .ask_leaders_once(topic, &partitions, &OffsetAt::END)
                .await
        }
        Isolation::ReadUncommitted => BTreeMap::new(),
    };
    let places = reader
        .call
        .resolve_to_read(&reader.source, &partitions, until)
        .await?;
    let mut ranges = Vec::new();
    for (partition, place) in places {
        let Some(stop) = reader.unless_unavailable(partition, place)? else {
            continue;
        };
        let Bounds { start, end } = stop.bounds;
        let is_held_back =
            matches!(watermarks.get(&partition), Some(Ok(watermark)) if *watermark > end);
        reader
            .status
            .held_back_partitions
            .extend(is_held_back.then_some(partition));
        let offset = offsets[&partition];
        let range = match order {
            Order::OldestFirst if offset < start || (offset > end && !is_held_back) => {
                return Err(Problem::kafka(ErrorCode::OFFSET_OUT_OF_RANGE, None)
                    .about(format_args!("partition {partition}")));
            }
            Order::OldestFirst => offset..stop.offset,
            Order::NewestFirst => stop.offset..offset.min(end),
        };
        ranges.push((partition, range));
    }
    Ok(ranges)
}
