//! `laminarmq topic trim`.

use std::collections::BTreeMap;

use clap::Args;
use laminarmq_admin::positions;
use laminarmq_client::{Client, clock};
use laminarmq_control::losses::OffsetGaps;
use laminarmq_control::usage::Deletion;
use laminarmq_text::failure::Failure;
use laminarmq_text::output::Out;
use laminarmq_text::output::table::{Align, Table};
use serde_json::{Value, json};

use super::freed_space::FreedByTopic;
use super::{blocked_trim, existing};
use crate::backup::missed_points;
use crate::confirm::ConfirmArgs;
use crate::gaps::{self, Gaps, is_leader_blocked};
use crate::losses::{GapsByPartition, up_to};
use crate::offset_position::{self, Bounds, Position};
use crate::queues::losses::{self, Removal};
use crate::{BrokerArgs, JsonArgs};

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
    let isolation = offset_position::isolation_for(args.to);
    let client = args.brokers.connect_with(isolation).await?;
    let topic = existing::topic(&client, &args.name).await?;
    let chosen = positions::choose(&topic, &args.partition)?;
    let mut gaps = Gaps::default();
    let mut known =
        offset_position::look_up(&client, &topic.name, &chosen, [args.to], &mut gaps).await;
    let is_blocked = gaps.has_blocked_leaders() || known.as_ref().is_err_and(is_leader_blocked);
    if is_blocked && !args.confirm.dry_run {
        confirm(args, "an unknown number of records")?;
        if blocked_trim::run(&client, &topic.name, &chosen, args.to).await? {
            gaps = Gaps::default();
            known =
                offset_position::look_up(&client, &topic.name, &chosen, [args.to], &mut gaps).await;
        }
    }
    let known = known.map_err(gaps::failure)?;
    let skipped = GapsByPartition::ask(&client, &[&topic.name]).await;
    let mut rows = Vec::new();
    for (&partition, (bounds, found)) in &known {
        let target = args.to.resolve(*bounds, found);
        if let Err(mistake) = args.to.check(*bounds, found, clock::wall_ms()) {
            let what = format_args!("partition {partition} of `{}` {mistake}", topic.name);
            return Err(Failure::failed(what)
                .hint("name an offset that is there, or other partitions with --partition"));
        }
        rows.push(Row {
            partition,
            before: *bounds,
            start: target,
            skipped: skipped.of(&topic.name, partition),
        });
    }
    losses::warn(&client, vec![(&topic.name, removal(&rows))]).await;
    // The report of a dry run has the count, and a blocked trim has asked already.
    if deleted(&rows) > 0 && !args.confirm.dry_run && !is_blocked {
        confirm(args, &up_to(deleted(&rows)))?;
    }
    let freed = FreedByTopic::ask(&client, &deletions(&topic.name, &rows)).await;
    if !args.confirm.dry_run {
        rows = apply(&client, &topic.name, rows, &mut gaps).await?;
    }
    report(args, &rows, &freed)?;
    if gaps.is_empty() {
        freed.report(&topic.name, args.confirm.dry_run);
    }
    gaps.report("only some partitions were trimmed")
}

/// Fails if the user declines.
fn confirm(args: &TrimArgs, amount: &str) -> Result<(), Failure> {
    let loss = format!("topic `{}` loses {amount}", args.name);
    let decision = (args.confirm).warn_and_ask(&[loss], "Delete these records permanently?");
    decision.finish("delete these records", &mut Out::stdout())
}

/// Deletes the records before the start of each row. Returns the rows of the partitions that have this start or a later
/// one now, and adds the others to `gaps`. Fails if there are none.
pub(super) async fn apply(
    client: &Client,
    topic: &str,
    mut rows: Vec<Row>,
    gaps: &mut Gaps,
) -> Result<Vec<Row>, Failure> {
    let changed = rows.iter().filter(|row| row.start > row.before.start);
    let below: BTreeMap<i32, i64> = changed.map(|row| (row.partition, row.start)).collect();
    let deleted =
        missed_points::watch(client, &[topic], client.delete_records(topic, &below)).await;
    rows.retain(|row| !deleted.missing.contains_key(&row.partition));
    if rows.is_empty()
        && let Some(error) = deleted.missing.values().next()
    {
        return Err(existing::failure(error.clone()));
    }
    for row in &mut rows {
        row.start = *deleted.found.get(&row.partition).unwrap_or(&row.start);
    }
    gaps.partitions(topic, deleted.missing);
    Ok(rows)
}

/// Number of deleted records in all these partitions.
pub(super) fn deleted(rows: &[Row]) -> u64 {
    rows.iter().map(Row::deleted).sum()
}

pub(super) fn removal(rows: &[Row]) -> Removal {
    Removal::Before(rows.iter().map(|row| (row.partition, row.start)).collect())
}

pub(super) fn deletions(topic: &str, rows: &[Row]) -> Vec<Deletion> {
    let deletion = |row: &Row| Deletion::Records {
        topic: topic.to_owned(),
        partition: row.partition,
        before: row.start.max(0).unsigned_abs(),
    };
    rows.iter().map(deletion).collect()
}

/// A trimmed partition.
pub(super) struct Row {
    pub(super) partition: i32,
    pub(super) before: Bounds,
    /// The new log start offset.
    pub(super) start: i64,
    pub(super) skipped: OffsetGaps,
}

impl Row {
    /// Number of deleted offsets outside of large gaps. It can include records that compaction removed earlier.
    fn deleted(&self) -> u64 {
        self.skipped.records_between(self.before.start, self.start)
    }

    pub(super) fn json(&self) -> Value {
        json!({
            "partition": self.partition,
            "old_start_offset": self.before.start,
            "new_start_offset": self.start,
            "end_offset": self.before.end,
            "deleted": self.deleted(),
        })
    }
}

fn report(args: &TrimArgs, rows: &[Row], freed: &FreedByTopic) -> Result<(), Failure> {
    let mut out = Out::stdout();
    if args.json.json {
        out.json(&json!({
            "topic": args.name,
            "trimmed": !args.confirm.dry_run,
            "space": freed.json(&args.name),
            "partitions": rows.iter().map(Row::json).collect::<Value>(),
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
