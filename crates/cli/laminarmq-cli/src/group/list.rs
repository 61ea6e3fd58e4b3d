//! `laminarmq group list`.

use clap::Args;
use laminarmq_admin::groups::lags;
use laminarmq_text::failure::Failure;
use laminarmq_text::output::table::{Align, Table};
use laminarmq_text::output::{self, Out, human};
use serde_json::{Value, json};

use crate::gaps::Gaps;
use crate::{BrokerArgs, JsonArgs};

pub(super) const EXAMPLES: &str = "\
Examples:
  laminarmq group list
  laminarmq group list --state empty
  laminarmq group list --json | jq -r '.[].group'

LAG is the number of unread records, also in partitions without a committed offset.
In a share group, it is the number of unfinished jobs.";

#[derive(Debug, Args)]
pub(crate) struct ListArgs {
    /// Only groups in these states, such as `stable` or `empty`; may be repeated or separated by commas
    #[arg(short, long, value_name = "STATE", value_delimiter = ',')]
    state: Vec<String>,
    #[command(flatten)]
    brokers: BrokerArgs,
    #[command(flatten)]
    pub(crate) json: JsonArgs,
}

pub(super) async fn run(args: &ListArgs) -> Result<(), Failure> {
    let client = args.brokers.connect().await?;
    let listed = client.groups().await?;
    let gaps = Gaps::of_list(&listed.coverage);
    let mut groups = listed.groups;
    groups.retain(|group| {
        let state = group.state.to_string();
        let mut wanted = args.state.iter();
        args.state.is_empty() || wanted.any(|wanted| wanted.eq_ignore_ascii_case(&state))
    });
    let lags = lags(&client, &groups).await?;
    let mut out = Out::stdout();
    if args.json.json {
        let groups = groups.iter().map(|group| {
            json!({
                "lag": lags.get(&group.name),
                "group": group.name,
                "state": group.state.to_string(),
                "type": group.protocol_type,
                "coordinator": group.coordinator,
            })
        });
        out.json(&Value::Array(groups.collect()))?;
        out.flush()?;
        return missing(gaps, listed.coverage.is_complete());
    }
    if groups.is_empty() && gaps.is_empty() && args.state.is_empty() && out.is_terminal() {
        output::note("no groups yet: `laminarmq consume TOPIC -g NAME` creates one");
        return Ok(());
    }
    let mut table = Table::new(&[
        ("GROUP", Align::Left),
        ("STATE", Align::Left),
        ("TYPE", Align::Left),
        ("COORDINATOR", Align::Right),
        ("LAG", Align::Right),
    ]);
    for group in groups {
        let lag = lags.get(&group.name).copied();
        let kind = Some(group.protocol_type).filter(|kind| !kind.is_empty());
        table.row([
            group.name,
            group.state.to_string(),
            human::or_dash(kind),
            group.coordinator.to_string(),
            human::or_dash(lag),
        ]);
    }
    out.table(&table)?;
    out.flush()?;
    missing(gaps, listed.coverage.is_complete())
}

/// Another node takes over the groups of a failed coordinator. After that the list is complete, and only
/// the node is missing.
fn missing(gaps: Gaps, is_complete: bool) -> Result<(), Failure> {
    if !is_complete {
        return gaps.report("the list is incomplete");
    }
    if !gaps.is_empty() {
        super::warn(format_args!(
            "the list is complete, but these nodes do not respond: {}",
            gaps.names()
        ));
    }
    Ok(())
}
