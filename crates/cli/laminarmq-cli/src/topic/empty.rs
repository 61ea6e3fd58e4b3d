//! `laminarmq topic empty`.
//!
//! The end offsets are fixed when the records are listed, so records that arrive later are kept.

use std::collections::BTreeMap;

use clap::Args;
use laminarmq_client::{Client, Topic};
use laminarmq_text::failure::Failure;
use laminarmq_text::output::Out;
use laminarmq_text::output::page::Page;
use laminarmq_text::output::table::{Align, Table};
use serde_json::{Value, json};

use super::existing;
use super::freed_space::FreedByTopic;
use super::trim::{self, Row};
use crate::confirm::ConfirmArgs;
use crate::gaps::Gaps;
use crate::losses::{GapsByPartition, up_to};
use crate::offset_position::Bounds;
use crate::pattern::{self, Patterns};
use crate::queues::losses;
use crate::{BrokerArgs, JsonArgs, names};

pub(super) const EXAMPLES: &str = "\
Examples:
  laminarmq topic empty orders                 list the records, and ask
  laminarmq topic empty orders logs --yes
  laminarmq topic empty --regex 'test-.*' --dry-run

The topic, its configs and the offsets of groups are kept, and so are records that arrive after the
list is shown. New records continue at the next offset. Deleted records cannot be recovered.";

#[derive(Debug, Args)]
pub(crate) struct EmptyArgs {
    /// Names of the topics
    #[arg(required = true, value_name = "NAME", value_parser = names::topic)]
    names: Vec<String>,
    /// Read the names as regular expressions, which must match the whole name of a topic
    #[arg(short, long)]
    regex: bool,
    #[command(flatten)]
    confirm: ConfirmArgs,
    #[command(flatten)]
    brokers: BrokerArgs,
    #[command(flatten)]
    pub(crate) json: JsonArgs,
}

pub(super) async fn run(args: &EmptyArgs) -> Result<(), Failure> {
    let mut out = Out::stdout();
    let done = empty(args, &mut out).await;
    done.and(out.flush())
}

async fn empty(args: &EmptyArgs, out: &mut Out) -> Result<(), Failure> {
    let client = args.brokers.connect().await?;
    let topics = select(&client, args).await?;
    let listed = list(&client, &topics).await?;
    let total = listed.iter().map(|rows| trim::deleted(rows)).sum();
    let count = up_to(total);
    let mut plan = Page::default();
    plan.line(format_args!("{count} to delete"));
    plan.table(table(&topics, &listed));
    let confirm = ConfirmArgs {
        yes: args.confirm.yes || total == 0,
        ..args.confirm
    };
    let removals = topics
        .iter()
        .zip(&listed)
        .map(|(topic, rows)| (&topic.name, trim::removal(rows)));
    losses::warn(&client, removals.collect()).await;
    let question = format!("Delete {count} permanently?");
    let decision = confirm.decide(&plan, &question, args.json, out)?;
    if decision.applies() {
        existing::check_not_replaced(&client, &topics).await?;
    }
    let deletions = topics
        .iter()
        .zip(&listed)
        .flat_map(|(topic, rows)| trim::deletions(&topic.name, rows));
    let freed = FreedByTopic::ask(&client, &Vec::from_iter(deletions)).await;
    let mut gaps = Gaps::default();
    for (topic, mut rows) in topics.iter().zip(listed) {
        let partitions = rows.len();
        if decision.applies() {
            rows = trim::apply(&client, &topic.name, rows, &mut gaps).await?;
        }
        if args.json.json {
            out.json(&json!({
                "topic": topic.name,
                "emptied": decision.applies() && rows.len() == partitions,
                "space": freed.json(&topic.name),
                "partitions": rows.iter().map(Row::json).collect::<Value>(),
            }))?;
        } else if decision.applies() {
            let count = up_to(trim::deleted(&rows));
            out.line(format_args!("deleted {count} of topic `{}`", topic.name))?;
        }
        if decision.applies() && rows.len() == partitions {
            out.flush()?;
            freed.report(&topic.name, false);
        }
    }
    gaps.report("only some partitions were emptied")?;
    decision.finish("delete the listed records", out)
}

/// The topics, each once.
async fn select(client: &Client, args: &EmptyArgs) -> Result<Vec<Topic>, Failure> {
    if args.regex {
        let topics = existing::matching(client, &Patterns::parse(&args.names)?).await?;
        return if topics.is_empty() {
            Err(pattern::no_match("topic", &args.names))
        } else {
            Ok(topics)
        };
    }
    existing::reject_patterns("empty", &args.names)?;
    let mut topics = BTreeMap::new();
    for name in &args.names {
        let topic = existing::topic(client, name).await?;
        if topic.internal {
            let what = format_args!("`{name}` is an internal topic, which cannot be emptied");
            return Err(Failure::failed(what).hint("`laminarmq group delete` deletes groups"));
        }
        topics.insert(name, topic);
    }
    Ok(topics.into_values().collect())
}

/// The partitions of each topic, trimmed to their current end. Fails unless all leaders respond.
async fn list(client: &Client, topics: &[Topic]) -> Result<Vec<Vec<Row>>, Failure> {
    let names = Vec::from_iter(topics.iter().map(|topic| topic.name.as_str()));
    let skipped = GapsByPartition::ask(client, &names).await;
    let mut listed = Vec::new();
    for topic in topics {
        let bounds = client.known_bounds(&topic.name, &topic.numbers()).await;
        let mut gaps = Gaps::default();
        gaps.partitions(&topic.name, bounds.missing);
        gaps.report("nothing was deleted: the list of records is incomplete")?;
        let row = |(partition, (start, end))| Row {
            partition,
            before: Bounds { start, end },
            start: end,
            skipped: skipped.of(&topic.name, partition),
        };
        listed.push(bounds.found.into_iter().map(row).collect());
    }
    Ok(listed)
}

fn table(topics: &[Topic], listed: &[Vec<Row>]) -> Table {
    let mut table = Table::new(&[
        ("TOPIC", Align::Left),
        ("PARTITIONS", Align::Right),
        ("RECORDS", Align::Right),
    ]);
    for (topic, rows) in topics.iter().zip(listed) {
        table.row([
            topic.name.clone(),
            rows.len().to_string(),
            trim::deleted(rows).to_string(),
        ]);
    }
    table
}
