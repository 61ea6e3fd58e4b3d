//! JoinGroup.

use super::GroupStep;
use crate::groups::group::{JoinWait, Member, Phase, pending_size, protocols_size};
use crate::groups::member_names::{new_member_id, shorten};
use crate::groups::request::{Answer, GroupError, Join, JoinRefused, Joined};
use crate::groups::subscription::{self, CONSUMER};
use crate::groups::timers::Timer;
use bytes::Bytes;
use laminarmq_types::limits::{
    GROUP_BYTES_MAX, GROUP_CLIENT_ID_BYTES_MAX, GROUP_MEMBERS_MAX, GROUP_NEW_MEMBER_WAIT_MAX,
};
use std::time::Duration;

impl<R> GroupStep<'_, R> {
    /// Processes a request that is validated as far as possible without the group.
    pub(in crate::groups) fn join(&mut self, join: Join, reply: R) {
        if let Err(error) = self.may_join(&join) {
            // The group must not wait for a rejected member.
            self.expire_pending_member(&join.member.id);
            self.refuse_join(reply, error, join.member.id);
            return;
        }
        let known = match &join.member.instance {
            Some(instance) if join.member.id.is_empty() => self.group.instances.get(instance),
            _ => None,
        };
        match known.cloned() {
            Some(before) => self.replace(&before, join, reply),
            None if join.member.id.is_empty() => self.join_unknown(join, reply),
            None if self.group.pending.contains(&join.member.id) => {
                self.drop_pending(&join.member.id);
                let id = join.member.id.clone();
                self.add(&id, join, reply);
            }
            None => self.join_again(join, reply),
        }
    }

    fn may_join(&mut self, join: &Join) -> Result<(), GroupError> {
        let group = &self.group;
        let id = &join.member.id;
        if !group.supports(&join.protocol_type, &join.protocols) {
            return Err(GroupError::InconsistentProtocol);
        }
        let before = group.members.get(id);
        let places = match group.phase {
            // Members that have not rejoined yet do not count, so others can join.
            Phase::Preparing(_) => group.joining(),
            _ => group.members.len(),
        };
        let has_place = match group.phase {
            Phase::Preparing(_) => before.is_some_and(|member| member.joining.is_some()),
            _ => before.is_some(),
        };
        let replaces = || {
            let instance = join.member.instance.as_ref();
            instance.is_some_and(|instance| group.instances.contains_key(instance))
        };
        if places >= GROUP_MEMBERS_MAX && !has_place && !replaces() {
            return Err(GroupError::Full);
        }
        let own = before.map_or(0, |member| member.size(id));
        let of_group = GROUP_BYTES_MAX.saturating_sub(group.bytes() - own);
        if member_size(join) > of_group || !self.fits(self.growth(join)) {
            return Err(GroupError::Full);
        }
        Ok(())
    }

    /// Bytes that a request adds to the group. A member that rejoins needs space only for longer metadata.
    fn growth(&self, join: &Join) -> u64 {
        let instance = join.member.instance.as_ref();
        let id = instance.and_then(|instance| self.group.instances.get(instance));
        match self.group.members.get(id.unwrap_or(&join.member.id)) {
            Some(before) => {
                let old = protocols_size(&before.protocols)
                    + (before.client_id.len() + before.client_host.len()) as u64;
                let new = protocols_size(&join.protocols)
                    + (shorten(&join.client_id).len() + join.client_host.len()) as u64;
                new.saturating_sub(old)
            }
            None => member_size(join),
        }
    }

    fn join_unknown(&mut self, join: Join, reply: R) {
        let id = self.new_id(&join);
        if !join.id_first || join.member.instance.is_some() {
            self.add(&id, join, reply);
            return;
        }
        if self.group.pending.len() >= GROUP_MEMBERS_MAX || !self.fits(pending_size(&id)) {
            self.refuse_join(reply, GroupError::Full, String::new());
            return;
        }
        self.group.pending.insert(id.clone());
        self.set(Timer::Pending(id.clone()), millis(join.session_timeout_ms));
        self.refuse_join(reply, GroupError::MemberIdRequired, id);
    }

    fn join_again(&mut self, join: Join, reply: R) {
        if let Err(error) = self.check_member(&join.member) {
            self.refuse_join(reply, error, join.member.id);
            return;
        }
        let id = join.member.id.clone();
        let same = self.group.members[&id].protocols == join.protocols;
        match self.group.phase {
            Phase::Empty => unreachable!("an empty group has no members"),
            // The member may not have received the response.
            Phase::Completing if same => self.send_generation(&id, reply),
            // Not for the leader: it rejoins after the topics have changed, which requires a rebalance.
            Phase::Stable if same && !self.group.is_leader(&id) => {
                self.send_generation(&id, reply);
                self.reset_session_timer(&id);
            }
            Phase::Preparing(_) | Phase::Completing | Phase::Stable => {
                self.update(&id, join);
                self.await_join(&id, reply);
                self.rebalance("a member rejoined");
            }
        }
    }

    fn add(&mut self, id: &str, join: Join, reply: R) {
        if self.group.members.is_empty() {
            self.group.protocol_type.clone_from(&join.protocol_type);
        }
        if let Phase::Preparing(JoinWait::InitialDelay { more_came, .. }) = &mut self.group.phase {
            *more_came = true;
        }
        self.group.insert(id.to_owned(), member(join));
        if self.group.leader.is_none() {
            self.group.leader = Some(id.to_owned());
        }
        self.await_join(id, reply);
        self.rebalance("a member joined");
    }

    /// Whether a member, which is no longer in the group, would have joined again to pass on partitions.
    fn owes_rebalance(&self, member: &Member<R>) -> bool {
        let chosen = member
            .protocols
            .iter()
            .find(|(name, _)| Some(name) == self.group.protocol.as_ref());
        let assignments = std::iter::once(member)
            .chain(self.group.members.values())
            .map(|it| &it.assignment[..]);
        self.group.is_of_consumers()
            && chosen
                .is_some_and(|(_, metadata)| subscription::owned_unassigned(metadata, assignments))
    }

    /// Handles a static member that rejoins without its member id. It gets a new id, and a client that
    /// still uses the old one is fenced.
    fn replace(&mut self, before: &str, join: Join, reply: R) {
        let id = self.new_id(&join);
        let old_leader = self.group.leader.clone();
        let led = self.group.is_leader(before);
        self.cancel(Timer::Session(before.to_owned()));
        let mut member = self
            .group
            .members
            .remove(before)
            .expect("each instance has a member");
        self.group.unsynced.remove(before);
        for (waiting, refusal) in [
            (member.joining.take(), refused_join(before)),
            (
                member.syncing.take(),
                Answer::Sync(Err(GroupError::FencedInstance)),
            ),
        ] {
            if let Some(waiting) = waiting {
                self.answer(waiting, refusal);
            }
        }
        let changed =
            !is_same_subscription(&member.protocols, &join) || self.owes_rebalance(&member);
        let order = member.order;
        let assignment = member.assignment;
        let may_skip_assignment = join.may_skip_assignment;
        let instance = join.member.instance.clone().expect("found by its instance");
        let mut member = self::member(join);
        member.order = order;
        member.assignment = assignment;
        // The client may receive the response and continue, so the member is treated like one that has
        // joined.
        member.is_new = false;
        self.group.instances.insert(instance, id.clone());
        self.group.members.insert(id.clone(), member);
        if led {
            self.group.leader = Some(id.clone());
        }
        let same_protocol = self.group.choose_protocol() == self.group.protocol;
        if self.group.phase != Phase::Stable || changed || !same_protocol {
            self.await_join(&id, reply);
            self.rebalance("a static member rejoined");
            return;
        }
        self.keep();
        self.reset_session_timer(&id);
        let mut joined = self.joined(&id);
        if led && may_skip_assignment {
            joined.skip_assignment = true;
        } else if led {
            // Assignments from this member would be ignored. The response contains the old id of the
            // leader, so that the member does not act as the leader.
            joined.members.clear();
            joined.leader = old_leader.unwrap_or_default();
        }
        self.answer(reply, Answer::Join(Ok(joined)));
    }

    /// Updates a member from its request.
    fn update(&mut self, id: &str, join: Join) {
        let updated: Member<R> = member(join);
        let member = self.group.members.get_mut(id).expect("the member exists");
        member.session_timeout = updated.session_timeout;
        member.rebalance_timeout = updated.rebalance_timeout;
        member.protocols = updated.protocols;
        member.client_id = updated.client_id;
        member.client_host = updated.client_host;
    }

    /// Delays the response until the next generation starts.
    fn await_join(&mut self, id: &str, reply: R) {
        let member = self.group.members.get_mut(id).expect("the member exists");
        let earlier = member.joining.replace(reply);
        let is_new = member.is_new;
        if let Some(earlier) = earlier {
            // The client has sent a new request and no longer waits for this response.
            self.refuse_join(earlier, GroupError::Rebalancing, id.to_owned());
        }
        if is_new {
            self.set(Timer::Session(id.to_owned()), GROUP_NEW_MEMBER_WAIT_MAX);
        } else {
            self.cancel(Timer::Session(id.to_owned()));
        }
    }

    fn send_generation(&mut self, id: &str, reply: R) {
        let joined = self.joined(id);
        self.answer(reply, Answer::Join(Ok(joined)));
    }

    /// Builds the response for a member of the current generation.
    pub(super) fn joined(&self, id: &str) -> Joined {
        let group = &self.group;
        Joined {
            generation: group.generation,
            protocol_type: group.protocol_type.clone(),
            protocol: group.protocol.clone().unwrap_or_default(),
            leader: group.leader.clone().unwrap_or_default(),
            member_id: id.to_owned(),
            members: if group.is_leader(id) {
                group.roll_call()
            } else {
                Vec::new()
            },
            skip_assignment: false,
        }
    }

    pub(super) fn refuse_join(&mut self, reply: R, error: GroupError, member_id: String) {
        self.answer(reply, Answer::Join(Err(JoinRefused { error, member_id })));
    }

    /// Generates a unique member id. Its prefix identifies the client in log messages.
    fn new_id(&mut self, join: &Join) -> String {
        new_member_id(
            join.member.instance.as_ref().unwrap_or(&join.client_id),
            self.random,
        )
    }
}

