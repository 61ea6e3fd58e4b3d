//! Scrubbing: reads all segments of this node at a limited rate, and verifies their checksums.
//!
//! - The first pass verifies the segments from before the start. Only then their large batches are sent from their files.
//! - Later passes verify all segments. Fetches from a segment that fails verify every batch, and return an error for corrupt ones.
//! - Scrubbing changes no file, and the shards never wait for it.

use crate::base::env::pause;
use crate::base::supervisor::blocking;
use crate::limits::{SCRUB_FIRST_DELAY, SCRUB_SEGMENT_BYTES_MIN, SCRUB_STEP_BYTES};
use crate::services::NodeContext;
use laminarmq::{FileEnv, ReadError, ScrubStep, SegmentScrub};
use laminarmq_core::shard::Input;
use laminarmq_replica::GroupId;
use std::sync::Arc;
use std::time::Duration;

/// The segments that a pass reads.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Scope {
    Unverified,
    All,
}

/// Runs passes until the broker stops.
pub(crate) async fn run(context: Arc<NodeContext>) {
    let Some(interval) = context.config.scrub_interval else {
        return;
    };
    pause(interval.min(SCRUB_FIRST_DELAY)).await;
    pass(&context, Scope::Unverified).await;
    loop {
        pause(interval).await;
        pass(&context, Scope::All).await;
    }
}

async fn pass(context: &NodeContext, scope: Scope) {
    let metrics = &context.metrics.scrub;
    for topic in context.image().topics() {
        for (partition, placed) in topic.topic.partitions.iter().enumerate() {
            // The pass stops at the present end of the log, which may grow faster than it is read.
            let (mut next, mut end) = (0, u64::MAX);
            while next < end
                && let Some((scrub, log_end)) = segment(context, placed.group, next).await
            {
                (next, end) = (scrub.info().end_index, end.min(log_end));
                if scope == Scope::Unverified && scrub.is_verified() {
                    continue;
                }
                if let Err(error) = verify(context, scrub).await {
                    context.router.report_unreadable(placed.group, &error);
                    tracing::error!(
                        topic = topic.topic.name,
                        partition,
                        %error,
                        "a segment is corrupt or unreadable: consumers get an error for these records from this node; check the \
                         disk, and the partition with `laminarmq log verify`"
                    );
                }
            }
        }
    }
    metrics.finished_pass();
}

/// Returns the segment with the entry `index` or the next one, and the end of the log. Partitions of other nodes have none.
async fn segment(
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
        let reading = blocking(move || (scrub.step(SCRUB_STEP_BYTES), scrub));
        // The runtime is shutting down.
        let Some((step, rest)) = reading.await else {
            return Ok(());
        };
        scrub = rest;
        let bytes = scrub.bytes_verified() - before;
        context.metrics.scrub.verified(bytes);
        let micros = bytes.max(SCRUB_SEGMENT_BYTES_MIN) * 1_000_000 / context.config.scrub_rate;
        pause(Duration::from_micros(micros)).await;
        if step? != ScrubStep::InProgress {
            return Ok(());
        }
    }
}
