//! Uses the disk of this node as a cache for its tiers: evicts records when space is short, and asks for a point while that would let
//! many more be evicted. Also clears the tiers of topics that are no longer tiered. Only the point needs the bucket.

use crate::limits::{CHECK_INTERVAL, TIER_DEMAND_CHECKS_MAX, TIER_DEMAND_PAUSE, TIER_IDLE_CHECKS};
use crate::node::agent::{Agent, Heard};
use crate::node::host::{FreeSpace, Layout, until};
use crate::node::messages::{Reports, Request};
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use laminarmq_replica::{GroupId, TierChange};
use laminarmq_types::backup::{BackupCommand, ShardRequest};
use laminarmq_types::tiering::{Eviction, TierReport};
use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::convert::Infallible;

/// The oldest records are evicted while less than this part of the disk is free, and all below the next one.
const FREE_PART_MIN: u64 = 3;
const FREE_PART_URGENT: u64 = 8;
/// A point is due once the records that it would make evictable have this part of the space that is free or evictable.
const PINNED_PART_MAX: u64 = 3;

pub async fn run_tiers(agent: &Agent) -> Infallible {
    let mut demand: Option<BoxFuture<'_, bool>> = None;
    let mut pace = DemandPace::default();
    let mut idle_checks = 0;
    loop {
        let is_complete = match &mut demand {
            Some(point) => until(agent.host.sleep(CHECK_INTERVAL), point).await,
            None => agent.host.sleep(CHECK_INTERVAL).map(|()| None).await,
        };
        let is_served = is_complete.is_some();
        if is_complete == Some(false) {
            pace = DemandPace::default();
        }
        demand.take_if(|_| is_served);
        if idle_checks > 0 && !agent.host.has_tiered_topics() {
            idle_checks -= 1;
            continue;
        }
        let layout = agent.host.layout();
        let reports = agent
            .tier_reports(layout.tiers.keys().copied().collect())
            .await;
        let is_idle = reports.is_empty() && layout.tiers.is_empty();
        idle_checks = if is_idle { TIER_IDLE_CHECKS } else { 0 };
        if reports.is_empty() {
            continue;
        }
        clear_disabled(agent, &layout, &reports).await;
        let space = agent.host.free_space();
        make_room(agent, &reports, space).await;
        if !needs_point(agent, &layout, &reports, space) {
            continue;
        }
        if missing_bytes(space) > 0
            && let Some(leader) = agent.host.metadata_leader()
        {
            agent.ask::<()>(leader, &Request::ReportShortage).await;
        }
        if demand.is_none() && !is_served && pace.admits(&reports) {
            demand = Some(await_point(agent).boxed());
        }
    }
}

/// Slows down demands whose complete points change nothing on this node, as on a follower that is too full to learn of them.
#[derive(Default)]
struct DemandPace {
    /// The sum of the revisions of the tiers, and of their pinned bytes, at the last demand.
    state: (u64, u64),
    /// The checks that have wanted a point in that state.
    checks: u32,
}

impl DemandPace {
    /// The pauses double, up to a limit.
    fn admits(&mut self, reports: &Reports) -> bool {
        let revisions = reports.values().map(|report| report.tier.revision).sum();
        let pinned_bytes = reports.values().map(|report| report.pinned_bytes).sum();
        let state = (revisions, pinned_bytes);
        let checks = if state == self.state {
            self.checks.wrapping_add(1)
        } else {
            1
        };
        *self = Self { state, checks };
        checks.is_power_of_two() || checks.is_multiple_of(TIER_DEMAND_CHECKS_MAX)
    }
}

/// The size that a nearly full disk must free, or else 0.
fn missing_bytes(space: FreeSpace) -> u64 {
    (space.total / FREE_PART_URGENT).saturating_sub(space.free)
}

async fn make_room(agent: &Agent, reports: &Reports, space: FreeSpace) {
    let is_failing = agent.heard.borrow().store().is_failing;
    let missing = missing_bytes(space);
    let (eviction, count) = if missing == 0 {
        if is_failing || space.free >= space.total / FREE_PART_MIN {
            return;
        }
        (Eviction::Oldest, usize::MAX)
    } else if is_failing {
        let count = partitions_for(missing, reports);
        (Eviction::Bytes(missing.div_ceil(count as u64)), count)
    } else {
        (Eviction::All, usize::MAX)
    };
    let groups = most_evictable(reports, space.evictions_max.min(count));
    let request = ShardRequest::Evict(agent.host.id(), eviction, groups);
    agent.send_to_shards(&agent.nodes(), request).await;
}

/// The least number of partitions that can evict this size together.
fn partitions_for(bytes: u64, reports: &Reports) -> usize {
    let led = reports.values().filter(|report| report.has_leader);
    let mut sizes = Vec::from_iter(led.map(|report| report.evictable_bytes));
    sizes.sort_unstable_by_key(|size| Reverse(*size));
    let mut sum = 0_u64;
    let is_short = |size: &&u64| {
        sum = sum.saturating_add(**size);
        sum < bytes
    };
    sizes.iter().take_while(is_short).count() + 1
}

