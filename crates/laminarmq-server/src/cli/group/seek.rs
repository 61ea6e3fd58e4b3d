//! `laminarmq group seek`.

use std::collections::BTreeMap;

use clap::Args;
use serde_json::json;

use crate::cli::gaps::Gaps;
use crate::cli::offset_position::{self, OffsetPosition};
use crate::cli::{BrokerArgs, JsonArgs, names, partitions};
use crate::failure::Failure;
use crate::output::table::{Align, Table};
use crate::output::{self, Out};
use laminarmq_client::{Client, ClientError, Committer, Coordinator, Missing, TopicOffsets};

pub(super) const EXAMPLES: &str = "\
Examples:
  laminarmq group seek billing --to start                       read everything again
  laminarmq group seek billing --to end --topic orders          skip all existing records
  laminarmq group seek billing --to 5000 --topic orders --partition 0
  laminarmq group seek billing --to -100 --topic orders         the last hundred of each partition
  laminarmq group seek billing --to @2026-11-26T15:00:00Z       records since then
  laminarmq group seek billing --to @-1h --dry-run
  laminarmq group seek billing --by -100                        the last hundred that it has read

Positions are those of `consume -o`. Without --topic the offsets of all topics are reset.
The group must have no members: stop its readers first.";

#[derive(Debug, Args)]
pub(in crate::cli) struct SeekArgs {
    /// The group
    #[arg(value_name = "NAME", value_parser = names::group)]
    name: String,
    /// New position: start, end, N (offset), +N (after the start), -N (before the end), @TIME
    #[arg(
        long,
        value_name = "PLACE",
        allow_hyphen_values = true,
        required_unless_present = "by"
    )]
    to: Option<OffsetPosition>,
    /// Move the committed offsets by this number of records: -N back, N forward
    #[arg(
        long,
        value_name = "N",
        allow_hyphen_values = true,
        conflicts_with = "to"
    )]
    by: Option<i64>,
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
    /// Only show what would change
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    brokers: BrokerArgs,
    #[command(flatten)]
    pub(in crate::cli) json: JsonArgs,
}

pub(super) async fn run(args: &SeekArgs) -> Result<(), Failure> {
    if args.topic.len() > 1 && !args.partition.is_empty() {
        return Err(Failure::usage("--partition goes with one --topic only"));
    }
    let client = args.brokers.connect().await?;
    let coordinator = Coordinator::of(&client, &args.name);
    match coordinator.describe().await {
        // The commit would be rejected; this reports it before any output.
        Ok(group) if !group.members.is_empty() => {
            return Err(ClientError::GroupInUse(group.name).into());
        }
        // A group is created by its first committed offset.
        Ok(_) | Err(ClientError::NoSuchGroup(_)) => {}
        Err(error) => return Err(error.into()),
    }
    let old = coordinator.committed(None).await?;
    let mut gaps = Gaps::default();
    let new = targets(&client, args, &old, &mut gaps).await?;
    if !args.dry_run {
        coordinator.commit(&Committer::Outsider, &new).await?;
    }
    report(args, &old, &new)?;
    gaps.report("the offsets were reset only partly")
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
            reported => reported?,
        };
        let mut chosen = partitions::choose(&topic, &args.partition)?;
        if !named {
            chosen.retain(|partition| old[name].contains_key(partition));
        }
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
        for (partition, (bounds, found)) in known {
            let place = match (to, args.by, committed(partition)) {
                (Some(to), _, _) => to,
                (None, Some(by), Some(committed)) => {
                    OffsetPosition::At(committed.saturating_add(by).max(0))
                }
                // There is nothing to move.
                (None, ..) => continue,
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
        targets.insert(name.clone(), offsets);
    }
    Ok(targets)
}

fn report(args: &SeekArgs, old: &TopicOffsets, new: &TopicOffsets) -> Result<(), Failure> {
    let rows = new.iter().flat_map(|(topic, partitions)| {
        partitions.iter().map(move |(&partition, &offset)| {
            let before = old.get(topic).and_then(|of| of.get(&partition)).copied();
            (topic, partition, before, offset)
        })
    });
    let mut out = Out::stdout();
    if args.json.json {
        let partitions = rows.map(|(topic, partition, before, offset)| {
            json!({
                "topic": topic,
                "partition": partition,
                "old_offset": before,
                "new_offset": offset,
            })
        });
        out.json(&json!({
            "group": args.name,
            "moved": !args.dry_run,
            "partitions": partitions.collect::<Vec<_>>(),
        }))?;
        return out.flush();
    }
    let verb = if args.dry_run { "would move" } else { "moved" };
    out.line(format_args!("{verb} group `{}`", args.name))?;
    let mut table = Table::new(&[
        ("TOPIC", Align::Left),
        ("PARTITION", Align::Right),
        ("OLD", Align::Right),
        ("NEW", Align::Right),
    ]);
    for (topic, partition, before, offset) in rows {
        table.row([
            topic.clone(),
            partition.to_string(),
            before.map_or_else(|| String::from("-"), |offset| offset.to_string()),
            offset.to_string(),
        ]);
    }
    out.table(&table)?;
    out.flush()
}
