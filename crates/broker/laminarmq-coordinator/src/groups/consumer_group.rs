//! A group with the consumer protocol, as its active coordinator has it: the record, which may be ahead of the committed one, and
//! indexes of it. All changes pass through here, so that they reach the indexes and the next [`Delta`].
//!
//! - `assignment_epoch <= epoch`, and no member has a higher epoch than `assignment_epoch`.
//! - At most one member holds a partition, and at most one has it in its target.

use super::consumer_record::{
    AWAY_EPOCH, ConsumerMember, ConsumerRecord, Current, Delta, Header, MemberDelta, Partitions,
    Profile,
};
use super::partitioner::fnv1a;
use super::record::OffsetKey;
use super::request::GroupStateName;
use super::timing::GroupTiming;
use laminarmq_metadata::host::ProposalToken;
use laminarmq_types::limits::ASSERTED_ENTRIES_MAX;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

#[derive(Debug, Default)]
pub(super) struct ConsumerGroup {
    record: ConsumerRecord,
    /// The partitions that any member holds.
    held: Partitions,
    /// Static members: `group.instance.id` to member id.
    instances: BTreeMap<String, Arc<str>>,
    /// Number of subscribers by the name of the topic.
    subscribed: BTreeMap<String, usize>,
    classic_members: usize,
    /// The changes that are not proposed yet.
    unsaved: Option<Unsaved>,
    /// The last proposal that contains the current state of the group. Responses wait for its commit.
    pub(super) barrier: Option<ProposalToken>,
    /// The catalog version with which the pattern of a member was last resolved.
    pub(super) resolved: BTreeMap<Arc<str>, u64>,
    pub(super) awaited: AwaitedPatterns,
    pub(super) offered_ids: OfferedIds,
    pub(super) catalog: CatalogView,
    /// The assignor does not run before this time.
    pub(super) next_assignment: Duration,
}

/// The members whose patterns may match a topic that another member has found. Without a wait for them, the first member would get
/// all its partitions, only to release most of them.
#[derive(Debug, Default)]
pub(super) struct AwaitedPatterns {
    pub(super) members: BTreeSet<Arc<str>>,
    pub(super) until: Duration,
}

impl AwaitedPatterns {
    pub(super) fn is_pending(&self, now: Duration) -> bool {
        now < self.until && !self.members.is_empty()
    }
}

/// Hashes of the last ids that new classic members have received to join with. Any other unknown id is that of a removed member, which
/// must learn that it has lost its partitions.
#[derive(Debug, Default)]
pub(super) struct OfferedIds(VecDeque<u64>);

impl OfferedIds {
    /// A member whose id was forgotten asks for another.
    const MAX: usize = 256;

    pub(super) fn add(&mut self, id: &str) {
        self.0.truncate(Self::MAX - 1);
        self.0.push_front(fnv1a(id.bytes()));
    }

    /// Returns whether the id was offered. It is valid once.
    pub(super) fn take(&mut self, id: &str) -> bool {
        let hash = fnv1a(id.bytes());
        self.0
            .iter()
            .position(|it| *it == hash)
            .and_then(|at| self.0.remove(at))
            .is_some()
    }
}

/// What the group has taken from the catalog.
#[derive(Debug, Default)]
pub(super) struct CatalogView {
    pub(super) version: Option<u64>,
    pub(super) timing: GroupTiming,
    /// Until this time, a partition that is missing may be too new for the catalog rather than deleted.
    pub(super) doubted_until: Duration,
    pub(super) lacks_partitions: bool,
    /// Whether the topics differ from those of the target assignment.
    pub(super) has_other_topics: bool,
}

#[derive(Debug, Default)]
struct Unsaved {
    removed: BTreeSet<Arc<str>>,
    members: BTreeMap<Arc<str>, MemberDelta>,
}

