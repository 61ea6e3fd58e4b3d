//! ConsumerGroupHeartbeat.

use super::ConsumerStep;
use crate::groups::consumer_record::{AWAY_EPOCH, ConsumerMember, Current, Partitions, Profile};
use crate::groups::consumer_request::{ConsumerHeartbeat, Membership};
use crate::groups::member_names::{new_member_id, shorten};
use crate::groups::request::{Answer, GroupError};
use std::sync::Arc;

impl<R> ConsumerStep<'_, R> {
    /// Processes a request that is validated as far as possible without the group. If it has a pattern, that is resolved.
    pub(in crate::groups) fn heartbeat(&mut self, beat: ConsumerHeartbeat, reply: R) {
        let answer = match self.outdated_pattern(&beat) {
            Some(pattern) if beat.epoch > 0 => Answer::Unresolved(pattern),
            _ if beat.epoch < 0 => Answer::ConsumerHeartbeat(self.depart(&beat)),
            _ => Answer::ConsumerHeartbeat(self.stay(beat)),
        };
        self.answer(reply, answer);
    }

    fn depart(&mut self, beat: &ConsumerHeartbeat) -> Result<Membership, GroupError> {
        let id = self.identify_consumer(beat)?;
        if beat.epoch == AWAY_EPOCH {
            let ConsumerMember {
                current, target, ..
            } = self.member(&id);
            let kept = current
                .assigned
                .iter()
                .filter(|(key, _)| target.contains(key));
            let assigned = kept.map(|(key, epoch)| (*key, *epoch)).collect();
            self.group.set_current(
                &id,
                Current {
                    epoch: AWAY_EPOCH,
                    assigned,
                    ..Current::default()
                },
            );
            self.watch_revocation(&id);
            self.reset_session_timer(&id);
        } else {
            self.remove_member(&id);
        }
        Ok(Membership {
            member_id: id.to_string(),
            epoch: beat.epoch,
            ..Membership::default()
        })
    }

    fn stay(&mut self, mut beat: ConsumerHeartbeat) -> Result<Membership, GroupError> {
        let (id, before) = if beat.joins() {
            self.place_of_joiner(&beat)?
        } else {
            self.check_epoch(&beat)
                .map(|id| (Arc::clone(&id), Some(id)))?
        };
        let known_epoch = beat.epoch;
        let owned = beat.owned.take();
        let was_full = beat.rebalance_timeout_ms.is_some() && owned.is_some();
        let resolved = self.take_in_resolution(&mut beat, before.as_deref());
        if let Some(profile) = self.changed_profile(&id, beat) {
            self.admit(&id, before.as_ref(), profile)?;
        }
        if let Some(version) = resolved {
            self.set_resolved(&id, version);
        }
        let may_have_missed = was_full || known_epoch != self.member(&id).current.epoch;
        self.update_targets();
        let has_changed = self.reconcile(&id, known_epoch, owned.as_ref());
        self.reset_session_timer(&id);
        let assignment =
            (has_changed || may_have_missed).then(|| self.assignment_for(&id, owned.as_ref()));
        Ok(self.membership(&id, assignment))
    }

    fn identify_consumer(&self, beat: &ConsumerHeartbeat) -> Result<Arc<str>, GroupError> {
        let id = self.identify(&beat.member)?;
        if self.member(&id).profile.classic.is_some() {
            Err(GroupError::UnknownMember)
        } else {
            Ok(id)
        }
    }

    /// Returns the id of a member that joins, and the member that it continues.
    fn place_of_joiner(
        &mut self,
        beat: &ConsumerHeartbeat,
    ) -> Result<(Arc<str>, Option<Arc<str>>), GroupError> {
        let id: Arc<str> = match beat.member.id.as_str() {
            "" => new_member_id(&beat.client_id, self.random).into(),
            id => id.into(),
        };
        let is_known = self.group.members().contains_key(&id);
        let Some(before) = beat
            .member
            .instance
            .as_ref()
            .and_then(|it| self.group.instance(it))
            .filter(|it| **it != id)
        else {
            return Ok((Arc::clone(&id), is_known.then_some(id)));
        };
        // A static member of the classic protocol does not announce that it stops.
        let ConsumerMember {
            current, profile, ..
        } = self.member(before);
        if is_known || current.epoch != AWAY_EPOCH && profile.classic.is_none() {
            return Err(GroupError::UnreleasedInstance);
        }
        Ok((id, Some(Arc::clone(before))))
    }

    fn check_epoch(&self, beat: &ConsumerHeartbeat) -> Result<Arc<str>, GroupError> {
        let id = self.identify_consumer(beat)?;
        let current = &self.member(&id).current;
        let owns_no_more = || {
            beat.owned
                .iter()
                .flatten()
                .all(|key| current.granted_in(key).is_some())
        };
        if beat.epoch == current.epoch || beat.epoch == current.previous_epoch && owns_no_more() {
            Ok(id)
        } else {
            Err(GroupError::FencedEpoch)
        }
    }

    /// `None` for the usual heartbeat, which says nothing about the member.
    fn changed_profile(&self, id: &str, beat: ConsumerHeartbeat) -> Option<Profile> {
        let has_subscription =
            beat.topics.is_some() || beat.pattern.is_some() || beat.resolved.is_some();
        if !has_subscription
            && beat.rack.is_none()
            && beat.rebalance_timeout_ms.is_none()
            && beat.assignor.is_none()
        {
            return None;
        }
        let before = if beat.joins() {
            Profile {
                instance: beat.member.instance,
                ..Profile::default()
            }
        } else {
            self.member(id).profile.clone()
        };
        let (pattern, matches) = match (beat.resolved, beat.pattern) {
            (Some(resolved), _) => (Some(resolved.pattern), resolved.matches),
            (None, Some(_empty)) => (None, Vec::new()),
            (None, None) => (before.pattern, before.matches),
        };
        Some(Profile {
            rack: beat.rack.or(before.rack).filter(|it| !it.is_empty()),
            client_id: shorten(&beat.client_id).to_owned(),
            client_host: beat.client_host,
            rebalance_timeout_ms: beat
                .rebalance_timeout_ms
                .unwrap_or(before.rebalance_timeout_ms),
            assignor: beat.assignor.or(before.assignor),
            topics: beat.topics.unwrap_or(before.topics),
            pattern,
            matches,
            ..before
        })
    }

    fn assignment_for(&mut self, id: &str, owned: Option<&Partitions>) -> Partitions {
        let assigned: Partitions = self.member(id).current.assigned.keys().copied().collect();
        if !owned.is_some_and(|it| it.is_superset(&assigned)) {
            self.group.require_commit();
        }
        assigned
    }

    fn membership(&self, id: &str, assignment: Option<Partitions>) -> Membership {
        let member = self.member(id);
        let members = self.group.members().len();
        let timing = self.group.catalog.timing;
        Membership {
            member_id: id.to_owned(),
            epoch: member.current.epoch,
            heartbeat_interval: if member.is_reconciled(self.group.header().epoch) {
                timing.heartbeat(members, self.config)
            } else {
                timing.heartbeat_while_waiting(members, self.config)
            },
            assignment,
        }
    }
}
