//! `laminarmq topic list`.

use std::collections::BTreeMap;

use clap::Args;
use serde_json::{Value, json};

use crate::cli::{BrokerArgs, JsonArgs, names};
use crate::failure::Failure;
use crate::output::table::{Align, Table};
use crate::output::{self, Out, human};
use laminarmq_client::clock;
use laminarmq_client::{Client, ClientError, Topic};

pub(super) const EXAMPLES: &str = "\
Examples:
  laminarmq topic list
  laminarmq topic list orders logs
  laminarmq topic list -b 10.0.0.5:9092 --json

SIZE is that of one replica. RATE is the number of records per second in the last minute, by their
timestamps.";

/// The time for which the rate of a topic is measured.
const RATE_SECONDS: u32 = 60;

/// Maximum number of partitions in a warning.
const NAMED_MAX: usize = 10;

#[derive(Debug, Args)]
pub(in crate::cli) struct ListArgs {
    /// Only these topics
    #[arg(value_name = "NAME", value_parser = names::topic)]
    names: Vec<String>,
    /// Include internal topics of the broker
    #[arg(short = 'i', long)]
    internal: bool,
    #[command(flatten)]
    brokers: BrokerArgs,
    #[command(flatten)]
    pub(in crate::cli) json: JsonArgs,
}

#[expect(clippy::too_many_lines, reason = "older than the limit")]
pub(super) async fn run(args: &ListArgs) -> Result<(), Failure> {
    let client = args.brokers.connect().await?;
    let mut topics = client.topics().await?;
    for name in &args.names {
        if !topics.iter().any(|topic| topic.name == *name) {
            return Err(ClientError::NoSuchTopic(name.clone()).into());
        }
    }
    topics.retain(|topic| match &args.names[..] {
        [] => args.internal || !topic.internal,
        names => names.contains(&topic.name),
    });
    let held = Held::of(&client, &topics).await;
    let mut out = Out::stdout();
    if args.json.json {
        let topics = topics.iter().map(|topic| {
            let (records, bytes) = held.of_topic(topic);
            json!({
                "topic": topic.name,
                "id": topic.id.to_string(),
                "internal": topic.internal,
                "partitions": topic.partitions.len(),
                "replicas": replicas(topic),
                "records": records,
                "bytes": bytes,
                "records_per_second": held.rate(topic),
            })
        });
        out.json(&Value::Array(topics.collect()))?;
        out.flush()?;
        held.warn();
        return Ok(());
    }
    if topics.is_empty() && out.is_terminal() {
        output::note("no topics yet: `laminarmq topic create NAME` creates one");
        return Ok(());
    }
    let mut table = Table::new(&[
        ("TOPIC", Align::Left),
        ("PARTITIONS", Align::Right),
        ("REPLICAS", Align::Right),
        ("RECORDS", Align::Right),
        ("SIZE", Align::Right),
        ("RATE", Align::Right),
    ]);
    let mut sums = (0, 0);
    let dash = || String::from("-");
    for topic in &topics {
        let (records, bytes) = held.of_topic(topic);
        sums = (sums.0 + records.unwrap_or(0), sums.1 + bytes.unwrap_or(0));
        table.row([
            topic.name.clone(),
            topic.partitions.len().to_string(),
            replicas(topic).to_string(),
            records.map_or_else(dash, |records| records.to_string()),
            // Without a space, for `awk`.
            bytes.map_or_else(dash, |bytes| human::bytes(bytes).replace(' ', "")),
            held.rate(topic).map_or_else(dash, rate_text),
        ]);
    }
    out.table(&table)?;
    out.flush()?;
    if out.is_terminal() {
        output::note(format_args!(
            "{}: {}, {} without replicas",
            human::plural(topics.len() as u64, "topic"),
            human::plural(sums.0, "record"),
            human::bytes(sums.1)
        ));
    }
    held.warn();
    Ok(())
}

/// Records and bytes in partitions whose leaders respond.
struct Held {
    bounds: BTreeMap<(String, i32), (i64, i64)>,
    /// The first offset of the last [`RATE_SECONDS`]; `None`: there were no records.
    recent: BTreeMap<(String, i32), Option<i64>>,
    bytes: BTreeMap<(String, i32), u64>,
    /// Partitions with an unknown number of records.
    unknown: Vec<String>,
}

impl Held {
    async fn of(client: &Client, topics: &[Topic]) -> Self {
        let since = clock::wall_ms() - i64::from(RATE_SECONDS) * 1000;
        let (recent, bounds, bytes) = tokio::join!(
            client.all_offsets_at(topics, since),
            client.all_bounds(topics),
            client.all_bytes(topics)
        );
        let places = topics.iter().flat_map(|topic| {
            let numbers = topic.partitions.iter().map(|partition| partition.index);
            numbers.map(|number| (topic.name.clone(), number))
        });
        let unknown = places.filter(|place| !bounds.contains_key(place));
        let unknown = unknown.map(|(topic, partition)| format!("{topic}/{partition}"));
        Self {
            unknown: unknown.collect(),
            recent,
            bounds,
            bytes,
        }
    }

    /// Records and bytes of a topic; `None` if one of its partitions is unknown.
    fn of_topic(&self, topic: &Topic) -> (Option<u64>, Option<u64>) {
        let places = || {
            let numbers = topic.partitions.iter().map(|partition| partition.index);
            numbers.map(|number| (topic.name.clone(), number))
        };
        let records = places().map(|place| {
            let (start, end) = self.bounds.get(&place)?;
            u64::try_from(end - start).ok()
        });
        let bytes = places().map(|place| self.bytes.get(&place).copied());
        (records.sum(), bytes.sum())
    }

    /// Records per second; `None` if it is unknown for one of the partitions.
    fn rate(&self, topic: &Topic) -> Option<f64> {
        let counts = topic.partitions.iter().map(|partition| {
            let place = (topic.name.clone(), partition.index);
            let (_, end) = self.bounds.get(&place)?;
            let first = self.recent.get(&place)?.unwrap_or(*end);
            // The two requests are concurrent, so the first record may be newer than the end.
            u32::try_from(end.saturating_sub(first).max(0)).ok()
        });
        let count: u32 = counts.sum::<Option<u32>>()?;
        Some(f64::from(count) / f64::from(RATE_SECONDS))
    }

    fn warn(&self) {
        let named = &self.unknown[..self.unknown.len().min(NAMED_MAX)];
        if !named.is_empty() {
            let more = match self.unknown.len() - named.len() {
                0 => String::new(),
                more => format!(" and {more} more"),
            };
            output::warn(format_args!(
                "the size of {}{more} is unknown: no response from the leader; see `laminarmq cluster health`",
                named.join(", ")
            ));
        }
    }
}

/// `0.2/s`, `1500/s`: without a space, for `awk`.
fn rate_text(rate: f64) -> String {
    match rate {
        0.0 => String::from("0/s"),
        ..0.1 => format!("{rate:.2}/s"),
        ..10.0 => format!("{rate:.1}/s"),
        _ => format!("{rate:.0}/s"),
    }
}

pub(in crate::cli) fn replicas(topic: &Topic) -> usize {
    let counts = topic.partitions.iter().map(|p| p.replicas.len());
    counts.max().unwrap_or(0)
}
