//! `laminarmq queue schedule set`, `pause`, `resume`, `run` and `delete`.

use clap::Args;
use laminarmq_admin::queues::schedules;
use laminarmq_control::queues::schedules::{Pause, ScheduleAction, ScheduleChange};
use laminarmq_control::queues::{JobId, QueueAction, QueueError};
use laminarmq_query::quoting::shell_operand;
use laminarmq_text::failure::Failure;
use laminarmq_text::output::{self, Harmless, Out, human};
use serde::de::DeserializeOwned;
use serde_json::json;

use super::bulk::{self, ScheduleRequest};
use super::spec::SpecArgs;
use super::{parse_name, view};
use crate::queues::target::Queue;
use crate::{BrokerArgs, JsonArgs, names};

pub(super) const SET_EXAMPLES: &str = "\
Examples:
  laminarmq queue schedule set reports nightly --cron '30 2 * * *' --tz Europe/Berlin --value build
  laminarmq queue schedule set cleanup often --every 5m --value sweep

It needs --value, and either --cron or --every. It replaces the whole schedule of that name, but
keeps its pause. Setting the same again changes nothing.";

pub(super) const PAUSE_EXAMPLES: &str = "\
Examples:
  laminarmq queue schedule pause reports nightly
  laminarmq queue schedule resume reports nightly
  laminarmq queue schedule resume reports --all      for example after a restore

The times of a pause give no jobs, not even afterwards. A schedule that you resume uses your right
to write to the queue.";

pub(super) const RUN_EXAMPLES: &str = "\
Examples:
  laminarmq queue schedule run reports nightly

It also sends the job during a pause, or while the last one is unfinished. The next times stay.";

pub(super) const DELETE_EXAMPLES: &str = "\
Examples:
  laminarmq queue schedule delete reports nightly

The jobs that it has sent stay in the queue.";

#[derive(Debug, Args)]
pub(crate) struct ScheduleTarget {
    /// The queue
    #[arg(value_parser = names::queue)]
    queue: String,
    /// The schedule
    #[arg(value_parser = parse_name)]
    name: String,
    #[command(flatten)]
    brokers: BrokerArgs,
    #[command(flatten)]
    pub(super) json: JsonArgs,
}

#[derive(Debug, Args)]
pub(crate) struct SetArgs {
    #[command(flatten)]
    spec: SpecArgs,
    #[command(flatten)]
    pub(super) target: ScheduleTarget,
}

#[derive(Debug, Args)]
pub(crate) struct ResumeArgs {
    /// The queue
    #[arg(value_parser = names::queue)]
    queue: String,
    /// The schedule
    #[arg(value_parser = parse_name, required_unless_present = "all")]
    name: Option<String>,
    /// Resume all paused schedules of the queue
    #[arg(long, conflicts_with = "name")]
    all: bool,
    #[command(flatten)]
    brokers: BrokerArgs,
    #[command(flatten)]
    pub(super) json: JsonArgs,
}

#[derive(Debug, Args)]
pub(crate) struct DeleteArgs {
    /// Succeed if the schedule does not exist
    #[arg(long)]
    if_exists: bool,
    #[command(flatten)]
    pub(super) target: ScheduleTarget,
}

pub(super) async fn set(args: &SetArgs) -> Result<(), Failure> {
    let spec = args.spec.spec().map_err(Failure::usage)?;
    let target = &args.target;
    let queue = Queue::connect(&target.brokers, &target.queue).await?;
    let change = ask(&queue, &target.name, ScheduleAction::Set(Box::new(spec))).await?;
    print_change(&change, "set", "is unchanged", target.json)?;
    if let Some(pause) = change.description.schedule.pause
        && !target.json.json
    {
        let reason = match pause {
            Pause::Requested => String::new(),
            _ => format!(", because {}", pause.reason()),
        };
        output::note(format_args!(
            "it stays paused{reason}; `laminarmq queue schedule resume {} {}` ends the pause",
            shell_operand(&queue.name),
            target.name
        ));
    }
    Ok(())
}

pub(super) async fn pause(target: &ScheduleTarget) -> Result<(), Failure> {
    let queue = Queue::connect(&target.brokers, &target.queue).await?;
    let change = ask(&queue, &target.name, ScheduleAction::Pause).await?;
    print_change(&change, "paused", "is paused already", target.json)
}

pub(super) async fn resume(args: &ResumeArgs) -> Result<(), Failure> {
    let queue = Queue::connect(&args.brokers, &args.queue).await?;
    let Some(name) = &args.name else {
        return resume_all(&queue, args.json).await;
    };
    let change = ask(&queue, name, ScheduleAction::Resume).await?;
    print_change(&change, "resumed", "is not paused", args.json)
}

