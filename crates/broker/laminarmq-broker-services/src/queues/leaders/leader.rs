//! Serves a request in partitions that this node leads.

use super::explanation::explain;
use super::local::{LocalGroup, leader_error, log_offset};
use super::problems::problems;
use super::reading::{Extracted, Omission, read, report, report_cancelled};
use super::search::search;
use super::waiting::wait;
use crate::NodeContext;
use crate::queues::limits::{JOBS_BYTES_MAX, JOBS_MAX, LEASE_FILL_MAX};
use crate::queues::schedules::leader::Home;
use laminarmq_control::queues::shares::{
    Change, LeaderError, Lease, LeaseOutcome, PartitionAction, RefusedOutcome, ShareAction,
    ShareAnswer, ShareRequest,
};
use laminarmq_control::queues::{Counts, Job, Outcome, PartitionProgress, RemovedIds};
use laminarmq_kafka::Uuid;
use laminarmq_replica::Offset;
use laminarmq_replica::queues::IdHash;
use laminarmq_shard::queues::{
    Acknowledgement, Acquire, AcquireMode, Amount, Answer, Atomicity, Hold, Holder, Listing,
    Progress, Request, Scope, Stale,
};
use laminarmq_types::queues::limits::LEASE_MAX;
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
    let home = Home {
        node: group.node,
        image: group.service.image,
        queue: group.topic,
    };
    Ok(match action {
        PartitionAction::Search {
            id,
            from,
            skips_window,
        } => {
            let scope = if skips_window {
                Scope::Unlisted
            } else {
                Scope::All
            };
            ShareAnswer::Searched(search(group, partition, id, log_offset(from), scope).await?)
        }
        PartitionAction::ReadSchedules(names) => {
            ShareAnswer::Schedules(Box::pin(home.states(&names)).await.map_err(leader_error)?)
        }
        PartitionAction::RunSchedule(name, schedule) => {
            let running = (group.node.queues.schedules).run(group.topic.topic.id, &name, schedule);
            let offset = running.await.map_err(leader_error)?;
            ShareAnswer::Found(Some(offset.get().cast_signed()))
        }
        other => ask_dispatcher(group, partition, request_for(other)).await?,
    })
}

async fn ask_dispatcher(
    group: &LocalGroup<'_>,
    partition: i32,
    request: Request,
) -> Result<ShareAnswer, LeaderError> {
    let outcomes = match &request {
        Request::Acknowledge(list, _) => list.iter().map(|given| given.outcome).collect(),
        _ => Vec::new(),
    };
    Ok(match group.ask(partition, request).await? {
        Answer::Job(Ok(job)) => {
            ShareAnswer::Job(Ok(Box::new(report(group, partition, job).await?)))
        }
        Answer::Shown(job, standing) => {
            let mut report = report(group, partition, job).await?;
            report.explanation = explain(group, partition, report.job.state, standing);
            ShareAnswer::Job(Ok(Box::new(report)))
        }
        Answer::Job(Err(refusal)) => ShareAnswer::Job(Err(refusal)),
        Answer::Cancelled(cancelled) => {
            ShareAnswer::Job(Ok(Box::new(report_cancelled(partition, &cancelled))))
        }
        Answer::Purged(id_count @ 1..) => ShareAnswer::Purged(id_count),
        Answer::Found(offset) => {
            ShareAnswer::Found(offset.map(|offset| offset.get().cast_signed()))
        }
        Answer::Done | Answer::Purged(0) => ShareAnswer::Done,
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
        Answer::Groups(_)
        | Answer::Mirror(_)
        | Answer::Candidates(_)
        | Answer::Details(_)
        | Answer::ScheduleKeys(_)
        | Answer::Schedules(_) => {
            unreachable!("the answer matches its request")
        }
    })
}

