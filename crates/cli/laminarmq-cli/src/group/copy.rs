//! `laminarmq group copy`: moves the committed offsets of groups to another cluster that has copies of their topics.
//!
//! A record has another offset in the copy if the original topic no longer began at 0, or has offsets without records.
//! So the records themselves are looked up there.

mod search;
mod translate;

use std::collections::BTreeMap;

use clap::Args;
use laminarmq_admin::{Consent, Doubt};
use laminarmq_client::{
    AnnotatedOffsets, Client, ClientError, Committer, Coordinator, Isolation, Missing,
};
use laminarmq_text::failure::Failure;
use laminarmq_text::output::table::{Align, Table};
use laminarmq_text::output::{self, Harmless, Out};
use serde_json::json;

use self::search::Position;
use self::translate::Pair;
use super::to_group::{self, OffsetCopy};
use crate::brokers::TargetArgs;
use crate::confirm::ConfirmArgs;
use crate::topic_config::TopicConfig;
use crate::transfer::copied_ends;
use crate::{BrokerArgs, JsonArgs};

pub(super) const EXAMPLES: &str = "\
Examples:
  laminarmq group copy billing -b kafka:9092 --to-brokers 127.0.0.1:9092        from Kafka
  laminarmq group copy billing reports --topic orders --to-brokers 10.0.0.5:9092 --dry-run
  laminarmq group copy billing billing-2        to another group of this cluster: lists, and asks

For another cluster, copy the topics first (`laminarmq topic copy`), and stop the consumers. The
offsets are translated: the group continues with the same record, also where the copy has other
offsets. If the position is not certain, the group gets an earlier one and a warning says so: it
never skips an unread record. For a group that is further ahead in the other cluster, --rewind or
--keep-offsets must say where it continues. Both topics must have the same number of partitions.";

#[derive(Debug, Args)]
pub(crate) struct CopyArgs {
    /// The groups; in the same cluster, the source and then the destination
    #[arg(required = true, value_name = "NAME")]
    names: Vec<String>,
    #[command(flatten)]
    target: TargetArgs,
    /// Only these topics; may be repeated or separated by commas
    #[arg(
        short,
        long,
        alias = "topics",
        value_name = "TOPIC",
        value_delimiter = ','
    )]
    topic: Vec<String>,
    /// Also move a group back that is further ahead in the other cluster
    #[arg(long)]
    rewind: bool,
    /// Leave such a group where it is
    #[arg(long, conflicts_with = "rewind")]
    keep_offsets: bool,
    #[command(flatten)]
    confirm: ConfirmArgs,
    #[command(flatten)]
    brokers: BrokerArgs,
    #[command(flatten)]
    pub(crate) json: JsonArgs,
}

/// A translated offset.
struct Moved {
    group: String,
    topic: String,
    partition: i32,
    from: i64,
    to: Position,
    /// The group was further ahead in the target, and has stayed there.
    is_kept: bool,
}

/// The offsets that were translated so far, and those that could not be.
struct Translation {
    source: Client,
    target: Client,
    /// The offsets of the current group in the target, behind which it is not moved.
    floor: AnnotatedOffsets,
    moved: Vec<Moved>,
    /// The topics and partitions without a translation, with the reason.
    missing: Vec<String>,
}

pub(super) async fn run(args: &CopyArgs) -> Result<(), Failure> {
    match args.target.connect().await? {
        Some(target) => to_other_cluster(args, target).await,
        None => to_other_group(args).await,
    }
}

async fn to_other_group(args: &CopyArgs) -> Result<(), Failure> {
    let [from, to] = &args.names[..] else {
        return Err(Failure::usage("the copy has no destination").hint(
            "name another cluster with --to-brokers, or two groups as in `laminarmq group copy OLD NEW`",
        ));
    };
    let copy = OffsetCopy {
        from,
        to,
        topics: &args.topic,
        partitions: &[],
        confirm: args.confirm,
        json: args.json,
    };
    to_group::copy_offsets(&args.brokers.connect().await?, &copy).await
}

async fn to_other_cluster(args: &CopyArgs, target: Client) -> Result<(), Failure> {
    let mut translation = Translation {
        source: args.brokers.connect_with(Isolation::ReadCommitted).await?,
        target,
        floor: AnnotatedOffsets::new(),
        moved: Vec::new(),
        missing: Vec::new(),
    };
    let mut commits = Vec::new();
    for group in &args.names {
        let mut committed = Coordinator::of(&translation.source, group)
            .committed_with_metadata(None)
            .await?;
        committed.retain(|topic, _| args.topic.is_empty() || args.topic.contains(topic));
        if committed.is_empty() {
            return Err(ClientError::NoSuchGroup(group.clone()).into());
        }
        if !args.rewind {
            translation.floor = Coordinator::of(&translation.target, group)
                .committed_with_metadata(None)
                .await?;
        }
        let mut translated = AnnotatedOffsets::new();
        for (topic, offsets) in committed {
            let offsets = translation.of_topic(group, &topic, offsets).await?;
            if !offsets.is_empty() {
                translated.insert(topic, offsets);
            }
        }
        if !args.confirm.dry_run && !translated.is_empty() {
            commits.push((group, translated));
        }
    }
    for moved in translation.moved.iter().filter(|moved| moved.is_kept) {
        output::resolve(moved.doubt(), args.keep_offsets)?;
    }
    for (group, translated) in commits {
        Coordinator::of(&translation.target, group)
            .commit_with_metadata(&Committer::Outsider, &translated)
            .await?;
    }
    report(args, &translation.moved)?;
    if translation.missing.is_empty() {
        return Ok(());
    }
    let what = format_args!(
        "the other cluster does not have the position in {}",
        translation.missing.join(", ")
    );
    Err(Failure::failed(what).hint(
        "copy the topic with `laminarmq topic copy` to one with as many partitions, or set the position there: \
         `laminarmq group seek NAME --topic TOPIC --to start`, or `--to @TIME`",
    ))
}

