//! Takes jobs out of their batches, as many as fit into a response.

use super::local::{LocalGroup, leader_error, log_offset};
use crate::queues::Excerpts;
use crate::queues::limits::{JOB_BYTES_MAX, JOBS_BYTES_MAX};
use bytes::Bytes;
use laminarmq::FileEnv;
use laminarmq_broker_node::base::budget::{Account, Reservation};
use laminarmq_control::queues::shares::LeaderError;
use laminarmq_control::queues::{Cancellation, Explanation, Job, JobReport};
use laminarmq_coordinator::groups::OffsetKey;
use laminarmq_kafka::batch::{BatchError, BatchHeader, Compression, Header, Record};
use laminarmq_replica::{FetchPlan, Offset};
use laminarmq_shard::queues::records::each_job;
use laminarmq_shard::queues::{Cancelled, Jobs, shorten};
use laminarmq_types::queues::Run;
use laminarmq_types::queues::dead_letter::origin;

/// Why a job is not in the response.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Omission {
    /// Its offset has no record.
    Missing,
    ResponseFull,
    /// It fits into no response.
    TooLarge,
}

#[derive(Default)]
pub(super) struct Extracted {
    pub(super) jobs: Vec<Job>,
    pub(super) omitted: Vec<(Offset, Omission)>,
}

/// `used_bytes` is the size of the jobs that the response has already.
pub(super) async fn read(
    group: &LocalGroup<'_>,
    partition: i32,
    Jobs { runs, reads }: Jobs<FileEnv>,
    used_bytes: usize,
) -> Result<Extracted, LeaderError> {
    if runs.is_empty() {
        return Ok(Extracted::default());
    }
    let node = group.node;
    let (mut batches, _memory) = read_batches(group, reads).await?;
    if !batches.iter().any(is_compressed) {
        return extract(partition, &batches, &runs, used_bytes);
    }
    let topic = group.topic.topic.id;
    let mut excerpts = Excerpts::new(node, OffsetKey { topic, partition }, &group.name);
    let extracting = node.run_batch_job(move || {
        let narrowed = excerpts.narrow(&mut batches, &runs);
        narrowed.map_err(|error| unreadable(partition, &error))?;
        extract(partition, &batches, &runs, used_bytes)
    });
    extracting.await.map_err(leader_error)?
}

/// Also returns their share of the memory.
pub(super) async fn read_batches(
    group: &LocalGroup<'_>,
    reads: Vec<FetchPlan<FileEnv>>,
) -> Result<(Vec<Bytes>, Reservation), LeaderError> {
    let bytes: u64 = reads.iter().map(|plan| plan.bytes).sum();
    let account = Account::open(&group.node.budgets.responses, None);
    let bytes = usize::try_from(bytes).unwrap_or(0);
    let memory = account.take_for_reserved_response(bytes).await;
    let batches = group.service.read_jobs(reads).await.map_err(leader_error)?;
    Ok((batches, memory))
}

fn is_compressed(batch: &Bytes) -> bool {
    BatchHeader::parse(batch).is_ok_and(|header| header.attributes.codec() != Ok(Compression::None))
}

fn extract(
    partition: i32,
    batches: &[Bytes],
    runs: &[Run],
    mut used_bytes: usize,
) -> Result<Extracted, LeaderError> {
    let mut extracted = Extracted::default();
    let missing = each_job(batches, runs, |run, record| {
        let offset = log_offset(record.offset);
        let job = job(partition, run, record);
        let bytes = job.json_bytes();
        if bytes > JOB_BYTES_MAX {
            extracted.omitted.push((offset, Omission::TooLarge));
            return;
        }
        if used_bytes > 0 && used_bytes + bytes > JOBS_BYTES_MAX {
            extracted.omitted.push((offset, Omission::ResponseFull));
        } else {
            extracted.jobs.push(Job {
                record: detach(&job.record),
                ..job
            });
        }
        // An omitted job counts too, so that the response has no later one.
        used_bytes += bytes;
    });
    let missing = missing.map_err(|error| unreadable(partition, &error))?;
    extracted.omitted.extend(
        missing
            .into_iter()
            .map(|offset| (offset, Omission::Missing)),
    );
    Ok(extracted)
}

fn unreadable(partition: i32, error: &BatchError) -> LeaderError {
    LeaderError::Refused(format!(
        "cannot read the jobs of partition {partition}: {error}"
    ))
}

fn job(partition: i32, run: &Run, record: Record) -> Job {
    let cause = || origin(&record, "reason").or_else(|| origin(&record, "message"));
    Job {
        partition,
        deliveries: run.deliveries,
        state: run.state,
        due_ms: run.due_ms,
        last_error: run
            .reason
            .as_deref()
            .or_else(cause)
            .map(|reason| shorten(reason).to_owned()),
        record,
    }
}

/// Describes a single job, also if its record is not available.
pub(super) async fn report(
    group: &LocalGroup<'_>,
    partition: i32,
    single: Jobs<FileEnv>,
) -> Result<JobReport, LeaderError> {
    let run = single.runs[0].clone();
    let whole = read(group, partition, single, 0).await?.jobs.pop();
    Ok(JobReport {
        has_record: whole.is_some(),
        job: whole.unwrap_or_else(|| without_record(partition, &run)),
        cancellation: None,
        replaced_by: None,
        explanation: Explanation::default(),
    })
}

pub(super) fn report_cancelled(partition: i32, cancelled: &Cancelled) -> JobReport {
    let job = without_record(partition, &cancelled.job);
    let cancellation = Cancellation {
        jobs: Vec::from_iter(cancelled.was_unfinished.then(|| job.id())),
        has_id: cancelled.has_id,
        ..Cancellation::default()
    };
    JobReport {
        job,
        has_record: false,
        cancellation: Some(cancellation),
        replaced_by: None,
        explanation: Explanation::default(),
    }
}

fn without_record(partition: i32, run: &Run) -> Job {
    let record = Record {
        offset: run.offsets.start.get().cast_signed(),
        timestamp: 0,
        key: None,
        value: None,
        headers: Vec::new(),
    };
    job(partition, run, record)
}

/// Returns a record that does not keep its batch in memory.
pub fn detach(record: &Record) -> Record {
    let copy = |bytes: &Option<Bytes>| bytes.as_deref().map(Bytes::copy_from_slice);
    let headers = record
        .headers
        .iter()
        .map(|header| Header {
            key: Bytes::copy_from_slice(&header.key),
            value: copy(&header.value),
        })
        .collect();
    Record {
        key: copy(&record.key),
        value: copy(&record.value),
        headers,
        ..*record
    }
}
