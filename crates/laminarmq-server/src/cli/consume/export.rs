//! `laminarmq topic export`: writes all records of a topic to a file.

use std::path::{Path, PathBuf};

use clap::Args;
use serde_json::json;

use super::export_file::{Content, ExportFile};
use super::format::{Fields, Printable};
use super::json;
use super::stop::StopSignal;
use crate::cli::isolation::{IsolationArgs, warn_of_open_transactions};
use crate::cli::topic_config::TopicConfig;
use crate::cli::{BrokerArgs, JsonArgs};
use crate::failure::Failure;
use crate::output::progress::{Progress, Unit};
use crate::output::{self, Out, human};
use laminarmq_client::clock;
use laminarmq_client::{Assignment, Client, Consumer, Delivery, Missing, Topic};

pub(in crate::cli) const EXAMPLES: &str = "\
Examples:
  laminarmq topic export orders orders.json
  laminarmq topic export orders | gzip > orders.json.gz
  laminarmq topic import orders orders.json -b 10.0.0.5:9092

Writes the records that exist at the start of the command, one JSON object per line, as
`consume --json` does. `topic import` writes them to a topic again.

After Ctrl-C or any failure, run the same command again to continue: the records so far are in
FILE.part. If FILE is complete, the records that are new since then are added to it. Exports to
standard output cannot be continued.";

/// Size at which the output buffer is written.
const OUTPUT_BYTES: usize = 256 * 1024;

#[derive(Debug, Args)]
pub(in crate::cli) struct ExportArgs {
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
    pub(in crate::cli) json: JsonArgs,
}

/// The destination of the records.
enum Sink {
    Stdout(Out),
    File(ExportFile),
}

/// An export in progress.
struct Export {
    sink: Sink,
    topic: String,
    fields: Fields,
    buffer: Vec<u8>,
    /// Written with the first record.
    config: Option<TopicConfig>,
    records: u64,
    /// The size of the whole output.
    bytes: u64,
}

#[expect(clippy::too_many_lines, reason = "older than the limit")]
pub(in crate::cli) async fn run(args: &ExportArgs) -> Result<(), Failure> {
    let start = clock::now();
    let mut stop = StopSignal::listen()?;
    let client = args.isolation.connect(&args.brokers).await?;
    let topic = client.topic(&args.topic, Missing::Refuse).await?;
    let file = args.file.as_deref().or(args.output.as_deref());
    let file = file.filter(|file| *file != Path::new("-"));
    let config = TopicConfig::of(&client, &topic).await?;
    let (sink, earlier) = match file {
        Some(file) => {
            let (file, content) = ExportFile::open(file, &topic.name, &config)?;
            (Sink::File(file), content)
        }
        None => (Sink::Stdout(Out::stdout()), Content::default()),
    };
    let assignments = assign(&client, &topic, &earlier).await?;
    warn_of_open_transactions(&client, &topic).await?;
    let total = assignments.iter().map(|a| a.to.unwrap_or(a.from) - a.from);
    let total = total.sum::<i64>().unsigned_abs();
    let progress = Progress::new("exporting", Unit::Records, total);
    let is_file = matches!(sink, Sink::File(_));
    let mut export = Export {
        fields: match &sink {
            Sink::Stdout(out) if out.is_terminal() => Fields::Escaped,
            _ => Fields::Raw,
        },
        sink,
        topic: topic.name.clone(),
        buffer: Vec::with_capacity(2 * OUTPUT_BYTES),
        config: (earlier.records == 0).then_some(config),
        records: 0,
        bytes: earlier.bytes,
    };
    let mut consumer = Consumer::open(&client, &topic.name, &assignments);
    let end = loop {
        let stopped = async {
            if is_file {
                stop.signal().await;
                return Ok(());
            }
            stop.wait().await
        };
        let delivery = tokio::select! {
            stopped = stopped => break stopped.and(Err(Failure::failed("interrupted"))),
            delivery = consumer.next() => delivery,
        };
        let written = match delivery {
            None => break Ok(()),
            Some(Ok(delivery)) => export.write(&delivery),
            Some(Err(error)) => Err(error.into()),
        };
        if let Err(failure) = written {
            break Err(failure);
        }
        progress.set(export.records);
        progress.message(human::bytes(export.bytes));
    };
    // After an interruption too: all records that were read are kept.
    let end = end.and(export.flush());
    progress.finish();
    let (records, bytes) = (export.records, export.bytes);
    let all = human::plural(earlier.records + records, "record");
    let Sink::File(file) = export.sink else {
        return match end {
            Ok(()) => {
                output::note(format_args!("exported {all} of `{}`", args.topic));
                Ok(())
            }
            Err(failure) => {
                let hint = "the output is incomplete; an export to a FILE can be continued";
                Err(failure.also(hint))
            }
        };
    };
    let part = file.part().display().to_string();
    end.and_then(|()| file.finish()).map_err(|failure| {
        let again = "run the same command again to continue";
        failure.also(format_args!("{part} has {all}; {again}"))
    })?;
    let name = args.file.as_ref().or(args.output.as_ref());
    let name = name.map_or_else(String::new, |name| name.display().to_string());
    let mut out = Out::stdout();
    if args.json.json {
        out.json(&json!({
            "topic": args.topic,
            "file": name,
            "records": records,
            "file_records": earlier.records + records,
            "file_bytes": bytes,
        }))?;
    } else {
        let new = human::plural(records, "record");
        let size = human::bytes(bytes);
        let seconds = human::duration(clock::now() - start);
        let earlier = match earlier.records {
            0 => String::new(),
            _ => format!(", which has {all}"),
        };
        out.line(format_args!(
            "exported {new} of `{}` to {name}{earlier} ({size}, {seconds})",
            args.topic
        ))?;
    }
    out.flush()
}

/// The records that exist now and that the file does not have.
async fn assign(
    client: &Client,
    topic: &Topic,
    earlier: &Content,
) -> Result<Vec<Assignment>, Failure> {
    let bounds = client.bounds(&topic.name, &topic.numbers()).await?;
    let mut assignments = Vec::new();
    for (partition, (start, end)) in bounds {
        let next = earlier.next.get(&partition).copied();
        if next.is_some_and(|next| next > end) {
            let what = format_args!(
                "partition {partition} of `{}` has fewer records than the file",
                topic.name
            );
            return Err(Failure::failed(what).hint("export to another file"));
        }
        if let Some(next) = next.filter(|next| *next < start) {
            output::warn(format_args!(
                "offsets {next} to {} of partition {partition} were deleted before they were exported",
                start - 1
            ));
        }
        assignments.push(Assignment {
            partition,
            from: next.unwrap_or(start).max(start),
            to: Some(end),
        });
    }
    Ok(assignments)
}

impl Export {
    fn write(&mut self, delivery: &Delivery) -> Result<(), Failure> {
        for record in delivery.records() {
            let record = record?;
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
            self.records += 1;
            if self.buffer.len() >= OUTPUT_BYTES {
                self.flush()?;
            }
        }
        Ok(())
    }

    fn flush(&mut self) -> Result<(), Failure> {
        self.bytes += self.buffer.len() as u64;
        let written = match &mut self.sink {
            Sink::Stdout(out) => out.bytes(&self.buffer).and_then(|()| out.flush()),
            Sink::File(file) => file.write(&self.buffer),
        };
        self.buffer.clear();
        written
    }
}
