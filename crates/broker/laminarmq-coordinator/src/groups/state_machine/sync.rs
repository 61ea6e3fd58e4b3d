//! SyncGroup.

use super::GroupStep;
use crate::groups::group::Phase;
use crate::groups::request::{Answer, GroupError, Sync, Synced};
use crate::groups::timers::Timer;
use bytes::Bytes;
use laminarmq_types::limits::GROUP_BYTES_MAX;
use std::collections::BTreeMap;

impl<R> GroupStep<'_, R> {
    pub(in crate::groups) fn sync(&mut self, sync: Sync, reply: R) {
        if let Err(error) = self.may_sync(&sync) {
            self.answer(reply, Answer::Sync(Err(error)));
            return;
        }
        let id = &sync.member.id;
        match self.group.phase {
            Phase::Empty => unreachable!("an empty group has no members"),
            Phase::Preparing(_) => self.answer(reply, Answer::Sync(Err(GroupError::Rebalancing))),
            Phase::Completing => {
                self.await_sync(id, reply);
                if self.group.is_leader(id) {
                    self.assign(sync.assignments, &sync.member.id);
                }
            }
            Phase::Stable => {
                self.group.unsynced.remove(id);
                self.send_assignment(id, reply);
                self.reset_session_timer(id);
            }
        }
    }

    fn may_sync(&self, sync: &Sync) -> Result<(), GroupError> {
        self.check_member(&sync.member)?;
        self.check_generation(sync.generation)?;
        let differs = |given: &Option<String>, own: Option<&str>| {
            given
                .as_ref()
                .is_some_and(|given| Some(given.as_str()) != own)
        };
        if differs(&sync.protocol_type, Some(&self.group.protocol_type))
            || differs(&sync.protocol, self.group.protocol.as_deref())
        {
            return Err(GroupError::InconsistentProtocol);
        }
        Ok(())
    }

    fn await_sync(&mut self, id: &str, reply: R) {
        self.group.unsynced.remove(id);
        self.cancel(Timer::Session(id.to_owned()));
        let member = self.group.members.get_mut(id).expect("the member exists");
        if let Some(earlier) = member.syncing.replace(reply) {
            // The client has sent a new request and no longer waits for this response.
            self.answer(earlier, Answer::Sync(Err(GroupError::Rebalancing)));
        }
    }

    /// Processes the assignments from the leader, which complete the rebalance.
    fn assign(&mut self, assignments: Vec<(String, Bytes)>, leader: &str) {
        let mut assignments: BTreeMap<_, _> = assignments.into_iter().collect();
        assignments.retain(|id, _| self.group.members.contains_key(id));
        let new: usize = assignments.values().map(Bytes::len).sum();
        // The previous assignments were cleared when the generation started.
        let new = new as u64;
        if self.group.bytes() + new > GROUP_BYTES_MAX || !self.fits(new) {
            let member = self
                .group
                .members
                .get_mut(leader)
                .expect("the member exists");
            let reply = member
                .syncing
                .take()
                .expect("its SyncGroup request is pending");
            self.answer(reply, Answer::Sync(Err(GroupError::AssignmentTooLarge)));
            self.group.unsynced.insert(leader.to_owned());
            self.reset_session_timer(leader);
            return;
        }
        for (id, assignment) in &assignments {
            let member = self
                .group
                .members
                .get_mut(id)
                .expect("unknown members were removed");
            // Copied, so that the group does not keep the buffer of the request alive.
            member.assignment = Bytes::copy_from_slice(assignment);
        }
        self.group.phase = Phase::Stable;
        self.keep();
        let members = self.group.members.iter_mut();
        let waiting: Vec<_> = members
            .filter_map(|(id, member)| Some((id.clone(), member.syncing.take()?)))
            .collect();
        for (id, reply) in waiting {
            self.send_assignment(&id, reply);
            self.reset_session_timer(&id);
        }
    }

    fn send_assignment(&mut self, id: &str, reply: R) {
        let synced = Synced {
            protocol_type: self.group.protocol_type.clone(),
            protocol: self.group.protocol.clone().unwrap_or_default(),
            assignment: self.group.members[id].assignment.clone(),
        };
        self.answer(reply, Answer::Sync(Ok(synced)));
    }
}
