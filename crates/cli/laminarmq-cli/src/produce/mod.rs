//! `laminarmq produce`: reads lines and writes them as records.

mod check;
mod conventions;
mod csv_args;
#[cfg(test)]
mod csv_tests;
mod destination;
pub(super) mod import;
#[cfg(test)]
mod input_tests;
mod key_places;
mod outcome;
mod partitions;
mod reading;
mod schemas;
mod writer;

use std::io::{self, IsTerminal as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use self::key_places::KeyPlaces;
pub(crate) use self::outcome::warn_of_removed_originals;
use crate::topic_config::{Cleanup, visible_configs};
use clap::{Args, ValueEnum};
use laminarmq_client::{Acks, Client, ClientError, Producer, ProducerOptions, Topic};
use laminarmq_control::queues::partitioner_in;
use laminarmq_input::chunk::Chunk;
use laminarmq_input::record::Form;
use laminarmq_kafka::batch::Compression;
use laminarmq_text::encoding::{self, Encoding};
use laminarmq_text::failure::Failure;
use laminarmq_text::input::Input;
use laminarmq_text::output;
use laminarmq_text::output::progress::{Progress, Unit};
use laminarmq_text::print::format::parse_delimiter;

use self::check::Check;
use self::conventions::Conventions;
use self::csv_args::CsvArgs;
pub(super) use self::destination::{Destination, Due};
use self::outcome::{End, Outcome};
use self::partitions::Partitions;
use self::reading::Reading;
use self::writer::Writer;
use super::interrupt::Interrupt;
use super::{BrokerArgs, JsonArgs, names};
pub(super) use crate::queues::job_id::IdSource;
use crate::values::quantity;

pub(super) const EXAMPLES: &str = "\
Examples:
  echo hello | laminarmq produce greetings
  laminarmq produce orders -k customer-7 -H source:web --value '{\"total\":20}'
  laminarmq produce images -k logo --input whole logo.png    the whole file is one record
  laminarmq produce events -z zstd < events.ndjson
  printf 'k1=v1\\nk2=v2\\n' | laminarmq produce pairs -K =
  find . -print0 | laminarmq produce files -D '\\0' -p 0
  laminarmq produce orders -k .customer.id orders.ndjson     the key is a field of each line
  laminarmq produce orders --input csv -k .id orders.csv     rows become JSON objects
  laminarmq produce orders --input json-values all.json.gz   an array, or indented JSON
  laminarmq produce orders --schema orders-value < lines     JSON becomes Avro or Protobuf
  laminarmq produce orders -k customer-7 --tombstone
  laminarmq consume orders -o start -e --json > orders.json
  laminarmq produce copy --input json orders.json            keeps partitions, times, keys, headers

Each line is a record. With -K a line is split at the delimiter into key and value.
A key that starts with a dot is a field: .id, '.Order ID', '.items[0].id', '.\"a.b\"'.
Input that is compressed with gzip or zstd is decompressed. Text files from Windows are supported:
a byte-order mark determines the encoding and is not part of the first record, UTF-16 is converted
to UTF-8, and lines may end in \\r\\n. --raw disables all of this.

A JSON, CSV or compressed file is checked first: if it has an invalid line, nothing is written.
A record that the broker rejects stops the import: the error names its line, and the line to
continue with (--from-line). With --on-error skip all others are written. Exit code 0: all records
are written.
A record is acknowledged when a quorum has synced it to disk, unless the topic has flush=os.";

/// Largest `--batch-bytes`: the highest limit that a broker can be configured to.
const BATCH_BYTES_MAX: u64 = 64 << 20;

#[derive(Debug, Args)]
pub(super) struct ProduceArgs {
    /// The topic; created if missing and if the broker allows it
    #[arg(value_parser = names::topic)]
    pub(super) topic: String,
    /// File with the records [default: standard input]
    file: Option<PathBuf>,
    /// The same as the argument FILE
    #[arg(long = "file", alias = "from-file", value_name = "FILE", conflicts_with_all = ["file", "value"])]
    named_file: Option<PathBuf>,
    /// Write one record with this value
    #[arg(
        long,
        value_name = "TEXT",
        conflicts_with = "file",
        allow_hyphen_values = true
    )]
    value: Option<String>,
    /// Key of every record; `.id` uses that field of the value, which must be JSON
    #[arg(short, long, conflicts_with = "key_delimiter")]
    key: Option<String>,
    /// Key of every record, even if it starts with a dot
    #[arg(long, value_name = "KEY", conflicts_with_all = ["key", "key_delimiter"])]
    literal_key: Option<String>,
    /// Input format: `text`, `json` (records as printed by `consume --json`), `json-values` (each JSON document or
    /// array element is a value), `csv` (a header has the column names), or `whole` (all of the input is one record)
    /// [default: text]
    #[arg(
        long,
        value_name = "text|json|json-values|csv|whole",
        hide_possible_values = true,
        ignore_case = true
    )]
    input: Option<Form>,
    /// Header of every record; may be repeated
    #[arg(short = 'H', long = "header", value_name = "NAME:VALUE", value_parser = parse_header)]
    headers: Vec<(String, String)>,
    /// Partition of every record [default: by key; without a key, in turn]
    #[arg(short, long, value_name = "N")]
    partition: Option<u32>,
    /// Acknowledgements to wait for: 0 none, 1 a quorum, `all` also min.insync.replicas
    #[arg(long, value_name = "0|1|all", default_value = "all", value_parser = parse_acks)]
    pub(super) acks: Acks,
    /// Compression of batches
    #[arg(short = 'z', long, value_name = "CODEC", default_value = "none")]
    compression: Codec,
    /// Record delimiter, with the escapes \n \t \0 \xNN
    #[arg(short = 'D', long, value_name = "TEXT", default_value = "\\n", value_parser = delimiter)]
    delimiter: Delimiter,
    /// Delimiter between key and value, with the same escapes
    #[arg(short = 'K', long, value_name = "TEXT", value_parser = delimiter)]
    key_delimiter: Option<Delimiter>,
    /// Send an empty value as null (a tombstone), and with -K an empty key as null
    #[arg(short = 'Z', long)]
    null_empty: bool,
    /// Without input, write one record with the key and a null value; with input, the same as -Z
    #[arg(long)]
    tombstone: bool,
    /// Skip lines that are empty or have only spaces
    #[arg(long, alias = "skip-empty")]
    skip_blank: bool,
    #[command(flatten)]
    pub(super) conventions: Conventions,
    /// Maximum time that a record waits for others to fill its batch
    #[arg(long, value_name = "TIME", default_value = "5ms", value_parser = quantity::parse_duration)]
    linger: Duration,
    /// Maximum size of a batch
    #[arg(long, value_name = "SIZE", default_value = "1MiB", value_parser = parse_batch_bytes)]
    batch_bytes: usize,
    /// Send the bytes unchanged: do not decompress, or interpret byte-order marks, UTF-16 or \r\n
    #[arg(long, conflicts_with = "encoding")]
    raw: bool,
    /// Decompress gzip and zstd input also with --raw, -D or --input whole
    #[arg(long)]
    decompress: bool,
    /// Encoding of text without a byte-order mark, e.g. windows-1252 or utf-16le [default: utf-8]
    #[arg(long, value_name = "NAME", value_parser = encoding::parse)]
    encoding: Option<Encoding>,
    #[command(flatten)]
    csv: CsvArgs,
    /// What to do when a line is invalid or the broker rejects it: `stop` there, or `skip` it and write the others
    #[arg(
        long,
        value_name = "stop|skip",
        default_value = "stop",
        hide_possible_values = true
    )]
    on_error: OnError,
    /// Skip the lines before this one, which were written by an earlier run
    #[arg(long, value_name = "N", default_value_t = 1, hide_default_value = true, value_parser = clap::value_parser!(u64).range(1..))]
    from_line: u64,
    /// Do not print a summary
    #[arg(short, long)]
    pub(super) quiet: bool,
    #[command(flatten)]
    pub(super) brokers: BrokerArgs,
    #[command(flatten)]
    pub(super) json: JsonArgs,
    #[command(flatten)]
    schemas: schemas::SchemaArgs,
    #[arg(skip)]
    pub(super) destination: Destination,
    #[arg(skip)]
    pub(super) job_id: Option<IdSource>,
    /// Whether the jobs have ids, and the broker is known to report their duplicates.
    #[arg(skip)]
    pub(super) counts_duplicates: bool,
}

