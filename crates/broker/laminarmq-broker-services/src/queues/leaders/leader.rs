//! Serves a request in partitions that this node leads.

use super::local::{LocalGroup, leader_error, log_offset};
use super::problems::problems;
use super::reading::{Extracted, Omission, read};
use super::waiting::wait;
use crate::NodeContext;
use crate::queues::limits::{JOBS_BYTES_MAX, JOBS_MAX, LEASE_FILL_MAX};
use laminarmq_control::queues::{Counts, Job, Outcome, PartitionProgress};
use laminarmq_control::shares::{
    Acknowledgement, Change, LeaderError, Lease, PartitionAction, Position, ShareAction,
    ShareAnswer, ShareRequest, Stale,
};
use laminarmq_core::queues::limits::{LEASE_MAX, RETRY_DELAY_MAX};
use laminarmq_core::queues::{
    self, Acquire, AcquireMode, Amount, Answer, Atomicity, Hold, Holder, Listing, Progress, Request,
};
use laminarmq_kafka::Uuid;
use laminarmq_replica::Offset;
use std::ops::Range;
use std::time::Duration;

pub(crate) async fn serve(
    node: &NodeContext,
    request: ShareRequest,
) -> Result<ShareAnswer, LeaderError> {
    let image = node.image();
    let group = LocalGroup::find(node, &image, Uuid(request.topic_id), &request.group)?;
    match request.action {
        ShareAction::Wait(partitions) => wait(&group, &partitions).await.map(ShareAnswer::Ready),
        ShareAction::Lease(partitions, wanted) => lease(&group, &partitions, wanted)
            .await
            .map(ShareAnswer::Jobs),
        ShareAction::At(partition, action) => serve_partition(&group, partition, action).await,
    }
}

async fn serve_partition(
    group: &LocalGroup<'_>,
    partition: i32,
    action: PartitionAction,
) -> Result<ShareAnswer, LeaderError> {
    let mut outcomes = Vec::new();
    let pending = match action {
        PartitionAction::Change(change) => group.send(partition, change_request(change)).await,
        PartitionAction::Describe => group.send(partition, Request::Describe).await,
        PartitionAction::Peek { jobs_max } => {
            group
                .send(
                    partition,
                    Request::List(Listing::Unfinished, amount(jobs_max, 0)),
                )
                .await
        }
        PartitionAction::Acknowledge(acknowledgements) => {
            outcomes.extend(acknowledgements.iter().map(|given| given.outcome));
            group
                .send(partition, acknowledge_request(group, &acknowledgements))
                .await
        }
    };
    Ok(match pending.result().await.map_err(leader_error)? {
        Answer::Done => ShareAnswer::Done,
        Answer::Jobs(jobs) => ShareAnswer::Jobs(read(group, partition, jobs, 0).await?.jobs),
        Answer::Acknowledged(results) => {
            let results = results
                .into_iter()
                .zip(outcomes)
                .map(|(result, outcome)| result.map_err(|reason| stale(reason, outcome)));
            ShareAnswer::Acknowledged(results.collect())
        }
        Answer::Progress(None) => ShareAnswer::Progress(None),
        Answer::Progress(Some(progress)) => ShareAnswer::Progress(Some(
            describe(group, partition, &progress).ok_or(LeaderError::NoLeader)?,
        )),
        Answer::Groups(_) => unreachable!("each request is about one group"),
    })
}

fn change_request(change: Change) -> Request {
    let in_log = |position| match position {
        Position::Oldest => queues::Position::Oldest,
        Position::End => queues::Position::End,
        Position::At(offset) => queues::Position::At(log_offset(offset)),
    };
    match change {
        Change::Start(position) => Request::Start(in_log(position)),
        Change::Reset(position) => Request::Reset(in_log(position)),
        Change::Delete => Request::Delete,
    }
}

fn acknowledge_request(group: &LocalGroup<'_>, acknowledgements: &[Acknowledgement]) -> Request {
    let default_lease = group
        .image
        .share_policy(group.topic, &group.name)
        .lock_duration;
    let converted = acknowledgements
        .iter()
        .map(|given| queues::Acknowledgement {
            holder: Holder(given.holder),
            offsets: only(log_offset(given.offset)),
            outcome: match given.outcome {
                Outcome::Accept => queues::Outcome::Accept,
                Outcome::Reject => queues::Outcome::Reject,
                Outcome::Undelivered => queues::Outcome::Undelivered,
                Outcome::Release { delay_ms } => queues::Outcome::Release(
                    delay_ms.map(|delay_ms| Duration::from_millis(delay_ms).min(RETRY_DELAY_MAX)),
                ),
                Outcome::Extend { lease_ms } => queues::Outcome::Extend(
                    lease_ms
                        .map_or(default_lease, Duration::from_millis)
                        .min(LEASE_MAX),
                ),
            },
        });
    Request::Acknowledge(converted.collect(), Atomicity::Each)
}

fn only(offset: Offset) -> Range<Offset> {
    offset..Offset(offset.0 + 1)
}

