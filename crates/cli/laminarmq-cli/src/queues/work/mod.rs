//! `laminarmq queue work`: runs a command for each job.
//!
//! Invariants:
//! - A job is accepted only after its command has exited with 0.
//! - The worker takes only as many jobs as it can start at once. One that it does not start returns without using a delivery.
//!   So no job waits in the worker while one of a higher priority arrives.
//! - No command outlives the worker, and none starts while another one runs for its job, or for its key in an ordered queue.
//! - A request for jobs is never abandoned at a signal, because its jobs would stay held until their leases end.

mod delivery;
pub mod guard;
mod outage;
mod process_tree;
mod program;
mod queues;
mod running;
mod stderr;
mod worker;

use std::ffi::OsString;
use std::time::Duration;

use clap::Args;
use laminarmq_control::limits::LEASE_MIN;
use laminarmq_control::queues::{LEASE_MAX, RETRY_DELAY_MAX};
use laminarmq_text::failure::Failure;
use laminarmq_text::output::{self, Out, human};
use serde_json::json;

use self::delivery::Tally;
use self::program::{Input, Program};
use self::queues::Targets;
use self::worker::Worker;
use super::limits::CONCURRENCY_MAX;
use crate::values::quantity;

pub(super) const EXAMPLES: &str = "\
Examples:
  laminarmq queue work mails -- ./send-mail
  laminarmq queue work thumbnails -j 8 -- python3 resize.py --width 200
  laminarmq queue work urgent,mails -- ./send-mail
  laminarmq queue work mails --until-empty -- sh -c 'jq -r .to >> sent.txt'

The job is the standard input of the command. Exit code 0 accepts it, and 65 moves it to the dead
letters. After any other end it is retried, until it has had all deliveries of the queue.
The worker prints the command's standard error, and a dead letter gets the last 8 KiB of it.
The command has the variables LAMINARMQ_QUEUE, LAMINARMQ_JOB_ID and LAMINARMQ_JOB_DELIVERIES. For a
job of a schedule, it also has LAMINARMQ_SCHEDULE and LAMINARMQ_SCHEDULE_DUE (milliseconds since 1970).

With `urgent,mails`, the worker takes from `mails` only while `urgent` has no ready job. With
`urgent:5,mails:1`, it asks `urgent` first five times out of six.

The lease of a job is extended while its command runs; `timeout 10m COMMAND` limits that.
The worker waits for brokers that are down. A job may arrive twice.
At Ctrl-C, SIGTERM or SIGHUP, running commands finish. A second signal kills them, as does the
end of the worker.";

#[derive(Debug, Args)]
pub(crate) struct WorkArgs {
    /// Number of commands that run at the same time
    #[arg(
        short = 'j',
        long,
        short_alias = 'c',
        value_name = "N",
        default_value_t = 1
    )]
    #[arg(value_parser = clap::value_parser!(u16).range(1..=i64::from(CONCURRENCY_MAX)))]
    concurrency: u16,
    /// Exit after this many deliveries, whatever their outcome
    #[arg(short = 'n', long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    max_jobs: Option<u64>,
    /// Exit when no queue has an unfinished job; this waits for delayed jobs and for other workers
    #[arg(short = 'e', long, alias = "exit")]
    until_empty: bool,
    /// Time after which a job returns if this worker is lost [default: the queue's]
    #[arg(long, value_name = "TIME", value_parser = parse_lease)]
    lease: Option<Duration>,
    /// Let exit code 75 postpone a job by this time, without using up a delivery
    #[arg(long, value_name = "TIME", value_parser = parse_postponement)]
    postpone: Option<Duration>,
    /// What the command reads: the `value` of the job, or a line of `json` with its key and headers too
    #[arg(
        long,
        value_name = "value|json",
        default_value = "value",
        hide_possible_values = true
    )]
    input: Input,
    /// Do not print a summary
    #[arg(short, long)]
    quiet: bool,
    #[command(flatten)]
    pub(super) target: Targets,
    /// The program and its arguments; no shell interprets them
    #[arg(last = true, required = true)]
    command: Vec<OsString>,
}

pub(super) fn parse_lease(text: &str) -> Result<Duration, String> {
    let lease = quantity::parse_duration(text)?;
    if !(LEASE_MIN..=LEASE_MAX).contains(&lease) {
        let [min, max] = [LEASE_MIN, LEASE_MAX].map(quantity::exact_duration);
        return Err(format!("a lease must be between {min} and {max}"));
    }
    Ok(lease)
}

fn parse_postponement(text: &str) -> Result<Duration, String> {
    let delay = Some(quantity::parse_duration(text)?).filter(|delay| *delay <= RETRY_DELAY_MAX);
    delay.ok_or_else(|| {
        format!(
            "a job can be postponed by at most {}",
            quantity::exact_duration(RETRY_DELAY_MAX)
        )
    })
}

pub(super) async fn run(args: &WorkArgs) -> Result<(), Failure> {
    let program = Program::find(&args.command, args.input)?;
    let queues = args.target.connect().await?;
    let mut orders = Vec::new();
    for queue in &queues.each {
        // The worker is patient with errors; a wrong name must fail at once.
        let policy = queue.describe().await?.policy;
        if policy.is_paused {
            let end = match policy.paused_until_ms {
                Some(_) => "the end of the pause",
                None => "`laminarmq queue resume`",
            };
            output::note(format_args!(
                "queue `{}` is paused; waiting for {end}",
                queue.name
            ));
        }
        orders.push(policy.order);
    }
    let mut worker = Worker::new(args, queues, &orders, program)?;
    let ended = worker.run().await;
    ended.and(report(args, &worker.finish().await?))
}

fn report(args: &WorkArgs, tally: &Tally) -> Result<(), Failure> {
    let Tally {
        accepted,
        released,
        rejected,
        postponed,
        unconfirmed,
    } = *tally;
    let mut out = Out::stdout();
    if args.target.json.json {
        out.json(&json!({
            "queue": args.target.label(),
            "accepted": accepted,
            "released": released,
            "rejected": rejected,
            "postponed": postponed,
            "unconfirmed": unconfirmed,
        }))?;
    } else if !args.quiet {
        let accepted = human::plural(accepted, "job");
        let doubt = match unconfirmed {
            0 => String::new(),
            count => format!("; {} not confirmed", human::plural(count, "outcome")),
        };
        let postponed = args
            .postpone
            .map_or(String::new(), |_| format!(", postponed {postponed}"));
        // Standard output belongs to the commands.
        output::note(format_args!(
            "accepted {accepted}, released {released}, rejected {rejected}{postponed}{doubt}"
        ));
    }
    out.flush()
}
