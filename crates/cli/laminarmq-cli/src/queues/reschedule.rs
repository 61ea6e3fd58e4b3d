//! `laminarmq queue move`.

use std::time::Duration;

use clap::{ArgGroup, Args};
use laminarmq_client::clock;
use laminarmq_control::queues::{JobId, QueueAction};
use laminarmq_text::failure::Failure;
use laminarmq_text::output::Out;
use serde_json::json;

use super::delay::{check_delay, clock_lead_ms, parse_time};
use super::job::JobArgs;
use super::times;
use crate::values::quantity;

pub(super) const EXAMPLES: &str = "\
Examples:
  laminarmq queue move mails 0-17 --delay 2h
  laminarmq queue move mails --id user-7 --at 2027-01-31T06:00+01:00

In one step, a new job with the same content and id takes the place of the old one. It fails for a
job that is held, failed or finished.";

#[derive(Debug, Args)]
#[command(group(ArgGroup::new("due").args(["delay", "at"]).required(true)))]
pub(crate) struct MoveArgs {
    /// Deliver the job after this time from now, such as 90s or 2h
    #[arg(long, value_name = "TIME", value_parser = quantity::parse_duration)]
    delay: Option<Duration>,
    /// Deliver the job at this time, such as 2027-01-31T06:00 or 06:00; UTC unless an offset follows
    #[arg(long, value_name = "TIME", value_parser = parse_time)]
    at: Option<i64>,
    #[command(flatten)]
    pub(super) job: JobArgs,
}

pub(super) async fn run(args: &MoveArgs) -> Result<(), Failure> {
    let target = &args.job.target;
    let queue = target.connect().await?;
    let delay_max_ms = queue.explain(queue.ask(QueueAction::Find).await).await?;
    let now_ms = clock::wall_ms().saturating_add(clock_lead_ms(&queue).await);
    let due_ms = args.at.unwrap_or_else(|| {
        let delay = args.delay.expect("one of them is required");
        now_ms.saturating_add(i64::try_from(delay.as_millis()).unwrap_or(i64::MAX))
    });
    let name = &queue.name;
    check_delay(name, due_ms.saturating_sub(now_ms), delay_max_ms)?;
    let request = QueueAction::Move(args.job.selector(), due_ms);
    let job: JobId = queue.explain(queue.change(request).await).await?;
    let mut out = Out::stdout();
    if target.json.json {
        out.json(&json!({ "queue": name, "job": job.to_string(), "due_ms": due_ms }))?;
    } else {
        out.line(format_args!(
            "moved the job to {}; it is now job {job} of queue `{name}`",
            times::in_utc(due_ms)
        ))?;
    }
    out.flush()
}
