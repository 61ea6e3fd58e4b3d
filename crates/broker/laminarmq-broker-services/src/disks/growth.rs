//! Predicts when the topics of this node fill its disk.
//!
//! Bytes that may be evicted count as free. A tiered topic takes no further space while its uploads keep up.

use crate::monitoring::{TopicSize, TopicSizes};
use crate::security::access::{Topic, op};
use crate::{NodeContext, RequestContext, backup};
use laminarmq_broker_node::base::env::pause;
use laminarmq_broker_node::limits::{
    GROWTH_FIRST_SAMPLE, GROWTH_HORIZON, GROWTH_INTERVAL, GROWTH_SAMPLES, GROWTH_TOPICS_NAMED,
    GROWTH_WINDOW_MIN, SHORTAGE_FREE_PART, UPLOAD_LAG_MAX,
};
use laminarmq_control::health::{Finding, Kind};
use laminarmq_metadata::TopicImage;
use laminarmq_types::retention::Retention;
use laminarmq_types::topic_names::is_internal;
use std::cmp::Reverse;
use std::sync::Arc;
use std::time::Duration;

/// The replicas of one topic on this node.
#[derive(Clone, Copy, Default)]
struct LocalSize {
    partitions: u64,
    /// Without `evictable_bytes`.
    bytes: u64,
    evictable_bytes: u64,
    end_offsets: u64,
    /// The number of offsets that are in no tier.
    pending_records: u64,
}

impl LocalSize {
    fn of(node: &NodeContext, topic: &TopicImage) -> Self {
        let partitions = topic.topic.partitions.iter();
        let routes = partitions.filter_map(|placed| node.router.route(placed.group));
        let mut sum = Self::default();
        for status in routes.map(|route| route.watch.status()) {
            let end = status.readable_end.get();
            let uploaded = status.tier_end.max(status.local_start_offset).get();
            sum.partitions += 1;
            sum.bytes += status.log_bytes.saturating_sub(status.evictable_bytes);
            sum.evictable_bytes += status.evictable_bytes;
            sum.end_offsets = sum.end_offsets.saturating_add(end);
            sum.pending_records += end.saturating_sub(uploaded);
        }
        sum
    }
}

/// The state of the uploads of all tiered topics.
#[derive(Clone, Copy)]
enum Uploads {
    Stalled,
    /// A topic whose uploads lack the records of more than this time is behind.
    Running {
        lag_max: Duration,
    },
}

impl Uploads {
    fn of(caller: RequestContext<'_>, is_short_of_space: bool) -> Self {
        let Some(report) = backup::report(caller).filter(|report| report.error.is_none()) else {
            return Self::Stalled;
        };
        // A node that is short of space does not wait for the interval of the backup.
        let lag_max = if is_short_of_space {
            UPLOAD_LAG_MAX
        } else {
            report.settings.age_max()
        };
        Self::Running { lag_max }
    }

    /// Whether they keep up with a topic that has got `new_records` within `window`.
    fn keep_up(
        self,
        size: LocalSize,
        segment_bytes: u64,
        new_records: u64,
        window: Duration,
    ) -> bool {
        let Self::Running { lag_max } = self else {
            return false;
        };
        // A slow partition collects records for an upload, and only whole segments are evicted.
        let usual_bytes = segment_bytes.saturating_mul(2 * size.partitions);
        let usual_records = new_records.saturating_mul(lag_max.as_secs()) / window.as_secs();
        size.bytes <= usual_bytes || size.pending_records <= usual_records
    }
}

