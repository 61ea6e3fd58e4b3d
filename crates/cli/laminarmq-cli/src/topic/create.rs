//! `laminarmq topic create`.

use clap::Args;
use laminarmq_client::Client;
use laminarmq_client::NewTopic;
use laminarmq_text::failure::Failure;
use laminarmq_text::output::{Out, human};
use serde_json::json;

use super::{PARTITIONS_MAX, typed_setting};
use crate::{BrokerArgs, JsonArgs, names};

pub(super) const EXAMPLES: &str = "\
Examples:
  laminarmq topic create orders
  laminarmq topic create orders -p 3 -r 1
  laminarmq topic create logs -c retention=7d -c max.message.bytes=8MiB -c flush=os
  laminarmq topic create settings -c cleanup.policy=compact     keep the newest record of each key";

#[derive(Debug, Args)]
pub(crate) struct CreateArgs {
    /// Names of the topics
    #[arg(required = true, value_name = "NAME", value_parser = names::topic)]
    names: Vec<String>,
    /// Number of partitions [default: the broker's]
    #[arg(short, long, value_name = "N", value_parser = clap::value_parser!(i32).range(1..=PARTITIONS_MAX))]
    partitions: Option<i32>,
    /// Replicas of each partition [default: the broker's]
    #[arg(short, long, alias = "replication-factor", value_name = "N", value_parser = clap::value_parser!(i16).range(1..))]
    replicas: Option<i16>,
    /// Topic config, such as `retention=7d` or `max.message.bytes=2MiB`; may be repeated
    #[arg(short, long = "config", alias = "topic-config", value_name = "KEY=VALUE", value_parser = typed_setting::parse)]
    configs: Vec<(String, String)>,
    /// Succeed if the topic already exists
    #[arg(long)]
    if_not_exists: bool,
    /// Only validate the request
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    brokers: BrokerArgs,
    #[command(flatten)]
    pub(crate) json: JsonArgs,
}

/// `create orders 3`: the number is a name here, but hardly meant as one.
fn refuse_count(args: &CreateArgs) -> Result<(), Failure> {
    let is_count = |name: &str| name.parse::<u32>().is_ok();
    match &args.names[..] {
        [name, count] if args.partitions.is_none() && is_count(count) && !is_count(name) => {
            let what = format_args!("`{count}` would be the name of a second topic");
            let hint = format_args!("-p {count} creates `{name}` with {count} partitions");
            Err(Failure::usage(what).hint(hint))
        }
        _ => Ok(()),
    }
}

/// So that the same command can be repeated after a wrong name is corrected.
async fn validate_all(
    client: &Client,
    topics: &[NewTopic],
    may_exist: bool,
) -> Result<(), Failure> {
    for topic in topics {
        match client.create_topic(topic, true).await {
            Err(error) if !(may_exist && error.is_already_there()) => {
                let names = topic.configs.iter().map(|(name, _)| name.as_str());
                return Err(typed_setting::refused(error, names).also("no topic was created"));
            }
            _ => {}
        }
    }
    Ok(())
}

pub(super) async fn run(args: CreateArgs) -> Result<(), Failure> {
    refuse_count(&args)?;
    let client = args.brokers.connect().await?;
    let mut out = Out::stdout();
    let mut replicas = None;
    let topics = Vec::from_iter(args.names.iter().map(|name| NewTopic {
        name: name.clone(),
        partitions: args.partitions,
        replicas: args.replicas,
        configs: args.configs.clone(),
    }));
    if topics.len() > 1 && !args.dry_run {
        validate_all(&client, &topics, args.if_not_exists).await?;
    }
    for topic in topics {
        let name = &topic.name;
        let created = match client.create_topic(&topic, args.dry_run).await {
            Ok(created) => created,
            Err(error) if args.if_not_exists && error.is_already_there() => {
                if args.json.json {
                    out.json(&json!({ "topic": name, "created": false }))?;
                } else {
                    out.line(format_args!("topic `{name}` already exists"))?;
                }
                continue;
            }
            Err(error) => {
                out.flush()?;
                let names = topic.configs.iter().map(|(name, _)| name.as_str());
                return Err(typed_setting::refused(error, names));
            }
        };
        replicas = replicas.or(created.replicas);
        if args.json.json {
            out.json(&json!({
                "topic": name,
                "created": !args.dry_run,
                "id": created.id.to_string(),
                "partitions": created.partitions,
                "replicas": created.replicas,
            }))?;
            continue;
        }
        let verb = if args.dry_run {
            "would create"
        } else {
            "created"
        };
        let size = match (created.partitions, created.replicas) {
            (Some(partitions), Some(replicas)) => format!(
                " with {}, {} each",
                human::plural(u64::from(partitions.unsigned_abs()), "partition"),
                human::plural(u64::from(replicas.unsigned_abs()), "replica"),
            ),
            _ => String::new(),
        };
        out.line(format_args!("{verb} topic `{name}`{size}"))?;
    }
    super::two_replicas::warn(&client, replicas.unwrap_or(0)).await;
    out.flush()
}
