//! Serves members with the classic protocol in a group that has the consumer protocol.
//!
//! Their generation is their epoch, and none of them is the leader. JoinGroup is what reconciles a member, so Heartbeat asks it to
//! join again whenever that would make progress.

use super::ConsumerStep;
use crate::groups::consumer_record::{ClassicProfile, Partitions, Profile};
use crate::groups::member_names::{new_member_id, shorten};
use crate::groups::migration::classic_profile;
use crate::groups::record::MemberRecord;
use crate::groups::request::{
    Answer, GroupError, Join, JoinRefused, Joined, MemberRef, Sync, Synced,
};
use crate::groups::subscription::{CONSUMER, encode_assignment};
use bytes::Bytes;
use std::sync::Arc;

impl<R> ConsumerStep<'_, R> {
    pub(in crate::groups) fn classic_join(&mut self, join: Join, reply: R) {
        let member_id = match (join.member.id.as_str(), &join.member.instance) {
            ("", instance) => {
                new_member_id(instance.as_ref().unwrap_or(&join.client_id), self.random)
            }
            (id, _) => id.to_owned(),
        };
        let given_id = join.member.id.clone();
        let joined = self
            .join_as(&member_id.as_str().into(), join)
            .map_err(|error| JoinRefused {
                member_id: if error == GroupError::MemberIdRequired {
                    member_id
                } else {
                    given_id
                },
                error,
            });
        self.answer(reply, Answer::Join(joined));
    }

    fn join_as(&mut self, id: &Arc<str>, join: Join) -> Result<Joined, GroupError> {
        let before = match &join.member {
            MemberRef {
                id: given,
                instance: None,
            } if given.is_empty() && join.id_first => {
                self.group.offered_ids.add(id);
                return Err(GroupError::MemberIdRequired);
            }
            MemberRef { id, instance } if id.is_empty() => instance
                .as_ref()
                .and_then(|it| self.group.instance(it))
                .cloned(),

            MemberRef { id, instance: None }
                if !self.group.members().contains_key(id.as_str())
                    && self.group.offered_ids.take(id) =>
            {
                None
            }
            member => Some(self.identify_classic(member)?),
        };
        let (profile, mut owned) = self.profile_of(join, before.as_deref())?;
        self.admit(id, before.as_ref(), profile)?;
        self.update_targets();
        // A static member that was replaced may report more than it has.
        let current = &self.member(id).current;
        owned.retain(|key| current.granted_in(key).is_some());
        self.reconcile(id, current.epoch, Some(&owned));
        self.watch_revocation(id);
        self.reset_session_timer(id);
        Ok(Joined {
            generation: self.member(id).current.epoch,
            protocol_type: CONSUMER.to_owned(),
            protocol: self.protocol_of(id),
            member_id: id.to_string(),
            ..Joined::default()
        })
    }

    /// The classic members must share a protocol, or the group could not return to the classic protocol.
    fn profile_of(
        &self,
        join: Join,
        before: Option<&str>,
    ) -> Result<(Profile, Partitions), GroupError> {
        let others = self
            .group
            .members()
            .iter()
            .filter(|(id, _)| Some(&***id) != before);
        let others: Vec<_> = others
            .filter_map(|(_, it)| it.profile.classic.as_ref())
            .collect();
        let knows =
            |other: &ClassicProfile, name| other.protocols.iter().any(|(own, _)| own == name);
        if join.protocol_type != CONSUMER
            || !join
                .protocols
                .iter()
                .any(|(name, _)| others.iter().all(|other| knows(other, name)))
        {
            return Err(GroupError::InconsistentProtocol);
        }
        let session_timeout_ms = join.session_timeout_ms.unsigned_abs();
        let member = MemberRecord {
            id: join.member.id,
            instance: join.member.instance,
            client_id: shorten(&join.client_id).to_owned(),
            client_host: join.client_host,
            session_timeout_ms,
            rebalance_timeout_ms: u32::try_from(join.rebalance_timeout_ms)
                .unwrap_or(session_timeout_ms),
            // Copied, so that the group does not keep the buffer of the request alive.
            protocols: join
                .protocols
                .into_iter()
                .map(|(name, data)| (name, Bytes::copy_from_slice(&data)))
                .collect(),
            assignment: Bytes::new(),
        };
        classic_profile(member, self.catalog).ok_or(GroupError::InconsistentProtocol)
    }

    pub(in crate::groups) fn classic_sync(&mut self, sync: &Sync, reply: R) {
        let synced = self
            .check_generation(&sync.member, sync.generation)
            .and_then(|id| {
                let current = &self.member(&id).current;
                if current.revoking.is_empty()
                    && current.epoch < self.group.header().assignment_epoch
                {
                    return Err(GroupError::Rebalancing);
                }
                let assignment = encode_assignment(current.assigned.keys(), self.catalog);
                self.group.require_commit();
                self.reset_session_timer(&id);
                let protocol = sync
                    .protocol
                    .clone()
                    .unwrap_or_else(|| self.protocol_of(&id));
                Ok(Synced {
                    protocol_type: CONSUMER.to_owned(),
                    protocol,
                    assignment,
                })
            });
        self.answer(reply, Answer::Sync(synced));
    }

    pub(in crate::groups) fn classic_heartbeat(
        &mut self,
        generation: i32,
        member: &MemberRef,
        reply: R,
    ) {
        let result = self.check_generation(member, generation).and_then(|id| {
            self.update_targets();
            self.reset_session_timer(&id);
            if !self.must_rejoin(&id) {
                return Ok(());
            }
            self.start_revocation_timer(&id);
            Err(GroupError::Rebalancing)
        });
        self.answer(reply, Answer::Heartbeat(result));
    }

    /// A member that waits for several partitions joins once, when all are free.
    fn must_rejoin(&self, id: &str) -> bool {
        let member = self.member(id);
        let mut awaited = member
            .target
            .iter()
            .filter(|key| !member.current.assigned.contains_key(key));
        member.current.epoch < self.group.header().assignment_epoch
            || !member.current.revoking.is_empty()
            || member.current.is_waiting && awaited.all(|key| !self.group.held().contains(key))
    }

    fn identify_classic(&self, member: &MemberRef) -> Result<Arc<str>, GroupError> {
        let id = self.identify(member)?;
        if self.member(&id).profile.classic.is_some() {
            Ok(id)
        } else {
            Err(GroupError::UnknownMember)
        }
    }

    fn check_generation(
        &self,
        member: &MemberRef,
        generation: i32,
    ) -> Result<Arc<str>, GroupError> {
        let id = self.identify_classic(member)?;
        if self.member(&id).current.epoch == generation {
            Ok(id)
        } else {
            Err(GroupError::IllegalGeneration)
        }
    }

    fn protocol_of(&self, id: &str) -> String {
        let first = self
            .member(id)
            .profile
            .classic
            .as_ref()
            .and_then(|it| it.protocols.first());
        first.map(|(name, _)| name.clone()).unwrap_or_default()
    }
}
