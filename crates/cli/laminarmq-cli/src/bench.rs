//! `laminarmq bench`.

use std::time::Duration;

use clap::{Args, ValueEnum};
use laminarmq_client::Acks;
use laminarmq_client::BrokerAddress;
use laminarmq_load::{Check, Goal, Plan, Target};
use laminarmq_text::development_build;
use laminarmq_text::failure::Failure;
use laminarmq_text::output::{self, Harmless, human};

use super::produce::parse_acks;
use super::{BrokerArgs, JsonArgs};
use crate::values::{address, quantity};

pub const EXAMPLES: &str = "\
Examples:
  laminarmq bench                                     a million records of 1 KiB at full speed
  laminarmq bench --duration 30s --rate 50000         latency at a fixed rate, open loop
  laminarmq bench --flush os --producers 4 --partitions 8
  laminarmq bench --mode consume                      fills a topic, then reads it at full speed
  laminarmq bench --mode both --rate 10000 --batch-size 10

Without --topic a topic is created for the run and deleted after it. Afterwards everything is
read back: each record must exist once, with the bytes that were sent (--verify false skips this).
At a fixed rate latency is measured from the time at which a batch was due, so a stall is visible in
every batch that it delayed. If a leader fails, the run continues with the next one.";

#[derive(Debug, Args)]
pub struct BenchArgs {
    /// Benchmark to run
    #[arg(
        long,
        value_name = "produce|consume|both",
        default_value = "produce",
        hide_possible_values = true
    )]
    mode: Mode,
    /// Topic to use; created if missing, and kept [default: a new one, deleted afterwards]
    #[arg(long)]
    topic: Option<String>,
    /// Number of partitions of a created topic
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=4096))]
    partitions: u32,
    /// Topic config `flush` of a created topic: a write is persisted when it is synced to disk
    /// (`sync`), or in the page cache (`os`)
    #[arg(
        long,
        value_name = "sync|os",
        default_value = "sync",
        hide_possible_values = true
    )]
    flush: Flush,
    /// Acknowledgements to wait for: 0 none, 1 a quorum, `all` also min.insync.replicas
    #[arg(long, value_name = "0|1|all", default_value = "all", value_parser = parse_acks)]
    acks: Acks,
    /// Number of concurrent producers, each with its own connection
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=4096))]
    producers: u32,
    /// Number of concurrent consumers, which share the partitions
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=256))]
    consumers: u32,
    /// Size of a record value
    #[arg(long, value_name = "SIZE", default_value = "1KiB", value_parser = parse_record_size)]
    record_size: usize,
    /// Records per batch
    #[arg(long, value_name = "N", default_value_t = 1000, value_parser = clap::value_parser!(u32).range(1..=100_000))]
    batch_size: u32,
    /// Batches in flight per producer
    #[arg(long, value_name = "N", default_value_t = 5, value_parser = clap::value_parser!(u32).range(1..=1024))]
    in_flight: u32,
    /// Records to write, rounded up to a whole batch [default: 1000000]
    #[arg(long, value_name = "N", conflicts_with = "duration", value_parser = clap::value_parser!(u64).range(1..=10_000_000_000))]
    records: Option<u64>,
    /// Write for this time, instead of a number of records
    #[arg(long, value_name = "TIME", value_parser = quantity::parse_duration)]
    duration: Option<Duration>,
    /// Records per second of all producers together [default: unlimited]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..=1_000_000_000))]
    rate: Option<u64>,
    /// Read all records back afterwards and compare them
    #[arg(long, value_name = "true|false", num_args = 0..=1, default_value_t = true, default_missing_value = "true", hide_possible_values = true, action = clap::ArgAction::Set)]
    verify: bool,
    /// What measured consumers verify: only the batch headers, or also the CRC
    #[arg(
        long,
        value_name = "none|crc",
        default_value = "crc",
        hide_possible_values = true
    )]
    check: CheckArg,
    /// Maximum bytes per partition in a fetch response
    #[arg(long, value_name = "SIZE", default_value = "1MiB", value_parser = parse_fetch_size)]
    fetch_size: u32,
    /// Keep the topic that was created for this run
    #[arg(long)]
    keep: bool,
    /// Print `measured` to stderr before the records are read back, for scripts that watch the broker
    #[arg(long, hide_short_help = true)]
    announce: bool,
    /// Send the frames to a plain sink, which responds with their lengths: measures the limit of
    /// the machine
    #[arg(long, value_name = "HOST:PORT", hide_short_help = true, value_parser = address::parse_for_client, conflicts_with_all = ["raw_source", "mode", "topic"])]
    raw_sink: Option<BrokerAddress>,
    /// Read bytes from a plain sender: measures the limit of the machine
    #[arg(long, value_name = "HOST:PORT", hide_short_help = true, value_parser = address::parse_for_client, requires = "bytes", conflicts_with_all = ["mode", "topic"])]
    raw_source: Option<BrokerAddress>,
    /// Number of bytes to read from --raw-source
    #[arg(long, value_name = "SIZE", hide_short_help = true, value_parser = quantity::parse_bytes, requires = "raw_source")]
    bytes: Option<u64>,
    #[command(flatten)]
    brokers: BrokerArgs,
    #[command(flatten)]
    pub json: JsonArgs,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Mode {
    /// Write records
    Produce,
    /// Read records (written first, without --topic)
    Consume,
    /// Write and read at the same time
    Both,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Flush {
    Sync,
    Os,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum CheckArg {
    None,
    Crc,
}

/// Largest `--fetch-size`.
const FETCH_BYTES_MAX: u32 = 64 << 20;
/// Largest batch: the highest limit that a topic can be configured to, minus space for the
/// overhead.
const BATCH_BYTES_MAX: u64 = 60 << 20;
/// Largest `--record-size`.
const RECORD_BYTES_MAX: u64 = 16 << 20;

fn parse_record_size(text: &str) -> Result<usize, String> {
    let bytes = quantity::parse_bytes(text)?;
    let min = laminarmq_load::RECORD_BYTES_MIN;
    let size = usize::try_from(bytes)
        .ok()
        .filter(|_| bytes <= RECORD_BYTES_MAX);
    size.filter(|size| *size >= min).ok_or_else(|| {
        let max = quantity::exact_bytes(RECORD_BYTES_MAX);
        format!("`{text}` is not between {min} (a record's number and time) and {max}")
    })
}

fn parse_fetch_size(text: &str) -> Result<u32, String> {
    let bytes = quantity::parse_bytes(text)?;
    let size = u32::try_from(bytes)
        .ok()
        .filter(|size| (1..=FETCH_BYTES_MAX).contains(size));
    size.ok_or_else(|| {
        let max = quantity::exact_bytes(u64::from(FETCH_BYTES_MAX));
        format!("`{text}` is not between 1 and {max}")
    })
}

pub fn run(args: BenchArgs) -> Result<(), Failure> {
    let batch_bytes = (args.record_size as u64).saturating_mul(u64::from(args.batch_size));
    if batch_bytes > BATCH_BYTES_MAX {
        let max = quantity::exact_bytes(BATCH_BYTES_MAX);
        return Err(Failure::usage(format_args!(
            "a batch of {} records of {} is larger than {max}",
            args.batch_size,
            human::bytes(args.record_size as u64)
        ))
        .hint("give a smaller --batch-size or --record-size"));
    }
    let goal = match (args.records, args.duration) {
        (_, Some(duration)) => Goal::Duration(duration),
        (records, None) => Goal::Records(records.unwrap_or(1_000_000)),
    };
    let target = match (args.raw_sink, args.raw_source) {
        (Some(sink), _) => Target::RawSink(sink),
        (None, Some(source)) => Target::RawSource {
            source,
            bytes: args.bytes.expect("clap requires it with --raw-source"),
        },
        (None, None) => match args.mode {
            Mode::Produce => Target::Produce,
            Mode::Consume => Target::Consume,
            Mode::Both => Target::Both,
        },
    };
    let plan = Plan {
        target,
        topic: args.topic,
        partitions: args.partitions,
        flush: match args.flush {
            Flush::Sync => "sync",
            Flush::Os => "os",
        },
        acks: args.acks,
        producers: args.producers,
        consumers: args.consumers,
        record_bytes: args.record_size,
        batch_records: args.batch_size,
        in_flight: args.in_flight,
        goal,
        rate: args.rate,
        verify: args.verify,
        check: match args.check {
            CheckArg::None => Check::Heads,
            CheckArg::Crc => Check::Crc,
        },
        fetch_bytes: args.fetch_size,
        keep: args.keep,
        announce: args.announce,
        json: args.json.json,
    };
    let bootstrap = args.brokers.bootstrap()?;
    if let Some(notice) = development_build::NOTICE {
        output::warn(Harmless::Advice, notice);
    }
    let options = bootstrap.options(&laminarmq_client::ClientOptions::default());
    laminarmq_load::run(&plan, &bootstrap.addresses, options)
        .map_err(|failure| bootstrap.explain(failure))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_holds_its_own_number() {
        assert_eq!(parse_record_size("1KiB"), Ok(1024));
        assert_eq!(parse_record_size("24"), Ok(24));
        assert!(parse_record_size("23").is_err());
        assert!(parse_record_size("1g").is_err());
    }
}