impl ConsumerGroup {
    /// Creates a group without members, whose epochs follow `highest_generation`.
    pub(super) fn after(highest_generation: i32) -> Self {
        let mut group = Self::default();
        // The epoch 0 means that a member joins.
        let epoch = highest_generation.max(1);
        group.record.header = Header {
            epoch,
            assignment_epoch: epoch,
            ..Header::default()
        };
        group
    }

    pub(super) fn restore(record: &ConsumerRecord, highest_generation: i32) -> Self {
        let mut group = Self::after(highest_generation);
        if !record.members().is_empty() || record.header.epoch >= highest_generation {
            group.record.header = record.header;
        }
        record
            .to_delta()
            .members
            .into_iter()
            .for_each(|it| group.index_and_set(it));
        group
    }

    pub(super) fn header(&self) -> Header {
        self.record.header
    }

    pub(super) fn header_mut(&mut self) -> &mut Header {
        self.unsaved.get_or_insert_default();
        &mut self.record.header
    }

    /// Records that the target assignment is out of date.
    pub(super) fn raise_epoch(&mut self) {
        let header = self.header_mut();
        header.epoch = header.epoch.saturating_add(1);
        if self.members().is_empty() {
            self.record.header.assignment_epoch = self.record.header.epoch;
        }
    }

    pub(super) fn members(&self) -> &BTreeMap<Arc<str>, ConsumerMember> {
        self.record.members()
    }

    /// The id of the static member with this `group.instance.id`.
    pub(super) fn instance(&self, instance: &str) -> Option<&Arc<str>> {
        self.instances.get(instance)
    }

    pub(super) fn held(&self) -> &Partitions {
        &self.held
    }

    pub(super) fn subscribed(&self) -> &BTreeMap<String, usize> {
        &self.subscribed
    }

    pub(super) fn bytes(&self) -> u64 {
        self.record.size()
    }

    pub(super) fn has_only_classic_members(&self) -> bool {
        self.classic_members > 0 && self.classic_members == self.members().len()
    }

    /// Whether the group has no state besides its stored record.
    pub(super) fn is_idle(&self) -> bool {
        self.members().is_empty() && self.barrier.is_none()
    }

    pub(super) fn state_name(&self) -> GroupStateName {
        let Header {
            epoch,
            assignment_epoch,
            ..
        } = self.header();
        let is_done =
            |it: &ConsumerMember| it.is_reconciled(epoch) || it.current.epoch == AWAY_EPOCH;
        match self.members() {
            members if members.is_empty() => GroupStateName::Empty,
            _ if epoch > assignment_epoch => GroupStateName::Assigning,
            members if members.values().all(is_done) => GroupStateName::Stable,
            _ => GroupStateName::Reconciling,
        }
    }

    pub(super) fn insert(&mut self, id: &Arc<str>, member: ConsumerMember) {
        self.change(MemberDelta::whole(Arc::clone(id), member));
    }

    pub(super) fn set_profile(&mut self, id: &Arc<str>, profile: Profile) {
        self.change(MemberDelta {
            id: Arc::clone(id),
            profile: Some(profile),
            ..MemberDelta::default()
        });
    }

    pub(super) fn set_current(&mut self, id: &Arc<str>, current: Current) {
        self.change(MemberDelta {
            id: Arc::clone(id),
            current: Some(current),
            ..MemberDelta::default()
        });
    }

    pub(super) fn set_target(&mut self, id: &Arc<str>, target: Partitions) {
        self.change(MemberDelta {
            id: Arc::clone(id),
            target: Some(target),
            ..MemberDelta::default()
        });
    }

    pub(super) fn remove(&mut self, id: &str) -> Option<ConsumerMember> {
        self.unindex_profile(id);
        self.unindex_current(id);
        self.resolved.remove(id);
        self.awaited.members.remove(id);
        let member = self.record.remove(id)?;
        let unsaved = self.unsaved.get_or_insert_default();
        unsaved.members.remove(id);
        unsaved.removed.insert(id.into());
        Some(member)
    }

