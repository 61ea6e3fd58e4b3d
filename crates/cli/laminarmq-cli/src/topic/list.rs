//! `laminarmq topic list`.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use clap::Args;
use laminarmq_admin::Place;
use laminarmq_admin::topics::{Sizes, places};
use laminarmq_client::clock;
use laminarmq_client::{Client, ClientError, Topic};
use laminarmq_text::failure::Failure;
use laminarmq_text::output::page::Page;
use laminarmq_text::output::table::{Align, Table};
use laminarmq_text::output::{self, Harmless, Out, human};
use serde_json::{Value, json};

use super::existing;
use crate::pattern::Patterns;
use crate::watch::{self, Previous, Sample, WatchArgs};
use crate::{BrokerArgs, JsonArgs, names, rate};

pub(super) const EXAMPLES: &str = "\
Examples:
  laminarmq topic list
  laminarmq topic list orders logs
  laminarmq topic list --regex 'tmp-.*' --names
  laminarmq topic list --watch
  laminarmq topic list -b 10.0.0.5:9092 --json

RATE is the number of records per second in the last minute, by their timestamps. With --watch, RATE
and THROUGHPUT are the records and bytes per second that were written since the previous update.
SIZE is that of one replica, with its records in tiered storage. REMOTE is the part that is there.";

/// The time for which the rate of a topic is measured without `--watch`.
const RATE_SECONDS: u32 = 60;

/// Maximum number of partitions in a warning.
const NAMED_MAX: usize = 10;

const COLUMNS: [(&str, Align); 6] = [
    ("TOPIC", Align::Left),
    ("PARTITIONS", Align::Right),
    ("REPLICAS", Align::Right),
    ("RECORDS", Align::Right),
    ("SIZE", Align::Right),
    ("RATE", Align::Right),
];

#[derive(Debug, Args)]
pub(crate) struct ListArgs {
    /// Only these topics
    #[arg(value_name = "NAME", value_parser = names::topic)]
    names: Vec<String>,
    /// Read the names as regular expressions, which must match the whole name of a topic
    #[arg(short, long, requires = "names")]
    regex: bool,
    /// Include internal topics of the broker
    #[arg(short = 'i', long)]
    internal: bool,
    /// Print only the names, one per line; with --json, as an array
    #[arg(long = "names", conflicts_with_all = ["watch", "interval"])]
    only_names: bool,
    #[command(flatten)]
    watch: WatchArgs,
    #[command(flatten)]
    brokers: BrokerArgs,
    #[command(flatten)]
    pub(crate) json: JsonArgs,
}

pub(super) async fn run(args: &ListArgs) -> Result<(), Failure> {
    let patterns = if args.regex {
        Some(Patterns::parse(&args.names)?)
    } else {
        existing::reject_patterns("list", &args.names).map(|()| None)?
    };
    let client = args.brokers.connect().await?;
    let select = async || Selected::fetch(&client, args, patterns.as_ref()).await;
    let selected = select().await?;
    if let Some(error) = selected.missing.first() {
        return Err(error.clone().into());
    }
    if let Some(interval) = args.watch.interval() {
        let first = Listing::fetch(&client, selected).await;
        let next = async || Ok(Listing::fetch(&client, select().await?).await);
        return watch::run(interval, args.json, first, next).await;
    }
    let mut out = Out::stdout();
    if !args.only_names {
        return print(&client, &selected.topics, args, &mut out).await;
    }
    let mut names = selected.topics.iter().map(|topic| topic.name.as_str());
    if args.json.json {
        out.json(&names.collect())?;
    } else {
        names.try_for_each(|name| out.line(name))?;
    }
    out.flush()
}

/// The topics that the arguments select, by name.
struct Selected {
    topics: Vec<Topic>,
    /// One for each named topic that does not exist.
    missing: Vec<ClientError>,
}

