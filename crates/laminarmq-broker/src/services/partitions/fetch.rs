//! Fetches batches from several partitions, and waits for new ones if there are not enough.
//!
//! - The shards plan the reads. The reads run here, off the shard threads, and the bytes are sent without
//!   copying.
//! - Only whole batches are returned. The first non-empty partition returns at least one batch of any size.
//!   Further partitions return batches only up to the size limit.
//! - Batches without records are [skipped](empty_batches).

use super::PartitionService;
use super::empty_batches::{self, Search};
use super::plan::{Target, plan};
use super::read::{Batches, Plan, read};
use crate::base::routing::Waiter;
use crate::services::NodeContext;
use crate::services::security::access::{Permit, Topic, op};
use laminarmq_core::shard::{ReadFrom, ShardError};
use laminarmq_replica::Aborted;
use laminarmq_replica::FetchQuery;
use std::pin::pin;
use std::sync::Arc;
use tokio::sync::OwnedSemaphorePermit;

/// Size limits of the whole response.
#[derive(Clone, Copy)]
pub(crate) struct Bounds {
    /// Minimum size in bytes: the fetch waits until it is available.
    min_bytes: u64,
    /// Maximum size in bytes. Only the first batch may exceed it.
    pub(crate) max_bytes: u64,
}

impl PartitionService<'_> {
    /// Returns the requested limits of a response, within those of this node.
    pub(crate) fn bounds(self, min_bytes: u64, max_bytes: u64) -> Bounds {
        let max_bytes = max_bytes.min(self.context.memory.fetch_bytes.into());
        Bounds {
            min_bytes: min_bytes.min(max_bytes),
            max_bytes,
        }
    }

    /// Looks up a partition for [`Self::fetch`]. A negative `epoch` matches every leader.
    pub(crate) fn target(
        self,
        permit: Permit<op::Read, Topic<&str>>,
        partition: i32,
        query: Option<FetchQuery>,
        epoch: i32,
        from: ReadFrom,
    ) -> Target {
        let found = self.image.partition(permit.name(), partition);
        let group = found.map(|it| it.group).ok_or(ShardError::NoPartition);
        Target {
            place: group.and_then(|group| Ok((group, self.route(group)?))),
            query,
            epoch: (epoch >= 0).then_some(epoch),
            from,
        }
    }

    /// Returns one result per target, and the share of memory that they hold. Waits for the minimum size until `give_up` completes.
    pub(crate) async fn fetch(
        self,
        targets: &mut [Target],
        bounds: Bounds,
        give_up: impl Future<Output = ()>,
    ) -> (
        Vec<Result<Batches, ShardError>>,
        Option<OwnedSemaphorePermit>,
    ) {
        let context = self.context;
        let mut give_up = pin!(give_up);
        let mut search = Search::new(context);
        let plans = loop {
            let versions = versions(targets);
            let mut plans = plan(context, targets).await;
            if plans.iter().flatten().any(|plan| plan.starts_empty) {
                // Boxed, so that the future of all other fetches stays small.
                plans = Box::pin(search.plan_again(targets, plans)).await;
            }
            if search.is_unfinished() || enough(&plans, bounds) {
                break plans;
            }
            tokio::select! {
                () = wait_for_change(targets, &versions) => {}
                () = &mut give_up => break plans,
            }
        };
        let (plans, share) = with_share(context, targets, plans, bounds).await;
        let mut results = read(context, plans).await;
        for batches in results.iter_mut().flatten() {
            empty_batches::withhold(batches);
            context.metrics.data.fetched(&batches.records);
        }
        (results, share)
    }
}

/// Waits until the status of a partition differs from its version.
async fn wait_for_change(targets: &[Target], versions: &[u64]) {
    let mut waiter = Waiter::new();
    for (target, version) in targets.iter().zip(versions) {
        if let Ok((_, route)) = &target.place {
            waiter.watch(Arc::clone(route), *version);
        }
    }
    waiter.changed().await;
}

/// The status versions of the partitions. Must be read before the reads are planned, so that no change is
/// missed.
fn versions(targets: &[Target]) -> Vec<u64> {
    let version = |target: &Target| {
        target
            .place
            .as_ref()
            .map_or(0, |(_, route)| route.watch.version())
    };
    targets.iter().map(version).collect()
}

/// Whether to respond immediately: there are enough bytes, an error, or no partitions to wait for. The Java
/// client sends a fetch without partitions when it stops fetching.
///
/// An empty batch at the end of a log does not count: kafka-go goes back to offset 1 if it gets only that before its wait is over.
fn enough(plans: &[Plan], bounds: Bounds) -> bool {
    let with_records = plans.iter().flatten().filter(|plan| !plan.starts_empty);
    let bytes: u64 = with_records.map(|plan| plan.bytes).sum();
    plans.is_empty() || bytes >= bounds.min_bytes || plans.iter().any(Result::is_err)
}

/// Clears the plans that exceed the size limit of the response.
fn drop_what_does_not_fit(plans: &mut [Plan], bounds: Bounds) {
    let (mut bytes, mut has_records) = (0, false);
    for plan in plans.iter_mut().flatten().filter(|plan| !plan.is_empty()) {
        // A consumer may stay at an empty batch for ever, so that must not displace the first records.
        let is_first = bytes == 0 || !(has_records || plan.starts_empty);
        has_records |= !plan.starts_empty;
        if !is_first && bytes + plan.bytes > bounds.max_bytes {
            plan.pieces.clear();
            plan.aborted = Aborted::Known(Vec::new());
            plan.bytes = 0;
        }
        bytes += plan.bytes;
    }
}

/// Waits until the response fits into the limit of fetch response bytes in flight. Drops the plans while it
/// waits, because a plan keeps recent batches in memory.
async fn with_share(
    context: &NodeContext,
    targets: &[Target],
    mut plans: Vec<Plan>,
    bounds: Bounds,
) -> (Vec<Plan>, Option<OwnedSemaphorePermit>) {
    let most = context.config.limits.fetch_bytes_in_flight;
    let size = |plans: &[Plan]| {
        let bytes: u64 = plans.iter().flatten().map(|plan| plan.bytes).sum();
        u32::try_from(bytes).unwrap_or(most).min(most)
    };
    drop_what_does_not_fit(&mut plans, bounds);
    let bytes = size(&plans);
    if bytes == 0 {
        return (plans, None);
    }
    let fetch_bytes = Arc::clone(&context.fetch_bytes);
    if let Ok(share) = Arc::clone(&fetch_bytes).try_acquire_many_owned(bytes) {
        return (plans, Some(share));
    }
    drop(plans);
    // The first batch may be larger than the requested maximum.
    let bytes = bytes.max(u32::try_from(bounds.max_bytes).unwrap_or(most).min(most));
    let share = fetch_bytes.acquire_many_owned(bytes).await;
    let mut share = share.expect("the semaphore is never closed");
    let mut plans = plan(context, targets).await;
    drop_what_does_not_fit(&mut plans, bounds);
    let unused = bytes.saturating_sub(size(&plans));
    drop(share.split(unused as usize));
    (plans, Some(share))
}
