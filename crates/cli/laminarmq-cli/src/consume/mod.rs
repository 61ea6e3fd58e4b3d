//! `laminarmq consume`: reads records and prints them.

mod decoding;
pub(super) mod export;
mod export_file;
mod export_format;
mod export_line;
mod export_parts;
mod following;
mod group;
mod group_output;
mod group_turn;
mod last_per_key;
mod offsets;
mod ordered;
mod render;
mod stop;

use std::time::Duration;

use clap::Args;
use laminarmq_admin::positions;
use laminarmq_admin::{Consent, Doubt};
use laminarmq_client::{Assignment, Client, Missing, Topic};
use laminarmq_query::merge::Order;
use laminarmq_schema::TopLevelBytes;
use laminarmq_text::failure::Failure;
use laminarmq_text::output::{self, Harmless, Out};
use laminarmq_text::print::filter::{Filter, FilterArgs};
use laminarmq_text::print::format::Format;

use self::decoding::Decoding;
use self::following::Following;
use self::last_per_key::LastPerKey;
use self::offsets::OffsetSpec;
use self::render::Renderer;
use self::stop::StopSignal;
use super::gaps::Gaps;
use super::isolation::{self, IsolationArgs};
use super::registry::RegistryArgs;
use super::{BrokerArgs, JsonArgs, names, offset_position, topic_log};
use crate::values::quantity;

pub(super) const EXAMPLES: &str = "\
Examples:
  laminarmq consume greetings                         new records
  laminarmq consume greetings -o start -e             all existing records, then stop
  laminarmq consume orders -o -10 -n 10               the latest ten records of the topic
  laminarmq consume orders -p 0 -o 1000:2000          offsets 1000 to 1999 of partition 0
  laminarmq consume orders -o start -f '%p/%o %k %s\\n'
  laminarmq consume orders -o start --json | jq .value
  laminarmq consume orders -o @-15m                   records of the last 15 minutes
  laminarmq consume orders -g billing                 continue at the offsets of the group `billing`,
                                                      and share the partitions with its other members
  laminarmq consume orders --key customer-7           search the whole topic for a key,
  laminarmq consume orders --grep 'refund|return' -i  for text in values,
  laminarmq consume orders --header source=web        or for a header
  laminarmq consume prices --last-per-key --json      the present value of each key
  laminarmq consume orders -o start --decode          Avro, Protobuf or JSON with a schema, as JSON

A search reads from the start to the present end, unless -o is given; then -e stops it at the end.

With -g, offsets are committed after their records were printed, and taken from a pipe. -o is only
the start position in partitions without a committed offset. Added partitions are read from their start.

Format tokens:  %s value     %k key      %h headers    %T timestamp (ms)   %% percent
                %S its size  %K its size %t topic      %p partition        %o offset
Escapes: \\n \\r \\t \\0 \\\\ \\xNN. A null has size -1.

The bytes of a record are written unchanged to pipes and files. On a terminal control characters are
escaped, so that a record cannot move the cursor or change colours; --raw disables this.";

