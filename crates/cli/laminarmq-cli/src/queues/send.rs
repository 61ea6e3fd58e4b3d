//! `laminarmq queue send`: `produce` to a queue that exists, with a delay.

use laminarmq_kafka::partitioner::Partitioner;
use std::time::Duration;

use clap::Args;
use laminarmq_client::{Acks, Written, clock};
use laminarmq_control::queues::{JobId, QueueAction};
use laminarmq_text::failure::Failure;
use laminarmq_text::output::{self, Out};
use serde_json::json;

use super::delay::{check_delay, clock_lead_ms, parse_time};
use super::target::Queue;
use crate::names;
use crate::produce::{self, Destination, Due, IdSource, ProduceArgs};
use crate::values::quantity;

pub(super) const EXAMPLES: &str = "\
Examples:
  echo '{\"to\": \"a@example.com\"}' | laminarmq queue send mails
  laminarmq queue send mails --value reminder --delay 1h
  laminarmq queue send reports --value daily --at 06:00+01:00
  laminarmq queue send payments -k .account payments.ndjson    the key is a field of each line
  laminarmq queue send mails --value welcome --id user-7       stored once, also if this is repeated
  laminarmq queue send thumbnails --input whole photo.jpg      the whole file is one job

Each line is a job. The input is read as by `laminarmq produce`. Exit code 0: all jobs are stored.
Jobs without a key go to the partitions in turn.";

/// Smaller than that of `produce`, because the broker reads the whole batch of each job that it delivers.
const BATCH_BYTES_DEFAULT: &str = "16KiB";

#[derive(Debug, Args)]
#[command(mut_args(for_jobs))]
pub(crate) struct SendArgs {
    /// Deliver each job only after this time, such as 90s or 2h
    #[arg(long, value_name = "TIME", value_parser = quantity::parse_duration)]
    delay: Option<Duration>,
    /// Deliver the jobs at this time, such as 2027-01-31T06:00 or 06:00; UTC unless an offset follows
    #[arg(long, value_name = "TIME", conflicts_with = "delay", value_parser = parse_time)]
    at: Option<i64>,
    /// Store the job once within the --id-window of the queue; with a leading dot, a field of each JSON line is its id
    #[arg(long, value_name = "ID|.FIELD", value_parser = IdSource::parse)]
    id: Option<IdSource>,
    #[command(flatten)]
    pub(super) produce: ProduceArgs,
}

fn for_jobs(argument: clap::Arg) -> clap::Arg {
    match argument.get_id().as_str() {
        "topic" => argument
            .value_name("NAME")
            .value_parser(names::queue)
            .help("The queue"),
        "batch_bytes" => argument.default_value(BATCH_BYTES_DEFAULT),
        // A queue is never compacted.
        "tombstone" | "null_empty" => argument.hide(true),
        _ => argument,
    }
}

pub(super) async fn run(mut args: SendArgs) -> Result<(), Failure> {
    args.produce.check_stdin()?;
    let queue = Queue::connect(&args.produce.brokers, &args.produce.topic).await?;
    let delay_max_ms = queue.explain(queue.ask(QueueAction::Find).await).await?;
    let due = due_time(&queue, &args, delay_max_ms).await?;
    let name: Option<String> = queue
        .explain(queue.ask(QueueAction::Partitioner).await)
        .await?;
    args.produce
        .conventions
        .follow(name.as_deref().and_then(Partitioner::named));
    args.produce.job_id = args.id.clone();
    args.produce.counts_duplicates = args.id.is_some() && args.produce.acks != Acks::None;
    args.produce.destination = Destination::Queue(due);
    match args.id {
        Some(IdSource::Fixed(_)) if !args.produce.quiet || args.produce.json.json => {
            send_one(&queue, args.produce).await
        }
        _ => {
            drop(queue);
            if args.produce.job_id.is_some()
                && !args.produce.counts_duplicates
                && !args.produce.quiet
            {
                output::note(
                    "the count of written jobs may include duplicates, which are not stored",
                );
            }
            produce::run(args.produce).await
        }
    }
}

/// Reports the job that has the id, which for a duplicate is its original.
async fn send_one(queue: &Queue, mut args: ProduceArgs) -> Result<(), Failure> {
    let (outcome, is_file) = produce::write(&mut args).await?;
    let Some(written) = outcome.only_record() else {
        return outcome.report(&args, is_file);
    };
    let Some((job, is_duplicate)) = job_with_id(written) else {
        return outcome.report(&args, is_file);
    };
    let mut out = Out::stdout();
    let name = &queue.name;
    let duplicates = written.duplicates;
    if args.json.json {
        let mut sent = json!({ "queue": name, "job": job.to_string(), "duplicate": is_duplicate });
        if duplicates.of_cancelled > 0 {
            sent["original"] = "cancelled".into();
        } else if duplicates.of_purged > 0 {
            sent["original"] = "purged".into();
        }
        out.json(&sent)?;
    } else if is_duplicate {
        out.line(format_args!(
            "job {job} of queue `{name}` has this id already; stored nothing"
        ))?;
    } else {
        out.line(format_args!("sent job {job} to queue `{name}`"))?;
    }
    out.flush()?;
    produce::warn_of_removed_originals(&args, duplicates);
    Ok(())
}

/// Also returns whether that is an earlier job. `None`: it is unknown.
fn job_with_id(written: &Written) -> Option<(JobId, bool)> {
    let (written_offset, _) = written.offsets?;
    let offset = if written.duplicates.count > 0 {
        written.duplicates.first_original?
    } else {
        written_offset
    };
    let partition = written.partition;
    Some((JobId { partition, offset }, offset < written_offset))
}

/// The broker's clock decides when a job is due, so a delay counts from that.
async fn due_time(
    queue: &Queue,
    args: &SendArgs,
    delay_max_ms: Option<u64>,
) -> Result<Option<Due>, Failure> {
    if let Some(delay) = args.delay {
        let delay_ms = i64::try_from(delay.as_millis()).unwrap_or(i64::MAX);
        check_delay(&queue.name, delay_ms, delay_max_ms)?;
        // Without a delay, a job must be ready at once, also in a queue that allows none.
        if delay_ms == 0 {
            return Ok(None);
        }
        let lead_ms = clock_lead_ms(queue).await;
        return Ok(Some(Due::After(delay_ms.saturating_add(lead_ms))));
    }
    if let Some(time_ms) = args.at {
        let now_ms = clock_lead_ms(queue).await.saturating_add(clock::wall_ms());
        check_delay(&queue.name, time_ms.saturating_sub(now_ms), delay_max_ms)?;
    }
    Ok(args.at.map(Due::At))
}
