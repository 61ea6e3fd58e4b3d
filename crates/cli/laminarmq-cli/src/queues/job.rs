//! `laminarmq queue job`, `cancel` and `run-now`.

use clap::Args;
use laminarmq_control::queues::{
    Cancellation, JobAction, JobId, JobReport, JobSelector, QueueAction, RemovedIds,
};
use laminarmq_text::failure::Failure;
use laminarmq_text::output::{self, Out};
use serde_json::{Value, json};

use super::explanation::ExplainedJob;
use super::peek::{job_json, state_json};
use super::target::{Queue, Target};

pub(super) const SHOW_EXAMPLES: &str = "\
Examples:
  laminarmq queue job mails 0-17
  laminarmq queue job mails --id order-7      by the id of `queue send --id`
  laminarmq queue job dlq.mails 0-3 --json    a dead letter, and why its job has failed

A finished job is accepted, cancelled or dead. After the id window, it may just be finished.";

pub(super) const CANCEL_EXAMPLES: &str = "\
Examples:
  laminarmq queue cancel mails 0-17
  laminarmq queue cancel mails --id order-7              all unfinished jobs with this id
  laminarmq queue cancel mails --id order-7 --free-id    so that it can be sent again at once

Exit code 0: no worker gets the job from now on. Its record stays until retention deletes it.
Exit code 1 can follow a cancellation: a job with the id may be left, or --free-id cannot free it.";

pub(super) const RUN_NOW_EXAMPLES: &str = "\
Examples:
  laminarmq queue run-now mails 0-17

The job becomes ready. Older ready jobs, and earlier ones with its key, still come first.";

#[derive(Debug, Args)]
pub(crate) struct JobArgs {
    /// The id that the sender has given the job
    #[arg(long, value_name = "ID", conflicts_with = "job")]
    id: Option<String>,
    #[command(flatten)]
    pub(super) target: Target,
    /// Partition and offset of the job, such as 0-17
    #[arg(required_unless_present = "id", help_heading = None)]
    job: Option<JobId>,
}

#[derive(Debug, Args)]
pub(crate) struct CancelArgs {
    /// Let a new job have its id at once; also for a job that was cancelled or purged before
    #[arg(long, alias = "free-ids")]
    free_id: bool,
    #[command(flatten)]
    pub(super) job: JobArgs,
}

impl JobArgs {
    pub(super) fn selector(&self) -> JobSelector {
        let by_id = self.id.clone().map(JobSelector::SentAs);
        let selector = self.job.map(JobSelector::At).or(by_id);
        selector.expect("one of them is required")
    }
}

async fn act(queue: &Queue, args: &JobArgs, action: JobAction) -> Result<JobReport, Failure> {
    let request = QueueAction::Job(args.selector(), action);
    queue.explain(queue.change(request).await).await
}

pub(super) async fn show(args: &JobArgs) -> Result<(), Failure> {
    let queue = args.target.connect().await?;
    let report = act(&queue, args, JobAction::Show).await?;
    let explained = ExplainedJob::of(&queue, &report).await;
    let mut out = Out::stdout();
    if args.target.json.json {
        let mut json = report_json(&queue.name, &report);
        explained.add_to(&mut json);
        out.json(&json)?;
    } else {
        explained.page().print(&mut out)?;
    }
    out.flush()
}

pub(super) async fn run_now(args: &JobArgs) -> Result<(), Failure> {
    let queue = args.target.connect().await?;
    let report = act(&queue, args, JobAction::RunNow).await?;
    let mut out = Out::stdout();
    let name = &args.target.name;
    if args.target.json.json {
        out.json(&report_json(name, &report))?;
    } else {
        out.line(format_args!(
            "job {} of queue `{name}` is ready",
            report.job.id()
        ))?;
    }
    out.flush()
}

pub(super) async fn cancel(CancelArgs { free_id, job: args }: &CancelArgs) -> Result<(), Failure> {
    let queue = args.target.connect().await?;
    let report = act(&queue, args, RemovedIds::free_if(*free_id).cancellation()).await?;
    let Some(cancellation) = &report.cancellation else {
        return Err(Failure::failed(
            "the broker has not said which jobs it has cancelled",
        ));
    };
    let has_freed = *free_id && cancellation.has_id && cancellation.id_kept_by.is_none();
    let jobs = Vec::from_iter(cancellation.jobs.iter().map(JobId::to_string));
    let mut out = Out::stdout();
    let name = &args.target.name;
    if args.target.json.json {
        let mut json = report_json(name, &report);
        json["cancelled"] = jobs.into();
        json["id_freed"] = has_freed.into();
        json["id_kept_by"] = cancellation.id_kept_by.map(|job| job.to_string()).into();
        json["search_complete"] = cancellation.search_error.is_none().into();
        out.json(&json)?;
    } else {
        let what = match &jobs[..] {
            [] => format!(
                "job {} of queue `{name}` was removed before",
                report.job.id()
            ),
            [job] => format!("cancelled job {job} of queue `{name}`"),
            _ => format!("cancelled {} jobs of queue `{name}`", jobs.len()),
        };
        let freed = if has_freed { "; the id is free" } else { "" };
        out.line(format_args!("{what}{freed}"))?;
        if cancellation.has_id && !free_id {
            output::note(
                "the id stays taken until the id window ends; repeat the command with --free-id to send it again now",
            );
        } else if *free_id && !cancellation.has_id && args.id.is_none() {
            output::note(
                "no id was freed: the job has none, or it has expired, or a later job has taken it",
            );
        }
    }
    // A closed pipe must not hide the failure.
    let flushed = out.flush();
    check_complete(cancellation).and(flushed)
}

/// Fails unless a replacement of the job could follow.
fn check_complete(cancellation: &Cancellation) -> Result<(), Failure> {
    if let Some(error) = &cancellation.search_error {
        let what = format_args!("further jobs with this id may be left: {error}");
        return Err(
            Failure::failed(what).hint("check `laminarmq cluster health`, and repeat the command")
        );
    }
    if let Some(job) = cancellation.id_kept_by {
        let what =
            format_args!("the id stays taken, because a worker has finished job {job} with it");
        return Err(Failure::failed(what).hint("use another id, or wait until the id window ends"));
    }
    Ok(())
}

fn report_json(queue: &str, report: &JobReport) -> Value {
    let job = &report.job;
    let mut json = if report.has_record {
        job_json(queue, job)
    } else {
        state_json(
            json!({ "topic": queue, "partition": job.partition, "offset": job.record.offset }),
            job,
        )
    };
    if let Some(new) = report.replaced_by {
        json["replaced_by"] = new.to_string().into();
    }
    json
}