#[derive(Debug, Args)]
pub(super) struct ConsumeArgs {
    /// The topic
    #[arg(value_parser = names::topic)]
    topic: String,
    /// Start position: start, end, N (offset), +N (after the start), -N (before the end), @TIME;
    /// FROM:TO stops before TO [default: end; start for a search or --order]
    #[arg(short, long, value_name = "OFFSET", allow_hyphen_values = true)]
    offset: Option<OffsetSpec>,
    /// Merge the partitions by time, oldest or newest first, and stop at the end [default: as the records arrive]
    #[arg(long, value_name = "ORDER", value_parser = ordered::parse_order, conflicts_with_all = ["group", "follow", "last_per_key"])]
    order: Option<Order>,
    /// Stop after this number of records
    #[arg(
        short,
        long,
        aliases = ["max-messages", "count", "limit"],
        short_alias = 'c',
        value_name = "COUNT"
    )]
    num: Option<u64>,
    /// Read as a member of this consumer group: share the partitions with other members, and commit
    /// offsets
    #[arg(short, long, value_name = "GROUP", conflicts_with = "partition", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    group: Option<String>,
    /// With --group: continue although records were deleted before the group has read them
    #[arg(long, requires = "group")]
    accept_gaps: bool,
    /// Wait for new records although some partitions have no leader; those are not read
    #[arg(long, conflicts_with = "group")]
    allow_partial: bool,
    /// Read only these partitions; may be repeated or separated by commas
    #[arg(short, long, alias = "partitions", value_name = "N", value_delimiter = ',', value_parser = clap::value_parser!(i32).range(0..))]
    partition: Vec<i32>,
    /// Output format of a record [default: the value and a newline]
    #[arg(short, long, value_parser = Format::parse, conflicts_with = "json")]
    format: Option<Format>,
    /// Text for a key or value that is null [default: none]
    #[arg(long, value_name = "TEXT", overrides_with = "null")]
    null: Option<String>,
    /// Do not escape control characters on a terminal
    #[arg(long)]
    raw: bool,
    /// Stop at the end of the topic as of the start of the command
    #[arg(short, long, alias = "exit")]
    exit_at_end: bool,
    /// Keep a search running for new records
    #[arg(long, conflicts_with = "last_per_key")]
    follow: bool,
    /// Stop when no record has arrived for this time
    #[arg(long, value_name = "TIME", value_parser = quantity::parse_duration)]
    timeout: Option<Duration>,
    #[command(flatten)]
    isolation: IsolationArgs,
    #[command(flatten)]
    brokers: BrokerArgs,
    #[command(flatten)]
    pub(super) json: JsonArgs,
    #[command(flatten)]
    filter: FilterArgs,
    /// Only the last record of each key, unless it is a tombstone or another flag of the search hides it
    #[arg(long, alias = "latest-per-key", help_heading = "Search")]
    last_per_key: bool,
    /// Print keys and values that have a registered schema as JSON; searches look at that
    #[arg(long, help_heading = "Schema registry")]
    decode: bool,
    /// Read records of the Avro schema "bytes" with the length that earlier versions of `produce` wrote
    #[arg(long, requires = "decode", help_heading = "Schema registry")]
    length_prefixed_bytes: bool,
    #[command(flatten)]
    registry: RegistryArgs,
    #[arg(skip)]
    decoding: Decoding,
}

impl ConsumeArgs {
    /// The first flag that hides records.
    fn search_flag(&self) -> Option<&'static str> {
        let last_per_key = self.last_per_key.then_some("--last-per-key");
        self.filter.flag().or(last_per_key)
    }

    fn offset(&self) -> OffsetSpec {
        self.offset.unwrap_or(match self.search_flag() {
            None if self.order.is_none() => OffsetSpec::END,
            _ => OffsetSpec::START,
        })
    }

    /// Whether the command reads the whole topic without an end, and so also the partitions that are added.
    fn follows_topic(&self) -> bool {
        self.partition.is_empty() && !self.stops_at_end() && self.offset().open_position().is_some()
    }

    fn stops_at_end(&self) -> bool {
        let searches_all = self.search_flag().is_some() && self.offset.is_none() && !self.follow;
        self.exit_at_end || self.last_per_key || searches_all || self.order.is_some()
    }
}

