//! `laminarmq backup resume-expiry`.

use std::collections::BTreeMap;
use std::time::Duration;

use clap::Args;
use laminarmq_client::{Client, Setting, SettingChange};
use laminarmq_control::backup::{BackupRequest, EXPIRY_SUSPENDED};
use laminarmq_control::losses::ConfigTarget;
use laminarmq_control::messages::Request;
use laminarmq_text::failure::Failure;
use laminarmq_text::output::page::Page;
use laminarmq_text::output::table::{Align, Table};
use laminarmq_text::output::{self, Harmless, Out, human};
use serde_json::json;

use super::survey;
use crate::confirm::ConfirmArgs;
use crate::topic::existing;
use crate::values::quantity;
use crate::{BrokerArgs, JsonArgs, losses, names};

pub(super) const EXAMPLES: &str = "\
Examples:
  laminarmq backup resume-expiry                 list all restored topics, and ask
  laminarmq backup resume-expiry orders --yes

A restore or an import sets the topic config expiry.suspended, and this command removes it. Records
that are older than the retention of their topic are then deleted at once; raise that first to keep
them.";

/// The configs of each topic.
type Topics = BTreeMap<String, Vec<Setting>>;

#[derive(Debug, Args)]
pub(crate) struct ResumeArgs {
    /// Names of the topics [default: all whose expiry is suspended]
    #[arg(value_name = "TOPIC", value_parser = names::topic)]
    topics: Vec<String>,
    #[command(flatten)]
    confirm: ConfirmArgs,
    #[command(flatten)]
    brokers: BrokerArgs,
    #[command(flatten)]
    pub(super) json: JsonArgs,
}

pub(super) async fn run(args: &ResumeArgs) -> Result<(), Failure> {
    let client = survey::connect(&args.brokers).await?;
    let topics = suspended(&client, &args.topics).await?;
    let count = human::plural(topics.len() as u64, "topic");
    let mut plan = Page::default();
    plan.line(format_args!("{count} to resume"));
    if !topics.is_empty() {
        plan.table(table(&topics));
    }
    let change = [SettingChange::Unset {
        name: EXPIRY_SUSPENDED.to_owned(),
    }];
    for topic in topics.keys() {
        let change_plan =
            losses::plan_change(&client, ConfigTarget::Topic(topic.clone()), &change).await;
        for sentence in losses::describe_plan(&change_plan) {
            plan.line(sentence);
        }
    }
    let confirm = ConfirmArgs {
        dry_run: args.confirm.dry_run || topics.is_empty(),
        ..args.confirm
    };
    let question = "Resume the expiry, which deletes the records beyond these limits?";
    let mut out = Out::stdout();
    let decision = confirm.decide(&plan, question, args.json, &mut out)?;
    if decision.applies() {
        for topic in topics.keys() {
            let altered = client.alter_topic(topic, &change, false).await;
            altered.map_err(|error| {
                Failure::from(error).also(format_args!(
                    "only the topics before `{topic}` were resumed"
                ))
            })?;
        }
    }
    if args.json.json {
        out.json(
            &json!({ "topics": Vec::from_iter(topics.keys()), "resumed": decision.applies() }),
        )?;
    } else if decision.applies() {
        out.line(format_args!("resumed the expiry of {count}"))?;
    }
    decision.finish("resume the expiry of the listed topics", &mut out)
}

/// Those of the named topics, or of all, whose expiry is suspended.
async fn suspended(client: &Client, named: &[String]) -> Result<Topics, Failure> {
    let all: Vec<String> = client
        .control_any(&Request::Backup(BackupRequest::SuspendedTopics))
        .await?;
    let mut topics = Topics::new();
    for name in if named.is_empty() { &all } else { named } {
        let settings = client
            .topic_settings(name)
            .await
            .map_err(existing::failure)?;
        if all.contains(name) {
            topics.insert(name.clone(), settings.unwrap_or_default());
        } else {
            output::warn(
                Harmless::Cautious,
                format_args!(
                    "topic `{name}` stays as it is: its expiry is not suspended, or its restore is unfinished"
                ),
            );
        }
    }
    Ok(topics)
}

fn value<'a>(settings: &'a [Setting], name: &str) -> Option<&'a str> {
    settings.iter().find(|it| it.name == name)?.value.as_deref()
}

fn table(topics: &Topics) -> Table {
    let mut table = Table::new(&[
        ("TOPIC", Align::Left),
        ("CLEANUP", Align::Left),
        ("RETENTION", Align::Right),
        ("RETENTION-BYTES", Align::Right),
    ]);
    for (topic, settings) in topics {
        let policy = value(settings, "cleanup.policy").unwrap_or_default();
        // -1 stands for no limit.
        let limit = |name| {
            value(settings, name)?
                .parse::<u64>()
                .ok()
                .filter(|_| policy.contains("delete"))
        };
        table.row([
            topic.clone(),
            policy.to_owned(),
            human::or_dash(
                limit("retention.ms").map(|ms| quantity::exact_duration(Duration::from_millis(ms))),
            ),
            human::or_dash(limit("retention.bytes").map(quantity::exact_bytes)),
        ]);
    }
    table
}
