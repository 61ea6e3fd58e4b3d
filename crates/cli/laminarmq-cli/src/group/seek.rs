//! `laminarmq group seek`.

use std::collections::BTreeMap;

use clap::Args;
use laminarmq_admin::positions;
use laminarmq_client::{Client, ClientError, Committer, Coordinator, Missing, SHARE, TopicOffsets};
use laminarmq_text::failure::Failure;
use laminarmq_text::output::table::{Align, Table};
use laminarmq_text::output::{self, Out, human};
use serde_json::{Value, json};

use super::to_group::{self, OffsetCopy};
use crate::confirm::ConfirmArgs;
use crate::gaps::Gaps;
use crate::offset_position::{self, Position};
use crate::topic::existing;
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
    let isolation = offset_position::isolation_for(args.to.unwrap_or(Position::End));
    let client = args.brokers.connect_with(isolation).await?;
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
    let coordinator = Coordinator::of(&client, &args.name);
    check_without_members(&coordinator).await?;
    let old = coordinator.committed(None).await?;
    let mut gaps = Gaps::default();
    let new = targets(&client, args, &old, &mut gaps).await?;
    if !args.confirm.dry_run {
        coordinator.commit(&Committer::Outsider, &new).await?;
    }
    let moves = Moves {
        group: &args.name,
        old: &old,
        new: &new,
    };
    report(args, &moves)?;
    gaps.report("the offsets were reset only partly")
}

/// Fails before any output if the coordinator would reject a commit.
pub(super) async fn check_without_members(coordinator: &Coordinator) -> Result<(), Failure> {
    match coordinator.describe().await {
        Ok(group) if group.protocol_type == SHARE => {
            let what = format_args!(
                "`{}` is a queue or a share group, and has no committed offsets",
                group.name
            );
            Err(Failure::failed(what).hint(
                "use `laminarmq queue purge`, or Kafka's `kafka-share-groups.sh --reset-offsets`",
            ))
        }
        Ok(group) if !group.members.is_empty() => Err(ClientError::GroupInUse(group.name).into()),
        // A group is created by its first committed offset.
        Ok(_) | Err(ClientError::NoSuchGroup(_)) => Ok(()),
        Err(error) => Err(error.into()),
    }
}

/// The new offset of each selected partition.
async fn targets(
    client: &Client,
    args: &SeekArgs,
    old: &TopicOffsets,
    gaps: &mut Gaps,
) -> Result<TopicOffsets, Failure> {
    let named = !args.topic.is_empty();
    let topics: Vec<&String> = if named {
        args.topic.iter().collect()
    } else {
        old.keys().collect()
    };
    if topics.is_empty() {
        let what = format_args!("group `{}` has no offsets yet", args.name);
        return Err(Failure::failed(what).hint("name the topic with --topic"));
    }
    let mut targets = TopicOffsets::new();
    for name in topics {
        let topic = match client.topic(name, Missing::Refuse).await {
            Err(ClientError::NoSuchTopic(_)) if !named => {
                output::warn(format_args!(
                    "topic `{name}` does not exist any more: its offsets are kept"
                ));
                continue;
            }
            reported => reported.map_err(existing::failure)?,
        };
        let chosen = positions::choose(&topic, &args.partition)?;
        let committed = |partition: i32| old.get(name).and_then(|of| of.get(&partition)).copied();
        let mut to = args.to;
        let mut known = offset_position::look_up(client, name, &chosen, to, gaps).await?;
        let ends = known.values().map(|(bounds, _)| bounds.end);
        if let Some(time) = to.and_then(|to| to.as_time(ends)) {
            output::note(format_args!(
                "all offsets of `{name}` are smaller: this is read as a time"
            ));
            to = Some(time);
            known = offset_position::look_up(client, name, &chosen, to, gaps).await?;
        }
        let mut offsets = BTreeMap::new();
        let mut skipped = Vec::new();
        for (partition, (bounds, found)) in known {
            let place = match (to, args.by, committed(partition)) {
                (Some(to), _, _) => to,
                (None, Some(by), Some(committed)) => {
                    Position::At(committed.saturating_add(by).max(0))
                }
                (None, ..) => {
                    skipped.push(partition);
                    continue;
                }
            };
            let offset = place.resolve(bounds, &found);
            if let Some(asked) = place.outside(offset) {
                output::warn(format_args!(
                    "partition {partition} of `{name}` has {bounds}, not {asked}: using {offset}"
                ));
            }
            offsets.insert(partition, offset);
        }
        if offsets.is_empty() && args.by.is_some() {
            let what = format_args!("group `{}` has no offsets in `{name}`", args.name);
            return Err(Failure::failed(what).hint("--to sets them, for example --to start"));
        }
        super::warn_without_offset(&args.name, name, &skipped);
        targets.insert(name.clone(), offsets);
    }
    Ok(targets)
}

fn report(args: &SeekArgs, moves: &Moves<'_>) -> Result<(), Failure> {
    let dry_run = args.confirm.dry_run;
    let mut out = Out::stdout();
    if args.json.json {
        out.json(&moves.json(!dry_run))?;
    } else {
        let verb = if dry_run { "would move" } else { "moved" };
        out.line(format_args!("{verb} group `{}`", args.name))?;
        out.table(&moves.table())?;
    }
    out.flush()
}

/// The committed offsets of a group, and those that replace some of them.
pub(super) struct Moves<'a> {
    pub(super) group: &'a str,
    pub(super) old: &'a TopicOffsets,
    pub(super) new: &'a TopicOffsets,
}

impl Moves<'_> {
    /// Topic, partition, old offset and new offset.
    fn rows(&self) -> impl Iterator<Item = (&String, i32, Option<i64>, i64)> {
        self.new.iter().flat_map(|(topic, partitions)| {
            let old = self.old.get(topic);
            partitions.iter().map(move |(&partition, &offset)| {
                let before = old.and_then(|of| of.get(&partition)).copied();
                (topic, partition, before, offset)
            })
        })
    }

    pub(super) fn json(&self, is_moved: bool) -> Value {
        let partitions = self.rows().map(|(topic, partition, before, offset)| {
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
        for (topic, partition, before, offset) in self.rows() {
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
