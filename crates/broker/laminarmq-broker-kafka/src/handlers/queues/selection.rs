//! Matches acquired offsets with the batches that were read for them.
//!
//! A batch of which less than half is acquired is trimmed, as compaction would trim it. Otherwise workers that take single jobs would
//! each receive all of it.

use bytes::Bytes;
use laminarmq_broker_node::limits::{
    CACHED_READ_BYTES_MAX, SHARE_TRIM_BYTES_MIN, SHARE_TRIM_COMPRESSED_BYTES_MIN,
};
use laminarmq_broker_services::queues::Excerpts;
use laminarmq_kafka::batch::{BatchError, BatchHeader, Compression, HEAD_BYTES, retain_records_in};
use laminarmq_replica::{Offset, Payload};
use laminarmq_shard::queues::records::STORED;
use laminarmq_types::queues::Run;
use std::ops::Range;

#[derive(Debug, Default)]
pub(super) struct Selection {
    /// Together, they are whole batches.
    pub(super) pieces: Vec<Bytes>,
    /// The acquired offsets that have a record.
    pub(super) runs: Vec<Run>,
    /// Those whose records compaction has removed.
    pub(super) gaps: Vec<Range<Offset>>,
}

/// Whether [`select`] takes too long for a thread that serves connections.
pub(super) fn is_slow(batches: &[Payload], runs: &[Run]) -> bool {
    let headers = batches.iter().filter_map(|it| header_of(it).ok());
    let mut bytes = 0;
    headers.filter(|it| needs_trim(it, runs)).any(|header| {
        bytes += header.size as u64;
        is_compressed(&header) || bytes > CACHED_READ_BYTES_MAX
    })
}

/// Trims compressed batches ahead of [`select`], which would decompress all records for each request.
pub(super) fn narrow(
    mut batches: Vec<Payload>,
    runs: &[Run],
    mut excerpts: Excerpts,
) -> Result<Vec<Payload>, BatchError> {
    for batch in &mut batches {
        let header = header_of(batch)?;
        if needs_trim(&header, runs) {
            excerpts.narrow_compressed(batch, header, runs)?;
        }
    }
    Ok(batches)
}

/// Both lists ascend.
pub(super) fn select(batches: Vec<Payload>, runs: &[Run]) -> Result<Selection, BatchError> {
    let mut selection = Selection::default();
    for batch in batches {
        let header = header_of(&batch)?;
        let mut has_jobs = false;
        let mut take = |offsets| {
            let mut is_acquired = false;
            for run in within(runs, offsets) {
                selection.add(run);
                is_acquired = true;
            }
            has_jobs |= is_acquired;
            is_acquired
        };
        let trimmed = if needs_trim(&header, runs) {
            let body = &batch.body[HEAD_BYTES - batch.head.len()..];
            retain_records_in(header, body, &STORED, None, |record| {
                take(range(record.offset, record.offset))
            })?
        } else {
            take(range(header.base_offset, header.last_offset()));
            None
        };
        if has_jobs {
            let Payload { head, body } = trimmed.map_or(batch, Payload::whole);
            selection
                .pieces
                .extend([head, body].into_iter().filter(|it| !it.is_empty()));
        }
    }
    for run in runs {
        let mut start = run.offsets.start;
        let present = within(&selection.runs, run.offsets.clone()).map(|it| it.offsets);
        for next in present.chain(std::iter::once(run.offsets.end..run.offsets.end)) {
            selection
                .gaps
                .extend((start < next.start).then_some(start..next.start));
            start = next.end;
        }
    }
    Ok(selection)
}

impl Selection {
    fn add(&mut self, run: Run) {
        match self.runs.last_mut() {
            Some(last)
                if last.offsets.end == run.offsets.start && last.deliveries == run.deliveries =>
            {
                last.offsets.end = run.offsets.end;
            }
            _ => self.runs.push(run),
        }
    }
}

fn header_of(batch: &Payload) -> Result<BatchHeader, BatchError> {
    BatchHeader::parse(if batch.head.is_empty() {
        &batch.body
    } else {
        &batch.head
    })
}

/// A compacted batch always does, because only its records tell which offsets it has.
fn needs_trim(header: &BatchHeader, runs: &[Run]) -> bool {
    let offsets = range(header.base_offset, header.last_offset());
    let length = |it: &Range<Offset>| it.end.0 - it.start.0;
    let records = u64::from(header.record_count.unsigned_abs());
    let bytes_min = if is_compressed(header) {
        SHARE_TRIM_COMPRESSED_BYTES_MIN
    } else {
        SHARE_TRIM_BYTES_MIN
    };
    let is_compacted = records < length(&offsets);
    let acquired = || {
        within(runs, offsets)
            .map(|run| length(&run.offsets))
            .sum::<u64>()
    };
    is_compacted || header.size >= bytes_min && acquired() * 2 < records
}

fn is_compressed(header: &BatchHeader) -> bool {
    !matches!(header.attributes.codec(), Ok(Compression::None))
}

fn range(first: i64, last: i64) -> Range<Offset> {
    Offset(first.cast_unsigned())..Offset(last.cast_unsigned() + 1)
}

/// The parts of ascending runs that are in a range.
fn within(runs: &[Run], Range { start, end }: Range<Offset>) -> impl Iterator<Item = Run> {
    let first = runs.partition_point(|it| it.offsets.end <= start);
    let overlapping = runs[first..]
        .iter()
        .take_while(move |it| it.offsets.start < end);
    overlapping.map(move |run| Run {
        offsets: run.offsets.start.max(start)..run.offsets.end.min(end),
        ..run.clone()
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use laminarmq_kafka::batch::{BatchBuilder, NewRecord, records, retain_records};
    use laminarmq_types::queues::JobState;

    fn run(first: i64, last: i64, deliveries: u16) -> Run {
        Run {
            offsets: range(first, last),
            deliveries,
            ..Run::of(Offset(0), JobState::Held)
        }
    }

    #[test]
    fn offsets_that_compaction_has_removed_are_gaps() {
        for (codec, head_bytes) in [
            (Compression::None, 0),
            (Compression::None, HEAD_BYTES),
            (Compression::Lz4, HEAD_BYTES),
        ] {
            let mut builder = BatchBuilder::new(codec);
            (0..8).for_each(|_| builder.push(&NewRecord::default()).unwrap());
            let compacted = retain_records(&builder.build(), &STORED, None, |it| {
                ![1, 4].contains(&it.offset)
            });
            let mut body = compacted.unwrap().unwrap();
            let head = body.split_to(head_bytes);
            let batches = vec![Payload { head, body }];
            let runs = [run(1, 2, 2), run(3, 9, 1)];
            assert_eq!(is_slow(&batches, &runs), codec != Compression::None);

            let selection = select(batches, &runs).unwrap();
            assert_eq!(selection.runs, [run(2, 2, 2), run(3, 3, 1), run(5, 7, 1)]);
            assert_eq!(selection.gaps, [range(1, 1), range(4, 4), range(8, 9)]);
            let offsets = records(&selection.pieces[0], &STORED)
                .unwrap()
                .map(|it| it.unwrap().offset);
            assert_eq!(Vec::from_iter(offsets), [2, 3, 5, 6, 7]);
        }
    }
}
