//! Turns failed jobs into batches of dead letters that fit their destination.

use crate::queues::limits::DEAD_LETTERS_PER_MOVE;
use bytes::Bytes;
use laminarmq_core::queues::Run;
use laminarmq_core::queues::dead_letter::{HEADER_BYTES_MAX, Source, letter};
use laminarmq_core::queues::records::each_job;
use laminarmq_kafka::batch::{BatchBuilder, Compression, Record};
use laminarmq_replica::Offset;

/// Upper bound of the size of the two lengths in a header, in bytes.
const HEADER_FRAME_BYTES: usize = 10;

/// A batch, and the jobs that it stands for.
pub(super) struct Letters {
    pub(super) batch: Bytes,
    pub(super) jobs: Vec<Offset>,
}

/// A letter that may exceed `batch_bytes_max` has a batch of its own, so that its rejection concerns no other. Jobs that were
/// compressed may be left for the next move.
pub(super) fn build(
    source: &Source<'_>,
    stored: &[Bytes],
    runs: &[Run],
    batch_bytes_max: usize,
    now_ms: i64,
) -> Result<Vec<Letters>, String> {
    let (mut jobs, mut built) = (
        failed_jobs(stored, runs)?.into_iter().peekable(),
        Vec::new(),
    );
    while jobs.peek().is_some() {
        let (mut batch, mut offsets) = (BatchBuilder::new(Compression::None), Vec::new());
        while let Some((run, job)) = jobs.next_if(|(_, job)| {
            batch.is_empty() || batch.estimated_size() + letter_bytes_max(job) <= batch_bytes_max
        }) {
            letter(&mut batch, source, &run, &job, now_ms).map_err(|error| error.to_string())?;
            offsets.push(Offset(job.offset.unsigned_abs()));
        }
        if batch.estimated_size() > batch_bytes_max {
            // The job may have fit its own topic only because it was compressed.
            batch.set_codec(Compression::Zstd);
        }
        built.push(Letters {
            batch: batch.build(),
            jobs: offsets,
        });
    }
    Ok(built)
}

/// A job whose record is gone has an empty one, so that its letter still says where it was.
fn failed_jobs(stored: &[Bytes], runs: &[Run]) -> Result<Vec<(Run, Record)>, String> {
    let (mut jobs, mut bytes) = (Vec::new(), 0);
    let missing = each_job(stored, runs, |run, record| {
        if bytes < 2 * DEAD_LETTERS_PER_MOVE.bytes_max {
            bytes += letter_bytes_max(&record) as u64;
            jobs.push((run.clone(), record));
        }
    });
    for offset in missing.map_err(|error| error.to_string())? {
        let run = &runs[runs.partition_point(|run| run.offsets.end <= offset)];
        let empty = Record {
            offset: offset.get().cast_signed(),
            timestamp: 0,
            key: None,
            value: None,
            headers: Vec::new(),
        };
        jobs.push((run.clone(), empty));
    }
    Ok(jobs)
}

fn letter_bytes_max(job: &Record) -> usize {
    let length = |bytes: &Option<Bytes>| bytes.as_ref().map_or(0, Bytes::len);
    let headers = job
        .headers
        .iter()
        .map(|it| it.key_text().len() + length(&it.value) + HEADER_FRAME_BYTES);
    length(&job.key) + length(&job.value) + headers.sum::<usize>() + HEADER_BYTES_MAX as usize
}
