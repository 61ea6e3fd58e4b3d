//! `laminarmq topic import`: writes the records of a file to a topic, each exactly once.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use clap::Args;
use laminarmq_admin::{Consent, Doubt};
use laminarmq_client::{Client, Stopped, Summary, partition_of_key};
use laminarmq_control::queues::DEAD_LETTER_PREFIX;
use laminarmq_control::topic_parts::TopicPart;
use laminarmq_input::chunk::Chunk;
use laminarmq_input::record::{Parsed, Parser};
use laminarmq_input::splitter::Line;
use laminarmq_kafka::batch::{Compression, NewRecord};
use laminarmq_text::failure::Failure;
use laminarmq_text::input::Input;
use laminarmq_text::output::progress::{Progress, Unit};
use laminarmq_text::output::{self, Out, human};
use serde::Deserialize;
use serde_json::json;

use super::partitions;
use super::reading::JsonInputArgs;
use crate::age_limit::AgeLimit;
use crate::interrupt::Interrupt;
use crate::registry::RegistryArgs;
use crate::topic_config::{Configs, TopicConfig, visible_configs};
use crate::transfer::schemas::{self, Locator, TargetSchemas};
use crate::transfer::{
    Item, Now, Origin, PartArgs, Reading, Route, Source, Target, Transfer, codec_field, queue_parts,
};
use crate::{BrokerArgs, JsonArgs};

pub(crate) const EXAMPLES: &str = "\
Examples:
  laminarmq topic import orders orders.json
  laminarmq topic import orders-2 orders.json -b 10.0.0.5:9092
  laminarmq topic import orders orders.json.gz

Reads the records that `topic export` and `consume --json` write: one JSON object per line. Keys,
values, headers and timestamps are kept, and partitions where the topic has them. A missing topic is
created like the exported one. Configs of the topic that would reject or change an exported record
are suspended until the end. Old records do not expire in a new topic until
`laminarmq backup resume-expiry`; an existing one rejects records that are older than its retention.

The topic gets the schemas of the export, with the same ids, and a queue its settings and its paused
schedules. The command fails if it cannot get one of these parts, until --without leaves it out.

After Ctrl-C or any failure, run the same command again to continue: each record is written exactly
once. The positions are stored in the cluster, as the offsets of a group, until the import is
complete.";

#[derive(Debug, Args)]
pub(crate) struct ImportArgs {
    /// The topic; created if missing
    topic: String,
    /// File with the records [default: standard input]
    file: Option<PathBuf>,
    /// Import even if the topic already has other records
    #[arg(long)]
    append: bool,
    /// Import the export of a queue into a queue even if it has finished jobs, which workers then run again
    #[arg(long)]
    all_jobs: bool,
    #[command(flatten)]
    parts: PartArgs,
    #[command(flatten)]
    reading: JsonInputArgs,
    #[command(flatten)]
    brokers: BrokerArgs,
    #[command(flatten)]
    pub(crate) json: JsonArgs,
    #[command(flatten)]
    registry: RegistryArgs,
}

/// The reason why an import ended.
#[derive(Debug)]
enum End {
    Input,
    Interrupted,
    /// Writing failed; the outcome has the reason.
    Broken,
    /// The input cannot be read, or this line is no record.
    Unreadable(Failure),
    /// The next record would be misread in the topic.
    Doubtful(Failure),
}

pub(crate) async fn run(args: &ImportArgs) -> Result<(), Failure> {
    let mut interrupt = Interrupt::listen()?;
    let file = args.file.as_deref().filter(|file| *file != Path::new("-"));
    let name = file.map_or_else(
        || String::from("standard input"),
        |file| file.display().to_string(),
    );
    refuse_incomplete(file)?;
    let mut input = Input::open(file, args.reading.options())?;
    // Before the connection to the broker: a wrong file must not create a topic.
    let first = input.next().await?;
    let line = first.as_ref().and_then(first_record);
    let mut parser = args.reading.parser();
    let sample = line.map_or(Ok(None), |line| parser.parse(line));
    sample.map_err(|why| unreadable(&name, 1, &why))?;

    let client = args.brokers.connect().await?;
    let config = line.and_then(TopicConfig::from_line);
    let target = Target::find(&client, &args.topic, &args.parts).await?;
    let is_empty_pipe = line.is_none() && file.is_none();
    check_target(args, &target, config.as_ref(), is_empty_pipe).await?;
    add_former_name(args, &client, line).await?;
    let schemas = carry_schemas(args, &client, line, config.as_ref()).await?;
    let opening = open(
        args,
        (&client, target),
        (file, &input),
        (line, config.as_ref()),
        &mut interrupt,
    );
    let (mut transfer, partitions) = Box::pin(opening).await?;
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
        partitions,
        transfer,
        schemas,
        codec: Compression::None,
        records: 0,
    };
    let end = import
        .write_all(first, &mut input, &mut interrupt, &progress)
        .await;
    let is_complete = matches!(end, End::Input) && !import.transfer.is_behind();
    let outcome = import.transfer.finish(is_complete).await;
    progress.finish();
    let is_complete = is_complete && outcome.is_clean();
    let of_queue = copy_schedules(args, &client, config.filter(|_| is_complete)).await;
    report(args, &outcome.summary, is_complete && of_queue.is_ok())?;
    of_queue?;
    match outcome
        .failure
        .or_else(|| failure(end, &outcome.summary, &name))
    {
        None if !is_complete => {
            let what = format_args!("{name} has fewer records than were imported from it");
            Err(Failure::failed(what).hint("it has changed: import it to a new topic"))
        }
        failure => failure.map_or(Ok(()), Err),
    }
}