/// Compression codecs, as named by `--compression`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Codec {
    None,
    Gzip,
    Snappy,
    Lz4,
    Zstd,
}

impl From<Codec> for Compression {
    fn from(codec: Codec) -> Self {
        match codec {
            Codec::None => Self::None,
            Codec::Gzip => Self::Gzip,
            Codec::Snappy => Self::Snappy,
            Codec::Lz4 => Self::Lz4,
            Codec::Zstd => Self::Zstd,
        }
    }
}

/// What happens after a record was rejected.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum OnError {
    Stop,
    Skip,
}

/// A newtype, since clap interprets a plain `Vec` as several values.
#[derive(Debug, Clone)]
struct Delimiter(Vec<u8>);

fn delimiter(text: &str) -> Result<Delimiter, String> {
    parse_delimiter(text).map(Delimiter)
}

pub(crate) fn parse_header(text: &str) -> Result<(String, String), String> {
    // kcat writes NAME=VALUE.
    match text.split_once([':', '=']) {
        Some((name, value)) if !name.is_empty() => Ok((name.to_owned(), value.to_owned())),
        _ => Err(format!("`{text}` is not NAME:VALUE")),
    }
}

pub(super) fn parse_acks(text: &str) -> Result<Acks, String> {
    match text {
        "0" => Ok(Acks::None),
        "1" => Ok(Acks::Leader),
        "all" | "-1" => Ok(Acks::All),
        _ => Err(format!("`{text}` is none of `0`, `1` or `all`")),
    }
}

