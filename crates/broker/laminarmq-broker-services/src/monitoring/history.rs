//! The samples of this node and of its topics, queues and groups in the last day. They are in memory only.

use super::readings::{self, Meter, Replicas};
use super::series::{Row, Series, Slot, Table};
use super::state::{History, Recorded};
use crate::{NodeContext, RequestContext, groups};
use laminarmq_broker_node::base::env::pause;
use laminarmq_broker_node::cluster::control::usage::{
    GroupStalls, HistoryRange, HistorySubject, Point, Recording, Resolution,
};
use laminarmq_broker_node::limits::GROUP_METRICS_WAIT_MAX;
use laminarmq_broker_node::limits::api::{
    HISTORY_GROUPS_MIN, HISTORY_MEBIBYTES_MAX, HISTORY_MEBIBYTES_PER_QUEUE,
    HISTORY_STALLS_PER_MEBIBYTE,
};
use laminarmq_coordinator::groups::GroupLag;
use laminarmq_replica::GroupId;
use laminarmq_types::topic_names::TRANSACTIONS_TOPIC;
use std::sync::MutexGuard;
use std::time::Duration;
use tokio::time::timeout;

impl History {
    /// Runs until the broker stops.
    pub async fn record(&self, context: RequestContext<'_>) {
        let node = context.node;
        let mut replicas = Replicas::default();
        let mut traffic = readings::traffic(node);
        let mut meter = Meter::new(node.env.monotonic());
        loop {
            let time_ms = next_sample(node).await;
            let now = node.env.monotonic();
            let before = std::mem::replace(&mut traffic, readings::traffic(node));
            meter.add(std::array::from_fn(|at| {
                traffic[at].saturating_sub(before[at])
            }));
            replicas.observe(context, now);
            let mut groups = lags(context).await;
            if let Some(groups) = &mut groups {
                self.observe_stalls(node, groups);
                if node.config.is_secured() {
                    groups.retain_mut(hide_assigned_topics);
                }
            }
            for resolution in Resolution::ALL {
                if time_ms % resolution.interval_ms() == 0 {
                    replicas.end_interval(resolution, now);
                    let rates = meter.take_rates(resolution, now);
                    let slot = Slot {
                        time_ms,
                        resolution,
                    };
                    self.add(context, slot, rates, &replicas, groups.as_deref());
                }
            }
        }
    }

    fn add(
        &self,
        context: RequestContext<'_>,
        slot: Slot,
        traffic: Row<3>,
        replicas: &Replicas,
        groups: Option<&[GroupLag]>,
    ) {
        let node = context.node;
        let image = context.node.image();
        let mebibytes = mebibytes(node);
        let own = readings::node(context, traffic, groups);
        let topics = replicas.topics(&image);
        let queues = replicas.queues(node, &image);
        let lags = readings::groups(groups.unwrap_or_default());

        let mut recorded = self.lock();
        recorded.node.insert(slot, own);
        recorded
            .topics
            .retain(|id| image.topic_by_id(*id).is_some());
        recorded.topics.insert(slot, &topics, mebibytes);
        recorded
            .queues
            .retain(|id| image.topic_by_id(*id).is_some());
        recorded
            .queues
            .insert(slot, &queues, mebibytes / HISTORY_MEBIBYTES_PER_QUEUE);
        recorded
            .groups
            .insert(slot, &lags, mebibytes.max(HISTORY_GROUPS_MIN));
        if slot.resolution == Resolution::Fine {
            recorded.rates = replicas.records_per_second();
        }
    }

    /// It takes all topics. Those that a caller may not describe are left out when the stalls are read.
    fn observe_stalls(&self, node: &NodeContext, groups: &[GroupLag]) {
        let has_transactions = node.image().topic(TRANSACTIONS_TOPIC).is_some();
        let limit = mebibytes(node) * HISTORY_STALLS_PER_MEBIBYTE;
        let stalls = &mut self.lock().stalls;
        stalls.has_transactions = has_transactions;
        stalls.observe(groups, node.env.monotonic(), limit);
    }

