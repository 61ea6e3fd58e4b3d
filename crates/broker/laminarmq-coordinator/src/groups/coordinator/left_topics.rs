//! Finds the topics that a group with members has left, so that their offsets can expire.
//!
//! The retention time of such an offset starts at its commit, or when the group left the topic if that is later. Otherwise the old
//! offset of a quiet topic could expire during a restart of its only subscriber. The time of leaving is an upper bound, and is not
//! stored: a new coordinator takes the last change of the members.

use super::Coordinator;
use crate::groups::abandoned::LeftTopics;
use crate::groups::group::Phase;
use crate::groups::state::Stored;
use crate::groups::subscription::assigned_partitions;
use laminarmq_kafka::Uuid;
use laminarmq_types::time::Now;
use std::collections::BTreeSet;

impl<R> Coordinator<R> {
    /// Returns the topics in which a running group has offsets, and that its members have left. `is_busy`: it has uncommitted proposals.
    pub(super) fn left_topics(
        &self,
        name: &str,
        stored: &Stored,
        is_busy: bool,
        now: Now,
    ) -> LeftTopics {
        let Some(used) = self.used_topics(name) else {
            return LeftTopics::new();
        };
        // A classic group stores its members only at the end of a rebalance.
        let classic = self.groups.get(name);
        let is_stored = !is_busy && classic.is_none_or(|group| group.phase == Phase::Stable);
        let changed_ms = stored.since_ms().filter(|_| is_stored);
        let mut topics = BTreeSet::from_iter(stored.offsets.keys().map(|key| key.topic));
        topics.retain(|topic| {
            let topic = self.catalog.name_of(*topic);
            topic.is_some_and(|topic| !used.contains(topic))
        });
        let with_time = |topic| {
            // A busy group renews no offsets, so its retention time must start again instead.
            let known_ms = self.abandoned.since_ms(name, topic);
            let known_ms = known_ms.filter(|_| !self.catalog.is_expiry_suspended(topic));
            (topic, known_ms.or(changed_ms).unwrap_or(now.wall_ms))
        };
        topics.into_iter().map(with_time).collect()
    }

    /// Whether an earlier round has found the topic abandoned, and no offset of it was proposed since.
    pub(super) fn was_abandoned(&self, group: &str, topic: Uuid) -> bool {
        self.abandoned.since_ms(group, topic).is_some()
    }

    /// The topics that members subscribe to, or hold partitions of. `None` without members, or if a subscription is unknown.
    fn used_topics(&self, name: &str) -> Option<BTreeSet<&str>> {
        if let Some(group) = self.consumers.get(name) {
            let subscribed = group.subscribed().keys().map(String::as_str);
            let held = group.held().iter();
            let held = held.filter_map(|key| self.catalog.name_of(key.topic));
            return (!group.members().is_empty()).then(|| subscribed.chain(held).collect());
        }
        let group = self.groups.get(name)?;
        if !group.is_of_consumers() || group.members.is_empty() {
            return None;
        }
        let mut used = BTreeSet::new();
        for member in group.members.values() {
            used.extend(group.subscription_of(member)?);
            let assigned = assigned_partitions(&member.assignment).into_iter();
            used.extend(assigned.map(|(topic, _)| topic));
        }
        Some(used)
    }
}
