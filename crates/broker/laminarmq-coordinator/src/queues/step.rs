//! One step of a share group: a request or an expired timer. Its responses wait for the commit of the group's record.

use super::group::{Phase, ShareGroup};
use super::record::{TOPIC_BYTES, TopicState};
use crate::groups::catalog::Catalog;
use crate::groups::command::Change;
use crate::groups::hosted::{GroupHost, Outputs};
pub(super) use crate::groups::request::{Answer, GroupError, GroupLimit, ShareDescription};
use crate::groups::timers::{Timer, Timers};
use crate::groups::{CoordinatorConfig, Output};
use laminarmq_kafka::Uuid;
use laminarmq_types::limits::{GROUP_BYTES_MAX, GROUP_MEMBERS_MAX, SHARE_CHANGE_TIME_MAX};
use laminarmq_types::time::Now;
use std::sync::Arc;
use std::time::Duration;

pub(crate) struct ShareStep<'a, R> {
    pub(crate) name: &'a Arc<str>,
    pub(crate) group: &'a mut ShareGroup,
    pub(crate) timers: &'a mut Timers,
    pub(crate) host: &'a mut GroupHost<R>,
    /// Bytes that the group may still use.
    pub(crate) room: u64,
    /// Set if a request needed more than that.
    pub(crate) lacked_space: bool,
    /// Set if the record has changed since it was proposed.
    pub(crate) is_dirty: bool,
    pub(crate) config: &'a CoordinatorConfig,
    pub(crate) catalog: &'a dyn Catalog,
    pub(crate) catalog_version: u64,
    pub(crate) now: Now,
    pub(crate) out: &'a mut Outputs<R>,
}

impl<R> ShareStep<'_, R> {
    /// Sends a response once the current record of the group is committed.
    pub(crate) fn respond(&mut self, reply: R, answer: Answer) {
        self.save();
        match self.group.barrier {
            Some(barrier) => self.host.hold(barrier, reply, answer),
            None => self.out.push(Output::Reply { reply, answer }),
        }
    }

    fn save(&mut self) {
        let group = &mut *self.group;
        let has_members = !group.members().is_empty() || group.phase == Phase::AwaitingMembers;
        if std::mem::take(&mut self.is_dirty) || group.record.has_members != has_members {
            group.record.has_members = has_members;
            let change = Change::Share {
                group: self.name.to_string(),
                record: group.record.clone(),
            };
            group.barrier = Some(self.host.propose(change));
        }
    }

    /// Gives the members of a group that was loaded the time of two heartbeats to return.
    pub(crate) fn wake(&mut self) {
        let timing = self.catalog.share_timing(self.name);
        self.group.phase = Phase::AwaitingMembers;
        self.set(
            Timer::Rebalance,
            2 * timing.heartbeat(GROUP_MEMBERS_MAX, self.config),
        );
    }

    pub(crate) fn expire(&mut self, timer: Timer) {
        match timer {
            Timer::Session(id) => {
                tracing::info!(group = %self.name, member = id, "removing the member from the share group: no heartbeat within its session timeout");
                self.group.remove_member(&id);
            }
            Timer::Rebalance => self.group.phase = Phase::Open,
            Timer::Sync | Timer::Pending(_) | Timer::Revocation(_) => {}
        }
        self.save();
    }

    pub(crate) fn describe(&self) -> ShareDescription {
        self.group.describe()
    }

    /// `topics` may get state of the group.
    pub(crate) fn begin_change(&mut self, mut topics: Vec<Uuid>) -> Result<(), GroupError> {
        if !self.group.members().is_empty() {
            return Err(GroupError::NotEmpty);
        }
        if self.group.phase != Phase::Open {
            return Err(GroupError::Loading);
        }
        topics.retain(|it| !self.group.record.topics.contains_key(it));
        self.check_room(TOPIC_BYTES * topics.len() as u64)?;
        for topic in topics {
            self.set_topic(topic, TopicState::Starting);
        }
        // The commit also proves that no other node coordinates the group, and has members.
        self.is_dirty = true;
        self.group.phase = Phase::Changing;
        self.set(Timer::Rebalance, SHARE_CHANGE_TIME_MAX);
        Ok(())
    }

    pub(crate) fn end_change(&mut self, forgotten: &[Uuid]) -> Result<(), GroupError> {
        if self.group.phase != Phase::Changing {
            // The change took too long, or the groups were loaded again. Members may have fetched meanwhile.
            return Err(GroupError::Loading);
        }
        for topic in forgotten {
            self.is_dirty |= self.group.record.topics.remove(topic).is_some();
        }
        self.group.phase = Phase::Open;
        self.timers.cancel(self.name, Timer::Rebalance);
        Ok(())
    }

    pub(crate) fn remove(&mut self) -> Result<(), GroupError> {
        self.end_change(&[])?;
        self.group.phase = Phase::Removed;
        let group = self.name.to_string();
        self.group.barrier = Some(self.host.propose(Change::RemoveGroup { group }));
        Ok(())
    }

    pub(super) fn set_topic(&mut self, topic: Uuid, state: TopicState) {
        if self.group.record.topics.insert(topic, state) != Some(state) {
            self.is_dirty = true;
            self.group.assigned_for = None;
        }
    }

    pub(super) fn check_room(&mut self, bytes: u64) -> Result<(), GroupError> {
        if bytes > GROUP_BYTES_MAX.saturating_sub(self.group.bytes()) {
            return Err(GroupError::Limit(GroupLimit::Bytes));
        }
        if bytes > self.room {
            self.lacked_space = true;
            return Err(GroupError::Full);
        }
        Ok(())
    }

    pub(super) fn set(&mut self, timer: Timer, after: Duration) {
        self.timers
            .set(self.name, timer, self.now.mono.saturating_add(after));
    }
}
