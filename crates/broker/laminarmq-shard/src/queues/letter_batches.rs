//! Turns failed jobs into batches of dead letters that fit their destination.

use super::records::each_job;
use super::{Amount, Jobs};
use bytes::Bytes;
use laminarmq::{LogEnv, ReadPlan};
use laminarmq_kafka::batch::{BatchBuilder, BatchError, Compression, PushError, Record};
use laminarmq_replica::queues::{Change, Update};
use laminarmq_replica::{LogIndex, Offset};
use laminarmq_types::limits::BATCH_BYTES_MAX;
use laminarmq_types::queues::Run;
use laminarmq_types::queues::dead_letter::{HEADER_BYTES_MAX, Source, letter};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The failed jobs of one move.
pub const DEAD_LETTERS_PER_MOVE: Amount = Amount {
    records_max: 1000,
    bytes_max: 512 << 10,
};

/// Maximum number of jobs with details in one move.
const DETAILS_PER_MOVE: usize = 64;

/// The details of failures, by their entries.
pub type Details = BTreeMap<LogIndex, Arc<str>>;

/// Returns the entries with the details of the jobs. Jobs with further details are left for the next move.
pub fn limit_details<E: LogEnv>(jobs: &mut Jobs<E>) -> Vec<LogIndex> {
    let mut detailed = jobs.runs.iter().filter(|run| run.detail.is_some());
    if let Some(first_left) = detailed.nth(DETAILS_PER_MOVE).map(|run| run.offsets.start) {
        jobs.split_off(first_left);
    }
    jobs.runs.iter().filter_map(|run| run.detail).collect()
}

/// It may wait for the disk. A letter is stored without a detail that cannot be read.
pub fn read_details<E: LogEnv>(plans: Vec<(LogIndex, ReadPlan<E>)>) -> Details {
    let read = |(index, plan): (LogIndex, ReadPlan<E>)| {
        let entry = plan.read().ok()?.pop()?;
        match Update::decode(&entry.value, index)?.change {
            Change::Detail(text) => Some((index, text)),
            _ => None,
        }
    };
    plans.into_iter().filter_map(read).collect()
}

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
    details: &Details,
    batch_bytes_max: usize,
    now_ms: i64,
) -> Result<Vec<Letters>, LetterError> {
    let mut jobs = failed_jobs(stored, runs)?.into_iter().peekable();
    let detail_of = |run: &Run, job: &Record| {
        let detail = details.get(&run.detail?)?;
        (letter_bytes_max(job) + detail.len() <= BATCH_BYTES_MAX as usize).then_some(&**detail)
    };
    let mut built = Vec::new();
    while jobs.peek().is_some() {
        let mut batch = BatchBuilder::new(Compression::None);
        let mut offsets = Vec::new();
        while let Some((run, job)) = jobs.next_if(|(run, job)| {
            let bytes = letter_bytes_max(job) + detail_of(run, job).map_or(0, str::len);
            batch.is_empty() || batch.estimated_size() + bytes <= batch_bytes_max
        }) {
            letter(
                &mut batch,
                source,
                &run,
                &job,
                detail_of(&run, &job),
                now_ms,
            )?;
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