/// Lets a queue take back the dead letters that it gets from a queue with another name.
async fn add_former_name(
    args: &ImportArgs,
    client: &Client,
    first: Option<&[u8]>,
) -> Result<(), Failure> {
    #[derive(Deserialize)]
    struct Fields {
        topic: String,
    }
    let Some(Fields { topic }) = first.and_then(|line| serde_json::from_slice(line).ok()) else {
        return Ok(());
    };
    let [Some(original), Some(queue)] =
        [&topic, &args.topic].map(|name| name.strip_prefix(DEAD_LETTER_PREFIX))
    else {
        return Ok(());
    };
    let target = Target::find(client, queue, &args.parts).await?;
    if target.exists() && target.takes_jobs {
        queue_parts::add_former_names(client, queue, original, &Configs::new()).await?;
    }
    Ok(())
}

async fn copy_schedules(
    args: &ImportArgs,
    client: &Client,
    config: Option<TopicConfig>,
) -> Result<(), Failure> {
    let Some(queue) = config.and_then(|config| config.queue) else {
        return Ok(());
    };
    let copied = queue.copy_schedules(client, &args.topic, &args.parts).await;
    copied
        .map(drop)
        .map_err(|failure| failure.also("all jobs are imported"))
}

fn refuse_incomplete(file: Option<&Path>) -> Result<(), Failure> {
    let is_part = |file: &&Path| {
        file.extension()
            .is_some_and(|extension| extension == "part")
    };
    let Some(file) = file.filter(is_part) else {
        return Ok(());
    };
    let what = format_args!("{} is an incomplete export", file.display());
    Err(Failure::failed(what)
        .hint("run `laminarmq topic export` again to complete it, or rename it to import a part"))
}

/// Fails if the topic cannot get all that the first line describes.
async fn check_target(
    args: &ImportArgs,
    target: &Target<'_>,
    config: Option<&TopicConfig>,
    is_empty_pipe: bool,
) -> Result<(), Failure> {
    if is_empty_pipe && !target.exists() {
        let what = format_args!(
            "standard input has no records, so `{}` is not created",
            args.topic
        );
        return Err(Failure::failed(what)
            .hint("check the command before the pipe, or use `laminarmq topic create`"));
    }
    let Some(config) = config else {
        return Ok(());
    };
    if config.has_finished_jobs && target.takes_jobs && !args.all_jobs {
        let what =
            "the export may have jobs that its queue had finished, which workers would run again";
        let doubt = Doubt::new(what, Consent::AllJobs);
        return Err(doubt
            .remedy("use `laminarmq topic copy`, which leaves them out")
            .into());
    }
    target.check(config).await
}

/// Carries the schemas of the `first` line. Returns what carries those of later lines.
async fn carry_schemas<'a>(
    args: &'a ImportArgs,
    client: &'a Client,
    first: Option<&[u8]>,
    config: Option<&TopicConfig>,
) -> Result<Option<TargetSchemas<'a>>, Failure> {
    if !first.is_some_and(is_from_a_topic) || !args.parts.has(TopicPart::Schemas) {
        return Ok(None);
    }
    let own = config.and_then(|config| config.schemas.as_deref());
    let locator = Locator::Own(&args.registry, &args.brokers);
    let mut schemas = TargetSchemas::new(client, locator, &args.topic, own.is_none());
    schemas.carry(own.unwrap_or_default()).await?;
    Ok(Some(schemas))
}

