//! Fetches batches from several partitions, and waits for new ones if there are not enough.
//!
//! - The shards plan the reads. The reads run here, off the shard threads, and the bytes are sent without
//!   copying.
//! - Only whole batches are returned. The first non-empty partition returns at least one batch of any size.
//!   Further partitions return batches only up to the size limit.
//! - If memory is short, a response has less than was asked for, see [`memory`].
//! - A fetch that waits plans again only the partitions that have changed.
//! - Batches without records are [skipped](empty_batches).
//! - A partition that waits for a download from its tier has no bytes yet, but is not at its end. If the download fails, the
//!   error is sent when the fetch ends for another reason, so that clients do not retry in a tight loop.

use super::PartitionService;
use super::empty_batches::{self, Search};
use super::fetch_set::FetchSet;
use super::memory;
use super::origins::Origin;
use super::plan::{Target, plan};
use super::read::{Batches, Plan, read};
use bytes::Bytes;
use laminarmq_broker_node::base::budget::{Account, Reservation};

use crate::NodeContext;
use crate::security::access::{Permit, Topic, op};
use crate::tiering::Filling;
use laminarmq_replica::{FetchPlan, FetchQuery};
use laminarmq_shard::ReadFrom;
use laminarmq_types::ShardError;
use std::collections::HashMap;
use std::pin::pin;

/// Size limits of the whole response.
#[derive(Clone, Copy)]
pub struct Bounds {
    /// Minimum size in bytes: the fetch waits until it is available.
    min_bytes: u64,
    /// Maximum size in bytes. Only the first batch may exceed it.
    max_bytes: u64,
}

impl PartitionService<'_> {
    /// Returns the requested limits of a response, within those of this node.
    pub fn bounds(self, min_bytes: u64, max_bytes: u64) -> Bounds {
        let max_bytes = max_bytes.min(self.context.memory.fetch_bytes.into());
        Bounds {
            min_bytes: min_bytes.min(max_bytes),
            max_bytes,
        }
    }

    /// Looks up a partition for [`Self::fetch`]. A negative `epoch` matches every leader.
    pub fn target(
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
            filling: Filling::Local,
        }
    }

    /// Fetches from the `due` slots of the set, and from its idle ones that change meanwhile. Waits for the minimum size until `give_up`
    /// completes.
    pub async fn fetch(
        self,
        set: &mut FetchSet,
        due: Vec<(usize, Target)>,
        bounds: Bounds,
        account: &Account,
        give_up: impl Future<Output = ()>,
    ) -> Fetch {
        let context = self.context;
        let mut give_up = pin!(give_up);
        let mut search = Search::new(context, account);
        let mut planned = Planned::of(context, &mut search, due, bounds).await;
        if !search.is_unfinished() && !planned.is_enough(set, bounds) {
            planned.watch(set);
            loop {
                tokio::select! { () = set.waiter.changed() => {} () = &mut give_up => break }
                let changed = Planned::of(context, &mut search, set.take_changed(), bounds).await;
                changed.watch(set);
                planned.merge(changed);
                if search.is_unfinished() || planned.is_enough(set, bounds) {
                    break;
                }
            }
        }
        let Planned {
            slots,
            mut targets,
            versions,
            plans,
            ..
        } = planned;
        let at_end = plans
            .iter()
            .zip(&targets)
            .map(|(plan, target)| {
                matches!(target.filling, Filling::Local)
                    && plan.as_ref().is_ok_and(FetchPlan::is_empty)
            })
            .collect();
        let (mut plans, mut memory) =
            memory::reserve(context, account, &mut targets, plans, bounds.max_bytes).await;
        for (plan, target) in plans.iter_mut().zip(&targets) {
            target.consume(context, plan.as_ref().map_or(0, |plan| plan.bytes));
            if let Filling::Failed(reason) = &target.filling {
                *plan = Err(ShardError::TierUnavailable(reason.clone()));
            }
        }
        let mut results = read(context, plans).await;
        for batches in results.iter_mut().flatten() {
            empty_batches::withhold(batches);
            context.metrics.data.fetched(&batches.records);
        }
        let parts = results
            .iter()
            .flatten()
            .flat_map(|batches| &batches.records);
        memory.resize(parts.map(Bytes::len).sum());
        Fetch {
            slots,
            results,
            memory,
            targets,
            versions,
            at_end,
        }
    }
}

/// The result of a fetch, for the slots that were planned. The others are idle and unchanged.
pub struct Fetch {
    pub slots: Vec<usize>,
    pub results: Vec<Result<Batches, ShardError>>,
    /// Covers the batches of `results`.
    pub memory: Reservation,
    targets: Vec<Target>,
    versions: Vec<u64>,
    /// Whether the partition had nothing to read.
    at_end: Vec<bool>,
}

