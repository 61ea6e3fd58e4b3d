//! Takes a few jobs out of a large compressed batch, without decompressing the batch for each of them.
//!
//! - After a decompression, the records that follow the wanted ones stay in memory as a *window*, for the next requests.
//! - A window has an eighth of its batch, so a batch is decompressed about eight times, however many jobs it has.
//! - Windows take spare memory from the budget of responses, at most a quarter of it. They are smaller while that is short.

use super::limits::JOB_BYTES_MAX;
use super::windows::{Reader, Window, Windows};
use crate::NodeContext;
use bytes::Bytes;
use laminarmq_broker_node::base::budget::Account;
use laminarmq_coordinator::groups::OffsetKey;
use laminarmq_kafka::batch::{BatchError, BatchHeader, Compression, HEAD_BYTES, Unpacked};
use laminarmq_replica::Payload;
use laminarmq_shard::queues::records::STORED;
use laminarmq_types::queues::Run;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

const WINDOWS_PER_BATCH: usize = 8;
/// Size in bytes of the window of a small batch.
const WINDOW_BYTES_USUAL: usize = 256 << 10;
/// A batch with fewer bytes after its decompression is not worth a window.
const BATCH_BYTES_MIN: usize = 16 << 10;
/// All windows together have at most one in this many bytes of the budget of responses.
const BUDGET_PARTS: usize = 4;

/// The excerpts of one read of jobs. Its methods decompress, so they belong into [`NodeContext::run_batch_job`].
pub struct Excerpts {
    windows: Arc<Windows>,
    reader: Reader,
    account: Account,
    windows_bytes_max: usize,
    now: Duration,
    /// Bounds the size of the excerpts together, in bytes. The caller gets further batches whole, and decompresses one at a time.
    bytes_left: usize,
}

impl Excerpts {
    pub fn new(node: &NodeContext, partition: OffsetKey, group: &Arc<str>) -> Self {
        Self {
            windows: Arc::clone(&node.queues.windows),
            reader: (partition, Arc::clone(group)),
            account: Account::open(&node.budgets.responses, None),
            windows_bytes_max: node.config.limits.fetch_bytes_in_flight as usize / BUDGET_PARTS,
            now: node.env.monotonic(),
            bytes_left: JOB_BYTES_MAX,
        }
    }

    /// Replaces compressed batches with uncompressed ones that have only these jobs, where that saves work.
    pub(crate) fn narrow(&mut self, batches: &mut [Bytes], runs: &[Run]) -> Result<(), BatchError> {
        for batch in batches {
            let header = BatchHeader::parse(batch)?;
            if let Some(excerpt) = self.of(header, &batch[HEAD_BYTES..], runs, Compression::None)? {
                *batch = excerpt;
            }
        }
        Ok(())
    }

    /// As `Self::narrow`, for a batch that is sent to a client. It keeps its codec.
    pub fn narrow_compressed(
        &mut self,
        batch: &mut Payload,
        header: BatchHeader,
        runs: &[Run],
    ) -> Result<(), BatchError> {
        let body = &batch.body[HEAD_BYTES - batch.head.len()..];
        if let Some(excerpt) = self.of(header, body, runs, header.attributes.codec()?)? {
            *batch = Payload::whole(excerpt);
        }
        Ok(())
    }

    fn of(
        &mut self,
        header: BatchHeader,
        body: &[u8],
        runs: &[Run],
        codec: Compression,
    ) -> Result<Option<Bytes>, BatchError> {
        let wanted = offsets_in(&header, runs);
        let count: i64 = wanted.iter().map(|range| range.end - range.start).sum();
        let is_worthwhile = header.attributes.codec()? != Compression::None
            && (1..=i64::from(header.record_count) / 2).contains(&count)
            && self.bytes_left > 0;
        if !is_worthwhile {
            return Ok(None);
        }
        let last = &wanted[wanted.len() - 1];
        let span = wanted[0].start..last.end;
        let excerpt = if let Some(window) = self.windows.find(&self.reader, &header, &span) {
            window.records.excerpt(&wanted, codec, self.bytes_left)?
        } else {
            let whole = Unpacked::new(header, body, &STORED)?;
            self.keep_window(&whole, last.end);
            whole.excerpt(&wanted, codec, self.bytes_left)?
        };
        self.bytes_left = excerpt
            .as_ref()
            .map_or(0, |batch| self.bytes_left.saturating_sub(batch.len()));
        Ok(excerpt)
    }