impl Translation {
    /// Translates the offsets of a group in one topic, and keeps their metadata.
    async fn of_topic(
        &mut self,
        group: &str,
        topic: &str,
        offsets: BTreeMap<i32, (i64, String)>,
    ) -> Result<BTreeMap<i32, (i64, String)>, ClientError> {
        let mut translated = BTreeMap::new();
        let copy = match self.target.topic(topic, Missing::Refuse).await {
            Err(ClientError::NoSuchTopic(_)) => {
                self.missing.push(format!("`{topic}` (not copied yet)"));
                return Ok(translated);
            }
            reported => reported?,
        };
        let original = self.source.topic(topic, Missing::Refuse).await?;
        let here = original.partitions.len();
        let there = copy.partitions.len();
        if here != there {
            // Each partition of the copy has read and unread records in any order.
            let reason =
                format!("the number of partitions is {here} in the source and {there} in the copy");
            self.missing.push(format!("`{topic}` ({reason})"));
            return Ok(translated);
        }
        let is_compacted = TopicConfig::of(&self.target, &copy)
            .await?
            .cleanup()
            .compacts;
        let copied_ends = copied_ends(&self.target, &copy).await?;
        for (partition, (from, metadata)) in offsets {
            let pair = Pair {
                source: &self.source,
                target: &self.target,
                topic,
                partition,
                is_compacted,
            };
            let Some(to) = pair.translate(from).await? else {
                self.missing
                    .push(format!("partition {partition} of `{topic}`"));
                continue;
            };
            let mut moved = Moved {
                group: group.to_owned(),
                topic: topic.to_owned(),
                partition,
                from,
                to,
                is_kept: false,
            };
            let present = self
                .floor
                .get(topic)
                .and_then(|offsets| offsets.get(&partition));
            moved.limit(
                copied_ends.get(&partition).copied(),
                present.map(|(offset, _)| *offset),
            );
            if !moved.is_kept {
                translated.insert(partition, (moved.to.offset, metadata));
            }
            self.moved.push(moved);
        }
        Ok(translated)
    }
}

impl Moved {
    /// For a group that is further ahead in the target.
    fn doubt(&self) -> Doubt {
        let what = format_args!(
            "`{}` has committed offset {} of partition {} of `{}` in the other cluster, and skips records if that was a trial",
            self.group, self.to.offset, self.partition, self.topic
        );
        Doubt::new(what, Consent::KeepOffsets).remedy("add --rewind to move it back")
    }

    /// Keeps the group before the records of other producers, which may begin at `copied_end`, and from going back from its `present`
    /// offset. It warns of an inexact position.
    fn limit(&mut self, copied_end: Option<i64>, present: Option<i64>) {
        let group = &self.group;
        let found = self.to.offset;
        let place = format!("partition {} of `{}`", self.partition, self.topic);
        let earliest = copied_end.map_or(found, |end| end.min(found));
        let kept = present.filter(|present| *present > earliest);
        if kept.is_none() && earliest < found {
            output::warn(
                Harmless::Cautious,
                format_args!(
                    "`{group}` will read records of {place} again: other producers have written to the copy at or after offset \
                 {earliest}, so it continues there; `laminarmq group seek` to {found} skips their records instead"
                ),
            );
        } else if kept.is_none() && !self.to.is_exact {
            output::warn(
                Harmless::Cautious,
                format_args!(
                    "`{group}` may read records of {place} again: its position there is not certain, because records were \
                 deleted or compacted, so it gets the earliest one"
                ),
            );
        }
        self.to.offset = kept.unwrap_or(earliest);
        self.to.is_exact &= kept.is_none() && earliest == found;
        self.is_kept = kept.is_some();
    }
}

fn report(args: &CopyArgs, moved: &[Moved]) -> Result<(), Failure> {
    let mut out = Out::stdout();
    if args.json.json {
        let offsets = moved.iter().map(|moved| {
            json!({
                "group": moved.group,
                "topic": moved.topic,
                "partition": moved.partition,
                "source_offset": moved.from,
                "target_offset": moved.to.offset,
                "exact": moved.to.is_exact,
                "kept": moved.is_kept,
            })
        });
        out.json(&json!({
            "copied": !args.confirm.dry_run,
            "offsets": offsets.collect::<Vec<_>>(),
        }))?;
        return out.flush();
    }
    if args.confirm.dry_run {
        output::note("nothing is changed: --dry-run");
    }
    let mut table = Table::new(&[
        ("GROUP", Align::Left),
        ("TOPIC", Align::Left),
        ("PARTITION", Align::Right),
        ("SOURCE", Align::Right),
        ("TARGET", Align::Right),
    ]);
    for moved in moved {
        table.row([
            moved.group.clone(),
            moved.topic.clone(),
            moved.partition.to_string(),
            moved.from.to_string(),
            moved.to.offset.to_string(),
        ]);
    }
    out.table(&table)?;
    out.flush()
}