async fn resume_all(queue: &Queue, json: JsonArgs) -> Result<(), Failure> {
    let admin = &queue.client.cluster;
    let listed = schedules::list(admin, Some(&queue.name)).await;
    let mut paused = queue.explain(listed).await?;
    paused.retain(|description| description.schedule.pause.is_some());
    let requests = Vec::from_iter(paused.into_iter().map(|description| ScheduleRequest {
        queue: description.queue,
        name: description.name,
        action: ScheduleAction::Resume,
    }));
    let mut resumed = Vec::new();
    let mut outcome = Ok(());
    for (request, result) in requests.iter().zip(bulk::send(admin, &requests).await) {
        match result {
            Ok(()) => resumed.push(&request.name),
            // Another client has deleted it.
            Err(QueueError::UnknownSchedule) => {}
            Err(error) => outcome = outcome.and(Err(error)),
        }
    }
    let count = human::plural(resumed.len() as u64, "schedule");
    explain(queue, outcome).await.map_err(|failure| {
        failure.also(format_args!("{count} resumed; the same command continues"))
    })?;
    let mut out = Out::stdout();
    if json.json {
        out.json(&json!({ "queue": queue.name, "resumed": resumed }))?;
    } else {
        out.line(format_args!("resumed {count} of queue `{}`", queue.name))?;
    }
    out.flush()
}

pub(super) async fn run_now(target: &ScheduleTarget) -> Result<(), Failure> {
    let queue = Queue::connect(&target.brokers, &target.queue).await?;
    let name = &target.name;
    let request = QueueAction::Schedule(name.clone(), ScheduleAction::Run);
    let job: JobId = explain(&queue, queue.change(request).await).await?;
    let mut out = Out::stdout();
    if target.json.json {
        out.json(&json!({ "queue": queue.name, "schedule": name, "job": job.to_string() }))?;
    } else {
        out.line(format_args!("sent job {job} to queue `{}`", queue.name))?;
    }
    out.flush()
}

pub(super) async fn delete(args: &DeleteArgs) -> Result<(), Failure> {
    let target = &args.target;
    let queue = Queue::connect(&target.brokers, &target.queue).await?;
    let name = &target.name;
    let request = QueueAction::Schedule(name.clone(), ScheduleAction::Delete);
    let is_deleted = match queue.change(request).await {
        Err(QueueError::Unknown | QueueError::UnknownSchedule) if args.if_exists => false,
        result => explain(&queue, result).await.map(|()| true)?,
    };
    let mut out = Out::stdout();
    let subject = format!("schedule `{name}` of queue `{}`", queue.name);
    if target.json.json {
        out.json(&json!({ "queue": queue.name, "schedule": name, "deleted": is_deleted }))?;
    } else if is_deleted {
        out.line(format_args!("deleted {subject}"))?;
    } else {
        out.line(format_args!("there is no {subject}"))?;
    }
    out.flush()
}

/// For an action that is safe to repeat.
async fn ask<T: DeserializeOwned>(
    queue: &Queue,
    name: &str,
    action: ScheduleAction,
) -> Result<T, Failure> {
    let request = QueueAction::Schedule(name.to_owned(), action);
    explain(queue, queue.ask(request).await).await
}

/// As [`Queue::explain`], with the next steps for schedules.
async fn explain<T>(queue: &Queue, result: Result<T, QueueError>) -> Result<T, Failure> {
    let name = &queue.name;
    let list = format!("laminarmq queue schedule list {}", shell_operand(name));
    match result {
        Err(QueueError::UnknownSchedule) => Err(Failure::failed(format_args!(
            "queue `{name}` has no such schedule"
        ))
        .hint(format_args!("`{list}` shows those that it has"))),
        Err(error @ QueueError::Unconfirmed(_)) => {
            let failure = Failure::failed(format_args!("queue `{name}`: {error}"));
            Err(failure.hint(format_args!(
                "`{list}` shows whether the request has taken effect"
            )))
        }
        result => queue.explain(result).await,
    }
}

/// `verb` says what has happened, and `unchanged` is the predicate if nothing has.
fn print_change(
    change: &ScheduleChange,
    verb: &str,
    unchanged: &str,
    json: JsonArgs,
) -> Result<(), Failure> {
    let description = &change.description;
    let mut out = Out::stdout();
    if json.json {
        let mut object = view::json(description);
        object["changed"] = change.is_changed.into();
        out.json(&object)?;
        return out.flush();
    }
    let subject = format!(
        "schedule `{}` of queue `{}`",
        description.name, description.queue
    );
    if change.is_changed {
        out.line(format_args!("{verb} {subject}"))?;
    } else {
        out.line(format_args!("{subject} {unchanged}"))?;
    }
    for (number, time_ms) in description.next_ms.iter().enumerate() {
        let label = if number == 0 { "next" } else { "then" };
        let time = view::time_text(description, *time_ms);
        out.line(format_args!("{label}  {time}"))?;
    }
    out.flush()?;
    if let Some(problem) = &description.problem {
        output::warn(Harmless::Found, format_args!("{subject}: {problem}"));
    }
    Ok(())
}
