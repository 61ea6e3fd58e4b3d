//! `laminarmq topic export`: writes all records of a topic to a file.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use laminarmq_client::clock;
use laminarmq_client::{Assignment, CheckedConsumer, Client, ClientError, Delivery, Missing};
use laminarmq_kafka::batch::Compression;
use laminarmq_text::failure::Failure;
use laminarmq_text::output::progress::{Progress, Unit};
use laminarmq_text::output::{self, Out, human};
use laminarmq_text::print::format::{Fields, Printable};
use laminarmq_text::print::json;
use serde_json::json;

use super::export_file::{Content, ExportFile};
use super::stop::StopSignal;
use crate::isolation::{IsolationArgs, await_open_transactions, check_complete};
use crate::topic_config::TopicConfig;
use crate::transfer::finished_jobs::{self, UnfinishedJobs};
use crate::transfer::{Losses, codec_field};
use crate::{BrokerArgs, JsonArgs};

pub(crate) const EXAMPLES: &str = "\
Examples:
  laminarmq topic export orders orders.json
  laminarmq topic export orders orders.json.gz
  laminarmq topic import orders orders.json -b 10.0.0.5:9092

Writes the committed records that exist at the start of the command, one JSON object per line, as
`consume --json` does. A FILE that ends in .gz or .zst is compressed. `topic import` writes the
records to a topic again.

After Ctrl-C or any failure, run the same command again to continue: the records so far are in
FILE.part. If FILE is complete, the records that are new since then are added to it. Exports to
standard output cannot be continued. The command fails if the topic has another history than the
file, as after a restore, or if an open transaction holds back records.";

/// Size at which the output buffer is written.
const OUTPUT_BYTES: usize = 256 * 1024;

#[derive(Debug, Args)]
pub(crate) struct ExportArgs {
    /// The topic
    topic: String,
    /// File for the records [default: standard output]
    file: Option<PathBuf>,
    /// The same as FILE
    #[arg(short, long, value_name = "FILE", conflicts_with = "file")]
    output: Option<PathBuf>,
    #[command(flatten)]
    isolation: IsolationArgs,
    #[command(flatten)]
    brokers: BrokerArgs,
    #[command(flatten)]
    pub(crate) json: JsonArgs,
}

/// The destination of the records.
enum Sink {
    Stdout(Out),
    File(ExportFile),
}

impl Sink {
    fn abandon(self) -> Result<(), Failure> {
        match self {
            Self::Stdout(_) => Ok(()),
            Self::File(file) => file.abandon(),
        }
    }
}

/// An export in progress.
struct Export {
    sink: Sink,
    topic: String,
    fields: Fields,
    buffer: Vec<u8>,
    /// Written with the first record.
    config: Option<TopicConfig>,
    /// The codec that a line named last.
    codec: Compression,
    losses: Losses,
    records: u64,
    /// The size of the whole output.
    bytes: u64,
}

/// The result of an export to a file.
struct Exported {
    /// Number of records of this run.
    records: u64,
    file_records: u64,
    file_bytes: u64,
    losses: Losses,
    open_transactions: Vec<i32>,
}