impl Selected {
    async fn fetch(
        client: &Client,
        args: &ListArgs,
        patterns: Option<&Patterns>,
    ) -> Result<Self, ClientError> {
        let mut topics = client.topics().await?;
        let named = if args.regex { &[] } else { &args.names[..] };
        topics.retain(|topic| match named {
            [] if topic.internal && !args.internal => false,
            [] => patterns.is_none_or(|patterns| patterns.matches(&topic.name)),
            named => named.contains(&topic.name),
        });
        let is_missing = |name: &&String| !topics.iter().any(|topic| topic.name == **name);
        let missing = named.iter().filter(is_missing).cloned();
        let missing = missing.map(ClientError::NoSuchTopic).collect();
        Ok(Self { topics, missing })
    }
}

async fn print(
    client: &Client,
    topics: &[Topic],
    args: &ListArgs,
    out: &mut Out,
) -> Result<(), Failure> {
    let since = clock::wall_ms() - i64::from(RATE_SECONDS) * 1000;
    let (recent, sizes) = tokio::join!(
        client.all_offsets_at(topics, since),
        Sizes::fetch(client, topics)
    );
    let rate = |topic| recent_rate(topic, &sizes, &recent);
    if args.json.json {
        let topics = topics.iter().map(|it| object(it, &sizes, rate(it)));
        out.json(&topics.collect())?;
    } else if topics.is_empty() && out.is_terminal() && !args.regex {
        output::note("no topics yet: `laminarmq topic create NAME` creates one");
        return Ok(());
    } else {
        let rows = topics
            .iter()
            .map(|topic| cells(topic, &sizes, rate(topic)).to_vec());
        out.table(&table(&COLUMNS, rows, topics, &sizes))?;
    }
    out.flush()?;
    if out.is_terminal() && !args.json.json {
        output::note(format_args!(
            "{}: {}, {} without replicas",
            human::plural(topics.len() as u64, "topic"),
            human::plural(
                topics.iter().filter_map(|it| sizes.records(it)).sum(),
                "record"
            ),
            human::bytes(topics.iter().filter_map(|it| sizes.total_bytes(it)).sum())
        ));
        if sizes.has_tiers(topics) {
            let remote = topics.iter().filter_map(|topic| sizes.remote_bytes(topic));
            output::note(format_args!(
                "of these, {} in tiered storage",
                human::bytes(remote.sum())
            ));
        }
    }
    if let Some(warning) = warning(&sizes, topics) {
        output::warn(Harmless::Found, warning);
    }
    Ok(())
}

/// Names the partitions whose leaders did not respond, if there are any.
fn warning(sizes: &Sizes, topics: &[Topic]) -> Option<String> {
    let all = topics.iter().flat_map(places);
    let mut unknown = all.filter(|place| sizes.end(place).is_none());
    let named = unknown.by_ref().take(NAMED_MAX);
    let named = Vec::from_iter(named.map(|(topic, partition)| format!("{topic}/{partition}")));
    let more = match unknown.count() {
        0 => String::new(),
        more => format!(" and {more} more"),
    };
    (!named.is_empty()).then(|| {
        format!(
            "the size of {}{more} is unknown: no response from the leader; see `laminarmq cluster health`",
            named.join(", ")
        )
    })
}

/// Without a space, for `awk`.
pub(super) fn size_text(bytes: Option<u64>) -> String {
    human::or_dash(bytes.map(|bytes| human::bytes(bytes).replace(' ', "")))
}

/// Records per second; `None` if it is unknown for one of the partitions. `recent` has the first offset of the last
/// [`RATE_SECONDS`], or `None` if there were no records.
fn recent_rate(topic: &Topic, sizes: &Sizes, recent: &BTreeMap<Place, Option<i64>>) -> Option<f64> {
    let counts = places(topic).map(|place| {
        let end = sizes.end(&place)?;
        let first = recent.get(&place)?.unwrap_or(end);
        // The two requests are concurrent, so the first record may be newer than the end.
        Some(end.saturating_sub(first).max(0))
    });
    let count = counts.sum::<Option<i64>>()?;
    rate::per_second(count, Duration::from_secs(RATE_SECONDS.into()))
}