impl Fetch {
    /// The origins of the large buffers in the results.
    pub fn origins(&self) -> Vec<Origin> {
        let mut origins = Vec::new();
        for (target, result) in self.targets.iter().zip(&self.results) {
            if let Ok(batches) = result {
                Origin::collect(target, batches, &mut origins);
            }
        }
        origins
    }

    /// Prepares the set for its next fetch. Partitions whose records did not fit into this response come before those whose did.
    pub fn settle(&self, set: &mut FetchSet) {
        let mut served = Vec::new();
        for (at, (slot, result)) in self.slots.iter().zip(&self.results).enumerate() {
            match result {
                Ok(batches) if !batches.records.is_empty() => served.push(*slot),
                Ok(_) if self.at_end[at] => set.watch(*slot, &self.targets[at], self.versions[at]),
                _ => set.make_due(*slot),
            }
        }
        served.into_iter().for_each(|slot| set.make_due(slot));
    }
}

/// Slots with their latest plans, in lists of equal length.
struct Planned {
    slots: Vec<usize>,
    targets: Vec<Target>,
    /// The status versions, read before the plans were made, so that no change is missed.
    versions: Vec<u64>,
    plans: Vec<Plan>,
    /// The places of the slots in the lists. It is filled by the first merge.
    places: HashMap<usize, usize>,
    /// The bytes of the plans that count for the minimum size.
    bytes: u64,
    has_error: bool,
    /// Whether a plan has records from a tier. New appends would not add to them, so the minimum size does not apply.
    has_tiered_records: bool,
}

impl Planned {
    async fn of(
        context: &NodeContext,
        search: &mut Search<'_>,
        wanted: Vec<(usize, Target)>,
        bounds: Bounds,
    ) -> Self {
        let (slots, mut targets): (Vec<_>, Vec<_>) = wanted.into_iter().unzip();
        for query in targets.iter_mut().filter_map(|it| it.query.as_mut()) {
            query.max_bytes = query.max_bytes.min(bounds.max_bytes);
        }
        let version = |target: &Target| {
            target
                .place
                .as_ref()
                .map_or(0, |(_, route)| route.watch.version())
        };
        let versions = targets.iter().map(version).collect();
        let mut plans = plan(context, &mut targets).await;
        if targets.iter().zip(&plans).any(empty_batches::must_skip) {
            // Boxed, so that the future of all other fetches stays small.
            plans = Box::pin(search.plan_again(&mut targets, plans)).await;
        }
        Self {
            bytes: plans.iter().map(counted_bytes).sum(),
            has_error: plans.iter().any(Result::is_err),
            has_tiered_records: targets.iter().zip(&plans).any(|(target, plan)| {
                matches!(target.filling, Filling::Filled(_)) && counted_bytes(plan) > 0
            }),
            places: HashMap::new(),
            slots,
            targets,
            versions,
            plans,
        }
    }

    fn watch(&self, set: &mut FetchSet) {
        for ((slot, target), version) in self.slots.iter().zip(&self.targets).zip(&self.versions) {
            set.watch(*slot, target, *version);
        }
    }

    /// Replaces or adds plans.
    fn merge(&mut self, newer: Self) {
        if self.places.is_empty() {
            self.places.extend(self.slots.iter().copied().zip(0..));
        }
        self.bytes += newer.bytes;
        self.has_error |= newer.has_error;
        self.has_tiered_records |= newer.has_tiered_records;
        for (((slot, target), version), plan) in newer
            .slots
            .into_iter()
            .zip(newer.targets)
            .zip(newer.versions)
            .zip(newer.plans)
        {
            let at = *self.places.entry(slot).or_insert(self.slots.len());
            if at < self.slots.len() {
                self.bytes -= counted_bytes(&self.plans[at]);
                (self.targets[at], self.versions[at], self.plans[at]) = (target, version, plan);
            } else {
                self.slots.push(slot);
                self.targets.push(target);
                self.versions.push(version);
                self.plans.push(plan);
            }
        }
    }

    /// Whether to respond immediately: there are enough bytes, an error, or no partitions to wait for. The Java client sends a fetch
    /// without partitions when it stops fetching.
    fn is_enough(&self, set: &FetchSet, bounds: Bounds) -> bool {
        self.bytes >= bounds.min_bytes
            || self.has_error
            || self.has_tiered_records
            || self.plans.is_empty() && set.waiter.is_empty()
    }
}

/// An empty batch at the end of a log does not count: kafka-go goes back to offset 1 if it gets only that before its wait is over.
fn counted_bytes(plan: &Plan) -> u64 {
    plan.as_ref()
        .ok()
        .filter(|it| !it.starts_empty)
        .map_or(0, |it| it.bytes)
}
