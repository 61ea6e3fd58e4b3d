//! The rates and the lag of this node in the last hour. They are in memory only.

use super::state::{History, Recorded};
use crate::{RequestContext, groups};
use laminarmq_broker_node::base::env::pause;
use laminarmq_broker_node::cluster::control::usage::{LagHistory, Sample};
use laminarmq_broker_node::limits::GROUP_METRICS_WAIT_MAX;
use laminarmq_broker_node::limits::api::{HISTORY_GROUPS_MAX, HISTORY_INTERVAL, HISTORY_SAMPLES};
use laminarmq_broker_node::metrics::Amount;
use laminarmq_core::groups::GroupLag;
use laminarmq_replica::GroupId;
use std::collections::{BTreeMap, VecDeque};
use std::sync::MutexGuard;
use std::time::Duration;
use tokio::time::timeout;

#[expect(clippy::cast_precision_loss, reason = "a rate need not be exact")]
fn rate(before: u64, now: u64, elapsed: Duration) -> f64 {
    now.saturating_sub(before) as f64 / elapsed.max(HISTORY_INTERVAL / 2).as_secs_f64()
}

fn push<T>(series: &mut VecDeque<T>, value: T) {
    if series.len() == HISTORY_SAMPLES {
        series.pop_front();
    }
    series.push_back(value);
}

impl History {
    /// Runs until the broker stops. All nodes take their samples at the same times of the clock, so that they can be added.
    pub async fn record(&self, context: RequestContext<'_>) {
        let node = context.node;
        let interval_ms = i64::try_from(HISTORY_INTERVAL.as_millis()).expect("some seconds");
        let mut before = (node.env.monotonic(), node.metrics.data.totals());
        loop {
            let now_ms = node.env.now_ms();
            let time_ms = ((now_ms + interval_ms / 10).div_euclid(interval_ms) + 1) * interval_ms;
            pause(Duration::from_millis(time_ms.abs_diff(now_ms))).await;
            let now = (node.env.monotonic(), node.metrics.data.totals());
            let groups = timeout(
                GROUP_METRICS_WAIT_MAX,
                groups::lag(context, &node.monitoring.end_offsets),
            )
            .await;
            let mut groups = groups.ok().and_then(Result::ok);
            // The right to describe a group is enough to read its history.
            for group in groups.iter_mut().flatten() {
                group.retain_assigned(|_| !node.config.is_secured());
            }
            let (mut recorded, elapsed) = (self.lock(), now.0.saturating_sub(before.0));
            recorded.add_partitions(context, elapsed);
            let lag = recorded.add_lags(groups);
            push(
                &mut recorded.samples,
                Sample {
                    time_ms,
                    lag,
                    ..flow(before.1, now.1, elapsed)
                },
            );
            before = now;
        }
    }

    pub(super) fn samples(&self) -> Vec<Sample> {
        self.lock().samples.iter().copied().collect()
    }

    pub(super) fn records_per_second(&self, partition: GroupId) -> f64 {
        self.lock()
            .partitions
            .get(&partition)
            .map_or(0.0, |it| it.1)
    }

    pub(super) fn lag_of(&self, group: &str) -> LagHistory {
        let recorded = self.lock();
        let lags = recorded
            .lags
            .get(group)
            .into_iter()
            .flat_map(|it| it.iter().rev());
        recorded
            .samples
            .iter()
            .rev()
            .zip(lags)
            .map(|(sample, lag)| (sample.time_ms, (*lag).into()))
            .collect()
    }

    fn lock(&self) -> MutexGuard<'_, Recorded> {
        self.0.lock().expect("no holder panics")
    }
}

fn flow([produced, fetched]: [Amount; 2], now: [Amount; 2], elapsed: Duration) -> Sample {
    Sample {
        records_in: rate(produced.records, now[0].records, elapsed),
        bytes_in: rate(produced.bytes, now[0].bytes, elapsed),
        bytes_out: rate(fetched.bytes, now[1].bytes, elapsed),
        ..Sample::default()
    }
}

impl Recorded {
    fn add_partitions(&mut self, context: RequestContext<'_>, elapsed: Duration) {
        let known = context
            .node
            .router
            .status()
            .into_iter()
            .filter(|(_, it)| it.high_watermark.is_some());
        self.partitions = known
            .map(|(group, status)| {
                let end = status.readable_end.get();
                (
                    group,
                    (
                        end,
                        self.partitions
                            .get(&group)
                            .map_or(0.0, |before| rate(before.0, end, elapsed)),
                    ),
                )
            })
            .collect();
    }

    /// Returns the sum. A lag that is unknown keeps its last value, and so do all if the coordinators have not responded.
    fn add_lags(&mut self, groups: Option<Vec<GroupLag>>) -> u64 {
        let Some(groups) = groups else {
            self.lags
                .values_mut()
                .for_each(|it| push(it, it.back().copied().unwrap_or(0)));
            return self.samples.back().map_or(0, |it| it.lag);
        };
        let mut lags = BTreeMap::from_iter(groups.iter().map(|it| (&it.group, it.unread())));
        let sum = lags.values().flatten().sum();
        self.lags.retain(|group, series| {
            let Some(lag) = lags.remove(group) else {
                return false;
            };
            push(
                series,
                lag.map(narrow).or(series.back().copied()).unwrap_or(0),
            );
            true
        });
        let new = lags
            .into_iter()
            .filter_map(|(group, lag)| Some((group.clone(), VecDeque::from([narrow(lag?)]))));
        self.lags
            .extend(new.take(HISTORY_GROUPS_MAX - self.lags.len()));
        sum
    }
}

fn narrow(lag: u64) -> u32 {
    u32::try_from(lag).unwrap_or(u32::MAX)
}
