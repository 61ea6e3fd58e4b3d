//! `laminarmq topic trim`.

use std::collections::BTreeMap;

use clap::Args;
use serde_json::json;

use crate::cli::gaps::Gaps;
use crate::cli::offset_position::{self, Bounds, OffsetPosition};
use crate::cli::{BrokerArgs, JsonArgs, partitions};
use crate::failure::Failure;
use crate::output::table::{Align, Table};
use crate::output::{Out, human};
use laminarmq_client::Missing;

pub(super) const EXAMPLES: &str = "\
Examples:
  laminarmq topic trim orders --to 5000                 records before offset 5000
  laminarmq topic trim orders --to end --partition 2    everything in partition 2
  laminarmq topic trim orders --to -1000                all but the last thousand of each partition
  laminarmq topic trim orders --to @2026-11-01          records before that day
  laminarmq topic trim orders --to @-7d --dry-run       what would be deleted

The record at this position and all later ones are kept. Deleted records cannot be recovered.
In a compacted topic, this also deletes keys whose newest record is before the position.";

#[derive(Debug, Args)]
pub(in crate::cli) struct TrimArgs {
    /// The topic
    #[arg(value_name = "NAME")]
    name: String,
    /// First offset to keep: end, N (offset), +N (after the start), -N (before the end), @TIME
    #[arg(
        long,
        alias = "offset",
        short_alias = 'o',
        value_name = "PLACE",
        allow_hyphen_values = true
    )]
    to: OffsetPosition,
    /// Trim only these partitions; may be repeated or separated by commas
    #[arg(short, long, alias = "partitions", value_name = "N", value_delimiter = ',', value_parser = clap::value_parser!(i32).range(0..))]
    partition: Vec<i32>,
    /// Only show what would be deleted
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    brokers: BrokerArgs,
    #[command(flatten)]
    pub(in crate::cli) json: JsonArgs,
}

pub(super) async fn run(args: &TrimArgs) -> Result<(), Failure> {
    let client = args.brokers.connect().await?;
    let topic = client.topic(&args.name, Missing::Refuse).await?;
    let chosen = partitions::choose(&topic, &args.partition)?;
    let mut gaps = Gaps::default();
    let known =
        offset_position::look_up(&client, &topic.name, &chosen, [args.to], &mut gaps).await?;
    let mut targets = BTreeMap::new();
    for (&partition, (bounds, found)) in &known {
        let target = args.to.resolve(*bounds, found);
        // An offset after the end would silently delete everything.
        if let Some(asked) = args.to.outside(target).filter(|asked| *asked > bounds.end) {
            let what = format_args!(
                "partition {partition} of `{}` has {bounds}, nothing near {asked}",
                topic.name
            );
            return Err(Failure::failed(what)
                .hint("name an offset that is there, or other partitions with --partition"));
        }
        targets.insert(partition, target);
    }
    let starts = if args.dry_run {
        targets.clone()
    } else {
        let mut below = targets.clone();
        below.retain(|partition, target| *target > known[partition].0.start);
        let deleted = client.delete_records(&topic.name, &below).await;
        let mut starts = deleted.found;
        for (partition, target) in &targets {
            if !deleted.missing.contains_key(partition) {
                starts.entry(*partition).or_insert(*target);
            }
        }
        if starts.is_empty()
            && let Some(error) = deleted.missing.values().next()
        {
            return Err(error.clone().into());
        }
        gaps.partitions(&topic.name, deleted.missing);
        starts
    };
    let rows = starts.iter().map(|(&partition, &start)| Row {
        partition,
        before: known[&partition].0,
        start,
    });
    report(args, &rows.collect::<Vec<_>>())?;
    gaps.report("only some partitions were trimmed")
}

/// A trimmed partition.
struct Row {
    partition: i32,
    before: Bounds,
    /// The new log start offset.
    start: i64,
}

impl Row {
    /// Number of deleted offsets, including those of records that compaction removed earlier.
    fn deleted(&self) -> u64 {
        u64::try_from(self.start - self.before.start).unwrap_or(0)
    }
}

fn report(args: &TrimArgs, rows: &[Row]) -> Result<(), Failure> {
    let mut out = Out::stdout();
    if args.json.json {
        let partitions = rows.iter().map(|row| {
            json!({
                "partition": row.partition,
                "old_start_offset": row.before.start,
                "new_start_offset": row.start,
                "end_offset": row.before.end,
                "deleted": row.deleted(),
            })
        });
        out.json(&json!({
            "topic": args.name,
            "trimmed": !args.dry_run,
            "partitions": partitions.collect::<Vec<_>>(),
        }))?;
        return out.flush();
    }
    let verb = if args.dry_run {
        "would delete"
    } else {
        "deleted"
    };
    let deleted = rows.iter().map(Row::deleted).sum();
    let deleted = human::plural(deleted, "record");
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
