//! `kafka-get-offsets` and `kcat -Q`: the first offset, the end offset, or the offset of a time.

use std::collections::BTreeMap;
use std::ops::Range;

use clap::Args;
use laminarmq_admin::positions;
use laminarmq_client::{Client, Missing};
use laminarmq_kafka::messages::list_offsets::{
    EARLIEST_LOCAL_TIMESTAMP, EARLIEST_PENDING_UPLOAD_TIMESTAMP, LATEST_TIERED_TIMESTAMP,
};
use laminarmq_text::failure::Failure;
use laminarmq_text::output::Out;

use super::topics::{Pattern, pattern};
use crate::BrokerArgs;
use crate::gaps::Gaps;
use crate::offset_position::{self, Position};

#[derive(Debug, Args)]
pub(super) struct GetOffsetsArgs {
    /// Only topics whose whole name matches this regular expression
    #[arg(long, value_name = "REGEX", value_parser = pattern)]
    topic: Option<Pattern>,
    #[arg(hide = true, conflicts_with = "topic", value_parser = pattern)]
    name: Option<Pattern>,
    /// Only these partitions
    #[arg(long, value_name = "N", value_delimiter = ',')]
    partitions: Vec<i32>,
    /// Topics with partitions, such as `orders:0,logs-.*:2-5`; a range ends before its second number
    #[arg(long, value_name = "LIST", value_delimiter = ',', value_parser = selection, conflicts_with_all = ["topic", "name", "partitions"])]
    topic_partitions: Vec<Selection>,
    /// `latest` or -1, `earliest` or -2, `earliest-local` or -4, `latest-tiered` or -5, `earliest-pending-upload` or -6, or
    /// milliseconds since the Unix epoch
    #[arg(long, default_value = "latest", allow_negative_numbers = true, value_parser = wanted)]
    time: Wanted,
    /// Leave out internal topics
    #[arg(long, alias = "exclude-internal")]
    exclude_internal_topics: bool,
    #[command(flatten)]
    brokers: BrokerArgs,
}

#[derive(Debug, Args)]
pub(super) struct QueryArgs {
    /// TIME is -1 for the end, -2 for the start, or milliseconds since the Unix epoch
    #[arg(long, required = true, value_name = "TOPIC:PARTITION:TIME", value_parser = question)]
    topic: Vec<(String, i32, Position)>,
    #[command(flatten)]
    brokers: BrokerArgs,
}

#[derive(Debug, Clone, Copy)]
enum Wanted {
    Position(Position),
    /// A bound of tiered storage, by the negative timestamp that stands for it.
    Tier(i64),
}

#[derive(Debug, Clone)]
struct Selection {
    topics: Pattern,
    partitions: Range<i32>,
}

fn selection(text: &str) -> Result<Selection, String> {
    let (topics, partitions) = text.split_once(':').unwrap_or((text, ""));
    let number = |text: &str, missing: i32| match text {
        "" => Ok(missing),
        _ => text
            .parse()
            .map_err(|_| format!("`{partitions}` is neither a partition nor a range like 0-3")),
    };
    let partitions = match partitions.split_once('-') {
        Some((from, to)) => number(from, 0)?..number(to, i32::MAX)?,
        None => number(partitions, 0)?..number(partitions, i32::MAX)?.saturating_add(1),
    };
    let topics = pattern(if topics.is_empty() { ".*" } else { topics })?;
    Ok(Selection { topics, partitions })
}

fn wanted(text: &str) -> Result<Wanted, String> {
    match text {
        "earliest-local" | "-4" => Ok(Wanted::Tier(EARLIEST_LOCAL_TIMESTAMP)),
        "latest-tiered" | "-5" => Ok(Wanted::Tier(LATEST_TIERED_TIMESTAMP)),
        "earliest-pending-upload" | "-6" => Ok(Wanted::Tier(EARLIEST_PENDING_UPLOAD_TIMESTAMP)),
        _ => time(text).map(Wanted::Position),
    }
}

