//! Adds, changes and removes members of either protocol, within the limits of the group.

use super::ConsumerStep;
use crate::groups::consumer_record::{ConsumerMember, Current, PARTITION_BYTES, Profile};
use crate::groups::request::{Answer, GroupError, GroupLimit, MemberRef};
use crate::groups::timers::Timer;
use laminarmq_types::limits::{GROUP_BYTES_MAX, GROUP_MEMBERS_MAX, GROUP_PARTITIONS_MAX};
use std::sync::Arc;

impl<R> ConsumerStep<'_, R> {
    /// Checks that the member belongs to the group, and that a static member is not fenced.
    pub(super) fn identify(&self, member: &MemberRef) -> Result<Arc<str>, GroupError> {
        let found = match &member.instance {
            Some(instance) => self.group.instance(instance),
            None => self
                .group
                .members()
                .get_key_value(member.id.as_str())
                .map(|(id, _)| id),
        };
        match found {
            Some(id) if **id == *member.id => Ok(Arc::clone(id)),
            Some(_) => Err(GroupError::FencedInstance),
            None => Err(GroupError::UnknownMember),
        }
    }

    /// Gives the member `id` this profile. It continues the member `before`, which is itself or the predecessor of a static member.
    pub(super) fn admit(
        &mut self,
        id: &Arc<str>,
        before: Option<&Arc<str>>,
        profile: Profile,
    ) -> Result<(), GroupError> {
        let old = before.map(|it| &self.member(it).profile);
        if before == Some(id) && old == Some(&profile) {
            return Ok(());
        }
        let needs_target = !old.is_some_and(|it| it.is_assigned_like(&profile));
        self.check_limits(id, before, &profile)?;
        match before {
            Some(before) if before == id => self.group.set_profile(id, profile),
            _ => {
                let member = before
                    .and_then(|it| self.drop_member(it))
                    .unwrap_or_default();
                // The old process has stopped, or is fenced from now on.
                let current = Current {
                    assigned: member.current.assigned,
                    ..Current::default()
                };
                self.group.insert(
                    id,
                    ConsumerMember {
                        profile,
                        current,
                        ..member
                    },
                );
            }
        }
        if needs_target {
            self.group.raise_epoch();
        }
        Ok(())
    }

    fn check_limits(
        &mut self,
        id: &str,
        before: Option<&Arc<str>>,
        profile: &Profile,
    ) -> Result<(), GroupError> {
        if before.is_none() && self.group.members().len() >= GROUP_MEMBERS_MAX {
            return Err(GroupError::Limit(GroupLimit::Members));
        }
        let subscribed = self.group.subscribed();
        let added = self.partitions_of(
            profile
                .subscribed()
                .filter(|it| !subscribed.contains_key(*it)),
        );
        if added > 0 && added + self.partitions_of(subscribed.keys()) > GROUP_PARTITIONS_MAX {
            return Err(GroupError::Limit(GroupLimit::Partitions));
        }
        let own = before.map_or(0, |it| self.member(it).profile.size(it));
        // A partition is in a target and in an assignment.
        let growth = (profile.size(id) + 2 * PARTITION_BYTES * added as u64).saturating_sub(own);
        if growth > 0 && self.group.bytes() + growth > GROUP_BYTES_MAX {
            return Err(GroupError::Limit(GroupLimit::Bytes));
        }
        self.lacked_space |= growth > self.room;
        if growth > self.room {
            Err(GroupError::Full)
        } else {
            Ok(())
        }
    }

    fn partitions_of<'t>(&self, topics: impl Iterator<Item = &'t String>) -> usize {
        topics
            .filter_map(|it| self.catalog.shape(it))
            .map(|it| it.partitions)
            .sum()
    }

    /// LeaveGroup, from a classic member or an administrator.
    pub(in crate::groups) fn leave(&mut self, members: &[MemberRef], reply: R) {
        let mut leave = |member: &MemberRef| {
            let id = match member.instance.as_ref().filter(|_| member.id.is_empty()) {
                Some(instance) => self
                    .group
                    .instance(instance)
                    .cloned()
                    .ok_or(GroupError::UnknownMember)?,
                None => self.identify(member)?,
            };
            self.remove_member(&id);
            Ok(())
        };
        let results = members.iter().map(&mut leave).collect();
        self.answer(reply, Answer::Leave(Ok(results)));
    }

    pub(super) fn remove_member(&mut self, id: &str) {
        self.drop_member(id);
        self.group.raise_epoch();
    }

    fn drop_member(&mut self, id: &str) -> Option<ConsumerMember> {
        self.timers.cancel(self.name, Timer::Session(id.to_owned()));
        self.timers
            .cancel(self.name, Timer::Revocation(id.to_owned()));
        self.group.remove(id)
    }
}
