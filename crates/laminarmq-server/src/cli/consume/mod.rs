//! `laminarmq consume`: reads records and prints them.

pub(super) mod export;
mod export_file;
mod export_format;
pub(super) mod format;
mod group;
mod json;
mod newest;
mod offsets;
mod render;
mod stop;

use std::time::Duration;

use clap::Args;

use self::format::Format;
use self::offsets::OffsetSpec;
use self::render::{Filled, Renderer};
use self::stop::StopSignal;
use super::gaps::Gaps;
use super::{BrokerArgs, JsonArgs, names, offset_position, partitions};
use crate::config::quantity;
use crate::failure::Failure;
use crate::output::{self, Out};
use laminarmq_client::clock;
use laminarmq_client::{Assignment, Client, Consumer, Delivery, Missing, Topic};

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

With -g, offsets are committed after their records were printed, and -o is only the start position
in partitions without a committed offset.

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
    /// FROM:TO stops before TO [default: end]
    #[arg(short, long, value_name = "OFFSET", allow_hyphen_values = true)]
    offset: Option<OffsetSpec>,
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
    /// Stop when no record has arrived for this time
    #[arg(long, value_name = "TIME", value_parser = quantity::parse_duration)]
    timeout: Option<Duration>,
    #[command(flatten)]
    brokers: BrokerArgs,
    #[command(flatten)]
    pub(super) json: JsonArgs,
}

impl ConsumeArgs {
    fn offset(&self) -> OffsetSpec {
        self.offset.unwrap_or(OffsetSpec::END)
    }
}

pub(super) async fn run(args: ConsumeArgs) -> Result<(), Failure> {
    if args.num == Some(0) {
        return Ok(());
    }
    if let Some(group) = &args.group {
        return group::run(&args, group).await;
    }
    let client = args.brokers.connect().await?;
    let topic = client.topic(&args.topic, Missing::Refuse).await?;
    let mut gaps = Gaps::default();
    let assignments = assign(&client, &topic, &args, &mut gaps).await?;
    let ends = assignments
        .iter()
        .all(|(assignment, _)| assignment.to.is_some());
    if !ends && !gaps.is_empty() {
        output::warn(format_args!(
            "reading without {}; restart when it is back",
            gaps.names()
        ));
    }
    let mut out = Out::stdout();
    let mut renderer = Renderer::new(&args, out.is_terminal());
    let mut stop = StopSignal::listen()?;
    if let Some(newest) = newest::Plan::of(&args, &assignments) {
        let mut consumer = Consumer::open(&client, &topic.name, &newest.assignments);
        tokio::select! {
            asked = stop.wait() => return asked,
            printed = newest.print(&mut consumer, &mut renderer, &mut out) => printed?,
        }
        return gaps.report("the output may be incomplete");
    }
    let has_records = assignments.iter().any(|(_, end)| *end > 0);
    let assignments: Vec<Assignment> = assignments
        .iter()
        .map(|(assignment, _)| *assignment)
        .collect();
    let mut consumer = Consumer::open(&client, &topic.name, &assignments);
    // Without this note, a script would wait for no apparent reason.
    let is_surprising = args.offset.is_none() && has_records;
    if (out.is_terminal() || is_surprising) && !ends {
        let more = match is_surprising {
            true => "; -o start reads the existing ones",
            false => "",
        };
        output::note(format_args!("waiting for new records; Ctrl-C ends{more}"));
    }
    loop {
        let delivery = tokio::select! {
            asked = stop.wait() => return asked,
            () = clock::pause(args.timeout.unwrap_or_default()), if args.timeout.is_some() => break,
            delivery = consumer.next() => delivery,
        };
        let Some(delivery) = delivery else { break };
        if !print(&mut renderer, &mut out, &delivery?)? {
            return Ok(());
        }
    }
    out.flush()?;
    gaps.report("the output is incomplete")
}

/// Determines the start and stop offset of each partition, and its end.
async fn assign(
    client: &Client,
    topic: &Topic,
    args: &ConsumeArgs,
    gaps: &mut Gaps,
) -> Result<Vec<(Assignment, i64)>, Failure> {
    let chosen = partitions::choose(topic, &args.partition)?;
    let positions = args.offset().positions();
    let known = offset_position::look_up(client, &topic.name, &chosen, positions, gaps).await?;
    let assignments = known.into_iter().map(|(partition, (bounds, found))| {
        let span = args.offset().resolve(bounds, &found, args.exit_at_end);
        if let Some(asked) = span.outside {
            output::warn(format_args!(
                "partition {partition} has {bounds}, not {asked}: reading from {}",
                span.from
            ));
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

/// Prints the requested records of `delivery`. Returns false when no more are needed.
fn print(renderer: &mut Renderer<'_>, out: &mut Out, delivery: &Delivery) -> Result<bool, Failure> {
    let mut records = delivery.records();
    loop {
        let filled = renderer.fill(delivery.partition, &mut records);
        out.bytes(&renderer.buffer)?;
        renderer.buffer.clear();
        match filled? {
            Filled::Full => {}
            Filled::Done => return out.flush().map(|()| true),
            Filled::Enough => return out.flush().map(|()| false),
        }
    }
}
