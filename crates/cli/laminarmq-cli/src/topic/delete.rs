//! `laminarmq topic delete`.

use clap::Args;
use laminarmq_admin::losses::freed_space;
use laminarmq_admin::topics::{DeletionPlan, deletable, plan_deletion};
use laminarmq_client::{Client, ClientError};
use laminarmq_control::usage::Deletion;
use laminarmq_text::failure::Failure;
use laminarmq_text::output::page::Page;
use laminarmq_text::output::table::{Align, Table};
use laminarmq_text::output::{self, Harmless, Out, human};
use serde_json::json;

use super::existing;
use super::freed_space::FreedByTopic;
use crate::backup::missed_points;
use crate::confirm::ConfirmArgs;
use crate::losses::{describe_jobs, up_to};
use crate::pattern::{self, Patterns};
use crate::{BrokerArgs, JsonArgs, names};

pub(super) const EXAMPLES: &str = "\
Examples:
  laminarmq topic delete orders
  laminarmq topic delete orders logs
  laminarmq topic delete --regex 'tmp-.*'          list the matching topics, and ask
  laminarmq topic delete --regex 'tmp-.*' --yes

It says how many records it deletes, and asks; without a terminal it proceeds. --regex needs --yes
there, and never matches internal topics. For a queue, a warning has the number of its unfinished
jobs, also with --dry-run. If records arrive while it asks, nothing is deleted.";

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
        for warning in hints {
            output::warn(Harmless::Advice, warning);
        }
    } else {
        existing::reject_patterns("delete", &args.names)?;
    }
    let client = args.brokers.connect().await?;
    let names = Vec::from_iter(args.names.iter().map(String::as_str));
    let plans = plan_named(&client, &names).await?;
    let effects = plans.iter().flat_map(side_effects).collect();
    let warnings = plans.iter().filter_map(|plan| {
        let amount = match plan.records {
            Some(0) => return None,
            Some(records) => up_to(records),
            None => String::from("an unknown number of records"),
        };
        Some(format!("topic `{}` loses {amount}", plan.topic.name))
    });
    let question = "Delete these records permanently, with their topics?";
    let decision = args
        .confirm
        .confirm_deletion(effects, warnings.collect(), question);
    decision.finish("delete these topics", out)?;
    if args.confirm.asks_of_losses() {
        check_unchanged(&client, &names, &plans).await?;
    }
    delete_all(&client, &names, &plans, args, out).await
}

/// Leaves out the names for which the deletion itself reports an error.
async fn plan_named(client: &Client, names: &[&str]) -> Result<Vec<DeletionPlan>, ClientError> {
    let mut topics = Vec::new();
    for name in names {
        match deletable(client, name).await {
            Ok(topic) => topics.push(topic),
            Err(error) if error.retriable() => return Err(error),
            Err(_) => {}
        }
    }
    Ok(plan_deletion(client, &topics).await)
}

/// What the deletion does to queues.
fn side_effects(plan: &DeletionPlan) -> Vec<String> {
    let name = &plan.topic.name;
    let of_letters = plan.dead_letters_of.iter().map(|queue| {
        format!("the queue `{queue}` needs `{name}` for its dead letters; without it, its failed jobs stay unfinished")
    });
    describe_jobs(name, plan.jobs)
        .into_iter()
        .chain(of_letters)
        .collect()
}

/// Fails if the topics have records that were not shown. The user may have taken long to answer.
async fn check_unchanged(
    client: &Client,
    names: &[&str],
    shown: &[DeletionPlan],
) -> Result<(), Failure> {
    for plan in plan_named(client, names).await? {
        let name = &plan.topic.name;
        let checked = match shown.iter().find(|shown| shown.topic.name == *name) {
            Some(shown) => plan.check_within(&shown.extent()),
            None => Err(ClientError::PlanOutdated {
                what: format!("topic `{name}` was created meanwhile"),
            }),
        };
        checked.map_err(|error| Failure::from(error).also("--yes also deletes new records"))?;
    }
    Ok(())
}

async fn delete_all(
    client: &Client,
    names: &[&str],
    plans: &[DeletionPlan],
    args: &DeleteArgs,
    out: &mut Out,
) -> Result<(), Failure> {
    let deletions = Vec::from_iter(names.iter().map(|name| Deletion::Topic((*name).to_owned())));
    let freed = FreedByTopic(freed_space(client, &deletions).await);
    let deleting = async {
        for name in names {
            let result = match plans.iter().find(|plan| plan.topic.name == *name) {
                _ if args.confirm.dry_run => deletable(client, name).await.map(drop),
                Some(plan) => plan.apply(client).await,
                None => client.delete_topic(name).await,
            };
            report(name, result, args, &freed, out)?;
        }
        Ok(())
    };
    missed_points::watch(client, names, deleting).await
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
    let plans = plan_deletion(&client, &topics).await;
    let mut page = Page::default();
    page.line(format_args!("{count} to delete"));
    page.table(table(&plans));
    for effect in plans.iter().flat_map(side_effects) {
        output::warn(Harmless::Decided, effect);
    }
    let question = format!("Delete {count} with all records?");
    let decision = args.confirm.decide(&page, &question, args.json, out)?;
    let names = Vec::from_iter(topics.iter().map(|topic| topic.name.as_str()));
    if decision.applies() {
        if !args.confirm.yes {
            check_unchanged(&client, &names, &plans).await?;
        }
        delete_all(&client, &names, &plans, args, out).await?;
    } else if args.json.json {
        for name in names {
            out.json(&json!({ "topic": name, "deleted": false }))?;
        }
    }
    decision.finish("delete the listed topics", out)
}

fn table(plans: &[DeletionPlan]) -> Table {
    let mut table = Table::new(&[
        ("TOPIC", Align::Left),
        ("PARTITIONS", Align::Right),
        ("RECORDS", Align::Right),
    ]);
    for plan in plans {
        table.row([
            plan.topic.name.clone(),
            plan.topic.partitions.len().to_string(),
            human::or_dash(plan.records),
        ]);
    }
    table
}

fn report(
    name: &str,
    result: Result<(), ClientError>,
    args: &DeleteArgs,
    freed: &FreedByTopic,
    out: &mut Out,
) -> Result<(), Failure> {
    let dry_run = args.confirm.dry_run;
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
