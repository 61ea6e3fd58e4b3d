//! Rejects batches whose records have invalid due times.

use super::error::{InvalidDelays, ProduceError};
use crate::NodeContext;
use bytes::Bytes;
use laminarmq_broker_node::base::routing::Handover;
use laminarmq_broker_node::limits::RECORD_ERRORS_MAX;
use laminarmq_core::queues::delay::{self, InvalidDelay};
use laminarmq_core::topics::TopicSettings;
use laminarmq_kafka::batch::{BatchError, BatchHeader, BatchLimits, Compression, records};
use std::time::Duration;

/// A queue without delays rejects a delayed job, which it would deliver early. Other topics ignore the header.
#[inline]
pub(super) fn are_checked(settings: &TopicSettings) -> bool {
    settings.queue.is_declared || settings.queue.delay_max().is_some()
}

/// Before it waits, it sends the earlier batches of the request.
pub(super) async fn check(
    node: &NodeContext,
    settings: &TopicSettings,
    batch: Bytes,
    limits: BatchLimits,
    earlier: Option<&mut Handover>,
) -> Result<(), ProduceError> {
    let (now_ms, max) = (node.time.for_queues().wall_ms, settings.queue.delay_max());
    let invalid = if BatchHeader::parse(&batch)?.attributes.codec() == Ok(Compression::None) {
        scan(&batch, &limits, now_ms, max)?
    } else {
        if let Some(earlier) = earlier {
            earlier.send(&node.router).await;
        }
        node.run_batch_job(move || scan(&batch, &limits, now_ms, max))
            .await??
    };
    match invalid.is_empty() {
        true => Ok(()),
        false => Err(InvalidDelays(invalid).into()),
    }
}

fn scan(
    batch: &Bytes,
    limits: &BatchLimits,
    now_ms: i64,
    max: Option<Duration>,
) -> Result<Vec<(i32, InvalidDelay)>, BatchError> {
    let mut invalid = Vec::new();
    for (index, record) in (0..).zip(records(batch, limits)?) {
        invalid.extend(
            delay::check(&record?, now_ms, max)
                .err()
                .map(|why| (index, why)),
        );
        if invalid.len() == RECORD_ERRORS_MAX {
            break;
        }
    }
    Ok(invalid)
}
