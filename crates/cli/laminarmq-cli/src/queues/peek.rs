//! `laminarmq queue peek`.

use clap::Args;
use clap::builder::RangedU64ValueParser;
use laminarmq_client::clock;
use laminarmq_control::limits::JOBS_MAX;
use laminarmq_control::queues::{Job, JobState, Peeked, QueueAction, origin};
use laminarmq_text::failure::Failure;
use laminarmq_text::output::shown::{self, Keep};
use laminarmq_text::output::table::{Align, Table};
use laminarmq_text::output::{Out, human};
use laminarmq_text::print::format::Printable;
use laminarmq_text::print::json;
use serde_json::Value;

use super::target::Target;
use crate::gaps::Gaps;

pub(super) const EXAMPLES: &str = "\
Examples:
  laminarmq queue peek mails
  laminarmq queue peek dlq.mails -n 100     dead letters, with their causes

Jobs with a long delay may be missing. `laminarmq consume NAME -o start -e` prints all stored jobs,
also finished ones.";

#[derive(Debug, Args)]
pub(crate) struct PeekArgs {
    /// Maximum number of jobs
    #[arg(
        short = 'n',
        long,
        alias = "limit",
        value_name = "N",
        default_value_t = 10
    )]
    #[arg(value_parser = RangedU64ValueParser::<usize>::new().range(1..=JOBS_MAX as u64))]
    max_jobs: usize,
    #[command(flatten)]
    pub(super) target: Target,
}

pub(super) async fn run(args: &PeekArgs) -> Result<(), Failure> {
    let queue = args.target.connect().await?;
    let peeked = queue
        .ask(QueueAction::Peek {
            jobs_max: args.max_jobs,
        })
        .await;
    let Peeked {
        jobs,
        unavailable_partitions,
    } = queue.explain(peeked).await?;
    let mut out = Out::stdout();
    if args.target.json.json {
        for job in &jobs {
            out.json(&job_json(&queue.name, job))?;
        }
    } else {
        out.table(&table(&jobs))?;
    }
    out.flush()?;
    let mut gaps = Gaps::default();
    gaps.silent_leaders(&queue.name, unavailable_partitions);
    gaps.report("the list of jobs is incomplete")
}

/// The record as `consume --json` prints it, with its state.
pub(super) fn job_json(queue: &str, job: &Job) -> Value {
    let record = &job.record;
    let headers = record.headers.iter();
    let headers = headers.map(|header| {
        (
            String::from_utf8_lossy(&header.key).into_owned(),
            header.value.clone(),
        )
    });
    let object = json::value(&Printable {
        topic: queue,
        partition: job.partition,
        offset: record.offset,
        timestamp: record.timestamp,
        key: record.key.as_deref(),
        value: record.value.as_deref(),
        headers: &headers.collect::<Vec<_>>(),
    });
    state_json(object, job)
}

/// Adds the state of a job to an object.
pub(super) fn state_json(mut object: Value, job: &Job) -> Value {
    object["job"] = job.id().to_string().into();
    object["due_ms"] = job.due_ms.into();
    object["last_error"] = job.last_error.clone().into();
    object["state"] = state_name(job.state).into();
    object["deliveries"] = (job.state != JobState::Finished)
        .then_some(job.deliveries)
        .into();
    object
}

pub(super) fn state_name(state: JobState) -> &'static str {
    match state {
        JobState::Ready => "ready",
        JobState::Held => "held",
        JobState::Delayed => "delayed",
        JobState::Failed => "failed",
        JobState::Finished => "finished",
    }
}

fn table(jobs: &[Job]) -> Table {
    let mut columns = vec![
        ("JOB", Align::Left),
        ("STATE", Align::Left),
        ("DELIVERIES", Align::Right),
        ("AGE", Align::Right),
        ("KEY", Align::Left),
        ("VALUE", Align::Left),
    ];
    let has_letters = jobs.iter().any(|job| cause(job).is_some());
    columns.extend(has_letters.then_some(("CAUSE", Align::Left)));
    let mut table = Table::new(&columns);
    let now = clock::wall_ms();
    for job in jobs {
        let age_ms = u64::try_from(now.saturating_sub(job.record.timestamp)).unwrap_or(0);
        let cells = [
            job.id().to_string(),
            state_name(job.state).to_owned(),
            job.deliveries.to_string(),
            human::elapsed(age_ms / 1000),
            human::or_dash(job.record.key.as_ref().map(escaped)),
            human::or_dash(job.record.value.as_ref().map(escaped)),
        ];
        let cause = has_letters.then(|| human::or_dash(cause(job)));
        table.row(cells.into_iter().chain(cause));
    }
    table
}

/// Why the job of a dead letter has failed. `None`: it is no dead letter.
fn cause(letter: &Job) -> Option<String> {
    let message = origin(&letter.record, "message")?;
    Some(match origin(&letter.record, "reason") {
        Some(reason) => escaped(format!("{message}: {reason}")),
        None => escaped(message),
    })
}

pub(super) fn escaped(bytes: impl AsRef<[u8]>) -> String {
    let mut text = Vec::new();
    shown::bytes(bytes.as_ref(), Keep::Nothing, &mut text);
    String::from_utf8(text).expect("invalid UTF-8 is escaped")
}