fn refused_join(member_id: &str) -> Answer {
    Answer::Join(Err(JoinRefused {
        error: GroupError::FencedInstance,
        member_id: member_id.to_owned(),
    }))
}

fn member<R>(join: Join) -> Member<R> {
    let session_timeout = millis(join.session_timeout_ms);
    // Copied, so that the group does not keep the buffer of the request alive.
    let copy = |(name, metadata): (String, Bytes)| (name, Bytes::copy_from_slice(&metadata));
    Member {
        instance: join.member.instance,
        client_id: shorten(&join.client_id).to_owned(),
        client_host: join.client_host,
        session_timeout,
        rebalance_timeout: match join.rebalance_timeout_ms {
            ..0 => session_timeout,
            timeout => millis(timeout),
        },
        protocols: join.protocols.into_iter().map(copy).collect(),
        assignment: Bytes::new(),
        joining: None,
        syncing: None,
        is_new: true,
        order: 0,
    }
}

/// Approximate size of the member in the record of its group.
fn member_size(join: &Join) -> u64 {
    let instance = join.member.instance.as_ref().map_or(0, String::len);
    let names = 2 * GROUP_CLIENT_ID_BYTES_MAX + join.client_host.len() + instance + 64;
    64 + names as u64 + protocols_size(&join.protocols)
}

fn millis(millis: i32) -> Duration {
    Duration::from_millis(u64::try_from(millis).unwrap_or(0))
}

/// Whether a rejoining member has the same subscription as before. For consumers only the topics are
/// compared: the rest of the metadata contains the partitions that they owned, and a restarted member owns
/// none.
fn is_same_subscription(before: &[(String, Bytes)], join: &Join) -> bool {
    let protocols = &join.protocols;
    before.len() == protocols.len()
        && before.iter().zip(protocols).all(|(one, other)| {
            one.0 == other.0
                && match join.protocol_type.as_str() {
                    CONSUMER => subscription::same_topics(&one.1, &other.1),
                    _ => one.1 == other.1,
                }
        })
}
