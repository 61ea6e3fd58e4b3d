//! `laminarmq queue job`, `cancel` and `run-now`.

use clap::Args;
use laminarmq_client::clock;
use laminarmq_control::queues::{JobAction, JobId, JobReport, JobSelector, JobState, QueueAction};
use laminarmq_text::failure::Failure;
use laminarmq_text::output::{Out, human};
use serde_json::{Value, json};

use super::peek::{escaped, job_json, state_json, state_name};
use super::target::Target;

pub(super) const SHOW_EXAMPLES: &str = "\
Examples:
  laminarmq queue job mails 0-17
  laminarmq queue job mails --id order-7      by the id of `queue send --id`
  laminarmq queue job dlq.mails 0-3 --json    a dead letter, and why its job has failed";

pub(super) const CANCEL_EXAMPLES: &str = "\
Examples:
  laminarmq queue cancel mails 0-17
  laminarmq queue cancel mails --id order-7

Exit code 0: no worker gets the job from now on. Its record stays until retention deletes it.";

pub(super) const RUN_NOW_EXAMPLES: &str = "\
Examples:
  laminarmq queue run-now mails 0-17

The job becomes ready. Older ready jobs, and earlier ones with its key, still come first.";

#[derive(Debug, Args)]
pub(crate) struct JobArgs {
    /// The id that the sender has given the job; it is known within the --id-window of the queue
    #[arg(long, value_name = "ID", conflicts_with = "job")]
    id: Option<String>,
    #[command(flatten)]
    pub(super) target: Target,
    /// Partition and offset of the job, such as 0-17
    #[arg(required_unless_present = "id", help_heading = None)]
    job: Option<JobId>,
}

pub(super) async fn run(args: &JobArgs, action: JobAction) -> Result<(), Failure> {
    let queue = args.target.connect().await?;
    queue.client.check_job_control()?;
    let job = args
        .job
        .map(JobSelector::At)
        .or(args.id.clone().map(JobSelector::SentAs));
    let request = QueueAction::Job(job.expect("one of them is required"), action);
    let report: JobReport = queue.explain(queue.change(request).await).await?;
    let mut out = Out::stdout();
    let name = &queue.name;
    let id = report.job.id();
    match action {
        _ if args.target.json.json => out.json(&report_json(name, &report))?,
        JobAction::Cancel => out.line(format_args!("cancelled job {id} of queue `{name}`"))?,
        JobAction::RunNow => out.line(format_args!("job {id} of queue `{name}` is ready"))?,
        JobAction::Show => {
            for (label, value) in lines(&report) {
                out.line(format_args!("{label:12}{}", human::or_dash(value)))?;
            }
        }
    }
    out.flush()
}

fn report_json(queue: &str, JobReport { job, has_record }: &JobReport) -> Value {
    if *has_record {
        job_json(queue, job)
    } else {
        state_json(
            json!({ "topic": queue, "partition": job.partition, "offset": job.record.offset }),
            job,
        )
    }
}

fn lines(JobReport { job, has_record }: &JobReport) -> [(&'static str, Option<String>); 8] {
    let now_ms = clock::wall_ms();
    let elapsed = |from_ms: i64, to_ms: i64| {
        human::elapsed(to_ms.saturating_sub(from_ms).max(0).unsigned_abs() / 1000)
    };
    [
        ("job", Some(job.id().to_string())),
        ("state", Some(state_name(job.state).to_owned())),
        (
            "deliveries",
            (job.state != JobState::Finished).then(|| job.deliveries.to_string()),
        ),
        (
            "due",
            job.due_ms
                .map(|due_ms| format!("in {}", elapsed(now_ms, due_ms))),
        ),
        ("last error", job.last_error.as_ref().map(escaped)),
        (
            "age",
            has_record.then(|| elapsed(job.record.timestamp, now_ms)),
        ),
        ("key", job.record.key.as_ref().map(escaped)),
        ("value", job.record.value.as_ref().map(escaped)),
    ]
}
