//! `laminarmq mirror verify`. It reads both clusters as a consumer, and shares no code with the lanes.

mod comparison;
mod state;

use std::ops::Range;

use clap::Args;
use futures_util::{StreamExt, TryStreamExt, stream};
use laminarmq_client::{
    Assignment, Client, ClientError, ClientOptions, Consumer, Isolation, Missing,
};
use laminarmq_control::mirrors::{MirrorView, Phase};
use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::batch::Record;
use laminarmq_text::failure::Failure;
use laminarmq_text::output::table::{Align, Table};
use laminarmq_text::output::{Out, human};
use serde::Serialize;
use serde_json::json;

use super::ClusterArgs;
use super::bookmark::Bookmark;
use super::hold::Hold;
use super::limits::QUERIES_AT_ONCE;
use super::nodes::{Nodes, patiently};
use super::schemas::SchemaArgs;
use super::selection::{GroupArgs, TopicArgs, no_mirrors};
use crate::JsonArgs;
use crate::topic_config::TopicConfig;
use comparison::{Comparison, Difference};
use state::Findings;

pub(super) const EXAMPLES: &str = "\
Examples:
  laminarmq mirror verify -b kafka:9092 --to-brokers laminarmq:9092

It compares the offset, timestamp, key, value and headers of each committed record in the range of
offsets that both clusters have, and fails if one differs. BEFORE and AFTER count the offsets of the
source outside that range: those that the destination has deleted, and those that it has not copied.

Until a promotion, it also compares the offsets of groups, the jobs, ids, settings and schedules of
queues, and the schemas. These get 15 s to follow. Pass the flags of `laminarmq mirror run` for groups
and rights.";

const FETCH_BYTES: usize = 1 << 20;
/// Retention may delete the records that are being compared.
const ATTEMPTS_MAX: usize = 5;

#[derive(Debug, Args)]
pub(crate) struct VerifyArgs {
    #[command(flatten)]
    topics: TopicArgs,
    #[command(flatten)]
    groups: GroupArgs,
    /// Fail if the ACLs differ
    #[arg(long)]
    acls: bool,
    /// Fail if the quotas differ
    #[arg(long)]
    quotas: bool,
    #[command(flatten)]
    pub(super) json: JsonArgs,
    #[command(flatten)]
    clusters: ClusterArgs,
    #[command(flatten)]
    schemas: SchemaArgs,
}

#[derive(Debug, Default, Serialize)]
struct Verdict {
    topic: String,
    equal: u64,
    before: u64,
    after: u64,
    /// The offsets that the source has deleted, and the destination still has.
    deleted: u64,
    /// The first one of each partition.
    differences: Vec<String>,
}

/// A topic in both clusters.
struct Pair<'a> {
    source: &'a Client,
    target: &'a Client,
    topic: &'a str,
    is_compacted: bool,
}

pub(super) async fn run(args: &VerifyArgs) -> Result<(), Failure> {
    let topics = args.topics.parse()?;
    let groups = args.groups.parse()?;
    let target = args.clusters.connect_to_target().await?;
    let source = args
        .clusters
        .source
        .connect_with(Isolation::ReadCommitted)
        .await?;
    let source = Nodes::new(source).await?;
    let cluster_id = source.client.cluster().await?.id.unwrap_or_default();
    let mut views = target.mirrors().await?;
    views.retain(|view| topics.has(&view.topic) && view.source.cluster_id == cluster_id);
    if views.is_empty() {
        return Err(no_mirrors());
    }
    // A reverse mirror has transactions of its own.
    let options = ClientOptions {
        isolation: Isolation::ReadCommitted,
        ..target.client.options().clone()
    };
    let target = Nodes::new(Client::connect(target.client.seeds(), options).await?).await?;
    let mut verdicts = Vec::new();
    for view in &views {
        verdicts.push(verify_topic(&source.client, &target, view).await?);
    }
    let mut findings = Box::pin(state::compare(args, &groups, &source, &target, &views)).await?;
    findings.notes.extend(
        verdicts
            .iter()
            .filter_map(|it| about_deleted(&it.topic, it.deleted)),
    );
    print(&verdicts, &findings, args.json)?;
    let differing = verdicts
        .iter()
        .filter(|verdict| !verdict.differences.is_empty());
    match (differing.count(), findings.differences.len()) {
        (0, 0) => Ok(()),
        (0, count) => Err(Failure::failed(format_args!(
            "the records are the same, but found {} in other state",
            human::plural(count as u64, "difference")
        ))
        .hint("`laminarmq mirror status` may say why")),
        (count, _) => Err(Failure::failed(format_args!(
            "found differences in {}",
            human::plural(count as u64, "topic")
        ))
        .hint("`laminarmq mirror status` may say why; to copy a topic again, delete it in the destination")),
    }
}

