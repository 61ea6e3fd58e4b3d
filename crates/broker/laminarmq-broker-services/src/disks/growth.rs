//! Predicts when the topics of this node fill its disk.

use crate::monitoring::TopicSizes;
use crate::security::access::{Topic, op};
use crate::{NodeContext, RequestContext};
use laminarmq_broker_node::base::env::pause;
use laminarmq_broker_node::limits::{
    GROWTH_FIRST_SAMPLE, GROWTH_HORIZON, GROWTH_INTERVAL, GROWTH_SAMPLES, GROWTH_TOPICS_NAMED,
    GROWTH_WINDOW_MIN,
};
use laminarmq_control::messages::Growth;
use laminarmq_core::metadata::TopicImage;
use laminarmq_core::shard::Retention;
use laminarmq_core::topics::is_internal;
use std::cmp::Reverse;
use std::sync::Arc;

/// The replicas of one topic on this node.
#[derive(Clone, Copy, Default)]
struct LocalSize {
    partitions: u64,
    bytes: u64,
}

impl LocalSize {
    fn of(node: &NodeContext, topic: &TopicImage) -> Self {
        let partitions = topic.topic.partitions.iter();
        let routes = partitions.filter_map(|placed| node.router.route(placed.group));
        routes.fold(Self::default(), |sum, route| Self {
            partitions: sum.partitions + 1,
            bytes: sum.bytes + route.watch.status().log_bytes,
        })
    }
}

/// How a topic goes on growing.
struct Trend<'a> {
    topic: &'a str,
    bytes_per_second: u64,
    /// The bytes that it gains until its retention deletes as much as arrives.
    headroom: u64,
}

impl<'a> Trend<'a> {
    /// On a nearly full disk, retention deletes single batches, so the size of the segments adds nothing.
    fn new(topic: &'a str, size: LocalSize, bytes_per_second: u64, retention: &Retention) -> Self {
        let by_size = retention
            .bytes
            .map(|bytes| bytes.saturating_mul(size.partitions));
        let by_age = retention
            .age_ms
            .map(|age_ms| bytes_per_second.saturating_mul(age_ms) / 1000);
        let limit = by_size.into_iter().chain(by_age).min().unwrap_or(u64::MAX);
        Self {
            topic,
            bytes_per_second,
            headroom: limit.saturating_sub(size.bytes),
        }
    }

    fn gain(&self, seconds: u64) -> u64 {
        self.bytes_per_second
            .saturating_mul(seconds)
            .min(self.headroom)
    }
}

/// Records the sizes of the topics until the broker stops.
pub async fn run(node: Arc<NodeContext>) {
    pause(GROWTH_FIRST_SAMPLE).await;
    loop {
        record(&node);
        pause(GROWTH_INTERVAL).await;
    }
}

fn record(node: &NodeContext) {
    let image = node.image();
    let sizes = image
        .topics()
        .map(|topic| (topic.topic.id, LocalSize::of(node, topic).bytes));
    let sample = TopicSizes {
        time: node.env.monotonic(),
        bytes: sizes.filter(|(_, bytes)| *bytes > 0).collect(),
    };
    let mut samples = node
        .monitoring
        .topic_sizes
        .lock()
        .expect("no holder panics");
    if samples.len() == GROWTH_SAMPLES {
        samples.pop_front();
    }
    samples.push_back(sample);
}

/// Returns nothing unless the disk fills within the horizon. One that is full already is a problem of its own.
pub(super) fn forecast(caller: RequestContext<'_>) -> Option<Growth> {
    let node = caller.node;
    let space =
        Some(node.disk.space.numbers()).filter(|space| space.is_open && space.measure.total > 0)?;
    let image = node.image();
    let samples = node
        .monitoring
        .topic_sizes
        .lock()
        .expect("no holder panics");
    let oldest = samples.front()?;
    let window = node.env.monotonic().saturating_sub(oldest.time);
    if window < GROWTH_WINDOW_MIN {
        return None;
    }
    // The logs of the coordinators end at their checkpoints.
    let topics = image
        .topics()
        .filter(|topic| !is_internal(&topic.topic.name));
    let mut trends = Vec::from_iter(topics.map(|topic| {
        let size = LocalSize::of(node, topic);
        let before = oldest.bytes.get(&topic.topic.id).copied().unwrap_or(0);
        let rate = size.bytes.saturating_sub(before) / window.as_secs();
        Trend::new(
            &topic.topic.name,
            size,
            rate,
            &topic.settings.retention_in_effect(),
        )
    }));
    drop(samples);
    let seconds_left = seconds_until(space.measure.free, &trends)?;
    trends.sort_by_key(|trend| Reverse(trend.gain(seconds_left)));
    // A topic that takes less than a twentieth of the largest share is not worth a remedy.
    let least = trends.first()?.gain(seconds_left) / 20;
    let largest = trends
        .iter()
        .take_while(|trend| trend.gain(seconds_left) > least);
    let visible = largest.filter(|trend| {
        caller
            .may_in(&image, op::Describe, Topic(trend.topic))
            .is_some()
    });
    Some(Growth {
        seconds_left,
        topics: visible
            .take(GROWTH_TOPICS_NAMED)
            .map(|trend| trend.topic.to_owned())
            .collect(),
    })
}

/// The time until the topics have gained `free` bytes, in whole minutes, if that is within the horizon.
fn seconds_until(free: u64, trends: &[Trend<'_>]) -> Option<u64> {
    let gain = |seconds: u64| {
        (trends.iter()).fold(0, |sum: u64, trend| sum.saturating_add(trend.gain(seconds)))
    };
    let times = Vec::from_iter((60..=GROWTH_HORIZON.as_secs()).step_by(60));
    times
        .get(times.partition_point(|seconds| gain(*seconds) < free))
        .copied()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retention_ends_the_growth_of_a_topic() {
        let left = |free, age_ms, bytes| {
            let size = LocalSize {
                partitions: 2,
                bytes: 1000,
            };
            let retention = Retention {
                age_ms,
                bytes,
                ..Retention::default()
            };
            seconds_until(free, &[Trend::new("t", size, 10, &retention)])
        };
        assert_eq!(left(6000, None, None), Some(600));
        assert_eq!(left(864_001, None, None), None);
        assert_eq!(left(6000, Some(700_000), None), Some(600));
        assert_eq!(left(6000, Some(699_000), None), None);
        assert_eq!(left(6000, None, Some(3500)), Some(600));
        assert_eq!(left(6000, None, Some(3499)), None);
    }
}
