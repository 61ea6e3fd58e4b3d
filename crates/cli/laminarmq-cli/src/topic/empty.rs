//! `laminarmq topic empty`.

use std::collections::BTreeMap;

use clap::Args;
use laminarmq_admin::losses::freed_space;
use laminarmq_admin::trim::{TrimPlan, deleted, plan_emptying};
use laminarmq_client::{Client, Topic};
use laminarmq_text::failure::Failure;
use laminarmq_text::output::page::Page;
use laminarmq_text::output::table::{Align, Table};
use laminarmq_text::output::{self, Harmless, Out};
use serde_json::{Value, json};

use super::existing;
use super::freed_space::FreedByTopic;
use super::trim;
use crate::confirm::ConfirmArgs;
use crate::gaps::Gaps;
use crate::losses::{describe_jobs, up_to};
use crate::pattern::{self, Patterns};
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
    let plans = plan_emptying(&client, &topics).await?;
    let mut gaps = Gaps::default();
    for plan in &plans {
        gaps.partitions(&plan.topic.name, plan.missing.clone());
        if let Some(loss) = describe_jobs(&plan.topic.name, plan.jobs) {
            output::warn(Harmless::Decided, loss);
        }
    }
    gaps.report("nothing was deleted: the list of records is incomplete")?;
    let total = plans.iter().map(|plan| deleted(&plan.partitions)).sum();
    let count = up_to(total);
    let mut page = Page::default();
    page.line(format_args!("{count} to delete"));
    page.table(table(&plans));
    let confirm = ConfirmArgs {
        yes: args.confirm.yes || total == 0,
        ..args.confirm
    };
    let question = format!("Delete {count} permanently?");
    let decision = confirm.decide(&page, &question, args.json, out)?;
    let deletions = Vec::from_iter(plans.iter().flat_map(TrimPlan::deletions));
    let freed = FreedByTopic(freed_space(&client, &deletions).await);
    let mut gaps = Gaps::default();
    for plan in &plans {
        let topic = &plan.topic;
        let partitions = plan.partitions.len();
        let rows = if decision.applies() {
            trim::apply(&client, plan, &mut gaps).await?
        } else {
            plan.partitions.clone()
        };
        if args.json.json {
            out.json(&json!({
                "topic": topic.name,
                "emptied": decision.applies() && rows.len() == partitions,
                "space": freed.json(&topic.name),
                "partitions": rows.iter().map(trim::row_json).collect::<Value>(),
            }))?;
        } else if decision.applies() {
            let count = up_to(deleted(&rows));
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

fn table(plans: &[TrimPlan]) -> Table {
    let mut table = Table::new(&[
        ("TOPIC", Align::Left),
        ("PARTITIONS", Align::Right),
        ("RECORDS", Align::Right),
    ]);
    for plan in plans {
        table.row([
            plan.topic.name.clone(),
            plan.partitions.len().to_string(),
            deleted(&plan.partitions).to_string(),
        ]);
    }
    table
}
