//! The samples of the cluster, a node, a topic, a queue or a group over time, from what each node has recorded.

use super::call::Call;
use super::nodes;
use super::operation::Json;
use super::problem::Problem;
use laminarmq_broker_node::cluster::control::Request;
use laminarmq_broker_node::cluster::control::usage::{
    HistoryRange, HistorySubject, Point, Recording, UsageRequest,
};
use laminarmq_broker_node::limits::api::HISTORY_DELAY;
use laminarmq_broker_services::monitoring::usage::permit_history;
use laminarmq_broker_services::monitoring::whole;
use laminarmq_broker_services::queues::declared;
use laminarmq_broker_services::security::access::{Group, Topic, op};
use laminarmq_types::time::millis;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The rounding error of a sum of coverages, which nodes store with single precision.
const COVERAGE_ERROR: f64 = 1e-6;

/// The period that ends now. Up to `1h` there is a sample every ten seconds, and otherwise every four minutes.
#[derive(Clone, Copy, Default, Deserialize, JsonSchema)]
enum Range {
    #[serde(rename = "15m")]
    QuarterHour,
    #[default]
    #[serde(rename = "1h")]
    Hour,
    #[serde(rename = "6h")]
    SixHours,
    #[serde(rename = "24h")]
    Day,
}

impl From<Range> for HistoryRange {
    fn from(range: Range) -> Self {
        match range {
            Range::QuarterHour => Self::QuarterHour,
            Range::Hour => Self::Hour,
            Range::SixHours => Self::SixHours,
            Range::Day => Self::Day,
        }
    }
}

macro_rules! parameters {
    ($($name:ident { $($field:ident: $type:ty)? })+) => {$(
        #[derive(Deserialize, JsonSchema)]
        #[serde(deny_unknown_fields)]
        pub(super) struct $name {
            $($field: $type,)?
            #[serde(default)]
            range: Range,
        }
    )+};
}

parameters! {
    ClusterPeriod {}
    NodePeriod { node: i32 }
    TopicPeriod { topic: String }
    QueuePeriod { queue: String }
    GroupPeriod { group: String }
}

#[derive(Serialize, JsonSchema)]
#[schemars(rename = "{T}History")]
pub(super) struct History<T> {
    /// The oldest first. A sample that is unknown is missing. A node keeps its samples until it stops.
    samples: Vec<T>,
    /// The ends of the range, in milliseconds since 1970.
    from: i64,
    to: i64,
    interval_ms: i64,
    /// False if a node has no room for the subject in its history.
    is_recorded: bool,
    /// The nodes that have not responded. Their samples are missing.
    silent_nodes: Vec<i32>,
}

/// The values of all nodes at one time.
#[derive(Debug, PartialEq)]
struct Sum {
    time: i64,
    /// Whether each part of the subject is counted exactly once.
    is_complete: bool,
    values: Vec<Option<f64>>,
}

impl Sum {
    /// Takes the points of one time. One that covers the whole subject is enough.
    fn of(time: i64, points: &[Point]) -> Self {
        let is_whole = |coverage: f64| (coverage - 1.0).abs() < COVERAGE_ERROR;
        let wholes = points.iter().filter(|point| is_whole(point.coverage));
        let unknown = |point: &&Point| point.values.iter().filter(|value| value.is_none()).count();
        let parts = wholes
            .min_by_key(unknown)
            .map_or(points, std::slice::from_ref);
        let width = parts
            .iter()
            .map(|part| part.values.len())
            .min()
            .unwrap_or(0);
        let sum = |index: usize| parts.iter().map(|part| part.values[index]).sum();
        Self {
            time,
            is_complete: is_whole(parts.iter().map(|part| part.coverage).sum()),
            values: (0..width).map(sum).collect(),
        }
    }

    fn rate(&self, index: usize) -> Option<f64> {
        *self.values.get(index)?
    }

    fn count(&self, index: usize) -> Option<u64> {
        self.rate(index).map(whole)
    }
}

