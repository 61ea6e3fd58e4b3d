//! Ends or extends leases by their receipts.

use super::queue::Queue;
use super::receipt::Receipt;
use crate::queues::leaders::concurrently;
use crate::queues::limits::{JOBS_MAX, OUTCOME_BYTES, OUTCOMES_BYTES_MAX};
use crate::security::access::op;
use laminarmq_broker_node::limits::api::LEADER_WAIT_MAX;
use laminarmq_control::queues::shares::LeaseOutcome;
use laminarmq_control::queues::{Outcome, QueueError, Verdict, abridge};
use laminarmq_shard::queues::shorten;
use laminarmq_types::queues::limits::RETRY_DELAY_MAX;
use serde_json::json;
use std::collections::BTreeMap;
use std::time::Duration;

/// Returns a result for each receipt, once its outcome is committed. After an error of the whole request, none has had an effect.
pub async fn acknowledge(
    queue: &Queue<'_, op::Read>,
    outcomes: &[Verdict],
) -> Result<Vec<Result<(), QueueError>>, QueueError> {
    if outcomes.len() > JOBS_MAX {
        return Err(QueueError::Invalid(format!(
            "a request has at most {JOBS_MAX} receipts, not {}",
            outcomes.len()
        )));
    }
    let by_partition = by_partition(queue, outcomes)?;
    let deadline = queue.node.env.monotonic() + LEADER_WAIT_MAX;
    let mut requests = Vec::new();
    for (partition, list) in by_partition {
        for part in into_parts(list, outcomes) {
            let leader = queue.partition(partition, deadline);
            let asking =
                leader.acknowledge(queue.name(), part.outcomes, part.reasons, part.details);
            requests.push(async move { (part.indexes, asking.await) });
        }
    }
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
    record_for_connection(queue, outcomes, &results);
    Ok(results)
}

/// The outcomes of one request to a leader. All of its lists have the same length.
#[derive(Default)]
struct Part {
    /// The places of the outcomes among the verdicts.
    indexes: Vec<usize>,
    outcomes: Vec<LeaseOutcome>,
    reasons: Vec<Option<String>>,
    details: Vec<Option<String>>,
    /// An upper bound of their size as JSON, in bytes.
    bytes: usize,
}

/// Splits the outcomes of a partition so that their texts fit into the requests.
fn into_parts(list: Vec<(usize, LeaseOutcome)>, verdicts: &[Verdict]) -> Vec<Part> {
    let has_texts = (verdicts.iter()).any(|it| it.reason.is_some() || it.detail.is_some());
    let mut parts = Vec::new();
    let mut part = Part::default();
    for (index, outcome) in list {
        let Verdict { reason, detail, .. } = &verdicts[index];
        let reason = reason.as_deref().map(|text| shorten(text).to_owned());
        let detail = detail.as_deref().filter(|text| !text.is_empty());
        let detail = detail.map(|text| abridge(text).into_owned());
        let texts = reason.iter().chain(&detail);
        let bytes = OUTCOME_BYTES
            + texts
                .map(|text| json!(text).to_string().len())
                .sum::<usize>();
        if has_texts && part.bytes + bytes > OUTCOMES_BYTES_MAX {
            parts.push(std::mem::take(&mut part));
        }
        part.bytes += bytes;
        part.indexes.push(index);
        part.outcomes.push(outcome);
        part.reasons.push(reason);
        part.details.push(detail);
    }
    parts.push(part);
    parts
}

/// The outcomes with a valid receipt, each with its index in the request.
fn by_partition(
    queue: &Queue<'_, op::Read>,
    verdicts: &[Verdict],
) -> Result<BTreeMap<i32, Vec<(usize, LeaseOutcome)>>, QueueError> {
    let mut found = BTreeMap::<_, Vec<_>>::new();
    for (index, verdict) in verdicts.iter().enumerate() {
        check(queue, verdict.outcome)?;
        if let Some(receipt) = Receipt::decode(&verdict.receipt, queue.id()) {
            let outcome = LeaseOutcome {
                holder: receipt.holder,
                offset: receipt.offset,
                outcome: verdict.outcome,
            };
            found
                .entry(receipt.partition)
                .or_default()
                .push((index, outcome));
        }
    }
    Ok(found)
}

fn record_for_connection(
    queue: &Queue<'_, op::Read>,
    verdicts: &[Verdict],
    results: &[Result<(), QueueError>],
) {
    let Some(held) = queue.held_jobs else {
        return;
    };
    for (verdict, result) in verdicts.iter().zip(results) {
        match (verdict.outcome, result) {
            (_, Err(_)) => {}
            (Outcome::Extend { lease_ms }, Ok(())) => {
                held.record_extension(
                    lease_ms.map_or(queue.policy.lock_duration, Duration::from_millis),
                );
            }
            (_, Ok(())) => held.record_outcomes(1),
        }
    }
}

fn check(queue: &Queue<'_, op::Read>, outcome: Outcome) -> Result<(), QueueError> {
    match outcome {
        Outcome::Extend { lease_ms } => queue.lease(lease_ms).map(drop),
        Outcome::Release { delay_ms } | Outcome::Postpone { delay_ms } => {
            match delay_ms.map(Duration::from_millis) {
                Some(delay) if delay > RETRY_DELAY_MAX => Err(QueueError::Invalid(format!(
                    "the delay of a retry is at most {RETRY_DELAY_MAX:?}, not {delay:?}"
                ))),
                _ => Ok(()),
            }
        }
        Outcome::Accept | Outcome::Reject | Outcome::Undelivered | Outcome::Gap => Ok(()),
    }
}
