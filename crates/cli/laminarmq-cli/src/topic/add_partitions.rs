//! `laminarmq topic add-partitions`.

use clap::Args;
use laminarmq_admin::topics::{Partitions, PartitionsPlan, plan_partitions};
use laminarmq_client::Client;
use laminarmq_text::failure::Failure;
use laminarmq_text::output::{self, Harmless, Out, human};
use serde_json::json;

use super::{PARTITIONS_MAX, existing};
use crate::{BrokerArgs, JsonArgs, names};

pub(super) const EXAMPLES: &str = "\
Examples:
  laminarmq topic add-partitions orders -p 6      6 in total
  laminarmq topic add-partitions orders --num 2    two more than before
  laminarmq topic add-partitions orders -p 6 --dry-run

Existing records are not moved. New records of a key may be written to another partition.";

#[derive(Debug, Args)]
pub(crate) struct AddArgs {
    /// Names of the topics
    #[arg(required = true, value_name = "NAME", value_parser = names::topic)]
    names: Vec<String>,
    /// New total number of partitions of each topic
    #[arg(short, long, value_name = "TOTAL", required_unless_present = "num", value_parser = clap::value_parser!(i32).range(1..=PARTITIONS_MAX))]
    partitions: Option<i32>,
    /// Number of partitions to add to each topic
    #[arg(short, long, value_name = "N", conflicts_with = "partitions", value_parser = clap::value_parser!(i32).range(1..=PARTITIONS_MAX))]
    num: Option<i32>,
    /// Only validate the request
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    brokers: BrokerArgs,
    #[command(flatten)]
    pub(crate) json: JsonArgs,
}

pub(super) async fn run(args: &AddArgs) -> Result<(), Failure> {
    let client = args.brokers.connect().await?;
    let mut out = Out::stdout();
    let is_single = args.names.len() == 1;
    // Partitions cannot be removed, so all topics are checked first.
    let mut plans = Vec::new();
    for name in &args.names {
        match plan(&client, name, args, args.dry_run || !is_single).await {
            Ok(plan) => plans.push(plan),
            Err(failure) if is_single => return Err(failure),
            Err(failure) => return Err(failure.also("no topic was changed")),
        }
    }
    for plan in plans {
        if !args.dry_run
            && let Err(error) = plan.apply(&client).await
        {
            out.flush()?;
            return Err(error.into());
        }
        let PartitionsPlan {
            topic: name,
            before,
            total,
        } = &plan;
        warn_if_queue(&client, name).await;
        if args.json.json {
            out.json(&json!({
                "topic": name,
                "added": !args.dry_run,
                "old": before,
                "new": total,
            }))?;
        } else {
            let has = if args.dry_run { "would have" } else { "has" };
            let now = human::plural(u64::from(total.unsigned_abs()), "partition");
            out.line(format_args!(
                "topic `{name}` {has} {now} (before: {before})"
            ))?;
        }
    }
    out.flush()
}

async fn plan(
    client: &Client,
    name: &str,
    args: &AddArgs,
    validates: bool,
) -> Result<PartitionsPlan, Failure> {
    let more = Partitions::More(args.num.unwrap_or(0));
    let wanted = args.partitions.map_or(more, Partitions::Total);
    let plan = plan_partitions(&existing::topic(client, name).await?, wanted);
    if plan.total <= plan.before {
        let have = human::plural(plan.before.unsigned_abs().into(), "partition");
        let what =
            format_args!("topic `{name}` has {have} already, and partitions cannot be removed");
        return Err(Failure::failed(what).hint("-p is the total number of partitions"));
    }
    if validates {
        plan.validate(client).await?;
    }
    Ok(plan)
}

async fn warn_if_queue(client: &Client, name: &str) {
    let settings = client
        .topic_settings(name)
        .await
        .ok()
        .flatten()
        .unwrap_or_default();
    if settings
        .iter()
        .any(|setting| setting.name == "queue.enable" && setting.value.as_deref() == Some("true"))
    {
        output::warn(Harmless::Cautious, effect_on_queue(name));
    }
}

pub(crate) fn effect_on_queue(name: &str) -> String {
    format!(
        "`{name}` is a queue: duplicates of its earlier jobs can be stored again, jobs with ids need keys, and each partition gets a share of --max-held"
    )
}
