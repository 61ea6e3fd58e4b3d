//! `laminarmq produce`: reads lines and writes them as records.

mod csv;
pub(super) mod import;
mod input;
mod outcome;
mod record;
mod splitter;
mod writer;

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, ValueEnum};
use laminarmq_kafka::batch::Compression;

use self::input::{Input, InputOptions, Text};
use self::outcome::{End, Outcome};
use self::record::{Form, Key, Parser};
use self::writer::Writer;
use super::consume::format::parse_delimiter;
use super::interrupt::Interrupt;
use super::{BrokerArgs, JsonArgs, names};
use crate::config::quantity;
use crate::encoding::Encoding;
use crate::failure::Failure;
use crate::output;
use crate::output::progress::{Progress, Unit};
use laminarmq_client::clock;
use laminarmq_client::{Acks, ClientError, Missing, Producer, ProducerOptions, Topic};

pub(super) const EXAMPLES: &str = "\
Examples:
  echo hello | laminarmq produce greetings
  laminarmq produce orders -k customer-7 -H source:web --value '{\"total\":20}'
  laminarmq produce images -k logo --input whole logo.png    the whole file is one record
  laminarmq produce events -z zstd --acks 1 < events.ndjson
  printf 'k1=v1\\nk2=v2\\n' | laminarmq produce pairs -K =
  find . -print0 | laminarmq produce files -D '\\0' -p 0
  laminarmq produce orders -k .customer.id orders.ndjson     the key is a field of the JSON in each line
  laminarmq produce orders --input csv -k .id orders.csv     rows become JSON objects
  laminarmq consume orders -o start -e --json > orders.json
  laminarmq produce copy --input json orders.json            keeps partitions, timestamps, keys and headers

Each line is a record. With -K a line is split at the delimiter into key and value.
Text files from Windows are supported: a byte-order mark determines the encoding and is not part of
the first record, UTF-16 is converted to UTF-8, and lines may end in \\r\\n. --raw disables all of this.

A record that the broker rejects stops the import: the error names its line, and the line to
continue with (--from-line). With --on-error skip all others are written. Exit code 0: all records
are written.
With `--acks all` a record is acknowledged when a quorum has synced it to disk, unless the topic
was created with flush=os.";

/// Largest `--batch-bytes`: the highest limit that a broker can be configured to.
const BATCH_BYTES_MAX: u64 = 64 << 20;