pub(crate) async fn run(args: &ExportArgs) -> Result<(), Failure> {
    let start = clock::now();
    let mut stop = StopSignal::listen()?;
    let client = args.isolation.connect(&args.brokers).await?;
    let topic = client.topic(&args.topic, Missing::Refuse).await?;
    let path = args.file.as_deref().or(args.output.as_deref());
    let path = path.filter(|file| *file != Path::new("-"));
    let mut config = TopicConfig::of(&client, &topic).await?;
    let (sink, earlier) = match path {
        Some(path) => {
            let (file, content) = ExportFile::open(path, &topic.name, &config)?;
            (Sink::File(file), content)
        }
        None => (Sink::Stdout(Out::stdout()), Content::default()),
    };
    let open_transactions = await_open_transactions(&client, &topic).await?;
    let bounds = client.bounds(&topic.name, &topic.numbers()).await?;
    config.start_offsets = bounds.values().map(|(start, _)| *start).collect();
    config.has_finished_jobs = finished_jobs::is_queue(&config)
        && earlier.records == 0
        && may_have_finished_jobs(&client, &topic.name, &bounds).await;
    let mut export = Export::new(sink, &topic.name, config, &earlier);
    let assignments = export.assign(bounds, &earlier);
    let opening = CheckedConsumer::open(&client, &topic.name, &assignments, &earlier.landmarks);
    let consumer = match opening.await {
        Ok(consumer) => consumer,
        Err(error) => return export.sink.abandon().and(Err(unread(error))),
    };
    let total = assignments.iter().map(|a| a.to.unwrap_or(a.from) - a.from);
    let progress = Progress::new(
        "exporting",
        Unit::Records,
        total.filter(|count| *count > 0).sum::<i64>().unsigned_abs(),
    );
    let end = export.write_all(consumer, &mut stop, &progress).await;
    // After an interruption too: all records that were read are kept.
    let end = end.and(export.flush());
    progress.finish();
    if end.is_ok() && export.config.is_some() {
        output::warn(format_args!(
            "`{}` has no records, so the export lacks its partitions and configs: `laminarmq topic copy` keeps them",
            topic.name
        ));
    }
    let all = human::plural(earlier.records + export.records, "record");
    let (Sink::File(file), Some(path)) = (export.sink, path) else {
        let hint = "the output is incomplete; an export to a FILE can be continued";
        end.map_err(|failure| failure.also(hint))?;
        output::note(format_args!("exported {all} of `{}`", args.topic));
        return check_complete("export", &open_transactions);
    };
    finish_file(file, end, &all)?;
    let exported = Exported {
        records: export.records,
        file_records: earlier.records + export.records,
        file_bytes: export.bytes,
        losses: export.losses,
        open_transactions,
    };
    report(args, path, &exported, clock::now() - start)?;
    check_complete("export", &exported.open_transactions)
}

/// An export does not need the right to describe the group of the queue.
async fn may_have_finished_jobs(
    client: &Client,
    queue: &str,
    bounds: &BTreeMap<i32, (i64, i64)>,
) -> bool {
    let found = UnfinishedJobs::find(client, queue, bounds).await;
    !found.is_ok_and(|jobs| jobs.bounds == *bounds && jobs.mixed_partition.is_none())
}

/// Gives the file its name if the export has ended without an error. `all` says how many records it has.
fn finish_file(file: ExportFile, end: Result<(), Failure>, all: &str) -> Result<(), Failure> {
    let part = file.part().display().to_string();
    end.and_then(|()| file.finish()).map_err(|failure| {
        if matches!(failure.cause(), Some(ClientError::OtherHistory { .. })) {
            return failure.also(format_args!("{part} has {all}"));
        }
        let again = "run the same command again to continue";
        failure.also(format_args!("{part} has {all}; {again}"))
    })
}

fn unread(error: ClientError) -> Failure {
    let hint =
        "export to another file, and keep this export: it may have records that the topic has lost";
    match error {
        ClientError::OtherHistory { .. } => Failure::from(error).hint(hint),
        _ => Failure::from(error),
    }
}

fn report(
    args: &ExportArgs,
    path: &Path,
    exported: &Exported,
    elapsed: Duration,
) -> Result<(), Failure> {
    let name = path.display().to_string();
    let mut out = Out::stdout();
    if args.json.json {
        let mut object = json!({
            "topic": args.topic,
            "file": name,
            "records": exported.records,
            "file_records": exported.file_records,
            "file_bytes": exported.file_bytes,
            "open_transactions": exported.open_transactions,
        });
        exported.losses.add_to(&mut object);
        out.json(&object)?;
    } else {
        let new = human::plural(exported.records, "record");
        let size = human::bytes(exported.file_bytes);
        let seconds = human::duration(elapsed);
        let all = match exported.file_records - exported.records {
            0 => String::new(),
            _ => format!(
                ", which has {}",
                human::plural(exported.file_records, "record")
            ),
        };
        out.line(format_args!(
            "exported {new} of `{}` to {name}{all} ({size}, {seconds})",
            args.topic
        ))?;
    }
    out.flush()
}

