//! `laminarmq queue alter`, `pause` and `resume`.

use clap::Args;
use laminarmq_control::queues::{QueueAction, QueueOptions};
use laminarmq_text::failure::Failure;
use laminarmq_text::output::Out;
use serde_json::json;

use super::options::OptionArgs;
use super::target::Target;

pub(super) const EXAMPLES: &str = "\
Examples:
  laminarmq queue alter mails --max-deliveries 10 --lease 2m

What no flag names stays as it is. Waits and leases that have begun keep their ends.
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
    pub(super) target: Target,
}

pub(super) async fn run(args: &AlterArgs) -> Result<(), Failure> {
    let options = args.options.values();
    if options == QueueOptions::default() {
        return Err(Failure::usage("there is nothing to change")
            .hint("add a flag, such as --max-deliveries 10"));
    }
    apply(&args.target, options, "altered").await
}

/// `verb` says in the output what has happened.
pub(super) async fn apply(
    target: &Target,
    options: QueueOptions,
    verb: &str,
) -> Result<(), Failure> {
    let queue = target.connect().await?;
    if options.needs_job_control() {
        queue.client.check_job_control()?;
    }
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