pub(super) fn about_deleted(topic: &str, count: u64) -> Option<String> {
    (count > 0).then(|| {
        let offsets = human::plural(count, "offset");
        format!("the destination still has {offsets} of `{topic}` that the source has deleted (`laminarmq topic trim` deletes them)")
    })
}

fn print(verdicts: &[Verdict], findings: &Findings, json: JsonArgs) -> Result<(), Failure> {
    let mut out = Out::stdout();
    if json.json {
        out.json(&json!({ "topics": verdicts, "differences": findings.differences, "notes": findings.notes }))?;
        return out.flush();
    }
    let mut table = Table::new(&[
        ("TOPIC", Align::Left),
        ("EQUAL", Align::Right),
        ("BEFORE", Align::Right),
        ("AFTER", Align::Right),
        ("RESULT", Align::Left),
    ]);
    for verdict in verdicts {
        let result = if verdict.differences.is_empty() {
            "same"
        } else {
            "differs"
        };
        table.row([
            verdict.topic.clone(),
            verdict.equal.to_string(),
            verdict.before.to_string(),
            verdict.after.to_string(),
            result.to_owned(),
        ]);
    }
    out.table(&table)?;
    verdicts
        .iter()
        .flat_map(|verdict| &verdict.differences)
        .chain(&findings.differences)
        .try_for_each(|difference| out.line(difference))?;
    findings
        .notes
        .iter()
        .try_for_each(|note| out.line(format_args!("note: {note}")))?;
    out.flush()
}

async fn verify_topic(
    source: &Client,
    target: &Nodes,
    view: &MirrorView,
) -> Result<Verdict, Failure> {
    let mut total = Verdict {
        topic: view.topic.clone(),
        ..Verdict::default()
    };
    let original = match source.topic(&view.topic, Missing::Refuse).await {
        Err(ClientError::NoSuchTopic(_)) => None,
        found => Some(found?),
    };
    let loss = Hold::of_identity(
        &view.source,
        &view.source.cluster_id,
        original.as_ref().map(|topic| topic.id.0),
    );
    total
        .differences
        .extend(loss.map(|loss| format!("{}: {loss}", view.topic)));
    let Some(original) = original.filter(|_| total.differences.is_empty()) else {
        return Ok(total);
    };
    let copy = target.client.topic(&view.topic, Missing::Refuse).await?;
    if copy.partitions.len() < original.partitions.len() {
        total
            .differences
            .push(format!("{}: the source has more partitions", view.topic));
    }
    let is_compacted = TopicConfig::of(source, &original).await?.cleanup().compacts
        || TopicConfig::of(&target.client, &copy)
            .await?
            .cleanup()
            .compacts;
    let copied_ends = match view.source.phase {
        Phase::Promoted => {
            let described =
                patiently(async || target.describe_topic(&view.topic, view.topic_id).await).await?;
            Vec::from_iter(described.iter().map(|described| {
                Bookmark::of_promotion(&described.state).map_or(0, |last| last.source_end)
            }))
        }
        Phase::Following | Phase::Promoting => vec![i64::MAX; copy.partitions.len()],
    };
    let pair = Pair {
        source,
        target: &target.client,
        topic: &view.topic,
        is_compacted,
    };
    let partitions = stream::iter(original.numbers().into_iter().zip(copied_ends));
    let mut verdicts = partitions
        .map(|(number, copied_end)| pair.verify(number, copied_end))
        .buffered(QUERIES_AT_ONCE);
    while let Some(verdict) = verdicts.try_next().await? {
        total.equal += verdict.equal;
        total.before += verdict.before;
        total.after += verdict.after;
        total.deleted += verdict.deleted;
        total.differences.extend(verdict.differences);
    }
    Ok(total)
}

