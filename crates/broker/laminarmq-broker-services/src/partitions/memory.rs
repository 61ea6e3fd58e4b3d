//! Fits the response to a fetch into the memory for responses.
//!
//! The fetch gets what the budget [offers](Account::offer) without a wait. It waits only if its first batch is larger than that.
//! Batches from files count like those of the tail cache, from before they are read until they are sent or [dropped](super::origins).

use super::plan::{Target, plan_within};
use super::read::Plan;
use crate::NodeContext;
use laminarmq_broker_node::base::budget::{Account, Reservation};
use laminarmq_replica::{Aborted, FetchPlan};

/// Returns plans of at most `max_bytes` apart from their first batch, and the memory to read them.
pub(super) async fn reserve(
    context: &NodeContext,
    account: &Account,
    targets: &mut [Target],
    mut plans: Vec<Plan>,
    max_bytes: u64,
) -> (Vec<Plan>, Reservation) {
    let offer = account.offer();
    let max_bytes = max_bytes.min(offer as u64);
    drop_what_does_not_fit(&mut plans, max_bytes);
    let bytes = size(&plans);
    if bytes <= offer
        && let Some(memory) = account.try_take(bytes)
    {
        return (plans, memory);
    }
    // A plan keeps recent batches in memory.
    drop(plans);
    // Boxed, so that the future of all other fetches stays small.
    Box::pin(reserve_less(context, account, targets, max_bytes)).await
}

async fn reserve_less(
    context: &NodeContext,
    account: &Account,
    targets: &mut [Target],
    max_bytes: u64,
) -> (Vec<Plan>, Reservation) {
    let plans = plan_to_fit(context, targets, max_bytes).await;
    let bytes = size(&plans);
    if let Some(memory) = account.try_take(bytes) {
        return (plans, memory);
    }
    drop(plans);
    let mut memory = account.take(bytes).await;
    let plans = plan_to_fit(context, targets, max_bytes).await;
    memory.resize(size(&plans));
    (plans, memory)
}

async fn plan_to_fit(context: &NodeContext, targets: &mut [Target], max_bytes: u64) -> Vec<Plan> {
    let mut plans = plan_within(context, targets, max_bytes).await;
    drop_what_does_not_fit(&mut plans, max_bytes);
    plans
}

fn length<E: laminarmq::LogEnv>(plan: &FetchPlan<E>) -> usize {
    usize::try_from(plan.bytes).expect("a plan has at most the bytes of a response")
}

fn size(plans: &[Plan]) -> usize {
    plans.iter().flatten().map(length).sum()
}

/// Clears the plans that exceed the size limit of the response.
fn drop_what_does_not_fit(plans: &mut [Plan], max_bytes: u64) {
    let mut bytes = 0;
    let mut has_records = false;
    let has_batches = |plan: &FetchPlan<_>| !plan.is_empty() && plan.tier_read().is_none();
    for plan in plans.iter_mut().flatten().filter(|plan| has_batches(plan)) {
        // A consumer may stay at an empty batch for ever, so that must not displace the first records.
        let is_first = bytes == 0 || !(has_records || plan.starts_empty);
        has_records |= !plan.starts_empty;
        if !is_first && bytes + plan.bytes > max_bytes {
            plan.pieces.clear();
            plan.aborted = Aborted::Known(Vec::new());
            plan.bytes = 0;
        }
        bytes += plan.bytes;
    }
}
