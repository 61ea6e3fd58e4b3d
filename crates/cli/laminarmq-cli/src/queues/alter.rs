//! `laminarmq queue alter`, `pause` and `resume`.

use clap::Args;
use laminarmq_client::SettingChange;
use laminarmq_control::losses::ConfigTarget;
use laminarmq_control::queues::{QueueAction, QueueOptions};
use laminarmq_text::failure::Failure;
use laminarmq_text::output::Out;
use serde_json::json;

use super::options::OptionArgs;
use super::target::{Queue, Target};
use crate::confirm::{ConfirmArgs, Decision};
use crate::losses;

pub(super) const EXAMPLES: &str = "\
Examples:
  laminarmq queue alter mails --max-deliveries 10 --lease 2m

What no flag names stays as it is. Waits and leases that have begun keep their ends.
If --max-bytes would delete records of finished jobs, it says how many, and asks; without a terminal
it proceeds.
`laminarmq topic alter-config NAME -c retention.bytes=-1` removes the limit of --max-bytes.";

pub(super) const PAUSE_EXAMPLES: &str = "\
Examples:
  laminarmq queue pause mails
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

pub(super) async fn run(args: &AlterArgs) -> Result<(), Failure> {
    let options = args.options.values();
    if options == QueueOptions::default() {
        return Err(Failure::usage("there is nothing to change")
            .hint("add a flag, such as --max-deliveries 10"));
    }
    let queue = args.target.connect().await?;
    let warnings = loss_warnings(&queue, &options).await;
    let question = "Change the queue, and delete these records of finished jobs?";
    let decision = args.confirm.warn_and_ask(&warnings, question);
    let mut out = Out::stdout();
    match decision {
        Decision::Apply => return change(&queue, &args.target, options, "altered").await,
        Decision::Declined => {}
        Decision::DryRun => {
            queue.describe().await?;
            if args.target.json.json {
                out.json(&json!({ "queue": queue.name, "altered": false }))?;
            } else {
                out.line(format_args!("would alter queue `{}`", queue.name))?;
            }
        }
    }
    decision.finish("delete these records", &mut out)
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
    losses::describe(&losses::of_change(&queue.client.cluster, target, &changes).await)
}

/// For options that delete nothing. `verb` says in the output what has happened.
pub(super) async fn apply(
    target: &Target,
    options: QueueOptions,
    verb: &str,
) -> Result<(), Failure> {
    change(&target.connect().await?, target, options, verb).await
}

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
        out.line(format_args!("{verb} queue `{}`", queue.name))?;
    }
    out.flush()
}
