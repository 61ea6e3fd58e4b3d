//! `laminarmq group copy`: moves the committed offsets of groups to another cluster that has copies of their topics.
//!
//! A record has another offset in the copy if the original topic no longer began at 0, or has gaps. So the record
//! itself is looked up there: by its timestamp, then by its content.

use std::ops::ControlFlow;

use clap::Args;
use laminarmq_kafka::batch::Record;
use serde_json::json;

use crate::cli::{BrokerArgs, JsonArgs};
use crate::config::address::{self, Brokers};
use crate::failure::Failure;
use crate::output::table::{Align, Table};
use crate::output::{self, Out};
use laminarmq_client::{
    AnnotatedOffsets, Assignment, Client, ClientError, ClientOptions, Committer, Consumer,
    Coordinator, Missing,
};

pub(super) const EXAMPLES: &str = "\
Examples:
  laminarmq group copy billing -b kafka:9092 --to-brokers 127.0.0.1:9092        from Kafka
  laminarmq group copy billing reports --topic orders --to-brokers 10.0.0.5:9092 --dry-run

Copy the topics first (`laminarmq topic copy`), and stop the consumers. The offsets are translated:
the group continues with the same record, also where the copy has other offsets.";

/// The numbers of offsets before a position in which its previous record is searched. Only transactions and compaction
/// leave offsets without records.
const SEARCHED: [i64; 4] = [1, 100, 10_000, i64::MAX];

#[derive(Debug, Args)]
pub(in crate::cli) struct CopyArgs {
    /// The groups
    #[arg(required = true, value_name = "NAME")]
    names: Vec<String>,
    /// Brokers of the cluster with the copies of the topics
    #[arg(long, value_name = "HOST:PORT", value_parser = address::parse_brokers)]
    to_brokers: Brokers,
    /// Only these topics; may be repeated or separated by commas
    #[arg(
        short,
        long,
        alias = "topics",
        value_name = "TOPIC",
        value_delimiter = ','
    )]
    topic: Vec<String>,
    /// Only show what would change
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    brokers: BrokerArgs,
    #[command(flatten)]
    pub(in crate::cli) json: JsonArgs,
}

/// A translated offset.
struct Moved {
    group: String,
    topic: String,
    partition: i32,
    from: i64,
    to: i64,
}

pub(super) async fn run(args: &CopyArgs) -> Result<(), Failure> {
    let source = args.brokers.connect().await?;
    let Brokers(brokers) = &args.to_brokers;
    let target = Client::connect(brokers, ClientOptions::default()).await?;
    let mut moved = Vec::new();
    let mut missing = Vec::new();
    for group in &args.names {
        let mut committed = Coordinator::of(&source, group)
            .committed_with_metadata(None)
            .await?;
        committed.retain(|topic, _| args.topic.is_empty() || args.topic.contains(topic));
        if committed.is_empty() {
            return Err(ClientError::NoSuchGroup(group.clone()).into());
        }
        let mut translated = AnnotatedOffsets::new();
        for (topic, offsets) in committed {
            if let Err(ClientError::NoSuchTopic(_)) = target.topic(&topic, Missing::Refuse).await {
                missing.push(format!("`{topic}` (not copied yet)"));
                continue;
            }
            for (partition, (from, metadata)) in offsets {
                let place = Place {
                    topic: &topic,
                    partition,
                };
                let Some(to) = translate(&source, &target, place, from).await? else {
                    missing.push(format!("partition {partition} of `{topic}`"));
                    continue;
                };
                let offsets = translated.entry(topic.clone()).or_default();
                offsets.insert(partition, (to, metadata));
                moved.push(Moved {
                    group: group.clone(),
                    topic: topic.clone(),
                    partition,
                    from,
                    to,
                });
            }
        }
        if !args.dry_run && !translated.is_empty() {
            let coordinator = Coordinator::of(&target, group);
            coordinator
                .commit_with_metadata(&Committer::Outsider, &translated)
                .await?;
        }
    }
    report(args, &moved)?;
    if missing.is_empty() {
        return Ok(());
    }
    let what = format_args!(
        "the other cluster does not have the position in {}",
        missing.join(", ")
    );
    Err(Failure::failed(what).hint(
        "copy the topic with `laminarmq topic copy`, or use a time: `laminarmq group seek NAME --to @TIME`",
    ))
}

