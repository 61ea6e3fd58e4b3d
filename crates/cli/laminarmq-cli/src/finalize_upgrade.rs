//! `laminarmq cluster finalize-upgrade`.

use clap::Args;
use laminarmq_text::failure::Failure;
use laminarmq_text::output::Out;
use serde_json::json;

use super::{BrokerArgs, JsonArgs};

pub(super) const EXAMPLES: &str = "\
Examples:
  laminarmq cluster finalize-upgrade --dry-run
  laminarmq cluster finalize-upgrade

Enables what the new version has added to the stored data. All nodes must run the new version, and cannot return to the previous
one afterwards. Without this command, it happens a day after the last node was upgraded.";

#[derive(Debug, Args)]
pub(super) struct FinalizeArgs {
    /// Only check whether all nodes are ready
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    brokers: BrokerArgs,
    #[command(flatten)]
    pub(super) json: JsonArgs,
}

pub(super) async fn run(args: &FinalizeArgs) -> Result<(), Failure> {
    let client = args.brokers.connect().await?;
    let Some(levels) = client.feature_levels().await? else {
        let hint = "check that the address is that of laminarmq, and not of Kafka";
        return Err(Failure::failed("the broker has no feature levels").hint(hint));
    };
    let before = levels.finalized;
    let now = levels.supported;
    if before < now {
        client.finalize_level(now, args.dry_run).await?;
    }
    let mut out = Out::stdout();
    if args.json.json {
        out.json(&json!({
            "old": before,
            "new": now,
            "finalized": !args.dry_run || before == now,
        }))?;
    } else if before == now {
        out.line(format_args!("the cluster has feature level {now} already"))?;
    } else if args.dry_run {
        out.line(format_args!(
            "all nodes support feature level {now}; the cluster has level {before}"
        ))?;
    } else {
        out.line(format_args!(
            "finalized feature level {now}; it was {before}"
        ))?;
    }
    out.flush()
}
