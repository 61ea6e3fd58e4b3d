//! `laminarmq topic export`: writes all records of a topic to a file.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use laminarmq_client::clock;
use laminarmq_client::{Assignment, CheckedConsumer, ClientError, Delivery, Missing, copied};
use laminarmq_kafka::batch::Compression;
use laminarmq_text::failure::Failure;
use laminarmq_text::output::progress::{Progress, Unit};
use laminarmq_text::output::{self, Out, human};
use laminarmq_text::print::format::{Fields, Printable};
use laminarmq_text::print::json;
use serde_json::json;

use super::export_file::{Content, ExportFile};
use super::export_parts;
use super::stop::StopSignal;
use crate::isolation::{IsolationArgs, await_open_transactions, check_complete};
use crate::registry::RegistryArgs;
use crate::topic_config::TopicConfig;
use crate::transfer::schemas::{self, SavedSchema, SourceSchemas};
use crate::transfer::{Description, LossArgs, Losses, PartArgs, codec_field};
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
file, as after a restore, if it has deleted records before they were exported, or if an open
transaction holds back records.

The file also has the configs and the schemas of the topic, and the settings and the schedules of a
queue. It cannot have dead letters: export `dlq.NAME` too, and add --without dead-letters.";

/// Standard output gets the end of a line only with the next one, or once the export is complete. After a failure or a kill, its last
/// line is therefore no record, and an import of it fails too.
const LINE_END: &[u8] = b"}\n";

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
    /// Continue the export of a queue that has finished jobs since it began, although an import runs them again
    #[arg(long)]
    all_jobs: bool,
    #[command(flatten)]
    parts: PartArgs,
    #[command(flatten)]
    losses: LossArgs,
    #[command(flatten)]
    isolation: IsolationArgs,
    #[command(flatten)]
    brokers: BrokerArgs,
    #[command(flatten)]
    pub(crate) json: JsonArgs,
    #[command(flatten)]
    registry: RegistryArgs,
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
    schemas: SourceSchemas,
    /// Those of the topic's subjects that the first line of the file lacks. They are written with the next record.
    new_schemas: Vec<SavedSchema>,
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
    let open_transactions = await_open_transactions(&client, &topic).await?;
    let bounds = client.bounds(&topic.name, &topic.numbers()).await?;
    let description = Box::pin(export_parts::describe(
        &client,
        &topic,
        &bounds,
        (&args.registry, &args.brokers),
        &args.parts,
    ))
    .await?;
    let (sink, earlier) = match path {
        Some(path) => {
            let (file, content) = ExportFile::open(path, &topic.name, &description.config)?;
            (Sink::File(file), content)
        }
        None => (Sink::Stdout(Out::stdout()), Content::default()),
    };
    let mut checked = export_parts::check(&topic.name, &description.config, &earlier, &args.parts);
    if let Err(doubt) = export_parts::check_jobs(&topic.name, &description.config, &earlier) {
        checked = checked.and_then(|()| output::resolve(doubt, args.all_jobs));
    }
    let mut export = Export::new(sink, args, description, &earlier);
    let opening = async {
        checked?;
        let assignments = export.assign(bounds, &earlier)?;
        let opened = CheckedConsumer::open(&client, &topic.name, &assignments, &earlier.landmarks);
        Ok::<_, Failure>((opened.await.map_err(unread)?, assignments))
    };
    let (consumer, assignments) = match opening.await {
        Ok(opened) => opened,
        Err(failure) => return export.sink.abandon().and(Err(failure)),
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
    if let Some(config) = export.config.as_ref().filter(|_| end.is_ok())
        && let Err(doubt) = export_parts::check_empty(&topic.name, config, &args.parts)
    {
        return export.sink.abandon().and(Err(doubt.into()));
    }
    let all = human::plural(earlier.records + export.records, "record");
    let (Sink::File(file), Some(path)) = (export.sink, path) else {
        finish_output(end, &export.buffer)?;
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

/// Ends an export to standard output with the `rest` of its last line.
fn finish_output(end: Result<(), Failure>, rest: &[u8]) -> Result<(), Failure> {
    let hint = "the output is incomplete; an export to a FILE can be continued";
    end.map_err(|failure| failure.also(hint))?;
    let mut out = Out::stdout();
    out.bytes(rest).and_then(|()| out.flush())
}

/// Gives the file its name if the export has ended without an error. `all` says how many records it has.
fn finish_file(file: ExportFile, end: Result<(), Failure>, all: &str) -> Result<(), Failure> {
    let part = file.part().display().to_string();
    let finished = match end {
        Ok(()) => file.finish(),
        Err(failure) => file.keep_time().and(Err(failure)),
    };
    finished.map_err(|failure| {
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
    fn new(sink: Sink, args: &ExportArgs, description: Description, earlier: &Content) -> Self {
        let topic = &args.topic;
        let config = description.config;
        let is_new = earlier.records == 0;
        let mut losses = Losses::new(topic, "exported", args.losses);
        losses.continue_after((!is_new).then_some(earlier.modified_ms), config.cleanup());
        let stored = earlier
            .first
            .as_ref()
            .and_then(|first| first.schemas.as_ref());
        let new_schemas = config
            .schemas
            .clone()
            .filter(|schemas| !is_new && stored != Some(schemas));
        Self {
            fields: match &sink {
                Sink::Stdout(out) if out.is_terminal() => Fields::Escaped,
                _ => Fields::Raw,
            },
            sink,
            topic: topic.clone(),
            buffer: Vec::with_capacity(2 * OUTPUT_BYTES),
            losses,
            schemas: description.schemas,
            new_schemas: new_schemas.unwrap_or_default(),
            config: is_new.then_some(config),
            codec: Compression::None,
            records: 0,
            bytes: earlier.bytes,
        }
    }

    /// The records within these `bounds` that the file does not have.
    fn assign(
        &mut self,
        bounds: BTreeMap<i32, (i64, i64)>,
        earlier: &Content,
    ) -> Result<Vec<Assignment>, Failure> {
        let mut assignments = Vec::new();
        for (partition, (start, end)) in bounds {
            let next = earlier.next.get(&partition).copied().unwrap_or(start);
            if next < start {
                self.losses.gap(partition, next..start)?;
            }
            assignments.push(Assignment {
                partition,
                from: next.max(start),
                to: Some(end),
            });
        }
        Ok(assignments)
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
        self.losses.check(delivery)?;
        for record in delivery.records_with_codec() {
            let (record, codec) = record?;
            self.losses.check_headers(&record)?;
            let names = copied::header_names(&record);
            let named = copied::headers(&record, &names);
            let needed = self.schemas.of_record(&copied::record(&record, &named))?;
            self.new_schemas.extend(needed);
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
            if !self.new_schemas.is_empty() {
                schemas::add_to_line(std::mem::take(&mut self.new_schemas), &mut self.buffer);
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
        let mut length = self.buffer.len();
        let written = match &mut self.sink {
            Sink::Stdout(out) => {
                length = length.saturating_sub(LINE_END.len());
                let written = out.bytes(&self.buffer[..length]).and_then(|()| out.flush());
                written.map(|()| length)
            }
            Sink::File(file) => file.write(&self.buffer),
        };
        self.buffer.drain(..length);
        self.bytes += written? as u64;
        Ok(())
    }
}