#[derive(Debug, Args)]
pub(super) struct ProduceArgs {
    /// The topic; created if missing and if the broker allows it
    #[arg(value_parser = names::topic)]
    topic: String,
    /// File with the records [default: standard input]
    file: Option<PathBuf>,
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
    /// Input format: `text`, `json` (records as printed by `consume --json`), `csv` (the first line has the
    /// column names), or `whole` (all of the input is one record) [default: text]
    #[arg(
        long,
        value_name = "text|json|csv|whole",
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
    /// Acknowledgements to wait for: 0 none, 1 the leader, `all` a quorum
    #[arg(long, value_name = "0|1|all", default_value = "all", value_parser = parse_acks)]
    acks: Acks,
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
    /// Maximum time that a record waits for others to fill its batch
    #[arg(long, value_name = "TIME", default_value = "5ms", value_parser = quantity::parse_duration)]
    linger: Duration,
    /// Maximum size of a batch
    #[arg(long, value_name = "SIZE", default_value = "1MiB", value_parser = parse_batch_bytes)]
    batch_bytes: usize,
    /// Send the bytes unchanged: do not interpret byte-order marks, UTF-16 or \r\n
    #[arg(long, conflicts_with = "encoding")]
    raw: bool,
    /// Encoding of text without a byte-order mark [default: utf-8]
    #[arg(long, value_name = "utf-8|utf-16le|utf-16be", value_parser = parse_encoding)]
    encoding: Option<Encoding>,
    /// What to do when the broker rejects a record: `stop` there, or `skip` it and write the others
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
    quiet: bool,
    #[command(flatten)]
    brokers: BrokerArgs,
    #[command(flatten)]
    pub(super) json: JsonArgs,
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

fn parse_header(text: &str) -> Result<(String, String), String> {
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

fn parse_encoding(text: &str) -> Result<Encoding, String> {
    match text.to_ascii_lowercase().replace(['-', '_'], "").as_str() {
        "utf8" => Ok(Encoding::Utf8),
        "utf16le" | "unicode" => Ok(Encoding::Utf16Le),
        "utf16be" => Ok(Encoding::Utf16Be),
        _ => Err(format!(
            "`{text}` is none of `utf-8`, `utf-16le` or `utf-16be`; `iconv -f {text} -t UTF-8` converts others"
        )),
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
    fn input(&self) -> InputOptions {
        let is_whole = self.input == Some(Form::Whole);
        InputOptions {
            delimiter: match is_whole {
                true => Vec::new(),
                false => self.delimiter.0.clone(),
            },
            text: match self.encoding {
                _ if self.raw || is_whole => Text::Raw,
                Some(encoding) => Text::In(encoding),
                None => Text::Marked,
            },
        }
    }

    /// The source of record keys.
    fn key(&self) -> Key {
        match (&self.key, &self.key_delimiter) {
            (Some(key), _) => Key::typed(key),
            (None, Some(Delimiter(delimiter))) => Key::Before(delimiter.clone()),
            (None, None) => Key::None,
        }
    }

    /// The format of the input, detected from the first line if it was not given.
    fn form(&self, first: &[u8]) -> Form {
        if let Some(form) = self.input {
            return form;
        }
        let plain = self.key.is_none() && self.key_delimiter.is_none();
        if plain && !self.raw && record::is_exported(first) {
            if self.json.json {
                return Form::Json;
            }
            output::warn(
                "the lines look like records of `consume --json`, and are written as text: \
                 --input json restores their keys, headers, times and partitions",
            );
        }
        let is_table = self.file.as_ref().is_some_and(|file| {
            let extension = file.extension().and_then(|extension| extension.to_str());
            extension.is_some_and(|extension| extension.eq_ignore_ascii_case("csv"))
        });
        if is_table {
            output::warn(
                "the rows are written as text, the first line too: --input csv makes JSON of them, \
                 --input text disables this warning",
            );
        }
        Form::Text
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

#[expect(clippy::too_many_lines, reason = "older than the limit")]
pub(super) async fn run(args: ProduceArgs) -> Result<(), Failure> {
    // Before anything is read: all records that were read are sent, also after Ctrl-C.
    let mut interrupt = Interrupt::listen()?;
    // Before the connection to the broker: a wrong file name must not create a topic.
    let mut input = match &args.value {
        Some(value) => Input::one(value.clone()),
        None => Input::open(args.file.as_deref(), args.input())?,
    };
    let mut first = match input.length() {
        Some(_) => Some(input.next().await?),
        None => None,
    };
    let client = args.brokers.connect().await?;
    let topic = client.topic(&args.topic, Missing::Create).await?;
    let partition = args.partition(&topic)?;
    let options = ProducerOptions {
        acks: args.acks,
        codec: args.compression.into(),
        linger: args.linger,
        batch_bytes: args
            .batch_bytes
            .min(client.batch_bytes_max(&args.topic).await),
        first_partition: clock::wall_ms().unsigned_abs(),
    };
    let producer = Producer::open(&client, &topic, options).await?;
    if input.is_terminal() {
        output::note("one record per line; Ctrl-D ends");
    }
    let progress = match input.length() {
        Some(length) => Progress::new("writing", Unit::Bytes, length),
        None => Progress::hidden(),
    };
    let headers = args.headers.iter();
    let headers = headers.map(|(name, value)| (name.as_str(), Some(value.as_bytes())));
    let mut writer = Writer {
        args: &args,
        headers: headers.collect(),
        partition,
        partitions: topic.partitions.len(),
        parser: None,
        producer,
        next_line: 1,
    };

    let mut end = loop {
        let chunk = tokio::select! {
            () = interrupt.wait() => break End::Interrupted,
            chunk = writer.next_chunk(&mut input, &mut first) => chunk,
        };
        let written = match chunk {
            Ok(Some(chunk)) => {
                progress.set(chunk.position);
                writer.send(&chunk).await
            }
            Ok(None) => break End::Input,
            Err(end) => Err(end),
        };
        if let Err(end) = written {
            break end;
        }
    };
    if matches!(end, End::Interrupted) {
        for chunk in first
            .into_iter()
            .filter_map(|chunk| chunk.map(Ok))
            .chain(input.already_read())
        {
            let sent = match chunk {
                Ok(chunk) => writer.send(&chunk).await,
                Err(failure) => Err(End::Unreadable(failure)),
            };
            if let Err(stopped) = sent {
                end = stopped;
                break;
            }
        }
    }
    if matches!(end, End::Input) && writer.parser.as_ref().is_some_and(Parser::is_inside) {
        let why = String::from("a quote in this row is not closed");
        let row = writer.next_line;
        writer.producer.refuse(row, ClientError::NoRecord(why));
    }
    let outcome = Outcome {
        end,
        next_line: writer.next_line,
        summary: writer.producer.finish().await,
    };
    progress.finish();
    outcome.report(&args, input.length().is_some())
}

#[cfg(test)]
#[path = "tests.rs"]
mod tests;
