//! `laminarmq group delete`.

use clap::Args;
use laminarmq_admin::ListedGroup;
use laminarmq_admin::groups::plan_deletion;
use laminarmq_client::{Client, ClientError, Coordinator};
use laminarmq_text::failure::Failure;
use laminarmq_text::output::page::Page;
use laminarmq_text::output::table::{Align, Table};
use laminarmq_text::output::{Out, human};
use serde_json::json;

use crate::confirm::ConfirmArgs;
use crate::gaps::Gaps;
use crate::pattern::{self, Patterns};
use crate::{BrokerArgs, JsonArgs, names};

pub(super) const EXAMPLES: &str = "\
Examples:
  laminarmq group delete billing
  laminarmq group delete billing shipping
  laminarmq group delete billing --topic orders         only its offsets in that topic
  laminarmq group delete --regex 'test-.*'              list the matching groups, and ask

A group must have no members to be deleted: stop its readers first. Only --regex asks.";

#[derive(Debug, Args)]
pub(crate) struct DeleteArgs {
    /// Names of the groups
    #[arg(required = true, value_name = "NAME", value_parser = names::group)]
    names: Vec<String>,
    /// Read the names as regular expressions, which must match the whole name of a group
    #[arg(short, long, conflicts_with = "topic")]
    regex: bool,
    /// Delete only the committed offsets of this topic
    #[arg(short, long, value_name = "TOPIC", value_parser = names::topic)]
    topic: Option<String>,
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
    let client = args.brokers.connect().await?;
    for name in &args.names {
        match &args.topic {
            None => delete(&client, name, args, out).await?,
            Some(topic) => forget(&client, name, topic, args, out).await?,
        }
    }
    Ok(())
}

async fn delete_matching(args: &DeleteArgs, out: &mut Out) -> Result<(), Failure> {
    let patterns = Patterns::parse(&args.names)?;
    let client = args.brokers.connect().await?;
    let groups = matching(&client, &patterns).await?;
    if groups.is_empty() {
        return Err(pattern::no_match("group", &args.names));
    }
    let mut table = Table::new(&[("GROUP", Align::Left), ("STATE", Align::Left)]);
    for group in &groups {
        table.row([group.name.clone(), group.state.to_string()]);
    }
    let count = human::plural(groups.len() as u64, "group");
    let mut plan = Page::default();
    plan.line(format_args!("{count} to delete"));
    plan.table(table);
    let question = format!("Delete {count} with all committed offsets?");
    let decision = args.confirm.decide(&plan, &question, args.json, out)?;
    for group in &groups {
        if decision.applies() {
            delete(&client, &group.name, args, out).await?;
        } else if args.json.json {
            out.json(&json!({ "group": group.name, "deleted": false }))?;
        }
    }
    decision.finish("delete the listed groups", out)
}

/// All groups that match. Fails if one of them cannot be deleted, or may be missing.
async fn matching(client: &Client, patterns: &Patterns) -> Result<Vec<ListedGroup>, Failure> {
    let mut listed = client.groups().await?;
    if !listed.coverage.is_complete() {
        let gaps = Gaps::of_list(&listed.coverage);
        gaps.report("nothing was deleted: the list of groups is incomplete")?;
    }
    listed.groups.retain(|group| patterns.matches(&group.name));
    let mut groups = listed.groups.iter();
    if let Some(active) = groups.find(|it| it.has_members() == Some(true)) {
        let failure = Failure::from(ClientError::GroupInUse(active.name.clone()));
        return Err(failure.also("nothing was deleted"));
    }
    Ok(listed.groups)
}

fn verb(args: &DeleteArgs) -> &'static str {
    if args.confirm.dry_run {
        "would delete"
    } else {
        "deleted"
    }
}

async fn delete(
    client: &Client,
    name: &str,
    args: &DeleteArgs,
    out: &mut Out,
) -> Result<(), Failure> {
    let deleted = if args.confirm.dry_run {
        plan_deletion(client, name, None).await.map(drop)
    } else {
        Coordinator::of(client, name).delete().await
    };
    deleted.map_err(
        |error| match (&error, pattern::hint("group", "delete", name)) {
            (ClientError::NoSuchGroup(_), Some(hint)) if !args.regex => {
                Failure::from(error).hint(hint)
            }
            _ => error.into(),
        },
    )?;
    if args.json.json {
        return out.json(&json!({ "group": name, "deleted": !args.confirm.dry_run }));
    }
    out.line(format_args!("{} group `{name}`", verb(args)))
}

async fn forget(
    client: &Client,
    name: &str,
    topic: &str,
    args: &DeleteArgs,
    out: &mut Out,
) -> Result<(), Failure> {
    let plan = plan_deletion(client, name, Some(topic)).await?;
    let partitions = plan.partitions();
    if partitions.is_empty() {
        let what = format_args!("group `{name}` has no offsets in topic `{topic}`");
        return Err(Failure::failed(what).hint(super::describe_hint(name)));
    }
    if !args.confirm.dry_run {
        plan.apply(client).await?;
    }
    if args.json.json {
        return out.json(&json!({
            "group": name,
            "topic": topic,
            "forgotten": partitions,
            "deleted": !args.confirm.dry_run,
        }));
    }
    let count = human::plural(partitions.len() as u64, "partition");
    out.line(format_args!(
        "{} the offsets of group `{name}` in `{topic}` ({count})",
        verb(args)
    ))
}