pub(super) async fn run(mut args: ConsumeArgs) -> Result<(), Failure> {
    if args.num == Some(0) {
        return Ok(());
    }
    if args.decode {
        let form = if args.length_prefixed_bytes {
            TopLevelBytes::LengthPrefixed
        } else {
            TopLevelBytes::Raw
        };
        args.decoding = Decoding::with(args.registry.connect(&args.brokers).await?, form);
    }
    if let Some(group) = &args.group {
        return group::run(&args, group).await;
    }
    let mut filter = args.filter.compile()?;
    if args.decode {
        filter.add_quoted_keys();
    }
    let client = args.isolation.connect(&args.brokers).await?;
    let topic = client.topic(&args.topic, Missing::Refuse).await?;
    let mut gaps = Gaps::default();
    let assignments = assign(&client, &topic, &args, &mut gaps).await?;
    let mut out = Out::stdout();
    let mut renderer = Renderer::new(&args, out.is_terminal());
    let mut stop = StopSignal::listen()?;
    let ordered = ordered::Plan::of(&args, &assignments);
    let has_records = assignments.iter().any(|(_, end)| *end > 0);
    let assignments: Vec<Assignment> = assignments.into_iter().map(|(it, _)| it).collect();
    if ordered.is_none() && assignments.iter().any(|it| it.to.is_none()) {
        announce_waiting(&args, &gaps, has_records, out.is_terminal())?;
    }
    let printing = async {
        if let Some(ordered) = ordered {
            renderer.count = ordered.print(&client, &args, &filter, &mut out).await?;
            Ok(Ended::Input)
        } else if args.last_per_key {
            let range = LastPerKey {
                client: &client,
                topic: &topic.name,
                assignments: &assignments,
                decoding: &args.decoding,
                is_present: args.offset().open_position().is_some(),
            };
            let printed = range.print(&filter, &mut renderer, &mut out).await;
            printed.map(|()| Ended::Input)
        } else {
            let consumer = Following::open(&client, &topic, &assignments, args.follows_topic());
            print(consumer, args.timeout, &filter, &mut renderer, &mut out).await
        }
    };
    let ended = tokio::select! {
        asked = stop.wait() => return asked,
        ended = printing => ended?,
    };
    if ended == Ended::Count {
        return Ok(());
    }
    if args.stops_at_end() && gaps.is_empty() {
        isolation::warn_of_open_transactions(&client, &topic).await?;
    }
    if args.search_flag().is_some() && renderer.count == 0 {
        output::note(format_args!("no record of `{}` matches", topic.name));
    }
    gaps.report("the output may be incomplete")
}

/// Without these notes, a script would wait for no apparent reason.
fn announce_waiting(
    args: &ConsumeArgs,
    gaps: &Gaps,
    has_records: bool,
    is_terminal: bool,
) -> Result<(), Failure> {
    if !gaps.is_empty() {
        let what = format_args!("the output would lack {}", gaps.names());
        let doubt = Doubt::new(what, Consent::AllowPartial).remedy("start the nodes that are down");
        output::resolve(doubt, args.allow_partial)?;
    }
    if has_records && args.offset.is_none() && args.search_flag().is_none() {
        output::note("waiting for new records; Ctrl-C ends; -o start reads the existing ones");
    } else if is_terminal {
        output::note("waiting for new records; Ctrl-C ends");
    }
    Ok(())
}

/// Determines the start and stop offset of each partition, and its end.
async fn assign(
    client: &Client,
    topic: &Topic,
    args: &ConsumeArgs,
    gaps: &mut Gaps,
) -> Result<Vec<(Assignment, i64)>, Failure> {
    let chosen = positions::choose(topic, &args.partition)?;
    let positions = args.offset().positions();
    let mut known = offset_position::look_up(client, &topic.name, &chosen, positions, gaps).await?;
    topic_log::skip_to_records(client, &topic.name, &mut known).await?;
    let assignments = known.into_iter().map(|(partition, (bounds, found))| {
        let span = args.offset().resolve(bounds, &found, args.stops_at_end());
        if let Some(asked) = span.outside {
            output::warn(
                Harmless::Cautious,
                format_args!(
                    "partition {partition} has {bounds}, not {asked}: reading from {}",
                    span.from
                ),
            );
        }
        let assignment = Assignment {
            partition,
            from: span.from,
            to: span.to,
        };
        (assignment, bounds.end)
    });
    Ok(assignments.collect())
}

/// Why printing has ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Ended {
    /// There are no more records, or none has arrived in time.
    Input,
    /// The requested number of records was printed.
    Count,
}

/// Prints the records that match, as they arrive.
async fn print(
    mut consumer: Following<'_>,
    timeout: Option<Duration>,
    filter: &Filter,
    renderer: &mut Renderer<'_>,
    out: &mut Out,
) -> Result<Ended, Failure> {
    while let Some(delivery) = consumer.next(timeout).await? {
        if !renderer.print(&delivery, |record| filter.matches(record), out)? {
            return Ok(Ended::Count);
        }
    }
    Ok(Ended::Input)
}
