//! `laminarmq topic import`: writes the records of a file to a topic, each exactly once.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use clap::Args;
use laminarmq_kafka::batch::NewRecord;
use serde_json::json;

use super::input::{Chunk, Input};
use super::reading::JsonInputArgs;
use super::record::{Parsed, Parser};
use super::splitter::Line;
use crate::cli::interrupt::Interrupt;
use crate::cli::topic_config::TopicConfig;
use crate::cli::transfer::{Route, Transfer};
use crate::cli::{BrokerArgs, JsonArgs};
use crate::failure::Failure;
use crate::output::progress::{Progress, Unit};
use crate::output::{self, Out, human};
use laminarmq_client::clock;
use laminarmq_client::{Client, ClientError, Missing, Stopped, Summary, Topic, partition_of_key};

pub(in crate::cli) const EXAMPLES: &str = "\
Examples:
  laminarmq topic import orders orders.json
  laminarmq topic import orders-2 orders.json -b 10.0.0.5:9092
  laminarmq topic import orders orders.json.gz

Reads the records that `topic export` and `consume --json` write: one JSON object per line. Keys,
values, headers and timestamps are kept, and partitions where the topic has them. A missing topic is
created like the exported one.

After Ctrl-C or any failure, run the same command again to continue: each record is written exactly
once. The positions are stored in the cluster, as the offsets of a group, until the import is complete.";

#[derive(Debug, Args)]
pub(in crate::cli) struct ImportArgs {
    /// The topic; created if missing
    topic: String,
    /// File with the records [default: standard input]
    file: Option<PathBuf>,
    /// Import even if the topic already has other records
    #[arg(long)]
    append: bool,
    #[command(flatten)]
    reading: JsonInputArgs,
    #[command(flatten)]
    brokers: BrokerArgs,
    #[command(flatten)]
    pub(in crate::cli) json: JsonArgs,
}

/// The reason why an import ended.
#[derive(Debug)]
enum End {
    Input,
    Interrupted,
    /// Writing failed; the summary has the reason.
    Broken,
    /// The input cannot be read, or this line is no record.
    Unreadable(Failure),
}

#[expect(clippy::too_many_lines, reason = "older than the limit")]
pub(in crate::cli) async fn run(args: &ImportArgs) -> Result<(), Failure> {
    let mut interrupt = Interrupt::listen()?;
    let file = args.file.as_deref().filter(|file| *file != Path::new("-"));
    let name = file.map_or_else(
        || String::from("standard input"),
        |file| file.display().to_string(),
    );
    if file.is_some_and(|file| {
        file.extension()
            .is_some_and(|extension| extension == "part")
    }) {
        let what = format_args!("{name} is an incomplete export");
        return Err(Failure::failed(what).hint(
            "run `laminarmq topic export` again to complete it, or rename it to import a part",
        ));
    }
    let mut input = Input::open(file, args.reading.options())?;
    // Before the connection to the broker: a wrong file must not create a topic.
    let mut first = input.next().await?;
    let line = first.as_ref().and_then(first_record);
    let mut parser = args.reading.parser();
    let sample = line.map_or(Ok(None), |line| parser.parse(line));
    let sample = sample.map_err(|why| unreadable(&name, 1, &why))?;

    let client = args.brokers.connect().await?;
    let topic = target(&client, &args.topic, line).await?;
    if let Some(time) = sample.and_then(|record| record.timestamp) {
        warn_of_retention(&client, &topic, time).await;
    }
    let route = Route {
        client: &client,
        topic: &topic,
        group: format!("laminarmq-import-{}-{}", topic.name, group_part(file)),
        source: args.reading.checksum(line.unwrap_or_default()),
        starts: topic.numbers().into_iter().map(|p| (p, 0)).collect(),
        append: args.append,
    };
    let mut transfer = Transfer::open(route).await?;
    let earlier = transfer.rewind();
    if earlier > 0 {
        let earlier = human::plural(earlier, "record");
        output::note(format_args!("continuing after {earlier} of an earlier run"));
    }
    let progress = match input.length() {
        Some(length) => Progress::new("importing", Unit::Bytes, length),
        None => Progress::hidden(),
    };
    let mut import = Import {
        name: &name,
        parser,
        partitions: topic.partitions.len(),
        transfer,
        records: 0,
    };
    let end = loop {
        let step = async {
            let chunk = match first.take() {
                Some(chunk) => Some(chunk),
                None => input.next().await.map_err(End::Unreadable)?,
            };
            let chunk = chunk.ok_or(End::Input)?;
            import.write(&chunk).await?;
            progress.set(chunk.position);
            progress.message(human::plural(import.records, "record"));
            Ok(())
        };
        // A chunk may be abandoned in the middle: the positions are those of single records.
        let step = tokio::select! {
            () = interrupt.wait() => Err(End::Interrupted),
            step = step => step,
        };
        if let Err(end) = step {
            break end;
        }
    };
    let transfer = import.transfer;
    let is_shorter = transfer.parts.values().any(|part| part.written > 0);
    let is_complete = matches!(end, End::Input) && !is_shorter;
    let summary = transfer.finish(is_complete).await;
    progress.finish();
    let is_complete = is_complete && summary.failures.is_empty() && summary.refused_count == 0;
    report(args, &summary, is_complete)?;
    match failure(end, &summary, &name) {
        None if !is_complete => {
            let what = format_args!("{name} has fewer records than were imported from it");
            Err(Failure::failed(what).hint("it has changed: import it to a new topic"))
        }
        failure => failure.map_or(Ok(()), Err),
    }
}

/// An import in progress.
struct Import<'a> {
    name: &'a str,
    parser: Parser,
    /// Number of partitions of the topic.
    partitions: usize,
    transfer: Transfer,
    /// Number of records that were read.
    records: u64,
}

