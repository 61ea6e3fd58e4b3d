//! `laminarmq group list`.

use std::collections::BTreeMap;

use clap::Args;
use serde_json::{Value, json};
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::cli::gaps::Gaps;
use crate::cli::{BrokerArgs, JsonArgs};
use crate::failure::Failure;
use crate::output::table::{Align, Table};
use crate::output::{self, Out};
use laminarmq_client::{Client, ClientError, Coordinator, ListedGroup};

pub(super) const EXAMPLES: &str = "\
Examples:
  laminarmq group list
  laminarmq group list --state empty
  laminarmq group list --json | jq -r '.[].group'";

/// Maximum number of groups whose offsets are requested concurrently, each over its own connection.
const ASKED_AT_ONCE: usize = 32;

#[derive(Debug, Args)]
pub(in crate::cli) struct ListArgs {
    /// Only groups in these states, such as `stable` or `empty`; may be repeated or separated by commas
    #[arg(short, long, value_name = "STATE", value_delimiter = ',')]
    state: Vec<String>,
    #[command(flatten)]
    brokers: BrokerArgs,
    #[command(flatten)]
    pub(in crate::cli) json: JsonArgs,
}

pub(super) async fn run(args: &ListArgs) -> Result<(), Failure> {
    let client = args.brokers.connect().await?;
    let listed = client.groups().await?;
    let mut gaps = Gaps::default();
    for (node, error) in &listed.silent {
        gaps.node(*node, error);
    }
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
        return missing(gaps, listed.uncoordinated);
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
            kind.unwrap_or_else(|| String::from("-")),
            group.coordinator.to_string(),
            lag.map_or_else(|| String::from("-"), |lag| lag.to_string()),
        ]);
    }
    out.table(&table)?;
    out.flush()?;
    missing(gaps, listed.uncoordinated)
}

/// The lag of each group whose coordinator and partition leaders respond.
async fn lags(
    client: &Client,
    groups: &[ListedGroup],
) -> Result<BTreeMap<String, u64>, ClientError> {
    if groups.is_empty() {
        return Ok(BTreeMap::new());
    }
    let topics = client.topics().await?;
    let bounds = client.all_bounds(&topics).await;
    let mut lags = BTreeMap::new();
    for some in groups.chunks(ASKED_AT_ONCE) {
        let mut asking = JoinSet::new();
        for group in some {
            let (client, name) = (client.clone(), group.name.clone());
            asking.spawn(async move {
                let coordinator = Coordinator::of(&client, &name);
                // A short timeout: the rest of the list is already there.
                let patience = client.options().query_timeout;
                let committed = timeout(patience, coordinator.committed(None)).await;
                Some((name, committed.ok()?.ok()?))
            });
        }
        for (name, committed) in asking.join_all().await.into_iter().flatten() {
            let left = committed.iter().flat_map(|(topic, partitions)| {
                let bounds = &bounds;
                partitions.iter().map(move |(partition, offset)| {
                    let (start, end) = bounds.get(&(topic.clone(), *partition))?;
                    u64::try_from(end - offset.clamp(start, end)).ok()
                })
            });
            if let Some(lag) = left.sum() {
                lags.insert(name, lag);
            }
        }
    }
    Ok(lags)
}

/// Another node takes over the groups of a failed coordinator. After that the list is complete, and only
/// the node is missing.
fn missing(gaps: Gaps, uncoordinated: usize) -> Result<(), Failure> {
    if uncoordinated > 0 {
        return gaps.report("the list is incomplete");
    }
    if !gaps.is_empty() {
        output::warn(format_args!(
            "the list is complete, but these nodes do not respond: {}",
            gaps.names()
        ));
    }
    Ok(())
}