fn time(text: &str) -> Result<Position, String> {
    match (text, text.parse()) {
        ("latest" | "-1", _) => Ok(Position::End),
        ("earliest" | "-2", _) => Ok(Position::Start),
        (_, Ok(millis @ 0..)) => Ok(Position::Time(millis)),
        _ => Err(String::from(
            "want -1 for the end, -2 for the start, or milliseconds since the Unix epoch",
        )),
    }
}

fn question(text: &str) -> Result<(String, i32, Position), String> {
    let wrong = || String::from("kcat -Q needs -t TOPIC:PARTITION:TIMESTAMP");
    let [topic, partition, at] = text.split(':').collect::<Vec<_>>()[..] else {
        return Err(wrong());
    };
    Ok((
        topic.to_owned(),
        partition.parse().map_err(|_| wrong())?,
        time(at)?,
    ))
}

impl GetOffsetsArgs {
    fn selects(&self, topic: &str, partition: i32) -> bool {
        let pattern = self.topic.as_ref().or(self.name.as_ref());
        let is_selected =
            |it: &Selection| it.topics.matches(topic) && it.partitions.contains(&partition);
        pattern.is_none_or(|pattern| pattern.matches(topic))
            && (self.partitions.is_empty() || self.partitions.contains(&partition))
            && (self.topic_partitions.is_empty() || self.topic_partitions.iter().any(is_selected))
    }
}

pub(super) async fn get(args: &GetOffsetsArgs) -> Result<(), Failure> {
    let client = args.brokers.connect().await?;
    let mut selected = Vec::new();
    for topic in client.topics().await? {
        let mut chosen = topic.numbers();
        chosen.retain(|partition| args.selects(&topic.name, *partition));
        if !(chosen.is_empty() || (topic.internal && args.exclude_internal_topics)) {
            selected.push((topic.name, chosen));
        }
    }
    if selected.is_empty() {
        return Err(
            Failure::failed("no partition matches").hint("`laminarmq topic list` lists the topics")
        );
    }
    let mut out = Out::stdout();
    let mut gaps = Gaps::default();
    for (topic, chosen) in selected {
        let found = match args.time {
            Wanted::Position(at) => offsets(&client, &topic, &chosen, at, &mut gaps).await?,
            Wanted::Tier(timestamp) => {
                let known = client
                    .known_special_offsets(&topic, &chosen, timestamp)
                    .await;
                gaps.partitions(&topic, known.missing);
                known.found
            }
        };
        for (partition, offset) in found {
            if let Some(offset) = offset {
                out.line(format_args!("{topic}:{partition}:{offset}"))?;
            }
        }
    }
    out.flush()?;
    gaps.report("the list is incomplete")
}

pub(super) async fn query(args: &QueryArgs) -> Result<(), Failure> {
    let client = args.brokers.connect().await?;
    let mut out = Out::stdout();
    let mut gaps = Gaps::default();
    for (name, partition, at) in &args.topic {
        let topic = client.topic(name, Missing::Refuse).await?;
        let chosen = positions::choose(&topic, &[*partition])?;
        for (partition, offset) in offsets(&client, name, &chosen, *at, &mut gaps).await? {
            out.line(format_args!(
                "{name} [{partition}] offset {}",
                offset.unwrap_or(-1)
            ))?;
        }
    }
    out.flush()?;
    gaps.report("the list is incomplete")
}

/// The offset of each partition; `None`: all its records are older than the time.
async fn offsets(
    client: &Client,
    topic: &str,
    partitions: &[i32],
    at: Position,
    gaps: &mut Gaps,
) -> Result<BTreeMap<i32, Option<i64>>, Failure> {
    let known = offset_position::look_up(client, topic, partitions, [at], gaps).await?;
    let offsets = known
        .into_iter()
        .map(|(partition, (bounds, found))| match at.time() {
            Some(time) => (partition, found.get(&Position::Time(time)).copied()),
            None => (partition, Some(at.resolve(bounds, &found))),
        });
    Ok(offsets.collect())
}