    /// Makes the next response wait for a commit, which proves that this node still is the coordinator.
    pub(super) fn require_commit(&mut self) {
        self.unsaved.get_or_insert_default();
    }

    /// Returns the changes since the last call, if there are any.
    pub(super) fn take_delta(&mut self, now_ms: i64) -> Option<Delta> {
        let Unsaved { removed, members } = self.unsaved.take()?;
        self.record.header.since_ms = now_ms;
        Some(Delta {
            header: self.header(),
            removed: removed.into_iter().collect(),
            members: members.into_values().collect(),
        })
    }

    /// Checks what the module's documentation says, and that responses without a barrier grant only what is `committed`.
    pub(super) fn assert_invariants(&self, committed: Option<&ConsumerRecord>) {
        let Header {
            epoch,
            assignment_epoch,
            ..
        } = self.header();
        assert!(
            assignment_epoch <= epoch,
            "an assignment is ahead of its group"
        );
        let mut held = BTreeSet::new();
        let mut targets = BTreeSet::new();
        for (id, member) in self.members().iter().take(ASSERTED_ENTRIES_MAX) {
            assert!(
                member.current.epoch <= assignment_epoch,
                "{id} is ahead of the assignment"
            );
            for key in member.current.held().take(ASSERTED_ENTRIES_MAX) {
                assert!(
                    held.insert(key) && self.held.contains(key),
                    "{key:?} is held twice, or counts as free"
                );
            }
            for key in member.target.iter().take(ASSERTED_ENTRIES_MAX) {
                assert!(targets.insert(key), "{key:?} is in two targets");
            }
            if self.barrier.is_none() {
                let stored = committed.and_then(|it| it.members().get(id));
                assert_eq!(
                    stored.map(|it| &it.current),
                    Some(&member.current),
                    "the assignment of {id} is not committed"
                );
            }
        }
    }

    fn change(&mut self, delta: MemberDelta) {
        let unsaved = self
            .unsaved
            .get_or_insert_default()
            .members
            .entry(Arc::clone(&delta.id))
            .or_default();
        *unsaved = MemberDelta {
            id: Arc::clone(&delta.id),
            profile: delta.profile.clone().or(unsaved.profile.take()),
            current: delta.current.clone().or(unsaved.current.take()),
            target: delta.target.clone().or(unsaved.target.take()),
        };
        self.index_and_set(delta);
    }

    fn index_and_set(&mut self, delta: MemberDelta) {
        if let Some(profile) = &delta.profile {
            self.unindex_profile(&delta.id);
            self.instances.extend(
                profile
                    .instance
                    .clone()
                    .map(|it| (it, Arc::clone(&delta.id))),
            );
            self.classic_members += usize::from(profile.classic.is_some());
            for topic in profile.subscribed() {
                *self.subscribed.entry(topic.clone()).or_default() += 1;
            }
        }
        if let Some(current) = &delta.current {
            self.unindex_current(&delta.id);
            for key in current.held() {
                let was_free = self.held.insert(*key);
                debug_assert!(was_free, "two members hold {key:?}");
            }
        }
        self.record.set(delta);
    }

    fn unindex_profile(&mut self, id: &str) {
        let Some(ConsumerMember { profile, .. }) = self.record.members().get(id) else {
            return;
        };
        if let Some(instance) = &profile.instance {
            self.instances.remove(instance);
        }
        self.classic_members -= usize::from(profile.classic.is_some());
        for topic in profile.subscribed() {
            let count = self
                .subscribed
                .get_mut(topic)
                .expect("each subscription is counted");
            *count -= 1;
            if *count == 0 {
                self.subscribed.remove(topic);
            }
        }
    }

    fn unindex_current(&mut self, id: &str) {
        let held = self
            .record
            .members()
            .get(id)
            .into_iter()
            .flat_map(|it| it.current.held());
        held.for_each(|key: &OffsetKey| _ = self.held.remove(key));
    }
}