/// A partition stays among these until its eviction has freed its space, so no more than `count` of them write at a time.
fn most_evictable(reports: &Reports, count: usize) -> BTreeSet<GroupId> {
    let mut largest = Vec::from_iter(reports.iter().filter(|(_, report)| report.has_leader));
    largest.sort_by_key(|(_, report)| Reverse((report.evictable_bytes, report.pinned_bytes)));
    let groups = largest.into_iter().map(|(group, _)| *group);
    groups.take(count).collect()
}

/// Whether a tier needs a round for a reason other than space.
fn awaits_round(agent: &Agent, heard: &Heard, group: GroupId, report: &TierReport) -> bool {
    let has_loss = report.has_untiered_loss();
    if !heard.has_round {
        // After a start, evictions, empty mirrors and reads of lost offsets wait for the announcement of a round.
        return !agent.leads();
    }
    match heard.tier_of(group) {
        Some(secured) => {
            secured.is_lost_in(report.tier.revision)
                || (has_loss && report.repair_end(secured).is_some())
        }
        // Until a round has announced the tier of a restored topic, its consumers would not wait for it after a loss.
        None => heard.tiers.is_some() && report.tier.foreign_end > report.tier.start,
    }
}

fn needs_point(agent: &Agent, layout: &Layout, reports: &Reports, space: FreeSpace) -> bool {
    let heard = agent.heard.borrow();
    let mut pinned = 0;
    let mut available = space.free;
    let mut awaits_check = false;
    for (group, report) in reports {
        let secured = heard.tier_of(*group).unwrap_or_default();
        // No point has a topic that is still being restored.
        if report.leads
            && !layout.exempt.contains(group)
            && awaits_round(agent, &heard, *group, report)
        {
            return true;
        }
        let is_copied = layout.tiers.get(group).is_some_and(|rules| rules.is_copied);
        let can_grow = is_copied
            && report.last_stable_offset > report.next_offset
            && (report.has_pending_segment
                || report.pending_bytes >= agent.config.tier_demand_bytes_min());
        if report.has_only_copy {
            awaits_check = true;
        } else if can_grow || report.tier.end > secured.end_in(&report.tier) {
            pinned += report.pinned_bytes;
        }
        available = available.saturating_add(report.evictable_bytes);
    }
    // Evictable records may share their segment with others that must be uploaded first. A demanded point also repeats a failed check.
    pinned > available / PINNED_PART_MAX || ((pinned > 0 || awaits_check) && space.free == 0)
}

/// Returns whether the point is complete. Each demand ends the pause after a failed round, so the next one waits.
async fn await_point(agent: &Agent) -> bool {
    let point = agent.request_point().await;
    let is_complete = point.is_ok_and(|point| point.is_complete());
    if !is_complete {
        agent.host.sleep(TIER_DEMAND_PAUSE).await;
    }
    is_complete
}

async fn clear_disabled(agent: &Agent, layout: &Layout, reports: &Reports) {
    let disabled = |layout: &Layout| {
        let led = reports
            .iter()
            .filter(|(_, report)| report.leads && !report.tier.is_empty());
        let disabled =
            led.filter(|(group, _)| !layout.tiers.contains_key(group) && layout.has(**group));
        Vec::from_iter(disabled.map(|(group, report)| {
            (
                *group,
                TierChange::Clear {
                    revision: report.tier.revision,
                },
            )
        }))
    };
    // This node may have metadata from before the topic was tiered.
    if disabled(layout).is_empty() || agent.host.commit(BackupCommand::Barrier).await.is_err() {
        return;
    }
    let layout = agent.host.layout();
    let changes = disabled(&layout);
    for (group, _) in &changes {
        tracing::info!(
            partition = %layout.name_of(*group),
            "deleting the records that are only in the bucket, because tiered storage was turned off"
        );
    }
    agent.change_tiers(changes).await;
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tiering::node::upload::tests::report;

    #[test]
    fn demands_that_change_nothing_become_rare() {
        let mut reports = Reports::from([(GroupId(1), report())]);
        let mut pace = DemandPace::default();
        let mut demands =
            |reports: &Reports, checks| (0..checks).filter(|_| pace.admits(reports)).count();
        assert_eq!(demands(&reports, 2), 2);
        assert!((10..20).contains(&demands(&reports, 10 * TIER_DEMAND_CHECKS_MAX)));
        reports
            .values_mut()
            .for_each(|report| report.pinned_bytes += 1);
        assert_eq!(demands(&reports, 1), 1);
    }

    #[test]
    fn outage_evicts_from_as_few_partitions_as_possible() {
        let reports = Reports::from([(1, 10), (2, 50), (3, 30)].map(|(group, evictable_bytes)| {
            (
                GroupId(group),
                TierReport {
                    evictable_bytes,
                    ..report()
                },
            )
        }));
        let counts = [1, 50, 51, 81].map(|bytes| partitions_for(bytes, &reports));
        assert_eq!(counts, [1, 1, 2, 3]);
    }

    #[test]
    fn partition_without_a_leader_takes_no_place_for_an_eviction() {
        let partitions = [(1, 900, false), (2, 10, true), (3, 50, true)];
        let reports = Reports::from(partitions.map(|(group, evictable_bytes, has_leader)| {
            let report = TierReport {
                has_leader,
                evictable_bytes,
                ..report()
            };
            (GroupId(group), report)
        }));
        assert_eq!(most_evictable(&reports, 1), BTreeSet::from([GroupId(3)]));
    }
}
