//! Keeps the target assignment up to date with the members and the topics. Heartbeats drive this, because only they can pass it on.

use super::ConsumerStep;
use crate::groups::assignors::{Assignor, SubscribedTopic, Subscriber};
use crate::groups::consumer_group::CatalogView;
use crate::groups::consumer_record::{AWAY_EPOCH, Header, Partitions};
use crate::groups::partitioner::fnv1a;
use std::collections::BTreeMap;
use std::sync::Arc;

impl<R> ConsumerStep<'_, R> {
    pub(super) fn update_targets(&mut self) {
        self.read_catalog();
        let view = &mut self.group.catalog;
        if view.lacks_partitions && self.now.mono < view.doubted_until {
            return;
        }
        let has_other_topics = std::mem::take(&mut view.has_other_topics);
        let is_due = |header: Header| header.epoch > header.assignment_epoch;
        if has_other_topics && !is_due(self.group.header()) {
            self.group.raise_epoch();
        }
        let may_assign = self.now.mono >= self.group.next_assignment
            && !self.group.awaited.is_pending(self.now.mono);
        if is_due(self.group.header()) && may_assign {
            self.assign();
        }
    }

    pub(super) fn read_catalog(&mut self) {
        if self.group.catalog.version == Some(self.catalog_version) {
            return;
        }
        let doubted_until = self.group.catalog.doubted_until;
        let mut targets = self.group.members().values().flat_map(|it| &it.target);
        self.group.catalog = CatalogView {
            version: Some(self.catalog_version),
            timing: self.catalog.timing(self.name),
            doubted_until,
            lacks_partitions: self.now.mono < doubted_until
                && targets.any(|key| !self.catalog.has(*key)),
            has_other_topics: self.topics_hash() != self.group.header().topics_hash,
        };
    }

    fn topics_hash(&self) -> u64 {
        let shapes = self
            .group
            .subscribed()
            .keys()
            .filter_map(|it| self.catalog.shape(it));
        fnv1a(shapes.flat_map(|shape| {
            shape
                .id
                .0
                .into_iter()
                .chain((shape.partitions as u64).to_le_bytes())
        }))
    }

    fn assign(&mut self) {
        let members = self.group.members();
        let topics = self.subscribed_topics();
        let subscribers = members.values().map(|member| Subscriber {
            instance: member.profile.instance.as_deref(),
            rack: member.profile.rack.as_deref(),
            before: &member.target,
        });
        let assignor = Assignor::elect(members.values().filter_map(|it| it.profile.assignor));
        let targets = assignor.assign(&Vec::from_iter(subscribers), &topics, self.catalog);
        let changed = members
            .iter()
            .zip(targets)
            .filter(|((_, member), target)| member.target != *target);
        for (id, target) in
            Vec::from_iter(changed.map(|((id, _), target)| (Arc::clone(id), target)))
        {
            self.set_target(&id, target);
        }
        let header = self.group.header();
        let topics_hash = self.topics_hash();
        *self.group.header_mut() = Header {
            assignment_epoch: header.epoch,
            assignor,
            topics_hash,
            ..header
        };
        let items = topics
            .iter()
            .map(|it| it.subscribers.len() + it.shape.partitions)
            .sum::<usize>()
            + self.group.members().len();
        self.group.next_assignment = self
            .now
            .mono
            .saturating_add(self.group.catalog.timing.assignment_pause(items));
        tracing::debug!(group = %self.name, epoch = header.epoch, assignor = assignor.name(), "computed a target assignment");
    }

    fn set_target(&mut self, id: &Arc<str>, target: Partitions) {
        // A member that is away cannot confirm a revocation, and need not.
        if self.member(id).current.epoch == AWAY_EPOCH {
            let mut current = self.member(id).current.clone();
            current.assigned.retain(|key, _| target.contains(key));
            self.group.set_current(id, current);
        }
        self.group.set_target(id, target);
    }

    fn subscribed_topics(&self) -> Vec<SubscribedTopic> {
        let mut by_name = BTreeMap::<&str, Vec<usize>>::new();
        for (index, member) in self.group.members().values().enumerate() {
            member
                .profile
                .subscribed()
                .for_each(|it| by_name.entry(it).or_default().push(index));
        }
        SubscribedTopic::within_limit(self.name, by_name, |topic| self.catalog.shape(topic))
    }
}
