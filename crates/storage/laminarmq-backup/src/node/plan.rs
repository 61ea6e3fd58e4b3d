//! Decides how the backup of each log is brought up to a cut.

use super::cut::Cut;
use super::host::Config;
use super::messages::{Method, Order};
use crate::format::catalog::{Catalog, Log};
use laminarmq_core::ids::{METADATA_GROUP, NodeId};
use laminarmq_core::shard::backup::Bounds;
use laminarmq_core::time::millis;
use laminarmq_core::topics::is_internal;
use laminarmq_replica::LogIndex;
use std::collections::BTreeMap;

/// A log that was compacted since its base gets a new one after this multiple of [`Config::tail_age`], so that erased records leave the
/// backup.
const BASE_AGE_FACTOR: u64 = 7;
/// A compacted log of up to this number of blocks gets a new base rather than keep old packs.
const SMALL_LOG_BLOCKS: u64 = 16;

impl Config {
    /// Fewer new bytes of a log go to a pack.
    pub(super) fn run_bytes_min(&self) -> usize {
        self.block_bytes / 4
    }
}

/// An unchanged log gets no order. Long uploads come last.
pub(super) fn orders(
    catalog: &Catalog,
    cut: &Cut,
    config: &Config,
) -> BTreeMap<NodeId, Vec<Order>> {
    let internal = cut.layout.groups_of(is_internal);
    let mut orders = BTreeMap::<_, Vec<_>>::new();
    for (&group, (node, report)) in &cut.reports {
        let bounds = report.bounds;
        let known = catalog
            .logs
            .get(&group)
            .filter(|log| may_continue(log, &bounds));
        let method = known.map_or(Method::Base, |log| {
            method(log, &bounds, cut.time_ms, config)
        });
        if method == Method::Append
            && known.is_some_and(|log| log.head.start == bounds.start && log.head.end == bounds.end)
        {
            continue;
        }
        orders.entry(*node).or_default().push(Order {
            group,
            bounds,
            known: known.map(|log| log.head),
            method,
            rewrite_from: known.and_then(|log| rewrite_from(log, &bounds, config)),
            is_divisible: group != METADATA_GROUP && !internal.contains(&group),
        });
    }
    for of_node in orders.values_mut() {
        of_node.sort_by_key(|it| (it.is_divisible, it.method == Method::Base, it.group));
    }
    orders
}

/// The upload also compares the entry at the known end.
fn may_continue(log: &Log, bounds: &Bounds) -> bool {
    let head = &log.head;
    (head.start.index..=head.end.index).contains(&bounds.start.index)
        && (head.end.index < bounds.end.index || head.end == bounds.end)
}

fn method(log: &Log, bounds: &Bounds, now_ms: i64, config: &Config) -> Method {
    let block_bytes = config.block_bytes as u64;
    // A time in the future counts too, since a wrong clock would keep packs for ever.
    let is_old =
        |time_ms: i64, factor: u64| now_ms.abs_diff(time_ms) >= millis(config.tail_age) * factor;
    let base = log.head.base;
    let has_outgrown_log = log.bytes() / 2 > bounds.bytes.saturating_add(block_bytes);
    if bounds.compacted_end > base.compacted_end
        && (has_outgrown_log || is_old(base.time_ms, BASE_AGE_FACTOR))
    {
        return Method::Base;
    }
    let Some(tail) = log.head.tail else {
        return Method::Append;
    };
    let is_small = bounds.bytes <= SMALL_LOG_BLOCKS * block_bytes;
    match rewrite_from(log, bounds, config) {
        Some(_) if tail.bytes >= block_bytes || is_old(tail.time_ms, 1) => Method::Rewrite,
        None if is_old(tail.time_ms, if is_small { 1 } else { BASE_AGE_FACTOR }) => Method::Base,
        _ => Method::Append,
    }
}

/// It includes small runs before the tail, so that a slow log does not get a further object each day.
fn rewrite_from(log: &Log, bounds: &Bounds, config: &Config) -> Option<LogIndex> {
    let mut bytes = log.head.tail?.bytes;
    let mut from = log
        .runs
        .last()
        .map_or(bounds.start.index, |run| run.span.end);
    for run in log.runs.iter().rev() {
        let is_small =
            u64::from(run.bytes) <= bytes.saturating_mul(2).min(config.run_bytes_min() as u64);
        if !is_small || run.id.point == log.head.base.point || run.span.first < bounds.compacted_end
        {
            break;
        }
        bytes += u64::from(run.bytes);
        from = run.span.first;
    }
    Some(from.max(bounds.start.index)).filter(|from| *from >= bounds.compacted_end)
}