fn parse_batch_bytes(text: &str) -> Result<usize, String> {
    let bytes = quantity::parse_bytes(text)?;
    let bytes = Some(bytes).filter(|bytes| (1..=BATCH_BYTES_MAX).contains(bytes));
    let bytes = bytes.and_then(|bytes| usize::try_from(bytes).ok());
    bytes.ok_or_else(|| {
        let max = quantity::exact_bytes(BATCH_BYTES_MAX);
        format!("`{text}` is not between 1 and {max}")
    })
}

impl ProduceArgs {
    /// Must precede the login, which may read standard input.
    pub(super) fn check_stdin(&self) -> Result<(), Failure> {
        if self.brokers.login.reads_stdin() && self.value.is_none() && self.file().is_none() {
            let what = "standard input cannot have both a secret and the records";
            return Err(Failure::usage(what).hint("name a file for one of them"));
        }
        Ok(())
    }

    /// Whether each job has its id in a field, so that the input must be JSON.
    fn has_id_field(&self) -> bool {
        matches!(self.job_id, Some(IdSource::Field(_)))
    }

    /// `None`: standard input.
    fn file(&self) -> Option<&Path> {
        let file = self.file.as_deref().or(self.named_file.as_deref());
        file.filter(|file| *file != Path::new("-"))
    }

    fn open_input(&self, reading: &Reading) -> Result<Input, Failure> {
        match &self.value {
            Some(value) => Ok(Input::value(value.clone(), reading.options.clone())),
            None if reading.deletes_key && io::stdin().is_terminal() => Ok(Input::empty()),
            None => Input::open(self.file(), reading.options.clone()),
        }
    }

    /// The partition of every record, if one was given; an error if it does not exist.
    fn partition(&self, topic: &Topic) -> Result<Option<usize>, ClientError> {
        let Some(partition) = self.partition else {
            return Ok(None);
        };
        let named = usize::try_from(partition).expect("32 bits fit");
        if named < topic.partitions.len() {
            return Ok(Some(named));
        }
        Err(ClientError::NoSuchPartition {
            topic: topic.name.clone(),
            partition: i32::try_from(partition).unwrap_or(i32::MAX),
            count: topic.partitions.len(),
        })
    }
}

pub(super) async fn run(mut args: ProduceArgs) -> Result<(), Failure> {
    let (outcome, is_file) = write(&mut args).await?;
    outcome.report(&args, is_file)
}

