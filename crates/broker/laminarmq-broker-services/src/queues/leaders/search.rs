//! Finds the unfinished jobs that have an id by reading their records, so that a waiting job needs no memory for its id.

use super::local::{LocalGroup, leader_error, log_offset};
use super::reading::read_batches;
use crate::queues::limits::{JOBS_MAX, SEARCH_STEP};
use bytes::Bytes;
use laminarmq_control::queues::shares::{LeaderError, Searched};
use laminarmq_control::queues::{JobAction, JobState};
use laminarmq_kafka::batch::{BatchError, records};
use laminarmq_replica::Offset;
use laminarmq_shard::queues::records::STORED;
use laminarmq_shard::queues::{Answer, Candidates, Request, Scope};
use laminarmq_types::queues::ids;
use std::ops::Range;

/// It ends after [`SEARCH_STEP`], or with [`JOBS_MAX`] jobs.
pub(super) async fn search(
    group: &LocalGroup<'_>,
    partition: i32,
    id: String,
    mut from: Offset,
    scope: Scope,
) -> Result<Searched, LeaderError> {
    let clock = &group.node.env;
    let deadline = clock.monotonic() + SEARCH_STEP;
    let id = Bytes::from(id);
    let mut found = Searched::default();
    let is_over =
        |found: &Searched| clock.monotonic() >= deadline || found.offsets.len() >= JOBS_MAX;
    while let Answer::Candidates(Some(next)) = group
        .ask(partition, Request::Candidates(from, scope))
        .await?
    {
        let Candidates {
            offsets,
            read,
            is_last,
        } = *next;
        from = offsets.end;
        let (batches, memory) = read_batches(group, vec![read]).await?;
        let id = id.clone();
        let matching = group
            .node
            .run_batch_job(move || with_id(&batches, &offsets, &id));
        let matches = matching.await.map_err(leader_error)?.map_err(|error| {
            LeaderError::Refused(format!(
                "cannot read the jobs of partition {partition}: {error}"
            ))
        })?;
        drop(memory);
        for offset in matches {
            if is_unfinished(group, partition, offset).await? {
                found.offsets.push(offset.get().cast_signed());
            }
            if is_over(&found) {
                found.next = Some(offset.next().get().cast_signed());
                return Ok(found);
            }
        }
        if is_last || is_over(&found) {
            found.next = (!is_last).then(|| from.get().cast_signed());
            break;
        }
    }
    Ok(found)
}

fn with_id(
    batches: &[Bytes],
    offsets: &Range<Offset>,
    id: &[u8],
) -> Result<Vec<Offset>, BatchError> {
    let mut matches = Vec::new();
    for batch in batches {
        for record in records(batch, &STORED)?.bounded() {
            let record = record?;
            let offset = log_offset(record.offset);
            if ids::text_of(&record) == Some(id) && offsets.contains(&offset) {
                matches.push(offset);
            }
        }
    }
    Ok(matches)
}

async fn is_unfinished(
    group: &LocalGroup<'_>,
    partition: i32,
    offset: Offset,
) -> Result<bool, LeaderError> {
    let answer = group
        .ask(partition, Request::Job(offset, JobAction::Show))
        .await?;
    Ok(matches!(answer, Answer::Shown(job, _) if job.runs[0].state != JobState::Finished))
}
