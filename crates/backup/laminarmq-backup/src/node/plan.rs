//! Decides how the backup of each log is brought up to a cut.

use super::cut::Cut;
use super::host::Config;
use super::messages::{Method, Order};
use crate::format::catalog::{Catalog, Log};
use crate::limits::CHAIN_POINTS_MAX;
use laminarmq_replica::LogIndex;
use laminarmq_types::backup::Bounds;
use laminarmq_types::ids::{METADATA_GROUP, NodeId};
use laminarmq_types::time::millis;
use laminarmq_types::topic_names::is_internal;
use std::collections::BTreeMap;

/// A log that was compacted since its base gets a new one after this multiple of [`Config::tail_age`], so that erased records leave the
/// backup.
pub(super) const BASE_AGE_FACTOR: u64 = 7;
/// A compacted log of up to this number of blocks gets a new base rather than keep old packs.
const SMALL_LOG_BLOCKS: u64 = 16;

impl Config {
    /// Fewer new bytes of a log go to a pack.
    pub(crate) fn run_bytes_min(&self) -> usize {
        self.block_bytes / 4
    }
}

/// The logs that a round uploads.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Scope {
    All,
    /// After uploads that no point uses. The smallest possible point lets those be deleted, and shows that the next ones are not in vain.
    Metadata,
}

/// The point for which a log is uploaded.
#[derive(Debug, Clone, Copy)]
struct Occasion {
    point: u64,
    time_ms: i64,
    /// Whether the log is the metadata or of an internal topic.
    is_internal: bool,
}

/// An unchanged log gets no order. The metadata comes first, and long uploads come last.
pub(super) fn orders(
    catalog: &Catalog,
    cut: &Cut,
    point: u64,
    scope: Scope,
    config: &Config,
) -> BTreeMap<NodeId, Vec<Order>> {
    let internal = cut.layout.groups_of(is_internal);
    let mut orders = BTreeMap::<_, Vec<_>>::new();
    for (&group, (node, report)) in &cut.reports {
        let bounds = report.bounds;
        let occasion = Occasion {
            point,
            time_ms: cut.time_ms,
            is_internal: group == METADATA_GROUP || internal.contains(&group),
        };
        let known = catalog
            .logs
            .get(&group)
            .filter(|log| may_continue(log, &bounds));
        let method = known.map_or(Method::Base, |log| method(log, &bounds, occasion, config));
        let is_unchanged = method == Method::Append
            && known
                .is_some_and(|log| log.head.start == bounds.start && log.head.end == bounds.end);
        if is_unchanged || (scope == Scope::Metadata && group != METADATA_GROUP) {
            continue;
        }
        orders.entry(*node).or_default().push(Order {
            group,
            bounds,
            known: known.map(|log| log.head),
            method,
            rewrite_from: known.and_then(|log| rewrite_from(log, &bounds, config)),
            is_divisible: !occasion.is_internal,
        });
    }
    for of_node in orders.values_mut() {
        of_node.sort_by_key(|order| {
            (
                order.group != METADATA_GROUP,
                order.is_divisible,
                estimated_bytes(order),
            )
        });
    }
    orders
}

fn estimated_bytes(order: &Order) -> u64 {
    let start = order.bounds.start.index;
    let first = match (order.method, order.known) {
        (Method::Append, Some(known)) => known.end.index,
        (Method::Rewrite, _) => order.rewrite_from.unwrap_or(start),
        _ => start,
    };
    bytes_from(&order.bounds, first)
}

/// It assumes that all entries of a log have the same size.
pub(super) fn bytes_from(bounds: &Bounds, first: LogIndex) -> u64 {
    let entries_from = |index: LogIndex| bounds.end.index.get().saturating_sub(index.get());
    bounds.bytes / entries_from(bounds.start.index).max(1) * entries_from(first)
}

/// The upload also compares the entry at the known end.
fn may_continue(log: &Log, bounds: &Bounds) -> bool {
    let head = &log.head;
    (head.start.index..=head.end.index).contains(&bounds.start.index)
        && (head.end.index < bounds.end.index || head.end == bounds.end)
}