/// How a topic goes on growing.
struct Trend<'a> {
    topic: &'a str,
    bytes_per_second: u64,
    /// The bytes that it gains until its retention deletes as much as arrives.
    headroom: u64,
    /// Whether it grows only because its uploads are behind.
    awaits_uploads: bool,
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
            awaits_uploads: false,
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
    let sizes = image.topics().filter_map(|topic| {
        let local = LocalSize::of(node, topic);
        let size = TopicSize {
            bytes: local.bytes,
            end_offsets: local.end_offsets,
        };
        (local.partitions > 0).then_some((topic.topic.id, size))
    });
    let sample = TopicSizes {
        time: node.env.monotonic(),
        topics: sizes.collect(),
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
pub(super) fn forecast(caller: RequestContext<'_>) -> Option<Finding> {
    let node = caller.node;
    let space =
        Some(node.disk.space.numbers()).filter(|space| space.is_open && space.measure.total > 0)?;
    let image = node.image();
    // The logs of the coordinators end at their checkpoints.
    let topics = image
        .topics()
        .filter(|topic| !is_internal(&topic.topic.name));
    let sizes = Vec::from_iter(topics.map(|topic| (&**topic, LocalSize::of(node, topic))));
    let evictable: u64 = sizes.iter().map(|(_, size)| size.evictable_bytes).sum();
    let free = space.measure.free + evictable;
    let total = space.measure.total;
    let uploads = Uploads::of(caller, free < total / SHORTAGE_FREE_PART);
    let mut trends = trends(node, &sizes, uploads, total)?;
    let seconds_left = seconds_until(free, &trends)?;
    trends.sort_by_key(|trend| Reverse(trend.gain(seconds_left)));
    // A topic that takes less than a twentieth of the largest share is not worth a remedy.
    let least = trends.first()?.gain(seconds_left) / 20;
    let largest = trends
        .iter()
        .take_while(|trend| trend.gain(seconds_left) > least);
    let awaits_uploads = largest.clone().any(|trend| trend.awaits_uploads);
    let visible = largest.filter(|trend| {
        caller
            .may_in(&image, op::Describe, Topic(trend.topic))
            .is_some()
    });
    let topics = Vec::from_iter(visible.take(GROWTH_TOPICS_NAMED).map(|trend| trend.topic));
    Some(describe(
        node.node_id,
        seconds_left,
        &topics,
        awaits_uploads,
    ))
}

/// `awaits_uploads`: tiered topics are among those that grow most.
fn describe(node: i32, seconds_left: u64, topics: &[&str], awaits_uploads: bool) -> Finding {
    let time = match seconds_left.div_ceil(60).max(2) {
        minutes @ ..120 => format!("{minutes} minutes"),
        minutes => format!("{} hours", minutes.div_ceil(60)),
    };
    let mut summary =
        format!("at its present growth, the disk of node {node} is full within {time}");
    if !topics.is_empty() {
        summary = format!("{summary}; these topics grow most: {}", topics.join(", "));
    }
    if !awaits_uploads {
        let step = "add space, or limit the topics with retention.bytes or a shorter retention";
        return Finding::new(Kind::FillingDisk, summary, step);
    }
    Finding::new(
        Kind::FillingDisk,
        format!("uploads to tiered storage are stalled or slower than the producers: {summary}"),
        "producers are rejected from then on; check the store with `laminarmq backup status`, add space, or slow down the producers",
    )
}

/// Leaves out the tiered topics whose uploads keep up. `None`: the samples cover too short a time.
fn trends<'a>(
    node: &NodeContext,
    sizes: &[(&'a TopicImage, LocalSize)],
    uploads: Uploads,
    disk_bytes: u64,
) -> Option<Vec<Trend<'a>>> {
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
    let mut trends = Vec::new();
    for &(TopicImage { topic, settings }, size) in sizes {
        let before = oldest.topics.get(&topic.id).copied().unwrap_or_default();
        let new_records = size.end_offsets.saturating_sub(before.end_offsets);
        let segment_bytes = settings.segment_bytes_on(disk_bytes);
        let is_uploaded = settings.tiering.is_enabled && !settings.tiering.is_copy_disabled;
        if is_uploaded && uploads.keep_up(size, segment_bytes, new_records, window) {
            continue;
        }
        let rate = size.bytes.saturating_sub(before.bytes) / window.as_secs();
        trends.push(Trend {
            awaits_uploads: is_uploaded,
            ..Trend::new(&topic.name, size, rate, &settings.retention_in_effect())
        });
    }
    Some(trends)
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
                ..LocalSize::default()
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

    #[test]
    fn uploads_are_behind_if_they_lack_both_many_bytes_and_a_long_time() {
        let running = Uploads::Running {
            lag_max: Duration::from_secs(60),
        };
        // Ten records arrive in a second.
        let keep_up = |uploads: Uploads, bytes, pending_records| {
            let size = LocalSize {
                partitions: 1,
                bytes,
                pending_records,
                ..LocalSize::default()
            };
            uploads.keep_up(size, 1000, 3000, Duration::from_secs(300))
        };
        assert!(keep_up(running, 2001, 600));
        assert!(keep_up(running, 2000, 601));
        assert!(!keep_up(running, 2001, 601));
        assert!(!keep_up(Uploads::Stalled, 0, 0));
    }
}
