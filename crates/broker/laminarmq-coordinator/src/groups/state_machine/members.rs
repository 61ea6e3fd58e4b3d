//! Heartbeats, LeaveGroup, and session timeouts.

use super::GroupStep;
use crate::groups::group::Phase;
use crate::groups::request::{Answer, GroupError, MemberRef};
use crate::groups::timers::Timer;

impl<R> GroupStep<'_, R> {
    pub(in crate::groups) fn heartbeat(&mut self, generation: i32, member: &MemberRef, reply: R) {
        let checked = self
            .check_member(member)
            .and_then(|()| self.check_generation(generation));
        let result = checked.and_then(|()| {
            self.reset_session_timer(&member.id);
            match self.group.phase {
                Phase::Preparing(_) => Err(GroupError::Rebalancing),
                // Also while the leader computes the assignments.
                _ => Ok(()),
            }
        });
        self.answer(reply, Answer::Heartbeat(result));
    }

    pub(in crate::groups) fn leave(&mut self, members: &[MemberRef], reply: R) {
        let results = members
            .iter()
            .map(|member| self.leave_one(member))
            .collect();
        self.answer(reply, Answer::Leave(Ok(results)));
    }

    fn leave_one(&mut self, member: &MemberRef) -> Result<(), GroupError> {
        if member.instance.is_none() && self.group.pending.contains(&member.id) {
            self.expire_pending_member(&member.id);
            return Ok(());
        }
        let by_name = member.instance.as_ref().filter(|_| member.id.is_empty());
        let id = match by_name {
            Some(instance) => {
                let found = self.group.instances.get(instance);
                found.cloned().ok_or(GroupError::UnknownMember)?
            }
            None => {
                self.check_member(member)?;
                member.id.clone()
            }
        };
        self.remove_member(&id);
        Ok(())
    }

    /// Removes a member whose session timeout has expired.
    pub(super) fn expire_session(&mut self, id: &str) {
        if self.group.members.contains_key(id) {
            tracing::info!(
                group = %self.name,
                member = id,
                "removing the member from the group: no heartbeat within its session timeout"
            );
            self.remove_member(id);
        }
    }

    /// Removes a member from the group and starts a rebalance.
    pub(super) fn remove_member(&mut self, id: &str) {
        self.cancel(Timer::Session(id.to_owned()));
        let Some(member) = self.group.remove(id) else {
            return;
        };
        // A client that is still connected joins again.
        if let Some(reply) = member.joining {
            self.refuse_join(reply, GroupError::UnknownMember, id.to_owned());
        }
        if let Some(reply) = member.syncing {
            self.answer(reply, Answer::Sync(Err(GroupError::UnknownMember)));
        }
        self.rebalance("a member was removed");
    }

    /// Stops waiting for a member id that was assigned and not used.
    pub(super) fn expire_pending_member(&mut self, id: &str) {
        self.drop_pending(id);
        self.go_on_if_all_joined();
    }

    pub(super) fn drop_pending(&mut self, id: &str) {
        if self.group.pending.remove(id) {
            self.cancel(Timer::Pending(id.to_owned()));
        }
    }
}