fn method(log: &Log, bounds: &Bounds, occasion: Occasion, config: &Config) -> Method {
    let block_bytes = config.block_bytes as u64;
    // A time in the future counts too, since a wrong clock would keep packs for ever.
    let is_old = |time_ms: i64, factor: u64| {
        occasion.time_ms.abs_diff(time_ms) >= millis(config.tail_age) * factor
    };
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
    // The plan of each restore reads internal logs, which takes a request for each pack of their tails.
    let has_many_packs = occasion.is_internal
        && occasion.point.saturating_sub(tail.point) >= CHAIN_POINTS_MAX as u64;
    match rewrite_from(log, bounds, config) {
        Some(_) if tail.bytes >= block_bytes || has_many_packs || is_old(tail.time_ms, 1) => {
            Method::Rewrite
        }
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

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use crate::format::catalog::{Base, LogHead, Tail};
    use laminarmq_replica::LogStart;
    use std::time::Duration;

    const DAY_MS: i64 = 86_400_000;
    const BLOCK_BYTES: u64 = 1000;

    fn at(index: u64) -> LogStart {
        LogStart {
            index: LogIndex(index),
            ..LogStart::default()
        }
    }

    pub(in crate::node) fn bounds() -> Bounds {
        Bounds {
            start: at(1),
            end: at(20),
            compacted_end: LogIndex(0),
            bytes: 100,
            tier_checkpoint: LogIndex(0),
        }
    }

    /// Of a log whose base and tail are from point 1 at the time 0.
    pub(in crate::node) fn head() -> LogHead {
        LogHead {
            start: at(1),
            end: at(10),
            base: Base {
                point: 1,
                time_ms: 0,
                compacted_end: LogIndex(0),
            },
            tail: Some(Tail {
                point: 1,
                time_ms: 0,
                bytes: 10,
            }),
        }
    }

    fn config() -> Config {
        Config {
            location: String::new(),
            cluster_id: String::new(),
            interval: Duration::from_secs(60),
            retention: None,
            block_bytes: BLOCK_BYTES.try_into().unwrap(),
            concurrent_writes: 1,
            tail_age: Duration::from_hours(24),
            upload_time: Duration::from_secs(600),
        }
    }

    fn log(tail_bytes: Option<u64>) -> Log {
        let mut head = head();
        head.tail = head
            .tail
            .zip(tail_bytes)
            .map(|(tail, bytes)| Tail { bytes, ..tail });
        Log {
            head,
            runs: Vec::new(),
            tier: None,
        }
    }

    #[test]
    fn tail_is_rewritten_when_it_is_old_or_large() {
        // The bytes of the tail, the days and the points since it began, and whether the log is internal.
        let cases = [
            (Some(10), 0, 1, false, Method::Append),
            (None, 9, 999, true, Method::Append),
            (Some(10), 1, 1, false, Method::Rewrite),
            (Some(10), -1, 1, false, Method::Rewrite),
            (Some(BLOCK_BYTES), 0, 1, false, Method::Rewrite),
            (Some(10), 0, 60, false, Method::Append),
            (Some(10), 0, 59, true, Method::Append),
            (Some(10), 0, 60, true, Method::Rewrite),
        ];
        for case @ (tail_bytes, days, points, is_internal, expected) in cases {
            let occasion = Occasion {
                point: 1 + points,
                time_ms: days * DAY_MS,
                is_internal,
            };
            assert_eq!(
                method(&log(tail_bytes), &bounds(), occasion, &config()),
                expected,
                "{case:?}"
            );
        }
    }

    #[test]
    fn compacted_log_gets_a_base_when_its_backup_is_old_or_far_larger() {
        const SMALL: u64 = 100;
        const LARGE: u64 = 1 << 20;
        // The bytes of the tail and of the log, the days since the base, and whether the log was compacted after that.
        let cases = [
            (Some(10), SMALL, 0, true, Method::Append),
            (None, SMALL, 6, true, Method::Append),
            (None, LARGE, 7, true, Method::Base),
            (None, SMALL, 7, false, Method::Append),
            (Some(3 * BLOCK_BYTES), SMALL, 0, true, Method::Base),
            (Some(10), SMALL, 1, false, Method::Base),
            (Some(10), LARGE, 1, false, Method::Append),
            (Some(10), LARGE, 7, false, Method::Base),
        ];
        for case @ (tail_bytes, bytes, days, is_compacted_again, expected) in cases {
            let bounds = Bounds {
                compacted_end: LogIndex(5),
                bytes,
                ..bounds()
            };
            let mut log = log(tail_bytes);
            log.head.base.compacted_end = LogIndex(5 - u64::from(is_compacted_again));
            let occasion = Occasion {
                point: 2,
                time_ms: days * DAY_MS,
                is_internal: false,
            };
            assert_eq!(
                method(&log, &bounds, occasion, &config()),
                expected,
                "{case:?}"
            );
        }
    }
}
