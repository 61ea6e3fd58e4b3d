//! `laminarmq queue alter`, `pause` and `resume`.

use std::time::Duration;

use clap::Args;
use laminarmq_client::SettingChange;
use laminarmq_control::losses::ConfigTarget;
use laminarmq_control::queues::{QueueAction, QueueOptions};
use laminarmq_text::failure::Failure;
use laminarmq_text::output::Out;
use laminarmq_text::output::table::{Align, Table};
use serde_json::json;

use super::client::millis;
use super::describe::policy_lines;
use super::options::OptionArgs;
use super::target::{Queue, Target};
use crate::confirm::{ConfirmArgs, Decision};
use crate::losses;
use crate::values::quantity;

pub(super) const EXAMPLES: &str = "\
Examples:
  laminarmq queue alter mails --max-deliveries 10 --lease 2m
  laminarmq queue alter mails --rate 10/s      --rate 0 removes the limit

What no flag names stays as it is. Waits and leases that have begun keep their ends.
If --max-bytes would delete records of finished jobs, it says how many, and asks; without a terminal
it needs --yes.
`laminarmq topic alter-config NAME -c retention.bytes=-1` removes the limit of --max-bytes.";

pub(super) const PAUSE_EXAMPLES: &str = "\
Examples:
  laminarmq queue pause mails
  laminarmq queue pause mails --for 30s
  laminarmq queue resume mails

A paused queue still takes new jobs, and workers finish those that they hold.";

#[derive(Debug, Args)]
pub(crate) struct AlterArgs {
    #[command(flatten)]
    options: OptionArgs,
    #[command(flatten)]
    confirm: ConfirmArgs,
    #[command(flatten)]
    pub(super) target: Target,
}

#[derive(Debug, Args)]
pub(crate) struct PauseArgs {
    /// End the pause after this time, such as 30s or 2h [default: at `queue resume`]
    #[arg(long = "for", value_name = "TIME", value_parser = parse_pause)]
    duration: Option<Duration>,
    #[command(flatten)]
    pub(super) target: Target,
}

fn parse_pause(text: &str) -> Result<Duration, String> {
    let duration = quantity::parse_duration(text)?;
    if duration.is_zero() {
        return Err("a pause cannot be empty; without --for it has no end".to_owned());
    }
    Ok(duration)
}

pub(super) async fn run(args: &AlterArgs) -> Result<(), Failure> {
    let options = args.options.values();
    if options == QueueOptions::default() {
        return Err(Failure::usage("there is nothing to change")
            .hint("add a flag, such as --max-deliveries 10"));
    }
    let queue = args.target.connect().await?;
    let warnings = loss_warnings(&queue, &options).await;
    let question = "Change the queue, and delete these records of finished jobs?";
    let decision = args.confirm.require_consent(&warnings, question);
    let mut out = Out::stdout();
    match decision {
        Decision::Apply => return change(&queue, &args.target, options, "altered").await,
        Decision::Declined => {}
        Decision::DryRun => print_changes(&queue, &args.target, &options, &mut out).await?,
    }
    decision.finish("delete these records", &mut out)
}

async fn print_changes(
    queue: &Queue,
    target: &Target,
    options: &QueueOptions,
    out: &mut Out,
) -> Result<(), Failure> {
    let before = queue.describe().await?.policy;
    let lines = policy_lines(&before)
        .into_iter()
        .zip(policy_lines(&before.with(options)));
    let changes = Vec::from_iter(lines.filter(|(old, new)| old != new));
    let name = &queue.name;
    if target.json.json {
        let changes = (changes.iter()).map(
            |((setting, old), (_, new))| json!({ "setting": setting, "old": old, "new": new }),
        );
        return out
            .json(&json!({ "queue": name, "altered": false, "changes": Vec::from_iter(changes) }));
    }
    if changes.is_empty() {
        return out.line(format_args!("queue `{name}` has these settings already"));
    }
    out.line(format_args!("would alter queue `{name}`"))?;
    let mut table = Table::new(&[
        ("SETTING", Align::Left),
        ("OLD", Align::Left),
        ("NEW", Align::Left),
    ]);
    for ((setting, old), (_, new)) in changes {
        table.row(vec![setting.to_owned(), old, new]);
    }
    out.table(&table)
}

/// The limit of a queue is also the retention of its topic.
async fn loss_warnings(queue: &Queue, options: &QueueOptions) -> Vec<String> {
    let Some(bytes) = options.bytes_max else {
        return Vec::new();
    };
    let changes = [SettingChange::Set {
        name: "retention.bytes".to_owned(),
        value: bytes.to_string(),
    }];
    let target = ConfigTarget::Topic(queue.name.clone());
    losses::describe_plan(&losses::plan_change(&queue.client.cluster, target, &changes).await)
}

pub(super) async fn pause(args: &PauseArgs) -> Result<(), Failure> {
    let options = QueueOptions {
        pause_ms: args.duration.map(millis),
        ..QueueOptions::pause()
    };
    let queue = args.target.connect().await?;
    change(&queue, &args.target, options, "paused").await
}

pub(super) async fn resume(target: &Target) -> Result<(), Failure> {
    let queue = target.connect().await?;
    change(&queue, target, QueueOptions::resume(), "resumed").await
}

/// `verb` says in the output what has happened.
async fn change(
    queue: &Queue,
    target: &Target,
    options: QueueOptions,
    verb: &str,
) -> Result<(), Failure> {
    let altered = queue.change::<()>(QueueAction::Alter(options)).await;
    queue.explain(altered).await?;
    let mut out = Out::stdout();
    if target.json.json {
        out.json(&json!({ "queue": queue.name, verb: true }))?;
    } else {
        let duration = options.pause_ms.map(Duration::from_millis);
        let limit = duration.map(|time| format!(" for {}", quantity::exact_duration(time)));
        let limit = limit.unwrap_or_default();
        out.line(format_args!("{verb} queue `{}`{limit}", queue.name))?;
    }
    out.flush()
}
