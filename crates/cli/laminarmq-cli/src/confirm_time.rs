//! `laminarmq cluster confirm-time`: lets records expire by clocks that have jumped, or whose nodes were off for long.

use clap::Args;
use laminarmq_client::{Client, Node};
use laminarmq_control::messages::{ClockReport, Request};
use laminarmq_text::failure::Failure;
use laminarmq_text::output::page::Page;
use laminarmq_text::output::{Out, human};
use serde_json::json;

use super::backup::time_text;
use super::confirm::ConfirmArgs;
use super::gaps::Gaps;
use super::{BrokerArgs, JsonArgs, disks};

pub(super) const EXAMPLES: &str = "\
Examples:
  laminarmq cluster confirm-time          show the time of each node that doubts it, and ask
  laminarmq cluster confirm-time --yes

After its clock has jumped, or after more than an hour of downtime, a node keeps older records until other nodes confirm the time, or
for a day. This command ends that wait. If the time is wrong, records are deleted before their retention has passed.";

#[derive(Debug, Args)]
pub(super) struct ConfirmTimeArgs {
    #[command(flatten)]
    confirm: ConfirmArgs,
    #[command(flatten)]
    brokers: BrokerArgs,
    #[command(flatten)]
    pub(super) json: JsonArgs,
}

type Listed = (Node, ClockReport);

pub(super) async fn run(args: &ConfirmTimeArgs) -> Result<(), Failure> {
    let client = args.brokers.connect().await?;
    let (listed, gaps) = list(&client).await?;
    let mut out = Out::stdout();
    if listed.is_empty() {
        if args.json.json {
            out.json(&json!({ "confirmed": false, "nodes": [] }))?;
        } else {
            out.line("no node doubts its time")?;
        }
        out.flush()?;
        return gaps.report("the list is incomplete");
    }
    let question = "Is this time right? Records that have expired by it are deleted.";
    let decision = (args.confirm).decide(&plan(&listed), question, args.json, &mut out)?;
    if decision.applies() {
        for (node, _) in &listed {
            confirm(&client, node).await?;
        }
    }
    if args.json.json {
        let describe = |(node, report): &Listed| json!({ "node": node.id, "time_ms": report.wall_ms, "held_partitions": report.held_partitions });
        let nodes = Vec::from_iter(listed.iter().map(describe));
        out.json(&json!({ "confirmed": decision.applies(), "nodes": nodes }))?;
    } else if decision.applies() {
        let nodes = human::plural(listed.len() as u64, "node");
        out.line(format_args!("confirmed the time of {nodes}"))?;
    }
    decision.finish("confirm the time", &mut out)?;
    gaps.report("the list is incomplete")
}

async fn list(client: &Client) -> Result<(Vec<Listed>, Gaps), Failure> {
    let (reports, gaps) = disks::permitted_reports(client, "its clock").await?;
    let listed = reports.into_iter();
    let listed = listed.filter_map(|(node, report)| Some((node, report.clock()?)));
    Ok((listed.collect(), gaps))
}

fn plan(listed: &[Listed]) -> Page {
    let mut plan = Page::default();
    for (node, report) in listed {
        plan.line(format_args!(
            "node {} has the time {}, and keeps expired records in {}",
            node.id,
            time_text(report.wall_ms),
            human::plural(report.held_partitions as u64, "partition")
        ));
    }
    plan
}

async fn confirm(client: &Client, node: &Node) -> Result<(), Failure> {
    let result = client.control_at(node, &Request::ConfirmTime).await;
    result.map_err(|error| {
        Failure::failed(format_args!(
            "cannot confirm the time of node {}: {error}",
            node.id
        ))
    })
}