impl Export {
    fn new(sink: Sink, topic: &str, config: TopicConfig, earlier: &Content) -> Self {
        let is_new = earlier.records == 0;
        let read_ms = (!is_new).then_some(earlier.modified_ms);
        Self {
            fields: match &sink {
                Sink::Stdout(out) if out.is_terminal() => Fields::Escaped,
                _ => Fields::Raw,
            },
            sink,
            topic: topic.to_owned(),
            buffer: Vec::with_capacity(2 * OUTPUT_BYTES),
            losses: Losses::new(topic, "exported", config.cleanup(), read_ms),
            config: is_new.then_some(config),
            codec: Compression::None,
            records: 0,
            bytes: earlier.bytes,
        }
    }

    /// The records within these `bounds` that the file does not have.
    fn assign(&mut self, bounds: BTreeMap<i32, (i64, i64)>, earlier: &Content) -> Vec<Assignment> {
        let mut assignments = Vec::new();
        for (partition, (start, end)) in bounds {
            let next = earlier.next.get(&partition).copied().unwrap_or(start);
            if next < start {
                self.losses.gap(partition, next..start);
            }
            assignments.push(Assignment {
                partition,
                from: next.max(start),
                to: Some(end),
            });
        }
        assignments
    }

    async fn write_all(
        &mut self,
        mut consumer: CheckedConsumer,
        stop: &mut StopSignal,
        progress: &Progress,
    ) -> Result<(), Failure> {
        let is_file = matches!(self.sink, Sink::File(_));
        loop {
            let stopped = async {
                if is_file {
                    stop.signal().await;
                    return Ok(());
                }
                stop.wait().await
            };
            let delivery = tokio::select! {
                stopped = stopped => return stopped.and(Err(Failure::failed("interrupted"))),
                delivery = consumer.next() => delivery,
            };
            let Some(delivery) = delivery else {
                return Ok(());
            };
            self.write(&delivery.map_err(unread)?)?;
            progress.set(self.records);
            progress.message(human::bytes(self.bytes));
        }
    }

    fn write(&mut self, delivery: &Delivery) -> Result<(), Failure> {
        self.losses.check(delivery);
        for record in delivery.records_with_codec() {
            let (record, codec) = record?;
            self.losses.check_headers(&record);
            let headers = record.headers.iter();
            let headers = headers
                .map(|header| (header.key_text().into_owned(), header.value.clone()))
                .collect::<Vec<_>>();
            let printable = Printable {
                topic: &self.topic,
                partition: delivery.partition,
                offset: record.offset,
                timestamp: record.timestamp,
                key: record.key.as_deref(),
                value: record.value.as_deref(),
                headers: &headers,
            };
            json::render(&printable, self.fields, &mut self.buffer);
            if let Some(config) = self.config.take() {
                config.add_to_line(&mut self.buffer);
            }
            if ![Compression::None, self.codec].contains(&codec) {
                self.codec = codec;
                codec_field::add_to_line(codec, &mut self.buffer);
            }
            self.records += 1;
            if self.buffer.len() >= OUTPUT_BYTES {
                self.flush()?;
            }
        }
        Ok(())
    }

    fn flush(&mut self) -> Result<(), Failure> {
        let written = match &mut self.sink {
            Sink::Stdout(out) => {
                let written = out.bytes(&self.buffer).and_then(|()| out.flush());
                written.map(|()| self.buffer.len())
            }
            Sink::File(file) => file.write(&self.buffer),
        };
        self.buffer.clear();
        self.bytes += written? as u64;
        Ok(())
    }
}
