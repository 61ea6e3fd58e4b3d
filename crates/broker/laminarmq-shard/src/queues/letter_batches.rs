//! Turns failed jobs into batches of dead letters that fit their destination.

use super::Amount;
use super::records::each_job;
use bytes::Bytes;
use laminarmq_kafka::batch::{BatchBuilder, BatchError, Compression, PushError, Record};
use laminarmq_replica::Offset;
use laminarmq_types::queues::Run;
use laminarmq_types::queues::dead_letter::{HEADER_BYTES_MAX, Source, letter};

/// The failed jobs of one move.
pub const DEAD_LETTERS_PER_MOVE: Amount = Amount {
    records_max: 1000,
    bytes_max: 512 << 10,
};

/// Upper bound of the size of the two lengths in a header, in bytes.
const HEADER_FRAME_BYTES: usize = 10;

#[derive(Debug, thiserror::Error)]
pub enum LetterError {
    #[error(transparent)]
    Read(#[from] BatchError),
    #[error(transparent)]
    Write(#[from] PushError),
}

/// A batch, and the jobs that it stands for.
pub struct Letters {
    pub batch: Bytes,
    pub jobs: Vec<Offset>,
}

/// A letter that may exceed `batch_bytes_max` has a batch of its own, so that its rejection concerns no other. Jobs that were
/// compressed may be left for the next move.
pub fn build(
    source: &Source<'_>,
    stored: &[Bytes],
    runs: &[Run],
    batch_bytes_max: usize,
    now_ms: i64,
) -> Result<Vec<Letters>, LetterError> {
    let mut jobs = failed_jobs(stored, runs)?.into_iter().peekable();
    let mut built = Vec::new();
    while jobs.peek().is_some() {
        let mut batch = BatchBuilder::new(Compression::None);
        let mut offsets = Vec::new();
        while let Some((run, job)) = jobs.next_if(|(_, job)| {
            batch.is_empty() || batch.estimated_size() + letter_bytes_max(job) <= batch_bytes_max
        }) {
            letter(&mut batch, source, &run, &job, now_ms)?;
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
fn failed_jobs(stored: &[Bytes], runs: &[Run]) -> Result<Vec<(Run, Record)>, LetterError> {
    let mut jobs = Vec::new();
    let mut bytes = 0;
    let missing = each_job(stored, runs, |run, record| {
        if bytes < 2 * DEAD_LETTERS_PER_MOVE.bytes_max {
            bytes += letter_bytes_max(&record) as u64;
            jobs.push((run.clone(), record));
        }
    });
    for offset in missing? {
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