    fn keep_window(&self, whole: &Unpacked, from: i64) {
        let free = self.windows_bytes_max.saturating_sub(self.windows.bytes());
        let wanted = WINDOW_BYTES_USUAL.max(whole.bytes() / WINDOWS_PER_BATCH);
        // Half of the free bytes stay for the windows of other partitions.
        let records = whole.part_from(from, wanted.min(free / 2));
        if whole.bytes() >= BATCH_BYTES_MIN
            && records.offsets().contains(&from)
            && let Some(memory) = self.account.try_take_spare(records.bytes())
        {
            let window = Window {
                records,
                memory,
                created: self.now,
            };
            self.windows.add(&self.reader, window);
        }
    }
}

/// The parts of ascending runs that are in a batch.
fn offsets_in(header: &BatchHeader, runs: &[Run]) -> Vec<Range<i64>> {
    let clipped = runs.iter().map(|run| {
        let start = run.offsets.start.get().cast_signed();
        let end = run.offsets.end.get().cast_signed();
        start.max(header.base_offset)..end.min(header.next_offset())
    });
    clipped.filter(|range| !range.is_empty()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::queues::windows::WINDOW_AGE_MAX;
    use laminarmq_broker_node::base::budget::Budget;
    use laminarmq_broker_node::cluster::control::Resource;
    use laminarmq_kafka::Uuid;
    use laminarmq_kafka::batch::{BatchBuilder, NewRecord, records, verify};
    use laminarmq_replica::Offset;
    use laminarmq_types::queues::JobState;

    const JOBS: u64 = 4000;

    fn value_of(offset: u64) -> String {
        format!("{offset:1000}")
    }

    fn large_batch() -> Bytes {
        let mut builder = BatchBuilder::new(Compression::Lz4);
        for offset in 0..JOBS {
            let value = value_of(offset);
            let record = NewRecord {
                value: Some(value.as_bytes()),
                ..NewRecord::default()
            };
            builder.push(&record).unwrap();
        }
        builder.build()
    }

    /// Checks the excerpt with these jobs, and returns whether the body of the batch was needed for it.
    fn take(windows: &Arc<Windows>, budget: &Arc<Budget>, batch: &Bytes, jobs: &[u64]) -> bool {
        let partition = OffsetKey {
            topic: Uuid::ZERO,
            partition: 0,
        };
        let mut excerpts = Excerpts {
            windows: Arc::clone(windows),
            reader: (partition, "mails".into()),
            account: Account::open(budget, None),
            windows_bytes_max: 2 << 20,
            now: Duration::ZERO,
            bytes_left: JOB_BYTES_MAX,
        };
        let runs = Vec::from_iter(jobs.iter().map(|job| Run::of(Offset(*job), JobState::Held)));
        let header = BatchHeader::parse(batch).unwrap();
        let mut with_body = |body| excerpts.of(header, body, &runs, Compression::None);
        let cached = with_body(b"not the records");
        let is_unpacked = cached.is_err();
        let excerpt = cached.or_else(|_| with_body(&batch[HEAD_BYTES..]));
        let excerpt = excerpt.unwrap().unwrap();
        verify(&excerpt).unwrap();
        let found = records(&excerpt, &STORED).unwrap().map(Result::unwrap);
        let found = found.map(|record| (record.offset.unsigned_abs(), record.value.unwrap()));
        assert!(found.eq(jobs.iter().map(|job| (*job, Bytes::from(value_of(*job))))));
        is_unpacked
    }

    #[test]
    fn draining_unpacks_a_batch_a_few_times_within_the_budget() {
        let windows = Arc::default();
        let budget = Budget::new(Resource::ResponseMemory, 8 << 20);
        let batch = large_batch();
        let unpacked = (0..JOBS).filter(|job| take(&windows, &budget, &batch, &[*job]));
        assert!(unpacked.count() <= WINDOWS_PER_BATCH + 1);
        assert_eq!(budget.used_bytes(), 0, "a finished window is freed");

        assert!(take(&windows, &budget, &batch, &[3, 4, 2000]));
        assert!(!take(&windows, &budget, &batch, &[2001, 2003, 2100]));
        assert!(budget.used_bytes() > 0);
        windows.expire(WINDOW_AGE_MAX);
        assert_eq!(budget.used_bytes(), 0);

        let _responses = Account::open(&budget, None).charge(4 << 20);
        assert!((0..2).all(|job| take(&windows, &budget, &batch, &[job])));
    }
}