/// Has one of `rows` for each topic. The column REMOTE is the last, so that scripts find the others in their places.
fn table(
    columns: &[(&'static str, Align)],
    rows: impl Iterator<Item = Vec<String>>,
    topics: &[Topic],
    sizes: &Sizes,
) -> Table {
    let has_tiers = sizes.has_tiers(topics);
    let mut columns = columns.to_vec();
    columns.extend(has_tiers.then_some(("REMOTE", Align::Right)));
    let mut table = Table::new(&columns);
    for (topic, mut row) in topics.iter().zip(rows) {
        row.extend(has_tiers.then(|| size_text(sizes.remote_bytes(topic))));
        table.row(row);
    }
    table
}

fn cells(topic: &Topic, sizes: &Sizes, rate: Option<f64>) -> [String; COLUMNS.len()] {
    [
        topic.name.clone(),
        topic.partitions.len().to_string(),
        replicas(topic).to_string(),
        human::or_dash(sizes.records(topic)),
        size_text(sizes.total_bytes(topic)),
        rate::text(rate),
    ]
}

fn object(topic: &Topic, sizes: &Sizes, rate: Option<f64>) -> Value {
    json!({
        "topic": topic.name,
        "id": topic.id.to_string(),
        "internal": topic.internal,
        "partitions": topic.partitions.len(),
        "replicas": replicas(topic),
        "records": sizes.records(topic),
        "bytes": sizes.bytes(topic),
        "remote_bytes": sizes.remote_bytes(topic),
        "total_bytes": sizes.total_bytes(topic),
        "records_per_second": rate,
    })
}

/// A sample of `--watch`.
struct Listing {
    selected: Selected,
    taken_at: Instant,
    sizes: Sizes,
}

impl Listing {
    async fn fetch(client: &Client, selected: Selected) -> Self {
        Self {
            taken_at: clock::now(),
            sizes: Sizes::fetch(client, &selected.topics).await,
            selected,
        }
    }

    /// Records and bytes per second. They are unknown for a topic that was created since the previous sample.
    fn rates(&self, topic: &Topic, previous: Previous<'_, Self>) -> (Option<f64>, Option<u64>) {
        let rates = previous.and_then(|(before, elapsed)| {
            let topics = &before.selected.topics;
            let at = topics.binary_search_by(|other| other.name.cmp(&topic.name));
            at.ok().filter(|at| topics[*at].id == topic.id)?;
            let growth = self.sizes.growth(&before.sizes, places(topic))?;
            let bytes = growth.bytes.map(|bytes| human::per_second(bytes, elapsed));
            Some((rate::per_second(growth.records, elapsed), bytes))
        });
        rates.unwrap_or_default()
    }
}

impl Sample for Listing {
    fn taken_at(&self) -> Instant {
        self.taken_at
    }

    fn page(&self, previous: Previous<'_, Self>) -> Page {
        let columns = [&COLUMNS[..], &[("THROUGHPUT", Align::Right)]].concat();
        let topics = &self.selected.topics;
        let rows = topics.iter().map(|topic| {
            let (records, bytes) = self.rates(topic, previous);
            let cells = cells(topic, &self.sizes, records).into_iter();
            cells.chain([rate::bytes_text(bytes)]).collect()
        });
        let mut page = Page::default();
        page.table(table(&columns, rows, topics, &self.sizes));
        page
    }

    fn documents(&self, previous: Previous<'_, Self>, timestamp: i64) -> Vec<Value> {
        let topics = self.selected.topics.iter().map(|topic| {
            let (records, bytes) = self.rates(topic, previous);
            let mut object = object(topic, &self.sizes, records);
            object["bytes_per_second"] = bytes.into();
            object["timestamp"] = timestamp.into();
            object
        });
        vec![topics.collect()]
    }

    fn warnings(&self) -> Vec<String> {
        let missing = self.selected.missing.iter().map(ToString::to_string);
        let unknown = warning(&self.sizes, &self.selected.topics);
        missing.chain(unknown).collect()
    }
}

pub(crate) fn replicas(topic: &Topic) -> usize {
    let counts = topic.partitions.iter().map(|p| p.replicas.len());
    counts.max().unwrap_or(0)
}
