//! `laminarmq group seek`.

use clap::Args;
use laminarmq_admin::groups::{self, Remark, Reset, ResetError, Target};
use laminarmq_query::{Lookups, Mistake};
use laminarmq_text::failure::Failure;
use laminarmq_text::output::table::{Align, Table};
use laminarmq_text::output::{self, Harmless, Out, human};
use serde_json::{Value, json};

use super::to_group::{self, OffsetCopy};
use crate::confirm::ConfirmArgs;
use crate::gaps::Gaps;
use crate::offset_position::{self, Position};
use crate::topic::existing;
use crate::topic_log::Reader;
use crate::{BrokerArgs, JsonArgs, names};

pub(super) const EXAMPLES: &str = "\
Examples:
  laminarmq group seek billing --to start                       read everything again
  laminarmq group seek billing --to end --topic orders          skip all existing records
  laminarmq group seek billing --to 5000 --topic orders --partition 0
  laminarmq group seek billing --to -100 --topic orders         the last hundred of each partition
  laminarmq group seek billing --to @2026-11-26T15:00:00Z       records since then
  laminarmq group seek billing --to @-1h --dry-run
  laminarmq group seek billing --by -100                        the last hundred that it has read
  laminarmq group seek billing-v2 --to-group billing            continue where `billing` is

Positions are those of `consume -o`. Without --topic, all partitions of the group's topics are reset,
also those without a committed offset. The group must have no members: stop its readers first.
Only --to-group asks; it lists the offsets first.";

#[derive(Debug, Args)]
pub(crate) struct SeekArgs {
    /// The group
    #[arg(value_name = "NAME", value_parser = names::group)]
    name: String,
    /// New position: start, end, N (offset), +N (after the start), -N (before the end), @TIME
    #[arg(
        long,
        value_name = "PLACE",
        allow_hyphen_values = true,
        required_unless_present_any = ["by", "to_group"], value_parser = offset_position::parse)]
    to: Option<Position>,
    /// Move the committed offsets by this number of records: -N back, N forward
    #[arg(
        long,
        value_name = "N",
        allow_hyphen_values = true,
        conflicts_with = "to"
    )]
    by: Option<i64>,
    /// Copy the committed offsets of this group
    #[arg(long, value_name = "GROUP", conflicts_with_all = ["to", "by"], value_parser = names::group)]
    to_group: Option<String>,
    /// Only these topics; may be repeated or separated by commas
    #[arg(
        short,
        long,
        alias = "topics",
        value_name = "TOPIC",
        value_delimiter = ','
    )]
    topic: Vec<String>,
    /// Only these partitions, with a single topic; may be repeated or separated by commas
    #[arg(short, long, value_name = "N", requires = "topic", value_delimiter = ',', value_parser = clap::value_parser!(i32).range(0..))]
    partition: Vec<i32>,
    #[command(flatten)]
    confirm: ConfirmArgs,
    #[command(flatten)]
    brokers: BrokerArgs,
    #[command(flatten)]
    pub(crate) json: JsonArgs,
}

pub(super) async fn run(args: &SeekArgs) -> Result<(), Failure> {
    if args.topic.len() > 1 && !args.partition.is_empty() {
        return Err(Failure::usage("--partition goes with one --topic only"));
    }
    let client = args.brokers.connect().await?;
    if let Some(from) = &args.to_group {
        let copy = OffsetCopy {
            from,
            to: &args.name,
            topics: &args.topic,
            partitions: &args.partition,
            confirm: args.confirm,
            json: args.json,
        };
        return to_group::copy_offsets(&client, &copy).await;
    }
    let reset = Reset {
        group: &args.name,
        topics: &args.topic,
        partitions: &args.partition,
        target: args.to.map_or(Target::By(args.by.unwrap_or(0)), Target::To),
    };
    let plan = groups::plan_reset(&client, &Reader(&client), reset)
        .await
        .map_err(failure)?;
    for (topic, remark) in &plan.remarks {
        mention(&args.name, topic, remark);
    }
    let dry_run = args.confirm.dry_run;
    if !dry_run {
        plan.apply(&client).await?;
    }
    let rows = plan
        .moves
        .iter()
        .map(|((topic, partition), change)| (topic, *partition, change.from, change.to));
    let moves = Moves {
        group: &args.name,
        rows: rows.collect(),
    };
    let mut out = Out::stdout();
    if args.json.json {
        let mut document = moves.json(!dry_run);
        document["skipped"] = plan.skipped().into();
        document["repeated"] = plan.repeated().into();
        out.json(&document)?;
    } else {
        let verb = if dry_run { "would move" } else { "moved" };
        out.line(format_args!("{verb} group `{}`", args.name))?;
        out.table(&moves.table())?;
    }
    out.flush()?;
    let mut gaps = Gaps::default();
    for (topic, missing) in plan.missing {
        gaps.partitions(&topic, missing);
    }
    gaps.report("the offsets were reset only partly")
}

pub(super) fn failure(error: ResetError) -> Failure {
    let hint = match error {
        ResetError::Client(error) => return existing::failure(error),
        ResetError::ShareGroup(_) => {
            "use `laminarmq queue purge`, or Kafka's `kafka-share-groups.sh --reset-offsets`"
        }
        ResetError::NoTopics(_) => "name the topic with --topic",
        ResetError::NoOffsets { .. } => "--to sets them, for example --to start",
    };
    Failure::failed(error).hint(hint)
}

fn mention(group: &str, topic: &str, remark: &Remark) {
    match remark {
        Remark::Deleted => output::warn(
            Harmless::Found,
            format_args!("topic `{topic}` does not exist any more: its offsets are kept"),
        ),
        // An offset beyond the ends has one of the next two remarks too.
        Remark::Mistaken(_, Mistake::BeyondEnd(..)) => {}
        Remark::ReadAsTime => output::note(format_args!(
            "all offsets of `{topic}` are smaller: this is read as a time"
        )),
        Remark::Outside {
            partition,
            bounds,
            asked,
        } => output::warn(
            Harmless::Found,
            format_args!(
                "partition {partition} of `{topic}` has {bounds}, not {asked}: using {}",
                Position::At(*asked).resolve(*bounds, &Lookups::new())
            ),
        ),
        Remark::Mistaken(partition, mistake) => {
            output::warn(
                Harmless::Found,
                format_args!("partition {partition} of `{topic}` {mistake}"),
            );
        }
        Remark::WithoutOffset(partitions) => super::warn_without_offset(group, topic, partitions),
    }
}

/// The new offsets of a group.
pub(super) struct Moves<'a> {
    pub(super) group: &'a str,
    /// Topic, partition, old offset and new offset.
    pub(super) rows: Vec<(&'a String, i32, Option<i64>, i64)>,
}

impl Moves<'_> {
    pub(super) fn json(&self, is_moved: bool) -> Value {
        let partitions = self.rows.iter().map(|(topic, partition, before, offset)| {
            json!({
                "topic": topic,
                "partition": partition,
                "old_offset": before,
                "new_offset": offset,
            })
        });
        json!({
            "group": self.group,
            "moved": is_moved,
            "partitions": partitions.collect::<Vec<_>>(),
        })
    }

    pub(super) fn table(&self) -> Table {
        let mut table = Table::new(&[
            ("TOPIC", Align::Left),
            ("PARTITION", Align::Right),
            ("OLD", Align::Right),
            ("NEW", Align::Right),
        ]);
        for &(topic, partition, before, offset) in &self.rows {
            table.row([
                topic.clone(),
                partition.to_string(),
                human::or_dash(before),
                offset.to_string(),
            ]);
        }
        table
    }
}
