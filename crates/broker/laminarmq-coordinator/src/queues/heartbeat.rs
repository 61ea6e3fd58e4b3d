//! ShareGroupHeartbeat.

use super::assignment::assign;
use super::group::{PARTITION_BYTES, Phase, Profile};
use super::record::{TOPIC_BYTES, TopicState};
use super::request::ShareHeartbeat;
use super::step::ShareStep;
use crate::groups::assignors::subscribers::SubscribedTopic;
use crate::groups::catalog::TopicShape;
use crate::groups::consumer_request::Membership;
use crate::groups::member_names::shorten;
pub(super) use crate::groups::request::{GroupError, GroupLimit, ShareMembership};
use crate::groups::timers::Timer;
use laminarmq_kafka::Uuid;
use laminarmq_types::limits::{
    GROUP_MEMBERS_MAX, GROUP_NAME_BYTES_MAX, GROUP_PARTITIONS_MAX, SHARE_START_TIME_MAX,
};
use laminarmq_types::topic_names::is_internal;
use std::collections::{BTreeMap, BTreeSet};

impl ShareHeartbeat {
    pub const LEAVE_EPOCH: i32 = -1;

    /// Validates the request as far as possible without the group.
    pub(crate) fn check(&self) -> Result<(), GroupError> {
        let mut names = self
            .topics
            .iter()
            .flatten()
            .chain(&self.rack)
            .chain([&self.member_id]);
        if names.any(|name| name.len() > GROUP_NAME_BYTES_MAX) {
            return Err(GroupError::Invalid);
        }
        let invalid = |reason| Err(GroupError::InvalidHeartbeat(reason));
        match self.epoch {
            _ if self.member_id.is_empty() => invalid("the member id is empty"),
            epoch if epoch < Self::LEAVE_EPOCH => invalid("the epoch is less than -1"),
            0 if self.topics.as_ref().is_none_or(Vec::is_empty) => {
                invalid("a member that joins must subscribe to a topic")
            }
            _ => Ok(()),
        }
    }
}

