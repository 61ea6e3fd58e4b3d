//! Accepts, releases and rejects jobs, and extends their leases. A success means that the outcome is committed.

use super::failure_detail::FailureDetail;
use crate::api::call::Call;
use crate::api::operation::{Budgeted, EmptyBody, Json};
use crate::api::parameters::OfQueue;
use crate::api::problem::Problem;
use crate::api::seconds::Seconds;
use laminarmq_broker_services::queues::declared::{self, Queue};
use laminarmq_broker_services::security::access::op;
use laminarmq_control::queues::{Outcome, Verdict};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(in crate::api) struct OfLease {
    queue: String,
    receipt: String,
}

pub(in crate::api) async fn accept(
    call: Call,
    OfLease { queue, receipt }: OfLease,
    _: Budgeted<EmptyBody>,
) -> Result<(), Problem> {
    acknowledge_one(&call, &queue, (receipt, Outcome::Accept).into()).await
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(in crate::api) struct Rejection {
    queue: String,
    receipt: String,
    /// Why the job has failed. Its dead letter keeps the first 200 bytes.
    reason: Option<String>,
}

pub(in crate::api) async fn reject(
    call: Call,
    Rejection {
        queue,
        receipt,
        reason,
    }: Rejection,
    mut detail: FailureDetail,
) -> Result<(), Problem> {
    acknowledge_one(
        &call,
        &queue,
        Verdict {
            receipt,
            outcome: Outcome::Reject,
            reason,
            detail: detail.text.take(),
        },
    )
    .await
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(in crate::api) struct Postponement {
    queue: String,
    receipt: String,
    /// Seconds until the job is delivered again; by default the backoff of the queue. With 0, it is ready at once.
    delay: Option<Seconds>,
}

pub(in crate::api) async fn postpone(
    call: Call,
    Postponement {
        queue,
        receipt,
        delay,
    }: Postponement,
    _: Budgeted<EmptyBody>,
) -> Result<(), Problem> {
    let delay_ms = delay.map(Seconds::millis);
    acknowledge_one(
        &call,
        &queue,
        (receipt, Outcome::Postpone { delay_ms }).into(),
    )
    .await
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(in crate::api) struct Release {
    queue: String,
    receipt: String,
    /// Seconds until the next delivery; by default the backoff of the queue.
    delay: Option<Seconds>,
    /// Why the delivery has failed. The job keeps the first 200 bytes.
    reason: Option<String>,
}

pub(in crate::api) async fn release(
    call: Call,
    release: Release,
    mut detail: FailureDetail,
) -> Result<(), Problem> {
    let delay_ms = release.delay.map(Seconds::millis);
    acknowledge_one(
        &call,
        &release.queue,
        Verdict {
            receipt: release.receipt,
            outcome: Outcome::Release { delay_ms },
            reason: release.reason,
            detail: detail.text.take(),
        },
    )
    .await
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(in crate::api) struct Extension {
    queue: String,
    receipt: String,
    /// Seconds from now until the lease ends: 1 to 43,200. The queue has the default.
    lease: Option<Seconds>,
}

pub(in crate::api) async fn extend(
    call: Call,
    extension: Extension,
    _: Budgeted<EmptyBody>,
) -> Result<(), Problem> {
    let lease_ms = extension.lease.map(Seconds::millis);
    acknowledge_one(
        &call,
        &extension.queue,
        (extension.receipt, Outcome::Extend { lease_ms }).into(),
    )
    .await
}

async fn acknowledge_one(call: &Call, queue: &str, verdict: Verdict) -> Result<(), Problem> {
    let queue = Queue::open(call.checked_context()?, op::Read, queue)?;
    let mut results = declared::acknowledge(&queue, &[verdict]).await?;
    Ok(results.pop().expect("one per receipt")?)
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(in crate::api) struct Outcomes {
    /// At most 500.
    outcomes: Vec<JobOutcome>,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct JobOutcome {
    receipt: String,
    outcome: OutcomeName,
    /// Only for `release` and `reject`.
    reason: Option<String>,
    /// Only for `release` and `reject`: a stack trace, for example. A dead letter keeps 8 KiB of its beginning and its end.
    detail: Option<String>,
    /// Only for `release` and `postpone`.
    delay: Option<Seconds>,
    /// Only for `extend`.
    lease: Option<Seconds>,
}

#[derive(Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(inline)]
enum OutcomeName {
    Accept,
    Release,
    Reject,
    Extend,
    Postpone,
}

impl JobOutcome {
    fn into_verdict(self) -> Result<Verdict, Problem> {
        if (self.reason.is_some() || self.detail.is_some())
            && !matches!(self.outcome, OutcomeName::Release | OutcomeName::Reject)
        {
            return Err(Problem::invalid(
                "only release and reject have a reason or a detail",
            ));
        }
        let outcome = match (
            self.outcome,
            self.delay.map(Seconds::millis),
            self.lease.map(Seconds::millis),
        ) {
            (OutcomeName::Accept, None, None) => Outcome::Accept,
            (OutcomeName::Reject, None, None) => Outcome::Reject,
            (OutcomeName::Release, delay_ms, None) => Outcome::Release { delay_ms },
            (OutcomeName::Postpone, delay_ms, None) => Outcome::Postpone { delay_ms },
            (OutcomeName::Extend, None, lease_ms) => Outcome::Extend { lease_ms },
            _ => {
                return Err(Problem::invalid(
                    "only release and postpone have a delay, and only extend a lease",
                ));
            }
        };
        Ok(Verdict {
            receipt: self.receipt,
            outcome,
            reason: self.reason,
            detail: self.detail,
        })
    }
}

#[derive(Serialize, JsonSchema)]
pub(in crate::api) struct Acknowledged {
    /// The other outcomes are committed.
    failures: Vec<FailedOutcome>,
}

#[derive(Serialize, JsonSchema)]
struct FailedOutcome {
    receipt: String,
    #[serde(flatten)]
    problem: Problem,
}

pub(in crate::api) async fn acknowledge(
    call: Call,
    OfQueue { queue }: OfQueue,
    Budgeted(Json(body)): Budgeted<Json<Outcomes>>,
) -> Result<Json<Acknowledged>, Problem> {
    let queue = Queue::open(call.checked_context()?, op::Read, &queue)?;
    let bytes = body.outcomes.iter().map(|outcome| {
        size_of_val(outcome)
            + outcome.receipt.len()
            + outcome.reason.as_ref().map_or(0, String::len)
            + outcome.detail.as_ref().map_or(0, String::len)
    });
    // They take the place of the body, whose memory was released.
    let _memory = call.accounts.requests.charge(bytes.sum());
    let outcomes = body
        .outcomes
        .into_iter()
        .map(JobOutcome::into_verdict)
        .collect::<Result<Vec<_>, _>>()?;
    let results = declared::acknowledge(&queue, &outcomes).await?;
    let failures =
        outcomes
            .into_iter()
            .zip(results)
            .filter_map(|(Verdict { receipt, .. }, result)| {
                Some(FailedOutcome {
                    receipt,
                    problem: result.err()?.into(),
                })
            });
    Ok(Json(Acknowledged {
        failures: failures.collect(),
    }))
}