impl History<Sum> {
    fn of(call: &Call, range: Range, responses: BTreeMap<i32, Option<Recording>>) -> Self {
        let range = HistoryRange::from(range);
        let interval_ms = range.resolution().interval_ms();
        let settled_ms = call.node().env.now_ms() - millis(HISTORY_DELAY).cast_signed();
        let to = settled_ms - settled_ms.rem_euclid(interval_ms);
        let from = to - range.span_ms();
        let mut by_time = BTreeMap::<_, Vec<_>>::new();
        let mut silent_nodes = Vec::new();
        let mut is_left_out = false;
        for (node, response) in responses {
            let Some(recording) = response else {
                silent_nodes.push(node);
                continue;
            };
            is_left_out |= recording.is_left_out;
            for point in recording.points {
                by_time.entry(point.time_ms).or_default().push(point);
            }
        }
        let sums = by_time.range(from..=to);
        let samples = Vec::from_iter(sums.map(|(time, points)| Sum::of(*time, points)));
        Self {
            is_recorded: !is_left_out || samples.iter().any(|sum| sum.is_complete),
            samples,
            from,
            to,
            interval_ms,
            silent_nodes,
        }
    }

    async fn ask_all(call: &Call, subject: &HistorySubject, range: Range) -> Result<Self, Problem> {
        permit_history(call.context(), subject)?;
        let request = Request::Usage(UsageRequest::Recording(subject.clone(), range.into()));
        let responses = call.admin().control_all::<Recording>(&request).await?;
        let responses = responses
            .into_iter()
            .map(|(node, response)| (node, response.ok()));
        Ok(Self::of(call, range, responses.collect()))
    }

    /// A sum that lacks a part would be too low, so it becomes a gap.
    fn complete(mut self) -> Self {
        self.samples.retain(|sum| sum.is_complete);
        self
    }

    fn respond<T>(self, sample: impl Fn(&Sum) -> Option<T>) -> Json<History<T>> {
        Json(History {
            samples: self.samples.iter().filter_map(sample).collect(),
            from: self.from,
            to: self.to,
            interval_ms: self.interval_ms,
            is_recorded: self.is_recorded,
            silent_nodes: self.silent_nodes,
        })
    }
}

/// Rates are per second.
#[derive(Serialize, JsonSchema)]
pub(super) struct Throughput {
    time: i64,
    records_in: f64,
    bytes_in: f64,
    bytes_out: f64,
    lag: u64,
    /// Whether the sums lack a node, which was down then or has stopped since.
    is_partial: bool,
}

pub(super) async fn of_cluster(
    call: Call,
    ClusterPeriod { range }: ClusterPeriod,
    (): (),
) -> Result<Json<History<Throughput>>, Problem> {
    let history = History::ask_all(&call, &HistorySubject::Node, range).await?;
    Ok(history.respond(|sum| {
        Some(Throughput {
            time: sum.time,
            records_in: sum.rate(0)?,
            bytes_in: sum.rate(1)?,
            bytes_out: sum.rate(2)?,
            lag: sum.count(3)?,
            is_partial: !sum.is_complete,
        })
    }))
}

/// Rates are per second. A value is null if it is unknown.
#[derive(Serialize, JsonSchema)]
pub(super) struct NodeSample {
    time: i64,
    records_in: Option<f64>,
    bytes_in: Option<f64>,
    bytes_out: Option<f64>,
    disk_used_bytes: Option<u64>,
    resident_bytes: Option<u64>,
    connections: Option<u64>,
}

pub(super) async fn of_node(
    call: Call,
    NodePeriod { node, range }: NodePeriod,
    (): (),
) -> Result<Json<History<NodeSample>>, Problem> {
    nodes::known(&call, node)?;
    let request = UsageRequest::Recording(HistorySubject::Node, range.into());
    let recording = nodes::ask_briefly(&call.admin(), node, request).await;
    let history = History::of(&call, range, BTreeMap::from([(node, recording)]));
    Ok(history.respond(|sum| {
        Some(NodeSample {
            time: sum.time,
            records_in: sum.rate(0),
            bytes_in: sum.rate(1),
            bytes_out: sum.rate(2),
            disk_used_bytes: sum.count(4),
            resident_bytes: sum.count(5),
            connections: sum.count(6),
        })
    }))
}