/// A partition, which both clusters have.
#[derive(Debug, Clone, Copy)]
struct Place<'a> {
    topic: &'a str,
    partition: i32,
}

/// Returns the offset in the target of the record that has `offset` in the source; `None`: it is not there.
async fn translate(
    source: &Client,
    target: &Client,
    place: Place<'_>,
    offset: i64,
) -> Result<Option<i64>, ClientError> {
    let partitions = [place.partition];
    let bounds = source.bounds(place.topic, &partitions).await?;
    let (start, end) = bounds[&place.partition];
    // The last record that the group has read. The next one may not exist yet.
    for count in SEARCHED {
        let from = offset.saturating_sub(count).max(start);
        let mut last = None;
        read(source, place, from, offset.min(end), |record| {
            last = Some(record);
            ControlFlow::Continue(())
        })
        .await?;
        if let Some(last) = last {
            let found = find(source, target, place, &last).await?;
            return Ok(found.map(|offset| offset + 1));
        }
        if from == start {
            break;
        }
    }
    // It was deleted, or the group has read none.
    let mut next = None;
    read(source, place, offset.max(start), end, |record| {
        next = Some(record);
        ControlFlow::Break(())
    })
    .await?;
    match next {
        Some(next) => find(source, target, place, &next).await,
        None => {
            let bounds = target.bounds(place.topic, &partitions).await?;
            Ok(Some(bounds[&place.partition].1))
        }
    }
}

/// Returns the offset of `record` in the target.
async fn find(
    source: &Client,
    target: &Client,
    place: Place<'_>,
    record: &Record,
) -> Result<Option<i64>, ClientError> {
    let is_same = |other: &Record| {
        (other.timestamp, &other.key, &other.value, &other.headers)
            == (
                record.timestamp,
                &record.key,
                &record.value,
                &record.headers,
            )
    };
    let partitions = [place.partition];
    let first = async |client: &Client| -> Result<Option<i64>, ClientError> {
        let offsets = client.offsets_at(place.topic, &partitions, record.timestamp);
        Ok(offsets.await?.remove(&place.partition).flatten())
    };
    // Records with the same time and content are counted.
    let mut before = 0;
    if let Some(first) = first(source).await? {
        read(source, place, first, record.offset, |other| {
            before += u64::from(is_same(&other));
            ControlFlow::Continue(())
        })
        .await?;
    }
    let Some(first) = first(target).await? else {
        return Ok(None);
    };
    let bounds = target.bounds(place.topic, &partitions).await?;
    let (_, end) = bounds[&place.partition];
    let mut found = None;
    read(target, place, first, end, |other| {
        if !is_same(&other) {
            return ControlFlow::Continue(());
        }
        if before > 0 {
            before -= 1;
            return ControlFlow::Continue(());
        }
        found = Some(other.offset);
        ControlFlow::Break(())
    })
    .await?;
    Ok(found)
}

/// Passes the records from `from` up to `to` to `each`, until it breaks.
async fn read(
    client: &Client,
    place: Place<'_>,
    from: i64,
    to: i64,
    mut each: impl FnMut(Record) -> ControlFlow<()>,
) -> Result<(), ClientError> {
    let assignment = Assignment {
        partition: place.partition,
        from,
        to: Some(to),
    };
    let mut consumer = Consumer::open(client, place.topic, &[assignment]);
    while let Some(delivery) = consumer.next().await {
        for record in delivery?.records() {
            if each(record?).is_break() {
                return Ok(());
            }
        }
    }
    Ok(())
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
                "target_offset": moved.to,
            })
        });
        out.json(&json!({
            "copied": !args.dry_run,
            "offsets": offsets.collect::<Vec<_>>(),
        }))?;
        return out.flush();
    }
    if args.dry_run {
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
            moved.to.to_string(),
        ]);
    }
    out.table(&table)?;
    out.flush()
}