    pub(super) fn recording(
        &self,
        node: &NodeContext,
        subject: &HistorySubject,
        range: HistoryRange,
    ) -> Recording {
        let image = node.image();
        let recorded = self.lock();
        let period = (range, node.env.now_ms());
        let id = |name: &str| image.topic(name).map(|topic| topic.topic.id);
        match subject {
            HistorySubject::Node => Recording {
                points: points(&recorded.node, period),
                is_left_out: false,
            },
            HistorySubject::Topic(name) => recording(&recorded.topics, id(name).as_ref(), period),
            HistorySubject::Queue(name) => recording(&recorded.queues, id(name).as_ref(), period),
            HistorySubject::Group(name) => recording(&recorded.groups, Some(name), period),
        }
    }

    pub(super) fn records_per_second(&self, partition: GroupId) -> f64 {
        let rate = self.lock().rates.get(&partition).copied();
        rate.map_or(0.0, f64::from)
    }

    pub(super) fn stalls(&self, group: &GroupLag, now: Duration) -> GroupStalls {
        self.lock().stalls.of(group, now)
    }

    fn lock(&self) -> MutexGuard<'_, Recorded> {
        self.0.lock().expect("no holder panics")
    }
}

/// Waits for the time of a sample, and returns it. It skips a sample if the clock has jumped, or the process was stopped.
async fn next_sample(node: &NodeContext) -> i64 {
    let interval_ms = Resolution::Fine.interval_ms();
    loop {
        let now_ms = node.env.now_ms();
        let time_ms = ((now_ms + interval_ms / 10).div_euclid(interval_ms) + 1) * interval_ms;
        pause(Duration::from_millis(time_ms.abs_diff(now_ms))).await;
        if (node.env.now_ms() - time_ms).abs() < interval_ms / 2 {
            return time_ms;
        }
    }
}

/// `None` if the coordinators do not respond.
async fn lags(context: RequestContext<'_>) -> Option<Vec<GroupLag>> {
    let asking = groups::lag(context, &context.node.monitoring.end_offsets);
    timeout(GROUP_METRICS_WAIT_MAX, asking).await.ok()?.ok()
}

/// The right to describe a group is enough to read its history, and a member can name any topic in an assignment.
/// Returns false if that hides all topics of the group: its lag is then unknown, not zero.
fn hide_assigned_topics(group: &mut GroupLag) -> bool {
    let had_topics = !group.topics.is_empty();
    group.retain_assigned(|_| false);
    !had_topics || !group.topics.is_empty()
}

/// The memory that the limits of the history follow.
fn mebibytes(node: &NodeContext) -> usize {
    let mebibytes = (node.config.limits.memory >> 20).min(HISTORY_MEBIBYTES_MAX);
    usize::try_from(mebibytes).expect("it was limited")
}

fn recording<K: Ord + Clone, const N: usize>(
    table: &Table<K, N>,
    key: Option<&K>,
    period: (HistoryRange, i64),
) -> Recording {
    let series = key.and_then(|key| table.get(key));
    Recording {
        points: series.map_or_else(Vec::new, |series| points(series, period)),
        is_left_out: series.is_none() && table.has_left_out(),
    }
}

fn points<const N: usize>(series: &Series<N>, (range, now_ms): (HistoryRange, i64)) -> Vec<Point> {
    let known = |value: &f32| (!value.is_nan()).then_some(f64::from(*value));
    let point = |(time_ms, row): (i64, Row<N>)| {
        // Only the row of a group has no coverage.
        let (coverage, values) = if N == 1 {
            (1.0, &row[..])
        } else {
            (row[0], &row[1..])
        };
        Point {
            time_ms,
            coverage: coverage.into(),
            values: values.iter().map(known).collect(),
        }
    };
    series.rows(range, now_ms).into_iter().map(point).collect()
}

/// A recorded count as an integer.
#[expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "the cast saturates, and a count is not negative"
)]
pub fn whole(count: f64) -> u64 {
    count as u64
}
