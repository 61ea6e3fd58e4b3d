//! Ends or extends leases by their receipts.

use super::queue::Queue;
use super::receipt::Receipt;
use crate::queues::leaders::concurrently;
use crate::queues::limits::JOBS_MAX;
use crate::security::access::op;
use laminarmq_broker_node::limits::api::LEADER_WAIT_MAX;
use laminarmq_control::queues::{Outcome, QueueError};
use laminarmq_control::shares::Acknowledgement;
use laminarmq_core::queues::limits::RETRY_DELAY_MAX;
use std::collections::BTreeMap;
use std::time::Duration;

/// Returns a result for each receipt, once its outcome is committed. After an error of the whole request, none has had an effect.
pub async fn acknowledge(
    queue: &Queue<'_, op::Read>,
    outcomes: &[(String, Outcome)],
) -> Result<Vec<Result<(), QueueError>>, QueueError> {
    if outcomes.len() > JOBS_MAX {
        return Err(QueueError::Invalid(format!(
            "a request has at most {JOBS_MAX} receipts, not {}",
            outcomes.len()
        )));
    }
    let mut by_partition = BTreeMap::<i32, (Vec<usize>, Vec<Acknowledgement>)>::new();
    for (index, (text, outcome)) in outcomes.iter().enumerate() {
        check(queue, *outcome)?;
        if let Some(Receipt {
            partition,
            offset,
            holder,
        }) = Receipt::decode(text, queue.id())
        {
            let (indexes, acknowledgements) = by_partition.entry(partition).or_default();
            indexes.push(index);
            acknowledgements.push(Acknowledgement {
                holder,
                offset,
                outcome: *outcome,
            });
        }
    }
    let deadline = queue.node.env.monotonic() + LEADER_WAIT_MAX;
    let requests = Vec::from_iter(by_partition.into_iter().map(
        |(partition, (indexes, acknowledgements))| async move {
            let answer = queue
                .partition(partition, deadline)
                .acknowledge(queue.name(), acknowledgements)
                .await;
            (indexes, answer)
        },
    ));
    let mut results = vec![Err(QueueError::InvalidReceipt); outcomes.len()];
    for (indexes, answer) in concurrently(requests).await {
        for (position, index) in indexes.into_iter().enumerate() {
            results[index] = match &answer {
                Ok(each) => each[position]
                    .clone()
                    .map_err(|stale| QueueError::Stale(stale.reason)),
                Err(error) => Err(error.clone().into()),
            };
        }
    }
    Ok(results)
}

fn check(queue: &Queue<'_, op::Read>, outcome: Outcome) -> Result<(), QueueError> {
    match outcome {
        Outcome::Extend { lease_ms } => queue.lease(lease_ms).map(drop),
        Outcome::Release { delay_ms } => match delay_ms.map(Duration::from_millis) {
            Some(delay) if delay > RETRY_DELAY_MAX => Err(QueueError::Invalid(format!(
                "the delay of a retry is at most {RETRY_DELAY_MAX:?}, not {delay:?}"
            ))),
            _ => Ok(()),
        },
        Outcome::Accept | Outcome::Reject | Outcome::Undelivered => Ok(()),
    }
}