impl Import<'_> {
    async fn write(&mut self, chunk: &Chunk) -> Result<(), End> {
        let now = clock::now();
        for (number, line) in (chunk.first..).zip(&chunk.lines) {
            let Line::Record(line) = line else {
                return Err(End::Unreadable(unreadable(self.name, number, "too long")));
            };
            let parsed = self.parser.parse(line);
            let parsed =
                parsed.map_err(|why| End::Unreadable(unreadable(self.name, number, &why)))?;
            let Some(parsed) = parsed else { continue };
            let partition = self.partition(&parsed, number);
            let headers = parsed.headers.iter();
            let headers = headers.map(|(name, value)| (name.as_str(), value.as_deref()));
            let headers: Vec<_> = headers.collect();
            let record = NewRecord {
                timestamp: parsed.timestamp.unwrap_or_else(clock::wall_ms),
                key: parsed.key.as_deref(),
                value: parsed.value.as_deref(),
                headers: &headers,
            };
            let next = self.transfer.position(partition) + 1;
            let pushed = self.transfer.push(partition, next, &record, number, now);
            pushed.await.map_err(|Stopped| End::Broken)?;
            self.records += 1;
        }
        Ok(())
    }

    /// The partition of a record. It depends on nothing but the file, so that an import can be continued.
    fn partition(&self, record: &Parsed<'_>, line: u64) -> i32 {
        let partition = match (record.partition, &record.key) {
            (Some(partition), _) if partition < self.partitions => partition,
            (_, Some(key)) => partition_of_key(key, self.partitions),
            (Some(partition), None) => partition % self.partitions,
            (None, None) => usize::try_from(line).unwrap_or(0) % self.partitions,
        };
        i32::try_from(partition).expect("partitions are counted in 32 bits")
    }
}

fn first_record(chunk: &Chunk) -> Option<&[u8]> {
    let lines = chunk.lines.iter().map(|line| match line {
        Line::Record(line) => &line[..],
        Line::TooLong | Line::Invalid(_) => b"",
    });
    lines.into_iter().find(|line| !line.trim_ascii().is_empty())
}

fn unreadable(name: &str, line: u64, why: &str) -> Failure {
    Failure::failed(format_args!("line {line} of {name} is not a record: {why}"))
        .hint("fix the file, then run the same command again")
}

/// The last part of the name of the group that stores the positions.
fn group_part(file: Option<&Path>) -> Cow<'_, str> {
    let name = file.and_then(Path::file_name);
    name.map_or(Cow::Borrowed("stdin"), |name| name.to_string_lossy())
}

/// Returns the topic. A missing one is created like the exported one.
async fn target(client: &Client, name: &str, first: Option<&[u8]>) -> Result<Topic, ClientError> {
    match client.topic(name, Missing::Refuse).await {
        Err(ClientError::NoSuchTopic(_)) => {}
        reported => return reported,
    }
    match first.and_then(TopicConfig::from_line) {
        Some(config) => config.create(client, name).await,
        None => client.topic(name, Missing::Create).await,
    }
}

/// Warns if the topic does not keep records that are as old as the first one.
async fn warn_of_retention(client: &Client, topic: &Topic, timestamp: i64) {
    let settings = client.topic_settings(&topic.name).await;
    let settings = settings.ok().flatten().unwrap_or_default();
    let retention = settings
        .iter()
        .find(|setting| setting.name == "retention.ms");
    let retention = retention.and_then(|setting| setting.value.as_deref()?.parse::<i64>().ok());
    let is_expired = |retention: &i64| {
        *retention >= 0 && timestamp >= 0 && timestamp < clock::wall_ms().saturating_sub(*retention)
    };
    if retention.filter(is_expired).is_some() {
        let name = &topic.name;
        output::warn(format_args!(
            "the first record is older than the retention of `{name}`, which will delete it: \
             `laminarmq topic alter-config {name} -c retention.ms=-1` keeps all records"
        ));
    }
}

fn report(args: &ImportArgs, summary: &Summary, is_complete: bool) -> Result<(), Failure> {
    let mut out = Out::stdout();
    if args.json.json {
        let partitions = summary.partitions.iter();
        let partitions: BTreeMap<_, _> = partitions
            .map(|written| (written.partition.to_string(), written.records))
            .collect();
        out.json(&json!({
            "topic": args.topic,
            "records": summary.records(),
            "partitions": partitions,
            "complete": is_complete,
        }))?;
    } else {
        let records = human::plural(summary.records(), "record");
        out.line(format_args!("imported {records} to `{}`", args.topic))?;
    }
    out.flush()
}

/// The reason why the import is incomplete.
fn failure(end: End, summary: &Summary, name: &str) -> Option<Failure> {
    const AGAIN: &str = "run the same command again to continue";
    let refused = summary.refused.first();
    let refused = refused.map(|refused| (Some(refused.tag), &refused.error));
    let unwritten = summary.failures.first();
    let unwritten = unwritten.map(|unwritten| (unwritten.tag, &unwritten.error));
    match (refused.or(unwritten), end) {
        (Some((Some(line), error)), _) if error.blames_records() => Some(
            Failure::failed(format_args!("line {line} of {name} was rejected: {error}")).hint(
                format_args!("change the limits of the topic or the line, then {AGAIN}"),
            ),
        ),
        (Some((_, error)), _) => {
            Some(Failure::failed(format_args!("the import is incomplete: {error}")).hint(AGAIN))
        }
        (None, End::Unreadable(failure)) => {
            Some(failure.also("it continues after the last written record"))
        }
        (None, End::Interrupted) => {
            Some(Failure::failed("interrupted: the import is incomplete").hint(AGAIN))
        }
        (None, End::Input | End::Broken) => None,
    }
}
