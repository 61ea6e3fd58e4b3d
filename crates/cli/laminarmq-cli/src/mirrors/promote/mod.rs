//! `laminarmq mirror promote`. Each step can be repeated, so the same command completes an interrupted promotion.

mod bounds;
mod commits;
mod forced;
mod hand_over;
mod offsets;
mod planned;
mod source_state;
mod steps;

use std::time::Duration;

use clap::Args;
use laminarmq_control::mirrors::MirrorView;
use laminarmq_text::failure::Failure;
use laminarmq_text::output::page::Page;
use laminarmq_text::output::{Out, human};
use serde_json::json;

use super::context::MirrorArgs;
use super::status;
use crate::JsonArgs;
use crate::confirm::ConfirmArgs;
use crate::recover::parse_offset_gap;
use crate::values::quantity::parse_duration;
pub(super) use planned::late_records;

pub(super) const EXAMPLES: &str = "\
Examples:
  laminarmq mirror promote -b kafka:9092 --to-brokers laminarmq:9092 --dry-run
  laminarmq mirror promote -b kafka:9092 --to-brokers laminarmq:9092 --topics 'orders.*' --yes
  laminarmq mirror promote --to-brokers standby:9092 --force

Stop the producers and consumers of the topics first, and pass the flags of `laminarmq mirror run`.
The command copies the remaining records, jobs, schemas and offsets, so nothing is lost or repeated.
It refuses while the source has writers, workers, members of groups, or open transactions.
It stops the schedules of the source, which needs the right to write to their queues.";

#[derive(Debug, Args)]
pub(crate) struct PromoteArgs {
    /// Do not ask the source; the records that the mirrors lack are lost
    #[arg(long)]
    force: bool,
    /// With --force: give new records the next offsets, which lost records may have had
    #[arg(long, requires = "force")]
    no_offset_gap: bool,
    /// With --force: skip this many offsets in each partition, which must be more than it has lost [default: a billion, and more with the lag]
    #[arg(long, value_name = "COUNT", requires = "force", conflicts_with = "no_offset_gap", value_parser = parse_offset_gap)]
    offset_gap: Option<u64>,
    /// The source must get no record and no commit for this long
    #[arg(long, value_name = "DURATION", default_value = "10s", value_parser = parse_duration)]
    quiet_time: Duration,
    /// The flags of `run` that have no effect here
    #[arg(long = "reverse", hide = true)]
    _reverse: bool,
    #[arg(long = "max-lag", hide = true)]
    _max_lag: Option<String>,
    #[command(flatten)]
    trials: offsets::TrialArgs,
    #[command(flatten)]
    confirm: ConfirmArgs,
    #[command(flatten)]
    pub(super) json: JsonArgs,
    #[command(flatten)]
    mirror: MirrorArgs,
}

pub(super) async fn run(args: &PromoteArgs) -> Result<(), Failure> {
    if args.force {
        Box::pin(forced::run(args)).await
    } else {
        Box::pin(planned::run(args)).await
    }
}

/// Shows the topics and the warnings, asks, and runs `promotion`. Without topics, that only completes an earlier one.
async fn confirm_and_run(
    args: &PromoteArgs,
    views: &[MirrorView],
    warnings: &[String],
    promotion: impl Future<Output = Result<(), Failure>>,
) -> Result<(), Failure> {
    let mut page = Page::default();
    match views {
        [] => page.line("the mirrors are promoted already"),
        _ => page.table(status::table(views)),
    }
    for warning in warnings {
        page.line(format_args!("warning: {warning}"));
    }
    let mut out = Out::stdout();
    let topics = human::plural(views.len() as u64, "topic");
    let confirm = ConfirmArgs {
        yes: args.confirm.yes || views.is_empty(),
        ..args.confirm
    };
    let decision = confirm.decide(&page, &format!("Promote {topics}?"), args.json, &mut out)?;
    if decision.applies() {
        out.flush()?;
        promotion.await?;
    }
    if args.json.json {
        let topics = Vec::from_iter(views.iter().map(status::json_of));
        out.json(
            &json!({ "promoted": decision.applies(), "topics": topics, "warnings": warnings }),
        )?;
    } else if decision.applies() && !views.is_empty() {
        out.line(format_args!(
            "promoted {topics}; start the applications with the address of the destination"
        ))?;
    }
    if args.confirm.dry_run && !args.json.json {
        out.line(format_args!("{topics} can be promoted"))?;
    }
    decision.finish("promote the listed topics", &mut out)
}
