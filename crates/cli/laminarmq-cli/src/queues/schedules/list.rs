//! `laminarmq queue schedule list`.

use std::collections::{BTreeMap, BTreeSet};

use clap::Args;
use laminarmq_admin::queues::schedules;
use laminarmq_control::queues::schedules::{Pause, ScheduleDescription};
use laminarmq_query::quoting::shell_operand;
use laminarmq_text::failure::Failure;
use laminarmq_text::output::{self, Harmless, Out, human};

use super::view;
use crate::gaps::Gaps;
use crate::queues::client::QueueClient;
use crate::queues::target::Queue;
use crate::{BrokerArgs, JsonArgs, names};

pub(super) const EXAMPLES: &str = "\
Examples:
  laminarmq queue schedule list
  laminarmq queue schedule list reports --json    also the values, headers and authors

SKIPPED counts the times that have given no job, because of an outage or an unfinished job.
A warning says why a schedule is blocked, or why it was paused without a request.";

#[derive(Debug, Args)]
pub(crate) struct ListArgs {
    /// The queue [default: all]
    #[arg(value_parser = names::queue)]
    queue: Option<String>,
    #[command(flatten)]
    brokers: BrokerArgs,
    #[command(flatten)]
    pub(super) json: JsonArgs,
}

pub(super) async fn run(args: &ListArgs) -> Result<(), Failure> {
    let schedules = read(args).await?;
    let mut out = Out::stdout();
    if args.json.json {
        out.json(&schedules.iter().map(view::json).collect())?;
    } else {
        out.table(&view::table(&schedules))?;
    }
    out.flush()?;
    if !args.json.json {
        warn_of_obstacles(&schedules);
    }
    let silent = (schedules.iter()).filter(|description| description.progress.is_none());
    let mut gaps = Gaps::default();
    for queue in BTreeSet::from_iter(silent.map(|description| &description.queue)) {
        gaps.silent_leaders(queue, [schedules::PARTITION]);
    }
    gaps.report("the last runs are incomplete")
}

async fn read(args: &ListArgs) -> Result<Vec<ScheduleDescription>, Failure> {
    if let Some(name) = &args.queue {
        let queue = Queue::connect(&args.brokers, name).await?;
        let listed = schedules::list(&queue.client.cluster, Some(name)).await;
        return queue.explain(listed).await;
    }
    let client = QueueClient::new(args.brokers.connect().await?).await?;
    let listed = schedules::list(&client.cluster, None).await;
    listed.map_err(|error| Failure::failed(format_args!("cannot list the schedules: {error}")))
}

/// One warning for each cause in a queue, because a queue may have thousands of schedules.
fn warn_of_obstacles(schedules: &[ScheduleDescription]) {
    let mut names_by_cause = BTreeMap::<(&str, String), Vec<&str>>::new();
    for description in schedules {
        let queue = &description.queue;
        let cause = match (description.schedule.pause, &description.problem) {
            (Some(Pause::Requested), _) | (None, None) => continue,
            (Some(pause @ Pause::Moved), _) => format!("paused, because {}", pause.reason()),
            (Some(pause), _) => format!(
                "paused, because {}; `laminarmq queue schedule resume --all {}` ends all pauses",
                pause.reason(),
                shell_operand(queue)
            ),
            (None, Some(problem)) => problem.clone(),
        };
        let names = names_by_cause.entry((queue, cause)).or_default();
        names.push(&description.name);
    }
    for ((queue, cause), names) in names_by_cause {
        let subject = match names[..] {
            [name] => format!("schedule `{name}`"),
            _ => human::plural(names.len() as u64, "schedule"),
        };
        output::warn(
            Harmless::Found,
            format_args!("{subject} of queue `{queue}`: {cause}"),
        );
    }
}