/// Rates are per second. They are null in the first sample of a partition.
#[derive(Serialize, JsonSchema)]
pub(super) struct TopicSample {
    time: i64,
    records_in: Option<f64>,
    /// The growth of the logs. It is an estimate in an interval in which records were deleted.
    bytes_in: Option<f64>,
    /// The size of one replica of each partition, without the tier.
    bytes: Option<u64>,
}

pub(super) async fn of_topic(
    call: Call,
    TopicPeriod { topic, range }: TopicPeriod,
    (): (),
) -> Result<Json<History<TopicSample>>, Problem> {
    call.topic(&topic)?;
    let history = History::ask_all(&call, &HistorySubject::Topic(topic), range).await?;
    Ok(history.complete().respond(|sum| {
        Some(TopicSample {
            time: sum.time,
            records_in: sum.rate(0),
            bytes_in: sum.rate(1),
            bytes: sum.count(2),
        })
    }))
}

#[derive(Serialize, JsonSchema)]
pub(super) struct QueueSample {
    time: i64,
    ready: u64,
    held: u64,
    delayed: u64,
    /// Null if it is unknown, if the queue has no dead letters, or if the caller may not describe them.
    dead: Option<u64>,
}

pub(super) async fn of_queue(
    call: Call,
    QueuePeriod { queue, range }: QueuePeriod,
    (): (),
) -> Result<Json<History<QueueSample>>, Problem> {
    let subject = HistorySubject::Queue(queue.clone());
    permit_history(call.context(), &subject)?;
    let image = call.node().image();
    let topic = declared::find(&image, &queue)?;
    let letters = image
        .dead_letter_route(&topic, &queue)
        .map(|route| route.topic);
    let (history, dead) = tokio::join!(
        History::ask_all(&call, &subject, range),
        dead_letters(&call, letters, range)
    );
    let dead = dead.unwrap_or_default();
    Ok(history?.complete().respond(|sum| {
        Some(QueueSample {
            time: sum.time,
            ready: sum.count(0)?,
            held: sum.count(1)?,
            delayed: sum.count(2)?,
            dead: dead.get(&sum.time).copied(),
        })
    }))
}

/// The unfinished jobs of a queue of dead letters, by time.
async fn dead_letters(
    call: &Call,
    queue: Option<String>,
    range: Range,
) -> Option<BTreeMap<i64, u64>> {
    let queue = queue?;
    call.context().may(op::Describe, Topic(queue.as_str()))?;
    call.context().may(op::Describe, Group(queue.as_str()))?;
    let history = History::ask_all(call, &HistorySubject::Queue(queue), range).await;
    let sums = history.ok()?.complete().samples.into_iter();
    Some(
        sums.filter_map(|sum| Some((sum.time, sum.count(3)?)))
            .collect(),
    )
}

#[derive(Serialize, JsonSchema)]
pub(super) struct LagSample {
    time: i64,
    lag: u64,
}

pub(super) async fn of_group(
    call: Call,
    GroupPeriod { group, range }: GroupPeriod,
    (): (),
) -> Result<Json<History<LagSample>>, Problem> {
    let history = History::ask_all(&call, &HistorySubject::Group(group), range).await?;
    Ok(history.complete().respond(|sum| {
        Some(LagSample {
            time: sum.time,
            lag: sum.count(0)?,
        })
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sum(parts: &[(f32, Option<f64>)]) -> (bool, Option<f64>) {
        let points = parts.iter().map(|(coverage, value)| Point {
            time_ms: 0,
            coverage: f64::from(*coverage),
            values: vec![*value],
        });
        let sum = Sum::of(0, &Vec::from_iter(points));
        (sum.is_complete, sum.rate(0))
    }

    #[test]
    fn each_partition_counts_exactly_once() {
        let third = (1.0 / 3.0, Some(2.0));
        assert_eq!(sum(&[third; 3]), (true, Some(6.0)));
        assert!(!sum(&[third; 2]).0, "a leader is missing");
        assert!(!sum(&[third; 4]).0, "a former leader has reported too");
        let whole = (1.0, Some(6.0));
        assert_eq!(sum(&[(1.0, None), third, whole, whole]), (true, Some(6.0)));
        assert_eq!(sum(&[third, third, (1.0 / 3.0, None)]), (true, None));
    }
}