impl Pair<'_> {
    async fn verify(&self, partition: i32, copied_end: i64) -> Result<Verdict, ClientError> {
        for _ in 1..ATTEMPTS_MAX {
            match self.verify_once(partition, copied_end).await {
                Err(error) if error.code() == Some(ErrorCode::OFFSET_OUT_OF_RANGE) => {}
                result => return result,
            }
        }
        self.verify_once(partition, copied_end).await
    }

    async fn verify_once(&self, partition: i32, copied_end: i64) -> Result<Verdict, ClientError> {
        // In this order, an intact source never ends before its mirror.
        let copy = self.offsets(self.target, partition).await?;
        let original = self.offsets(self.source, partition).await?;
        let copied_end = copied_end.min(copy.end);
        let shared = copy.start.max(original.start)..copied_end.min(original.end);
        let mut comparison = Comparison::new(self.is_compacted);
        let difference = self.compare(partition, shared, &mut comparison).await?;
        let difference = difference
            .or((original.end < copied_end).then_some(Difference::SourceEnds(original.end)));
        Ok(Verdict {
            topic: String::new(),
            equal: comparison.equal,
            before: (copy.start.min(copied_end) - original.start)
                .max(0)
                .unsigned_abs(),
            after: (original.end - copied_end.max(original.start))
                .max(0)
                .unsigned_abs(),
            deleted: (original.start.min(copied_end) - copy.start)
                .max(0)
                .unsigned_abs(),
            differences: Vec::from_iter(
                difference.map(|difference| format!("{}/{partition}: {difference}", self.topic)),
            ),
        })
    }

    async fn compare(
        &self,
        partition: i32,
        shared: Range<i64>,
        comparison: &mut Comparison,
    ) -> Result<Option<Difference>, ClientError> {
        let mut source = self.reader(self.source, partition, shared.clone());
        let mut target = self.reader(self.target, partition, shared.clone());
        let mut original = source.next().await?;
        let mut copy = target.next().await?;
        while let Some(offset) = original
            .iter()
            .chain(&copy)
            .map(|record| record.offset)
            .min()
        {
            let is_next = |record: &mut Record| record.offset == offset;
            if let Err(difference) =
                comparison.add(original.take_if(is_next), copy.take_if(is_next))
            {
                return Ok(Some(difference));
            }
            if original.is_none() {
                original = source.next().await?;
            }
            if copy.is_none() {
                copy = target.next().await?;
            }
        }
        for client in [self.source, self.target] {
            let mut later = self.reader(
                client,
                partition,
                shared.end..self.offsets(client, partition).await?.end,
            );
            while comparison.has_unexplained()
                && let Some(record) = later.next().await?
            {
                comparison.supersede(&record);
            }
        }
        Ok(comparison.first_unexplained())
    }

    async fn offsets(&self, client: &Client, partition: i32) -> Result<Range<i64>, ClientError> {
        let (start, end) = client.bounds(self.topic, &[partition]).await?[&partition];
        Ok(start..end)
    }

    fn reader<'a>(&'a self, client: &'a Client, partition: i32, offsets: Range<i64>) -> Reader<'a> {
        let rest = Assignment {
            partition,
            from: offsets.start,
            to: Some(offsets.end),
        };
        Reader {
            client,
            topic: self.topic,
            rest,
            fetched: Box::new(std::iter::empty()),
        }
    }
}

struct Reader<'a> {
    client: &'a Client,
    topic: &'a str,
    rest: Assignment,
    fetched: Box<dyn Iterator<Item = Result<Record, ClientError>>>,
}

impl Reader<'_> {
    async fn next(&mut self) -> Result<Option<Record>, ClientError> {
        loop {
            if let Some(record) = self.fetched.next() {
                return record.map(Some);
            }
            let Some(delivery) =
                Consumer::fetch_once(self.client, self.topic, self.rest, FETCH_BYTES).await?
            else {
                return Ok(None);
            };
            self.rest.from = delivery.next;
            self.fetched = Box::new(delivery.records());
        }
    }
}