/// Also returns whether the input can be read again.
pub(super) async fn write(args: &mut ProduceArgs) -> Result<(Outcome, bool), Failure> {
    args.check_stdin()?;
    // Before the input is read, which may be the same terminal as that of a prompt.
    args.brokers.bootstrap()?;
    // Before anything is read: all records that were read are sent, also after Ctrl-C.
    let mut interrupt = Interrupt::listen()?;
    let mut reading = Reading::new(args);
    if let Some(encoders) = args.schemas.encoders(&args.brokers).await? {
        reading.encode_with(encoders).map_err(Failure::usage)?;
    }
    args.from_line = reading.first_line;
    // Before the connection to the broker: a wrong file must not create a topic.
    let mut input = args.open_input(&reading)?;
    let mut first = match input.length() {
        Some(_) => input.next().await?,
        None => None,
    };
    let client = args.brokers.connect().await?;
    if input.is_terminal() {
        output::note("one record per line; Ctrl-D ends");
    }
    let mut check = Check::new(args);
    if let Err(end) = check
        .run(&mut input, &mut first, &mut reading, &mut interrupt)
        .await
    {
        return Ok((check.into_outcome(end), true));
    }
    let mut writer = open_writer(args, reading, &client).await?;
    if let Err(end) = check.compare_partitions(&mut writer).await {
        return Ok((check.into_outcome(end), true));
    }
    if let Err(end) = check.compare_ages(&mut writer).await {
        return Ok((check.into_outcome(end), true));
    }
    let progress = match input.length() {
        Some(length) => Progress::new("writing", Unit::Bytes, length),
        None => Progress::hidden(),
    };
    let end = write_all(&mut writer, &mut input, first, &mut interrupt, &progress).await;
    let outcome = Outcome {
        end,
        next_line: writer.next_line,
        summary: writer.producer.finish().await,
    };
    progress.finish();
    Ok((outcome, input.length().is_some()))
}

async fn open_writer<'a>(
    args: &'a ProduceArgs,
    reading: Reading,
    client: &Client,
) -> Result<Writer<'a>, Failure> {
    let missing = args.destination.if_missing();
    let (partitions, topic) = Partitions::find(client, &args.topic, missing).await?;
    let partition = args.partition(&topic)?;
    let mut conventions = args.conventions;
    let mut key_places = None;
    if matches!(args.destination, Destination::Topic) {
        // The topic may be a queue, and the user may lack the right to read its configs.
        let configs = visible_configs(client, &args.topic)
            .await
            .unwrap_or_default();
        conventions.follow(partitioner_in(&configs));
        let may_compact = Cleanup::of(&configs).compacts || configs.is_empty();
        key_places = (may_compact && !conventions.has_partitioner()).then(|| {
            KeyPlaces::new(
                client,
                &args.topic,
                reading.fixed_key.as_deref().map(<[u8]>::to_vec),
            )
        });
    }
    let options = ProducerOptions {
        acks: args.acks,
        codec: args.compression.into(),
        linger: args.linger,
        batch_bytes: args
            .batch_bytes
            .min(client.batch_bytes_max(&args.topic).await),
        first_partition: u64::from_le_bytes(laminarmq_security::random()),
    };
    let mut producer = Producer::open(client, &topic, options).await?;
    if matches!(args.destination, Destination::Queue(_)) {
        // Each partition has only its part of `--max-held`, so workers need jobs in all of them.
        producer.spread_evenly();
    }
    let headers = args.headers.iter();
    let headers = headers.map(|(name, value)| (name.as_str(), Some(value.as_bytes())));
    Ok(Writer {
        args,
        headers: headers.collect(),
        partition,
        partitions,
        reading,
        producer,
        next_line: 1,
        pushed: 0,
        conventions,
        client: client.clone(),
        age_limit: None,
        key_places,
        has_values: false,
    })
}

/// Writes `first`, which was read earlier, and the rest of `input`.
async fn write_all(
    writer: &mut Writer<'_>,
    input: &mut Input,
    mut first: Option<Chunk>,
    interrupt: &mut Interrupt,
    progress: &Progress,
) -> End {
    loop {
        let chunk = tokio::select! {
            () = interrupt.wait() => break,
            chunk = writer.next_chunk(input, &mut first) => chunk,
        };
        let written = match chunk {
            Ok(Some(chunk)) => {
                progress.set(chunk.position);
                writer.send(&chunk).await
            }
            Ok(None) => writer.end_input().await.and(Err(End::Input)),
            Err(end) => Err(end),
        };
        if let Err(end) = written {
            return end;
        }
    }
    for chunk in first.map(Ok).into_iter().chain(input.already_read()) {
        let sent = match chunk {
            Ok(chunk) => writer.send(&chunk).await,
            Err(failure) => Err(End::Unreadable(failure)),
        };
        if let Err(end) = sent {
            return end;
        }
    }
    End::Interrupted
}

#[cfg(test)]
#[path = "tests.rs"]
mod tests;
