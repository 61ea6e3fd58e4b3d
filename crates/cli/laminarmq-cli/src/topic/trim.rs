//! `laminarmq topic trim`.

use clap::Args;
use laminarmq_admin::Compacted;
use laminarmq_admin::losses::freed_space;
use laminarmq_admin::trim::{PartitionTrim, Trim, TrimError, TrimPlan, deleted, plan_trim};
use laminarmq_client::Client;
use laminarmq_text::failure::Failure;
use laminarmq_text::output::table::{Align, Table};
use laminarmq_text::output::{self, Out, human};
use serde_json::{Value, json};

use super::existing;
use super::freed_space::FreedByTopic;
use crate::backup::missed_points;
use crate::confirm::ConfirmArgs;
use crate::gaps::{self, Gaps};
use crate::losses::{describe_jobs, up_to};
use crate::offset_position::{self, Position};
use crate::topic_log::Reader;
use crate::{BrokerArgs, JsonArgs};

const STILL_BLOCKED_HINT: &str = "either its leader has batches that a majority of the replicas cannot store, or it has lost records \
    and waits for its tier; `laminarmq cluster health` names the cause: start the nodes that are down, or free other space on the \
    full disks, or bring back the store of the backup, and try again";

pub(super) const EXAMPLES: &str = "\
Examples:
  laminarmq topic trim orders --to 5000                 records before offset 5000
  laminarmq topic trim orders --to end --partition 2    everything in partition 2
  laminarmq topic trim orders --to -1000                all but the last thousand of each partition
  laminarmq topic trim orders --to @2026-11-01          records before that day
  laminarmq topic trim orders --to @-7d --dry-run       what would be deleted

The record at this position and all later ones are kept. Deleted records cannot be recovered.
It says how many they are, and asks; without a terminal it proceeds.
In a compacted topic, this also deletes keys whose newest record is before the position.
In a queue, it also deletes unfinished jobs; a warning has their number, also with --dry-run.
`laminarmq topic empty` deletes all records.";

#[derive(Debug, Args)]
pub(crate) struct TrimArgs {
    /// The topic
    #[arg(value_name = "NAME")]
    name: String,
    /// First offset to keep: end, N (offset), +N (after the start), -N (before the end), @TIME
    #[arg(
        long,
        alias = "offset",
        short_alias = 'o',
        value_name = "PLACE",
        allow_hyphen_values = true, value_parser = offset_position::parse)]
    to: Position,
    /// Trim only these partitions; may be repeated or separated by commas
    #[arg(short, long, alias = "partitions", value_name = "N", value_delimiter = ',', value_parser = clap::value_parser!(i32).range(0..))]
    partition: Vec<i32>,
    #[command(flatten)]
    confirm: ConfirmArgs,
    #[command(flatten)]
    brokers: BrokerArgs,
    #[command(flatten)]
    pub(crate) json: JsonArgs,
}

pub(super) async fn run(args: &TrimArgs) -> Result<(), Failure> {
    let client = args.brokers.connect().await?;
    let topic = existing::topic(&client, &args.name).await?;
    let trim = Trim {
        partitions: &args.partition,
        to: args.to,
        compacted: Compacted::Trim,
    };
    let plan = plan_trim(&client, &Reader(&client), &topic, trim).await;
    let plan = plan.map_err(|error| failure(&topic.name, error))?;
    let jobs = Vec::from_iter(describe_jobs(&topic.name, plan.jobs));
    let question = "Delete these records permanently?";
    let losses = Vec::from_iter(loss(&plan, args.confirm.dry_run));
    let decision = args.confirm.confirm_deletion(jobs, losses, question);
    decision.finish("delete these records", &mut Out::stdout())?;
    let freed = FreedByTopic(freed_space(&client, &plan.deletions()).await);
    let mut gaps = Gaps::default();
    let rows = if decision.applies() {
        apply(&client, &plan, &mut gaps).await?
    } else {
        gaps.partitions(&topic.name, plan.missing);
        plan.partitions
    };
    report(args, &rows, &freed)?;
    if gaps.is_empty() {
        freed.report(&topic.name, args.confirm.dry_run);
    }
    gaps.report("only some partitions were trimmed")
}

fn loss(plan: &TrimPlan, is_dry_run: bool) -> Option<String> {
    let blocked = human::plural(plan.blocked.len() as u64, "blocked partition");
    let unknown = format!("an unknown number of records in {blocked}");
    let amount = match (deleted(&plan.partitions), plan.blocked.is_empty()) {
        (0, true) => return None,
        // The report of a dry run has the count.
        (_, true) if is_dry_run => return None,
        (records, true) => up_to(records),
        (0, false) => unknown,
        (records, false) => format!("{}, and {unknown}", up_to(records)),
    };
    Some(format!("topic `{}` loses {amount}", plan.topic.name))
}

fn failure(topic: &str, error: TrimError) -> Failure {
    match error {
        TrimError::Client(error) if error.is_leader_blocked() => gaps::failure(error),
        TrimError::Client(error) => existing::failure(error),
        TrimError::StillBlocked(error) => Failure::from(error).hint(STILL_BLOCKED_HINT),
        TrimError::Mistake { partition, mistake } => {
            Failure::failed(format_args!("partition {partition} of `{topic}` {mistake}"))
                .hint("name an offset that is there, `end`, or other partitions with --partition")
        }
    }
}

/// Returns the trimmed partitions, and adds the others to `gaps`.
pub(super) async fn apply(
    client: &Client,
    plan: &TrimPlan,
    gaps: &mut Gaps,
) -> Result<Vec<PartitionTrim>, Failure> {
    let topic = plan.topic.name.as_str();
    let trimmed = missed_points::watch(client, &[topic], plan.apply(client)).await;
    let trimmed = trimmed.map_err(|error| failure(topic, error))?;
    for (partition, trim) in &trimmed.found {
        if plan.blocked.contains_key(partition) {
            output::note(format_args!(
                "partition {partition} was blocked, and was trimmed to offset {}; the counts below leave that out",
                trim.before.start
            ));
        }
    }
    gaps.partitions(topic, trimmed.missing);
    Ok(trimmed.found.into_values().collect())
}

pub(super) fn row_json(row: &PartitionTrim) -> Value {
    json!({
        "partition": row.partition,
        "old_start_offset": row.before.start,
        "new_start_offset": row.start,
        "end_offset": row.before.end,
        "deleted": row.deleted(),
    })
}

fn report(args: &TrimArgs, rows: &[PartitionTrim], freed: &FreedByTopic) -> Result<(), Failure> {
    let mut out = Out::stdout();
    if args.json.json {
        out.json(&json!({
            "topic": args.name,
            "trimmed": !args.confirm.dry_run,
            "space": freed.json(&args.name),
            "partitions": rows.iter().map(row_json).collect::<Value>(),
        }))?;
        return out.flush();
    }
    let verb = if args.confirm.dry_run {
        "would delete"
    } else {
        "deleted"
    };
    let deleted = up_to(deleted(rows));
    out.line(format_args!("{verb} {deleted} of topic `{}`", args.name))?;
    let mut table = Table::new(&[
        ("PARTITION", Align::Right),
        ("OLD-START", Align::Right),
        ("NEW-START", Align::Right),
        ("END", Align::Right),
        ("DELETED", Align::Right),
    ]);
    for row in rows {
        table.row([
            row.partition.to_string(),
            row.before.start.to_string(),
            row.start.to_string(),
            row.before.end.to_string(),
            row.deleted().to_string(),
        ]);
    }
    out.table(&table)?;
    out.flush()
}
