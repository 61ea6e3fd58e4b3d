//! Moves a fetch past the batches without records that compaction leaves. kafkajs does not advance over a response that has
//! nothing else, so such a response is sent only for the last batch of a log.
//!
//! A run of empty batches can have any length. Apart from one small read per partition, a fetch searches at most as many bytes as
//! the largest response has. If that is not enough, it returns no batch of the partition, and the next fetch continues where it stopped.
//! The same holds if the search must wait for a download from the tier.

use super::plan::{Target, plan};
use super::read::{Batches, Plan, read};
use crate::NodeContext;
use laminarmq_broker_node::base::budget::Account;
use laminarmq_broker_node::limits::{EMPTY_RUN_READ_BYTES_MAX, EMPTY_RUN_READ_BYTES_MIN};
use laminarmq_kafka::batch::BatchHeader;
use laminarmq_replica::{FetchQuery, Offset, end_of_empty_batch};

/// The search of one fetch.
pub(super) struct Search<'a> {
    context: &'a NodeContext,
    account: &'a Account,
    bytes_left: u32,
    is_unfinished: bool,
}

/// The result of one read.
enum Step {
    /// The fetch starts at this offset.
    Found(Offset),
    /// There is no record before this offset, and the log goes on.
    Continue(Offset),
    /// The batches are in the tier, and were not downloaded yet.
    Waiting,
}

impl<'a> Search<'a> {
    pub(super) fn new(context: &'a NodeContext, account: &'a Account) -> Self {
        Self {
            context,
            account,
            bytes_left: context.memory.fetch_bytes,
            is_unfinished: false,
        }
    }

    /// Whether it has stopped within a run. Waiting for new records would only delay the rest of the search.
    pub(super) fn is_unfinished(&self) -> bool {
        self.is_unfinished
    }

    /// Moves the targets whose plans start with an empty batch to their next records, and returns new plans.
    pub(super) async fn plan_again(
        &mut self,
        targets: &mut [Target],
        plans: Vec<Plan>,
    ) -> Vec<Plan> {
        let chosen: Vec<bool> = targets.iter().zip(&plans).map(must_skip).collect();
        // Plans hold files and memory.
        drop(plans);
        for (target, _) in targets.iter_mut().zip(chosen).filter(|(_, chosen)| *chosen) {
            self.advance(target).await;
        }
        plan(self.context, targets).await
    }

    async fn advance(&mut self, target: &mut Target) {
        let (Ok((_, route)), Some(query)) = (&target.place, target.query) else {
            return;
        };
        let mut offset = route.empty_runs.skip(query.offset);
        let mut bytes = EMPTY_RUN_READ_BYTES_MIN;
        let found = loop {
            let read = FetchQuery {
                offset,
                max_bytes: bytes.into(),
                ..query
            };
            self.bytes_left = self.bytes_left.saturating_sub(bytes);
            match self.step(target, read, bytes).await {
                Step::Found(found) => break found,
                Step::Continue(next) => offset = route.empty_runs.skip(next),
                Step::Waiting => {
                    if offset > query.offset {
                        route.empty_runs.insert(query.offset..offset);
                    }
                    break offset;
                }
            }
            // Short runs would displace those that take several fetches.
            if bytes == EMPTY_RUN_READ_BYTES_MAX || self.bytes_left == 0 {
                route.empty_runs.insert(query.offset..offset);
            }
            if self.bytes_left == 0 {
                self.is_unfinished = true;
                break offset;
            }
            bytes = (bytes * 4).min(EMPTY_RUN_READ_BYTES_MAX);
        };
        target.query = Some(FetchQuery {
            offset: found,
            ..query
        });
    }

    /// Reads up to `bytes`. An error ends the search; the fetch reports it once it reads the same entries.
    async fn step(&self, target: &Target, query: FetchQuery, bytes: u32) -> Step {
        let _memory = self.account.take(bytes as usize).await;
        let mut targets = [Target {
            query: Some(query),
            ..target.clone()
        }];
        let mut plans = plan(self.context, &mut targets).await;
        let [target] = targets;
        if target.filling.is_pending() {
            return Step::Waiting;
        }
        plans.retain(|plan| plan.as_ref().is_ok_and(|plan| plan.starts_empty));
        let bytes = plans.iter().flatten().map(|plan| plan.bytes).sum();
        let batches = read(self.context, plans).await.pop().and_then(Result::ok);
        let step = batches.as_ref().and_then(step_of);
        if let Some(Step::Continue(_)) = step {
            target.consume(self.context, bytes);
        }
        step.unwrap_or(Step::Found(query.offset))
    }
}

/// Whether a plan begins with an empty batch. For a run that is known, the tier's first block need not be in the cache.
pub(super) fn must_skip((target, plan): (&Target, &Plan)) -> bool {
    match (&target.place, target.query) {
        (Ok((_, route)), Some(query)) if target.filling.is_pending() => {
            route.empty_runs.skip(query.offset) != query.offset
        }
        _ => plan.as_ref().is_ok_and(|plan| plan.starts_empty),
    }
}

fn step_of(batches: &Batches) -> Option<Step> {
    if let Some(end) = end_of_unfinished_run(batches) {
        return Some(Step::Continue(end));
    }
    let header = BatchHeader::parse(batches.records.first()?).ok()?;
    // Unlike its first offset, the last one is not before the requested one, which may be the start of the log.
    Some(Step::Found(Offset(header.last_offset().unsigned_abs())))
}

/// The offset after the batches, if they have no records and the log goes on.
fn end_of_unfinished_run(batches: &Batches) -> Option<Offset> {
    let [only] = &batches.records[..] else {
        return None;
    };
    let end = end_of_empty_batch(only)?;
    (end < batches.high_watermark).then_some(end)
}

/// Removes an empty batch that is alone although the log goes on: the search is unfinished, or a compaction came after it.
pub(super) fn withhold(batches: &mut Batches) {
    if end_of_unfinished_run(batches).is_some() {
        batches.records.clear();
    }
}