fn request_for(action: PartitionAction) -> Request {
    match action {
        PartitionAction::Change(Change::Start(position)) => Request::Start(position),
        PartitionAction::Change(Change::Reset(position)) => Request::Reset(position),
        PartitionAction::Change(Change::Purge(end)) => {
            Request::Purge(log_offset(end), RemovedIds::Keep)
        }
        PartitionAction::Change(Change::PurgeAndFreeIds(end)) => {
            Request::Purge(log_offset(end), RemovedIds::Free)
        }
        PartitionAction::Change(Change::Delete) => Request::Delete,
        PartitionAction::Describe => Request::Describe,
        PartitionAction::Peek { jobs_max } => {
            Request::List(Listing::Unfinished, amount(jobs_max, 0))
        }
        PartitionAction::Acknowledge(outcomes) => acknowledge_request(&outcomes, &[], &[]),
        PartitionAction::Report(outcomes, reasons) => acknowledge_request(&outcomes, &reasons, &[]),
        PartitionAction::ReportDetails(outcomes, reasons, details) => {
            acknowledge_request(&outcomes, &reasons, &details)
        }
        PartitionAction::Job(offset, action) => Request::Job(log_offset(offset), action),
        PartitionAction::FindId(id) => Request::FindId(IdHash::of(id.as_bytes())),
        PartitionAction::FindReplacement(producer) => Request::FindReplacement(producer),
        PartitionAction::Search { .. }
        | PartitionAction::ReadSchedules(_)
        | PartitionAction::RunSchedule(..) => {
            unreachable!("these are no single requests to a dispatcher")
        }
    }
}

fn acknowledge_request(
    outcomes: &[LeaseOutcome],
    reasons: &[Option<String>],
    details: &[Option<String>],
) -> Request {
    let text_at =
        |texts: &[Option<String>], index: usize| Some(texts.get(index)?.as_deref()?.into());
    let converted = outcomes
        .iter()
        .enumerate()
        .map(|(index, given)| Acknowledgement {
            holder: Holder(given.holder),
            offsets: only(log_offset(given.offset)),
            outcome: given.outcome,
            reason: text_at(reasons, index),
            detail: text_at(details, index),
        });
    Request::Acknowledge(converted.collect(), Atomicity::Each)
}

fn only(offset: Offset) -> Range<Offset> {
    offset..Offset(offset.0 + 1)
}

fn stale(reason: Stale, outcome: Outcome) -> RefusedOutcome {
    use Stale::{Failed, Finished};
    let may_be_duplicate = match outcome {
        Outcome::Accept => reason == Finished,
        Outcome::Reject => matches!(reason, Failed | Finished),
        Outcome::Release { .. }
        | Outcome::Postpone { .. }
        | Outcome::Gap
        | Outcome::Undelivered => true,
        Outcome::Extend { .. } => false,
    };
    RefusedOutcome {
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
            is_estimate: progress.is_estimate,
        },
        is_paused: progress.is_paused,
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
        mode: wanted.from.map_or(AcquireMode::RecordLimit, |first| {
            AcquireMode::From(log_offset(first))
        }),
        waiter: None,
    });
    let Answer::Jobs(acquired) = group.ask(partition, request).await? else {
        unreachable!("the answer to Acquire has jobs");
    };
    let runs = acquired.runs.clone();
    let extracted = read(group, partition, acquired, used_bytes).await;
    let give_back = |offsets, outcome| Acknowledgement {
        holder,
        offsets,
        outcome,
        reason: matches!(outcome, Outcome::Release { .. })
            .then(|| "it is too large for the HTTP API and the command line".into()),
        detail: None,
    };
    let unsent: Vec<_> = match &extracted {
        Ok(extracted) => extracted
            .omitted
            .iter()
            .map(|&(offset, omission)| give_back(only(offset), outcome_of(omission)))
            .collect(),
        Err(_) => runs
            .into_iter()
            .map(|run| give_back(run.offsets, Outcome::Undelivered))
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

fn outcome_of(omission: Omission) -> Outcome {
    match omission {
        Omission::Missing => Outcome::Gap,
        Omission::ResponseFull => Outcome::Undelivered,
        // The delivery counts, so the job blocks no other, and becomes a dead letter unless a Kafka client takes it.
        Omission::TooLarge => Outcome::Release { delay_ms: None },
    }
}