/// Starts or continues the transfer of a file with this `first` line. Also returns the number of partitions.
async fn open(
    args: &ImportArgs,
    (client, target): (&Client, Target<'_>),
    (file, input): (Option<&Path>, &Input),
    (first, config): (Option<&[u8]>, Option<&TopicConfig>),
    interrupt: &mut Interrupt,
) -> Result<(Transfer, usize), Failure> {
    let is_new = !target.exists();
    let (mut topic, suspension) = target.provide(config).await?;
    // The output of `consume --json` does not say how many partitions its topic has.
    if let Some(file) = file.filter(|_| is_new && config.is_none() && input.length().is_some()) {
        let mut count = 0;
        let counting = read_ahead(args, file, |record| {
            count = count.max(
                record
                    .partition
                    .map_or(0, |partition| partition.saturating_add(1)),
            );
            Ok(())
        });
        counting.await?;
        if count > topic.partitions.len() && count <= partitions::CREATED_MAX {
            topic = partitions::grow(client, &args.topic, count).await?;
        }
    }
    // A pipe can be read only once, so its import stops at the first record that is too old.
    if let Some(file) = file.filter(|_| input.length().is_some()) {
        tokio::select! {
            () = interrupt.wait() => return Err(Failure::failed("interrupted")),
            checked = check_ages(args, client, file) => checked?,
        }
    }
    let route = Route {
        client,
        topic: &topic,
        suspension,
        source: Source {
            group: format!("laminarmq-import-{}-{}", topic.name, group_part(file)),
            id: args.reading.checksum(first.unwrap_or_default()),
            starts: topic.numbers().into_iter().map(|p| (p, 0)).collect(),
            reading: Reading::File,
        },
        origin: if first.is_some_and(is_from_a_topic) {
            Origin::Topic
        } else {
            Origin::Other
        },
        append: args.append,
    };
    Ok((
        Transfer::open(route, |_| Ok(())).await?,
        topic.partitions.len(),
    ))
}

/// Whether the record of a line was read from a topic.
fn is_from_a_topic(line: &[u8]) -> bool {
    #[derive(Deserialize)]
    struct Fields {
        offset: Option<i64>,
    }
    serde_json::from_slice(line).is_ok_and(|fields: Fields| fields.offset.is_some())
}

/// An import in progress.
struct Import<'a> {
    name: &'a str,
    parser: Parser,
    /// Number of partitions of the topic.
    partitions: usize,
    transfer: Transfer,
    /// `None`: the records are not from a topic, or schemas are left out.
    schemas: Option<TargetSchemas<'a>>,
    /// The codec that a line named last.
    codec: Compression,
    /// Number of records that were read.
    records: u64,
}

impl Import<'_> {
    /// Writes `first` and the rest of the input.
    async fn write_all(
        &mut self,
        first: Option<Chunk>,
        input: &mut Input,
        interrupt: &mut Interrupt,
        progress: &Progress,
    ) -> End {
        let mut next = first;
        while let Some(chunk) = next {
            if let Err(end) = self.write(&chunk).await {
                return end;
            }
            progress.set(chunk.position);
            progress.message(human::plural(self.records, "record"));
            let read = tokio::select! {
                biased;
                () = interrupt.wait() => return End::Interrupted,
                read = input.next() => read,
            };
            next = match read {
                Ok(chunk) => chunk,
                Err(failure) => return End::Unreadable(failure),
            };
        }
        End::Input
    }

    async fn write(&mut self, chunk: &Chunk) -> Result<(), End> {
        let now = Now::read();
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
                timestamp: parsed.timestamp.unwrap_or(now.wall_ms),
                key: parsed.key.as_deref(),
                value: parsed.value.as_deref(),
                headers: &headers,
            };
            if let Some(target) = &mut self.schemas {
                let needed = schemas::of_line(line);
                if !needed.is_empty() || target.must_check(&record) {
                    // Boxed, so that the future of all other records stays small.
                    Box::pin(target.provide(&needed, &record))
                        .await
                        .map_err(End::Doubtful)?;
                }
            }
            self.codec = codec_field::of_line(line).unwrap_or(self.codec);
            let item = Item {
                record,
                codec: self.codec,
                partition,
                next: self.transfer.position(partition).unwrap_or(0) + 1,
                tag: number,
            };
            let pushed = self.transfer.push(&item, now);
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

/// Fails if the topic would delete one of the records of a file at once.
async fn check_ages(args: &ImportArgs, client: &Client, file: &Path) -> Result<(), Failure> {
    let limit = AgeLimit::of(&args.topic, &visible_configs(client, &args.topic).await?);
    let now_ms = Now::read().wall_ms;
    if limit.oldest_ms(now_ms).is_none() {
        return Ok(());
    }
    let checking = read_ahead(args, file, |record| match record.timestamp {
        Some(timestamp) if limit.is_expired(timestamp, now_ms) => Err(limit.failure()),
        _ => Ok(()),
    });
    checking.await
}

/// Passes the records of a file to `visit`, up to its first invalid line.
async fn read_ahead(
    args: &ImportArgs,
    file: &Path,
    mut visit: impl FnMut(&Parsed<'_>) -> Result<(), Failure>,
) -> Result<(), Failure> {
    let mut input = Input::open(Some(file), args.reading.options())?;
    let mut parser = args.reading.parser();
    while let Ok(Some(chunk)) = input.next().await {
        for line in &chunk.lines {
            let Line::Record(line) = line else {
                return Ok(());
            };
            let Ok(parsed) = parser.parse(line) else {
                return Ok(());
            };
            parsed.iter().try_for_each(&mut visit)?;
        }
    }
    Ok(())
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
        (None, End::Doubtful(failure)) => Some(failure),
        (None, End::Interrupted) => {
            Some(Failure::failed("interrupted: the import is incomplete").hint(AGAIN))
        }
        (None, End::Input | End::Broken) => None,
    }
}