fn stale(reason: queues::Stale, outcome: Outcome) -> Stale {
    use queues::Stale::{Failed, Finished};
    let may_be_duplicate = match outcome {
        Outcome::Accept => reason == Finished,
        Outcome::Reject => matches!(reason, Failed | Finished),
        Outcome::Release { .. } | Outcome::Undelivered => true,
        Outcome::Extend { .. } => false,
    };
    Stale {
        reason: reason.to_string(),
        may_be_duplicate,
    }
}

/// `None`: this node has just stopped leading.
fn describe(
    group: &LocalGroup<'_>,
    partition: i32,
    progress: &Progress,
) -> Option<PartitionProgress> {
    let topic = &group.topic.topic;
    let route = group.node.router.route(topic.partition(partition)?.group)?;
    let status = route.watch.status();
    Some(PartitionProgress {
        start_offset: progress.start_offset.0.cast_signed(),
        end_offset: status.high_watermark?.0.cast_signed(),
        leader_epoch: progress.leader_epoch,
        counts: Counts {
            ready: progress.ready,
            held: progress.held,
            delayed: progress.delayed,
            failed: progress.failed,
        },
        oldest_timestamp_ms: progress.oldest_timestamp_ms,
        problems: problems(group, partition, progress, &status),
    })
}

fn amount(jobs_max: usize, used_bytes: usize) -> Amount {
    Amount {
        records_max: jobs_max.clamp(1, JOBS_MAX),
        // Jobs are larger as JSON than in their batches.
        bytes_max: (JOBS_BYTES_MAX - used_bytes) as u64 / 2,
    }
}

/// The error of a partition counts only if no other has a job.
async fn lease(
    group: &LocalGroup<'_>,
    partitions: &[i32],
    wanted: Lease,
) -> Result<Vec<Job>, LeaderError> {
    let deadline = group.node.env.monotonic() + LEASE_FILL_MAX;
    let mut jobs = Vec::new();
    let mut used_bytes = 0;
    let mut failure = None;
    for &partition in partitions {
        let rest = Lease {
            jobs_max: wanted.jobs_max - jobs.len(),
            ..wanted
        };
        match lease_partition(group, partition, rest, used_bytes).await {
            Ok(leased) => {
                used_bytes += leased.iter().map(Job::json_bytes).sum::<usize>();
                jobs.extend(leased);
            }
            Err(error) => failure = Some(error),
        }
        let is_full = jobs.len() >= wanted.jobs_max || used_bytes >= JOBS_BYTES_MAX / 2;
        if is_full || !jobs.is_empty() && group.node.env.monotonic() >= deadline {
            break;
        }
    }
    match failure {
        Some(error) if jobs.is_empty() => Err(error),
        _ => Ok(jobs),
    }
}

async fn lease_partition(
    group: &LocalGroup<'_>,
    partition: i32,
    wanted: Lease,
    used_bytes: usize,
) -> Result<Vec<Job>, LeaderError> {
    let holder = Holder(wanted.holder);
    let request = Request::Acquire(Acquire {
        holder,
        hold: Hold::Lease(Duration::from_millis(wanted.lease_ms).min(LEASE_MAX)),
        amount: amount(wanted.jobs_max, used_bytes),
        mode: AcquireMode::RecordLimit,
        waiter: None,
    });
    let Answer::Jobs(acquired) = group.ask(partition, request).await? else {
        unreachable!("the answer to Acquire has jobs");
    };
    let runs = acquired.runs.clone();
    let extracted = read(group, partition, acquired, used_bytes).await;
    let give_back = |offsets, outcome| queues::Acknowledgement {
        holder,
        offsets,
        outcome,
    };
    let unsent: Vec<_> = match &extracted {
        Ok(extracted) => extracted
            .omitted
            .iter()
            .map(|&(offset, omission)| give_back(only(offset), outcome_of(omission)))
            .collect(),
        Err(_) => runs
            .into_iter()
            .map(|run| give_back(run.offsets, queues::Outcome::Undelivered))
            .collect(),
    };
    if !unsent.is_empty() {
        // If this fails, their leases end by themselves.
        let _ = group
            .ask(partition, Request::Acknowledge(unsent, Atomicity::Each))
            .await;
    }
    let Extracted { jobs, omitted } = extracted?;
    match omitted
        .iter()
        .find(|(_, omission)| *omission == Omission::TooLarge)
    {
        Some((offset, _)) if jobs.is_empty() => Err(LeaderError::JobTooLarge {
            partition,
            offset: offset.0.cast_signed(),
        }),
        _ => Ok(jobs),
    }
}

fn outcome_of(omission: Omission) -> queues::Outcome {
    match omission {
        Omission::Missing => queues::Outcome::Gap,
        Omission::ResponseFull => queues::Outcome::Undelivered,
        // The delivery counts, so the job blocks no other, and becomes a dead letter unless a Kafka client takes it.
        Omission::TooLarge => queues::Outcome::Release(None),
    }
}
