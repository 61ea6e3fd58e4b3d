//! Scrubbing: reads all segments of this node at a limited rate, and verifies their checksums.
//!
//! - A pass reads the logs in the order of their groups, so the metadata log is the first. It saves its position, and the next start
//!   continues there: no segment starves on a node that restarts often.
//! - The first pass of a process then returns to the segments before that position. They may have changed while the node was stopped.
//! - A pass over all segments is due one interval after the last one, also over restarts.
//! - A segment that fails is reported to its replica, which repairs it. The shards never wait for the scrubbing.

use crate::NodeContext;
use laminarmq::{FileEnv, ReadError, ScrubStep, SegmentScrub};
use laminarmq_broker_node::base::env::pause;
use laminarmq_broker_node::base::supervisor::{Work, blocking};
use laminarmq_broker_node::disk::budget::Urgency;
use laminarmq_broker_node::disk::data_dir::{ScrubPosition, ScrubProgress};
use laminarmq_broker_node::limits::{
    SCRUB_FIRST_DELAY, SCRUB_SAVE_EVERY, SCRUB_SEGMENT_BYTES_MIN, SCRUB_STEP_BYTES,
};
use laminarmq_replica::GroupId;
use laminarmq_shard::Input;
use laminarmq_types::ids::METADATA_GROUP;
use laminarmq_types::topic_names::METADATA_TOPIC;
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

const FIRST: ScrubPosition = ScrubPosition { group: 0, index: 0 };
const END: ScrubPosition = ScrubPosition {
    group: u64::MAX,
    index: u64::MAX,
};

/// The segments that a pass reads.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Scope {
    Unverified,
    All,
}

/// Runs passes until the broker stops.
#[inline(never)]
pub fn run(context: Arc<NodeContext>) -> Work {
    Box::pin(async move {
        let Some(interval) = context.config.scrub_interval else {
            return;
        };
        let root = context.config.data_dir.clone();
        let saved = blocking(move || ScrubProgress::read(&root)).await.flatten();
        let mut scrubber = Scrubber {
            context: &context,
            progress: saved.unwrap_or_else(|| ScrubProgress::new(context.env.now_ms())),
            saved_at: context.env.monotonic(),
        };
        pause(interval.min(SCRUB_FIRST_DELAY)).await;
        let is_due = scrubber.until_due(interval).is_zero();
        scrubber
            .pass(if is_due {
                Scope::All
            } else {
                Scope::Unverified
            })
            .await;
        loop {
            pause(scrubber.until_due(interval)).await;
            scrubber.pass(Scope::All).await;
        }
    })
}

struct Scrubber<'a> {
    context: &'a NodeContext,
    progress: ScrubProgress,
    /// By the monotonic clock.
    saved_at: Duration,
}

impl Scrubber<'_> {
    /// The time until the next pass over all segments. If the clock was set back, the interval begins now.
    fn until_due(&mut self, interval: Duration) -> Duration {
        let now_ms = self.context.env.now_ms();
        self.progress.completed_ms = self.progress.completed_ms.min(now_ms);
        interval.saturating_sub(Duration::from_millis(
            now_ms.abs_diff(self.progress.completed_ms),
        ))
    }

    async fn pass(&mut self, scope: Scope) {
        let resumed_at = self.progress.next;
        self.verify_logs(resumed_at..END, scope).await;
        self.progress.next = FIRST;
        if scope == Scope::All {
            self.progress.completed_ms = self.context.env.now_ms();
        }
        self.save().await;
        if resumed_at != FIRST {
            self.verify_logs(FIRST..resumed_at, Scope::Unverified).await;
            self.progress.next = FIRST;
            self.save().await;
        }
        self.context.metrics.scrub.finished_pass();
    }

    async fn verify_logs(&mut self, range: Range<ScrubPosition>, scope: Scope) {
        let image = self.context.image();
        let mut logs = BTreeMap::from([(METADATA_GROUP.0, (METADATA_TOPIC, 0))]);
        for topic in image.topics().map(|it| &it.topic) {
            let partitions = topic.partitions.iter().enumerate();
            logs.extend(partitions.map(|(number, it)| (it.group.0, (topic.name.as_str(), number))));
        }
        for (&group, &name) in logs.range(range.start.group..=range.end.group) {
            let first = range.start.max(ScrubPosition { group, index: 0 });
            let end = range.end.min(ScrubPosition { group, ..END });
            self.verify_log(GroupId(group), name, first.index..end.index, scope)
                .await;
        }
    }

    async fn verify_log(
        &mut self,
        group: GroupId,
        (topic, partition): (&str, usize),
        indexes: Range<u64>,
        scope: Scope,
    ) {
        let context = self.context;
        // The pass stops at the present end of the log, which may grow faster than it is read.
        let mut next = indexes.start;
        let mut end = indexes.end;
        while next < end
            && let Some((scrub, log_end)) = segment(context, group, next).await
        {
            (next, end) = (scrub.info().end_index, end.min(log_end));
            if scope == Scope::Unverified && scrub.is_verified() {
                continue;
            }
            if let Err(error) = verify(context, scrub).await {
                context.router.report_unreadable(group, &error);
                tracing::error!(
                    topic,
                    partition,
                    %error,
                    "a segment is corrupt or unreadable: it is repaired from another replica; without one, consumers get an error \
                     for these records; check the disk, and follow the repair with `laminarmq cluster health`"
                );
            }
            self.progress.next = ScrubPosition {
                group: group.0,
                index: next,
            };
            if context.env.monotonic() >= self.saved_at + SCRUB_SAVE_EVERY {
                self.save().await;
            }
        }
    }

    async fn save(&mut self) {
        let root = self.context.config.data_dir.clone();
        let progress = self.progress;
        if let Some(Err(error)) = blocking(move || progress.write(&root)).await {
            tracing::debug!(%error, "cannot save the position of the scrubbing; a restart repeats a part of the pass");
        }
        self.saved_at = self.context.env.monotonic();
    }
}

/// Returns the segment with the entry `index` or the next one, and the end of the log. Partitions of other nodes have none.
pub(super) async fn segment(
    context: &NodeContext,
    group: GroupId,
    index: u64,
) -> Option<(SegmentScrub<FileEnv>, u64)> {
    let input = |reply| Input::Scrub {
        group,
        index,
        reply,
    };
    context.ask_shard(group, input).await.ok()?
}

async fn verify(context: &NodeContext, mut scrub: SegmentScrub<FileEnv>) -> Result<(), ReadError> {
    loop {
        let before = scrub.bytes_verified();
        let began = context.disk.budget.now();
        let reading = blocking(move || (scrub.step(SCRUB_STEP_BYTES), scrub));
        // The runtime is shutting down.
        let Some((step, rest)) = reading.await else {
            return Ok(());
        };
        scrub = rest;
        let bytes = scrub.bytes_verified() - before;
        context.metrics.scrub.verified(bytes);
        let micros = bytes.max(SCRUB_SEGMENT_BYTES_MIN) * 1_000_000 / context.config.scrub_rate;
        let of_budget = context.disk.budget.charge(began, Urgency::Normal);
        pause(of_budget.max(Duration::from_micros(micros))).await;
        if step? != ScrubStep::InProgress {
            return Ok(());
        }
    }
}