impl<R> ShareStep<'_, R> {
    pub(crate) fn heartbeat(
        &mut self,
        beat: ShareHeartbeat,
    ) -> Result<ShareMembership, GroupError> {
        if beat.epoch == ShareHeartbeat::LEAVE_EPOCH {
            return Ok(self.leave(beat.member_id));
        }
        if matches!(self.group.phase, Phase::Changing | Phase::Removed) {
            return Err(GroupError::Loading);
        }
        if let Some(profile) = self.changed_profile(&beat)? {
            self.admit(&beat.member_id, profile)?;
        }
        for topic in &beat.started {
            self.set_topic(*topic, TopicState::Started);
            (self.group.next_start, self.group.next_assignment) = (self.now.mono, self.now.mono);
        }
        if self.is_assignment_outdated() && self.now.mono >= self.group.next_assignment {
            self.update_assignment();
        }
        let timeout = self.group.timing.session(self.config);
        self.set(Timer::Session(beat.member_id.clone()), timeout);
        let unstarted = if beat.started.is_empty() {
            self.claim_unstarted(&beat.member_id)
        } else {
            Vec::new()
        };
        Ok(ShareMembership {
            membership: self.membership(beat),
            unstarted,
        })
    }

    /// An unknown member is no error: it may have joined at an earlier coordinator.
    fn leave(&mut self, member_id: String) -> ShareMembership {
        self.group.remove_member(&member_id);
        self.timers
            .cancel(self.name, Timer::Session(member_id.clone()));
        ShareMembership {
            membership: Membership {
                member_id,
                epoch: ShareHeartbeat::LEAVE_EPOCH,
                ..Membership::default()
            },
            unstarted: Vec::new(),
        }
    }

    /// A member of an earlier coordinator that repeats its subscription is admitted with any epoch. An error would make it
    /// release its jobs.
    fn changed_profile(&self, beat: &ShareHeartbeat) -> Result<Option<Profile>, GroupError> {
        let before = match self.group.members().get(&beat.member_id) {
            Some(member) if beat.epoch > member.epoch => return Err(GroupError::FencedEpoch),
            Some(_) if beat.topics.is_none() && beat.rack.is_none() => return Ok(None),
            member => member.map(|it| &it.profile),
        };
        let topics = beat.topics.as_ref().or(before.map(|it| &it.topics));
        let rack = beat
            .rack
            .as_ref()
            .or(before.and_then(|it| it.rack.as_ref()));
        let profile = Profile {
            client_id: shorten(&beat.client_id).to_owned(),
            client_host: beat.client_host.clone(),
            rack: rack.filter(|it| !it.is_empty()).cloned(),
            topics: topics.ok_or(GroupError::UnknownMember)?.clone(),
        };
        Ok((before != Some(&profile)).then_some(profile))
    }

    fn admit(&mut self, id: &str, profile: Profile) -> Result<(), GroupError> {
        let before = self.group.members().get(id);
        if before.is_none() && self.group.members().len() >= GROUP_MEMBERS_MAX {
            return Err(GroupError::Limit(GroupLimit::Members));
        }
        let shapes = profile.topics.iter().filter_map(|it| self.shape(it));
        let partitions: usize = shapes.map(|it| it.partitions).sum();
        if partitions > GROUP_PARTITIONS_MAX {
            return Err(GroupError::Limit(GroupLimit::Partitions));
        }
        // It may get all partitions, and its topics may be new to the group.
        let needed = profile.size(id)
            + PARTITION_BYTES * partitions as u64
            + TOPIC_BYTES * profile.topics.len() as u64;
        self.check_room(needed.saturating_sub(before.map_or(0, |it| it.size(id))))?;
        self.group.set_profile(id, profile);
        Ok(())
    }

    /// Internal topics have no jobs.
    fn shape(&self, topic: &str) -> Option<TopicShape> {
        self.catalog.shape(topic).filter(|_| !is_internal(topic))
    }

    fn is_assignment_outdated(&self) -> bool {
        self.group.assigned_for != Some(self.catalog_version)
    }

    fn update_assignment(&mut self) {
        let queue = self.catalog.queue(self.name);
        let mut started = Vec::new();
        let mut unstarted = BTreeSet::new();
        for topic in self.subscribed_topics() {
            let id = topic.shape.id;
            // The partitions of a declared queue start its group by themselves.
            if Some(id) == queue || self.group.record.has_started(id) {
                self.set_topic(id, TopicState::Started);
                started.push(topic);
            } else {
                self.set_topic(id, TopicState::Starting);
                unstarted.insert(id);
            }
        }
        let group = &mut *self.group;
        group.set_assignment(assign(group.members().len(), &started, queue));
        group.unstarted = unstarted;
        group.assigned_for = Some(self.catalog_version);
        group.timing = self.catalog.share_timing(self.name);
        let items = group
            .members()
            .values()
            .map(|it| 1 + it.profile.topics.len() + it.assigned.len());
        group.next_assignment = self
            .now
            .mono
            .saturating_add(group.timing.assignment_pause(items.sum()));
    }

    fn subscribed_topics(&self) -> Vec<SubscribedTopic> {
        let mut by_name = BTreeMap::<&str, Vec<usize>>::new();
        for (index, member) in self.group.members().values().enumerate() {
            for topic in &member.profile.topics {
                by_name.entry(topic).or_default().push(index);
            }
        }
        SubscribedTopic::within_limit(self.name, by_name, |topic| self.shape(topic))
    }

    /// The topics of a member that the caller is to start, unless another one is doing that.
    fn claim_unstarted(&mut self, id: &str) -> Vec<Uuid> {
        if self.group.unstarted.is_empty()
            || self.is_assignment_outdated()
            || self.now.mono < self.group.next_start
        {
            return Vec::new();
        }
        let subscribed = self.group.members()[id]
            .profile
            .topics
            .iter()
            .filter_map(|it| self.shape(it));
        let claimed = Vec::from_iter(
            subscribed
                .map(|it| it.id)
                .filter(|it| self.group.unstarted.contains(it)),
        );
        if !claimed.is_empty() {
            self.group.next_start = self.now.mono.saturating_add(SHARE_START_TIME_MAX);
        }
        claimed
    }

    fn membership(&mut self, beat: ShareHeartbeat) -> Membership {
        let members = self.group.members().len();
        let timing = self.group.timing;
        let heartbeat_interval =
            if self.is_assignment_outdated() || !self.group.unstarted.is_empty() {
                timing.heartbeat_while_waiting(members, self.config)
            } else {
                timing.heartbeat(members, self.config)
            };
        let member = self.group.advance_member(&beat.member_id);
        // A member of an earlier coordinator keeps its partitions until it has new ones.
        let is_returning = beat.epoch > 0 && member.assigned_in == 0;
        let may_have_another = beat.topics.is_some() || beat.epoch < member.assigned_in;
        Membership {
            member_id: beat.member_id,
            epoch: member.epoch,
            heartbeat_interval,
            assignment: (may_have_another && !is_returning).then(|| member.assigned.clone()),
        }
    }
}
