//! `laminarmq topic delete`.

use clap::Args;
use laminarmq_client::{Client, ClientError, Missing, Topic};
use laminarmq_control::usage::Deletion;
use laminarmq_text::failure::Failure;
use laminarmq_text::output::page::Page;
use laminarmq_text::output::table::{Align, Table};
use laminarmq_text::output::{self, Out, human};
use serde_json::json;
use tokio::time::timeout;

use super::existing;
use super::freed_space::FreedByTopic;
use crate::backup::missed_points;
use crate::confirm::{self, ConfirmArgs};
use crate::losses::{GapsByPartition, WAIT_MAX, up_to};
use crate::pattern::{self, Patterns};
use crate::queues::losses::{self, Removal};
use crate::{BrokerArgs, JsonArgs, names};

pub(super) const EXAMPLES: &str = "\
Examples:
  laminarmq topic delete orders
  laminarmq topic delete orders logs
  laminarmq topic delete --regex 'tmp-.*'          list the matching topics, and ask
  laminarmq topic delete --regex 'tmp-.*' --yes

It says how many records it deletes, and asks; without a terminal it proceeds. --regex needs --yes
there, and never matches internal topics. For a queue, a warning has the number of its unfinished
jobs, also with --dry-run.";

#[derive(Debug, Args)]
pub(crate) struct DeleteArgs {
    /// Names of the topics
    #[arg(required = true, value_name = "NAME", value_parser = names::topic)]
    names: Vec<String>,
    /// Read the names as regular expressions, which must match the whole name of a topic
    #[arg(short, long)]
    regex: bool,
    /// Succeed if a topic does not exist, or none matches
    #[arg(long)]
    if_exists: bool,
    #[command(flatten)]
    confirm: ConfirmArgs,
    #[command(flatten)]
    brokers: BrokerArgs,
    #[command(flatten)]
    pub(crate) json: JsonArgs,
}

pub(super) async fn run(args: &DeleteArgs) -> Result<(), Failure> {
    let mut out = Out::stdout();
    let done = if args.regex {
        delete_matching(args, &mut out).await
    } else {
        delete_named(args, &mut out).await
    };
    done.and(out.flush())
}

async fn delete_named(args: &DeleteArgs, out: &mut Out) -> Result<(), Failure> {
    if args.if_exists {
        let names = args.names.iter();
        let hints = names.filter_map(|name| pattern::hint("topic", "delete", name));
        hints.for_each(output::warn);
    } else {
        existing::reject_patterns("delete", &args.names)?;
    }
    let client = args.brokers.connect().await?;
    let removals = args.names.iter().map(|name| (name, Removal::Everything));
    losses::warn(&client, removals.collect()).await;
    let topics = timeout(WAIT_MAX, deletable(&client, &args.names)).await;
    let topics = topics.unwrap_or_default();
    let counts = count_records(&client, &topics).await;
    let warnings = topics.iter().zip(counts).filter_map(|(topic, records)| {
        let amount = match records {
            Some(0) => return None,
            Some(records) => up_to(records),
            None => String::from("an unknown number of records"),
        };
        Some(format!("topic `{}` loses {amount}", topic.name))
    });
    let question = "Delete these records permanently, with their topics?";
    let decision = args
        .confirm
        .warn_and_ask(&Vec::from_iter(warnings), question);
    decision.finish("delete these topics", out)?;
    if decision.applies() && confirm::can_ask() {
        existing::check_not_replaced(&client, &topics).await?;
    }
    let freed = freed_by(&client, args.names.iter()).await;
    let names = Vec::from_iter(args.names.iter().map(String::as_str));
    delete_all(&client, &names, args, &freed, out).await
}

/// Leaves out the names for which the deletion itself reports an error.
async fn deletable(client: &Client, names: &[String]) -> Vec<Topic> {
    let mut topics = Vec::new();
    for name in names {
        topics.extend(client.topic(name, Missing::Refuse).await);
    }
    topics.retain(|topic| !topic.internal);
    topics
}

