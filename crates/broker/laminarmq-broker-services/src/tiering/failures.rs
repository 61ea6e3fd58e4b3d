//! The downloads that have failed. They delay the next attempt, and tell fetches and the health check why nothing arrives.

use super::cache::Source;
use super::limits::{FAILURE_TIME, REMEMBERED_MAX, RETRY_DELAY};
use super::position::Position;
use laminarmq_replica::{GroupId, Offset};
use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

/// Records of a tier that this node cannot read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TierFailure {
    pub group: GroupId,
    pub offset: Offset,
    pub reason: String,
}

pub(super) struct Failure {
    pub(super) group: GroupId,
    pub(super) offsets: Range<Offset>,
    pub(super) reason: String,
    /// Whether an object is missing or altered. Otherwise the store has failed.
    pub(super) is_damage: bool,
    pub(super) source: Source,
    pub(super) tried_at: Duration,
}

impl Failure {
    pub(super) fn may_retry(&self, now: Duration) -> bool {
        now >= self.tried_at + RETRY_DELAY
    }

    fn overlaps(&self, group: GroupId, offsets: &Range<Offset>) -> bool {
        self.group == group && self.offsets.start < offsets.end && offsets.start < self.offsets.end
    }

    fn has_cause_of(&self, other: &Self) -> bool {
        self.group == other.group
            && self.is_damage == other.is_damage
            && (!self.is_damage || self.reason == other.reason)
    }
}

/// Covers failures of one partition for which the list had no room. Their readers retry, and each new failure would be logged, or cause a
/// check of all tiers.
struct Overflow {
    /// They may include intact records.
    offsets: Range<Offset>,
    /// The last time at which the list has dropped such a failure.
    dropped_at: Duration,
}

#[derive(Default)]
pub(super) struct Failures {
    /// The oldest first. Their offsets do not overlap.
    list: Vec<Failure>,
    /// By partition, and by [`Failure::is_damage`].
    overflows: BTreeMap<(GroupId, bool), Overflow>,
    /// The time of the last successful download, which has ended any earlier outage.
    succeeded_at: Option<Duration>,
}

impl Failures {
    pub(super) fn at(&self, position: Position) -> Option<&Failure> {
        self.list.iter().find(|failure| {
            failure.group == position.group && failure.offsets.contains(&position.offset)
        })
    }

    /// Whether the last download of this position has failed, or may have found damage.
    pub(super) fn may_include(&self, position: Position) -> bool {
        let damage = self.overflows.get(&(position.group, true));
        self.at(position).is_some()
            || damage.is_some_and(|damage| damage.offsets.contains(&position.offset))
    }

    fn has_dropped(&self, failure: &Failure) -> bool {
        let overflow = self.overflows.get(&(failure.group, failure.is_damage));
        overflow.is_some_and(|Overflow { offsets, .. }| {
            offsets.start <= failure.offsets.start && failure.offsets.end <= offsets.end
        })
    }

    /// Returns whether its cause is new, and should be logged.
    pub(super) fn insert(&mut self, new: Failure) -> bool {
        let is_known =
            self.list.iter().any(|known| known.has_cause_of(&new)) || self.has_dropped(&new);
        // An outage does not show that a damaged object was repaired.
        let damage = self
            .list
            .iter_mut()
            .find(|known| known.is_damage && known.overlaps(new.group, &new.offsets));
        if let Some(damage) = damage.filter(|_| !new.is_damage) {
            damage.tried_at = new.tried_at;
            return false;
        }
        self.list
            .retain(|known| !known.overlaps(new.group, &new.offsets));
        if self.list.len() == REMEMBERED_MAX {
            self.make_room(new.tried_at);
        }
        self.list.push(new);
        !is_known
    }

    /// Drops the oldest outage, or else the oldest damage.
    fn make_room(&mut self, now: Duration) {
        let outage = self.list.iter().position(|known| !known.is_damage);
        let dropped = self.list.remove(outage.unwrap_or(0));
        // Damage of records that are evicted later is new.
        let offsets = dropped.offsets.start..dropped.offsets.end.min(dropped.source.end);
        let overflow = self.overflows.entry((dropped.group, dropped.is_damage));
        let overflow = overflow.or_insert_with(|| Overflow {
            offsets: offsets.clone(),
            dropped_at: now,
        });
        overflow.offsets.start = overflow.offsets.start.min(offsets.start);
        overflow.offsets.end = overflow.offsets.end.max(offsets.end);
        overflow.dropped_at = now;
    }

    pub(super) fn record_success(
        &mut self,
        group: GroupId,
        offsets: &Range<Offset>,
        now: Duration,
    ) {
        self.succeeded_at = Some(now);
        self.list.retain(|known| !known.overlaps(group, offsets));
    }

    /// Forgets old outages, and failures of records that no longer exist. `start_of` returns the start offset of a local partition.
    pub(super) fn expire(&mut self, now: Duration, start_of: impl Fn(GroupId) -> Option<Offset>) {
        self.overflows
            .retain(|_, overflow| now < overflow.dropped_at + FAILURE_TIME);
        self.list.retain_mut(|failure| {
            let Some(start) = start_of(failure.group) else {
                return false;
            };
            failure.offsets.start = failure.offsets.start.max(start);
            !failure.offsets.is_empty()
                && (failure.is_damage || now < failure.tried_at + FAILURE_TIME)
        });
    }

    /// Returns a damaged block that no reader has asked for recently. Another attempt notices if it was repaired.
    pub(super) fn take_due_check(&mut self, now: Duration) -> Option<(Position, Source)> {
        let is_due =
            |failure: &Failure| failure.is_damage && now >= failure.tried_at + FAILURE_TIME;
        let failure = self.list.iter_mut().find(|failure| is_due(failure))?;
        failure.tried_at = now;
        let position = Position {
            group: failure.group,
            offset: failure.offsets.start,
        };
        Some((position, failure.source.clone()))
    }

    /// The partitions with a failure whose delay has just ended.
    pub(super) fn groups_to_retry(&self, now: Duration) -> impl Iterator<Item = GroupId> {
        let is_due = move |failure: &&Failure| {
            failure.may_retry(now) && now < failure.tried_at + 2 * RETRY_DELAY
        };
        self.list.iter().filter(is_due).map(|failure| failure.group)
    }

    /// The failures that last, each cause once for each partition.
    pub(super) fn report(&self) -> Vec<TierFailure> {
        let mut lasting: Vec<&Failure> = Vec::new();
        for failure in &self.list {
            let lasts = failure.is_damage || self.succeeded_at <= Some(failure.tried_at);
            if lasts && !lasting.iter().any(|known| known.has_cause_of(failure)) {
                lasting.push(failure);
            }
        }
        let report = |failure: &Failure| TierFailure {
            group: failure.group,
            offset: failure.offsets.start,
            reason: failure.reason.clone(),
        };
        lasting.into_iter().map(report).collect()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.list.is_empty() && self.overflows.is_empty()
    }
}