/// The records of each topic; `None` if one of its leaders does not respond.
async fn count_records(client: &Client, topics: &[Topic]) -> Vec<Option<u64>> {
    let names = Vec::from_iter(topics.iter().map(|topic| topic.name.as_str()));
    let (bounds, gaps) = tokio::join!(
        timeout(WAIT_MAX, client.all_bounds(topics)),
        GapsByPartition::ask(client, &names)
    );
    let bounds = bounds.unwrap_or_default();
    let of_topic = |topic: &Topic| {
        let counts = topic.partitions.iter().map(|partition| {
            let (start, end) = bounds.get(&(topic.name.clone(), partition.index))?;
            let gaps = gaps.of(&topic.name, partition.index);
            Some(gaps.records_between(*start, *end))
        });
        counts.sum()
    };
    topics.iter().map(of_topic).collect()
}

async fn delete_all(
    client: &Client,
    names: &[&str],
    args: &DeleteArgs,
    freed: &FreedByTopic,
    out: &mut Out,
) -> Result<(), Failure> {
    let deletions = async {
        for name in names {
            delete(client, name, args, freed, out).await?;
        }
        Ok(())
    };
    missed_points::watch(client, names, deletions).await
}

async fn delete_matching(args: &DeleteArgs, out: &mut Out) -> Result<(), Failure> {
    let patterns = Patterns::parse(&args.names)?;
    let client = args.brokers.connect().await?;
    let topics = existing::matching(&client, &patterns).await?;
    match (topics.is_empty(), args.if_exists) {
        (true, false) => return Err(pattern::no_match("topic", &args.names)),
        (true, true) if args.json.json => return Ok(()),
        (true, true) => return out.line("no topic matches"),
        (false, _) => {}
    }
    let count = human::plural(topics.len() as u64, "topic");
    let mut plan = Page::default();
    plan.line(format_args!("{count} to delete"));
    plan.table(table(&topics, &count_records(&client, &topics).await));
    let removals = topics
        .iter()
        .map(|topic| (&topic.name, Removal::Everything));
    losses::warn(&client, removals.collect()).await;
    let question = format!("Delete {count} with all records?");
    let decision = args.confirm.decide(&plan, &question, args.json, out)?;
    if decision.applies() {
        existing::check_not_replaced(&client, &topics).await?;
    }
    let freed = freed_by(&client, topics.iter().map(|topic| &topic.name)).await;
    let names = Vec::from_iter(topics.iter().map(|topic| topic.name.as_str()));
    if decision.applies() {
        delete_all(&client, &names, args, &freed, out).await?;
    } else if args.json.json {
        for name in names {
            out.json(&json!({ "topic": name, "deleted": false }))?;
        }
    }
    decision.finish("delete the listed topics", out)
}

async fn freed_by(client: &Client, names: impl Iterator<Item = &String>) -> FreedByTopic {
    let deletions = Vec::from_iter(names.cloned().map(Deletion::Topic));
    FreedByTopic(laminarmq_admin::losses::freed_space(client, &deletions).await)
}

fn table(topics: &[Topic], counts: &[Option<u64>]) -> Table {
    let mut table = Table::new(&[
        ("TOPIC", Align::Left),
        ("PARTITIONS", Align::Right),
        ("RECORDS", Align::Right),
    ]);
    for (topic, records) in topics.iter().zip(counts) {
        table.row([
            topic.name.clone(),
            topic.partitions.len().to_string(),
            human::or_dash(*records),
        ]);
    }
    table
}

async fn delete(
    client: &Client,
    name: &str,
    args: &DeleteArgs,
    freed: &FreedByTopic,
    out: &mut Out,
) -> Result<(), Failure> {
    let dry_run = args.confirm.dry_run;
    let result = if dry_run {
        client.topic(name, Missing::Refuse).await.map(drop)
    } else {
        client.delete_topic(name).await
    };
    let (is_deleted, text) = match result {
        Ok(()) if dry_run => (false, "would delete topic"),
        Ok(()) => (true, "deleted topic"),
        // With --regex, another client has deleted a listed topic.
        Err(ClientError::NoSuchTopic(_)) if args.if_exists || args.regex => {
            (false, "there is no topic")
        }
        Err(error) => return Err(existing::failure(error)),
    };
    if args.json.json {
        out.json(&json!({ "topic": name, "deleted": is_deleted, "space": freed.json(name) }))?;
    } else {
        out.line(format_args!("{text} `{name}`"))?;
    }
    out.flush()?;
    freed.report(name, dry_run);
    Ok(())
}
