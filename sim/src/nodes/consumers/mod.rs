//! A group whose members speak the consumer protocol, the classic one, or both. They are killed, frozen and replaced, change their
//! subscriptions, and miss responses.

mod catalog;
mod checker;
mod classic;
mod member;

use laminarmq_coordinator::groups::{Answer, Coordinator, GroupStateName, GroupType, Request};
use laminarmq_replica::GroupId;
use laminarmq_types::ids::NodeId;
use laminarmq_types::topic_names::GROUPS_TOPIC;
use std::sync::Arc;

use self::catalog::Topics;
use self::checker::Offsets;
pub(super) use self::classic::PARTITIONS;
use self::member::{Member, Protocol, SESSION_MILLIS};
use super::engine::GroupReply;
use super::topics::TOPIC;
use super::world::{Event, World};
use crate::checkers::Broken;
use crate::clock::Time;

const GROUP: &str = "consumers";
const MEMBERS: usize = 4;

#[derive(Default)]
pub(super) struct Consumers {
    members: Vec<Member>,
    has_classic_members: bool,
    /// Number of requests and processes so far. A commit has its number as the offset.
    serial: i64,
    offsets: Offsets,
    /// The serial at the last suspension of a node.
    suspended_at: i64,
    /// The highest term in which a coordinator has served requests.
    newest_term: u32,
    /// The type of the group at the last request.
    group_type: Option<GroupType>,
}

/// A request to a coordinator.
#[derive(Clone, Copy)]
pub(super) struct ConsumerCall {
    member: usize,
    number: i64,
    term: u32,
    /// The earliest end of the member's session if the request succeeds. `None`: a later coordinator may be counting already.
    session_end: Option<Time>,
}

impl Consumers {
    pub(super) fn new(has_classic_members: bool) -> Self {
        let members = (0..MEMBERS).map(|_| Member::default()).collect();
        Self {
            members,
            has_classic_members,
            ..Self::default()
        }
    }

    /// A node was suspended, so its timers expire early.
    pub(super) fn end_sessions(&mut self) {
        self.suspended_at = self.serial;
        for member in &mut self.members {
            (member.session_end, member.may_be_overdue) = (Time::default(), true);
        }
    }

    pub(super) fn len(&self) -> usize {
        self.members.len()
    }
}

impl World {
    /// The catalog of a coordinator lags by a tick.
    pub(super) fn tick_consumers(&mut self, id: NodeId, group: GroupId) -> Result<(), Broken> {
        let topics = Arc::new(Topics::of(self.running(id).metadata.state()));
        self.coordinate(id, group, |it, _, out| it.set_catalog(topics, out))
    }

    pub(super) fn record_coordinator(&mut self, id: NodeId, group: GroupId) {
        let is_active = self
            .engine(id)
            .and_then(|it| it.coordinators.get(&group))
            .is_some_and(Coordinator::is_active);
        let term = self
            .replica(id, group)
            .filter(|it| is_active && it.is_leader())
            .map(|it| it.leader_epoch().get());
        self.consumers.newest_term = self.consumers.newest_term.max(term.unwrap_or(0));
    }

    pub(super) fn act_as_consumer(&mut self, member: usize) -> Result<(), Broken> {
        self.within(300, Event::Consumer(member));
        let now = self.clock.now();
        let Some((id, group, (_, _, term))) = self.connect(GROUPS_TOPIC, 0) else {
            return Ok(());
        };
        let Some(checked) = self.state_of(id).and_then(|it| Some(it.topic(TOPIC)?.id)) else {
            return Ok(());
        };
        if now < self.consumers.members[member].waits_until {
            return Ok(());
        }
        self.consumers.serial += 1;
        let number = self.consumers.serial;
        let Some(request) = self.disturb(member).or_else(|| {
            let is_calm = self.is_calm();
            self.consumers.members[member].next_request(
                number,
                now,
                (checked, is_calm),
                &mut self.random,
            )
        }) else {
            return Ok(());
        };
        self.note(format_args!("member {member} to {id}: {request:?}"));
        self.consumers.offsets.sent(number, &request);
        let coordinator = &self.running(id).coordinators[&group];
        let (is_active, listed) = (coordinator.is_active(), coordinator.list());
        self.count_migration(
            listed
                .into_iter()
                .flatten()
                .find(|it| it.group == GROUP)
                .map(|it| (it.group_type, it.state)),
        );
        let is_newest = is_active && term >= self.consumers.newest_term;
        // Clocks count whole milliseconds.
        let call = ConsumerCall {
            member,
            number,
            term,
            session_end: is_newest.then(|| now.after_millis(SESSION_MILLIS - 2)),
        };
        self.coordinate(id, group, |it, now, out| {
            it.handle(GROUP, request, GroupReply::Consumer(call), now, out);
        })
    }

    fn count_migration(&mut self, listed: Option<(GroupType, GroupStateName)>) {
        let now = listed
            .filter(|(_, state)| *state != GroupStateName::Empty)
            .map(|(group_type, _)| group_type);
        match (self.consumers.group_type, now) {
            (Some(GroupType::Classic), Some(GroupType::Consumer)) => self.counts.upgrades += 1,
            (Some(GroupType::Consumer), Some(GroupType::Classic)) => self.counts.downgrades += 1,
            _ => {}
        }
        self.consumers.group_type = now;
    }

    /// Starts, stops or freezes the process of a member. Returns the request with which it leaves.
    fn disturb(&mut self, member: usize) -> Option<Request> {
        let fault = if self.is_calm() {
            u64::MAX
        } else {
            self.random.below(200)
        };
        let (now, it) = (self.clock.now(), &mut self.consumers.members[member]);
        let leave = (1..7)
            .contains(&fault)
            .then(|| it.leave(&mut self.random))
            .flatten();
        match fault {
            _ if !it.is_running() => self.start_member(member),
            0..7 => self.start_member(member),
            7 => {
                it.waits_until = now.after_millis(self.random.between(500, 2 * SESSION_MILLIS));
                self.counts.frozen_members += 1;
            }
            8..11 => it.subscribe(&mut self.random),
            _ => {}
        }
        leave
    }

    /// The protocol that new members mostly use changes twice, as in a deployment and its rollback.
    fn start_member(&mut self, member: usize) {
        let is_classic_turn = self.clock.now().millis() * 4 / self.calm_at.millis() != 1;
        let protocol =
            if self.consumers.has_classic_members && is_classic_turn != self.random.per_mille(50) {
                self.random.pick(&[Protocol::Eager, Protocol::Cooperative])
            } else {
                Protocol::Consumer
            };
        let instance = (member == 0).then(|| "static".to_owned());
        self.consumers.members[member] =
            Member::start(protocol, self.consumers.serial, instance, &mut self.random);
    }

    pub(super) fn on_consumer_response(
        &mut self,
        call: ConsumerCall,
        answer: Answer,
    ) -> Result<(), Broken> {
        self.note(format_args!("member {}: {answer:?}", call.member));
        self.counts.offset_checks +=
            self.consumers
                .offsets
                .check(call, self.consumers.serial, &answer)?;
        let is_lost = !self.is_calm() && self.random.per_mille(40);
        let (now, it) = (self.clock.now(), &mut self.consumers.members[call.member]);
        if is_lost || !it.awaits(call.number) {
            return Ok(());
        }
        let before = it.owned.clone();
        if it.on_response(answer, now)? && call.number > self.consumers.suspended_at {
            it.renew_session(call.session_end.unwrap_or_default());
        }
        self.counts.granted_partitions += it.owned.difference(&before).count() as u64;
        checker::single_owners(&self.consumers.members, now)
    }

    /// Returns the reason unless the group is stable, and each partition of its topics has an owner.
    pub(super) fn unstable_group(&self) -> Option<String> {
        let members = Some(&self.consumers.members).filter(|it| !it.is_empty())?;
        let coordinators = self
            .ids
            .iter()
            .filter_map(|id| self.engine(*id))
            .flat_map(|it| it.coordinators.values());
        let listed = coordinators
            .flat_map(|it| it.list().unwrap_or_default())
            .filter(|it| it.group == GROUP);
        match Vec::from_iter(listed.map(|it| it.state))[..] {
            [GroupStateName::Stable] => {
                checker::incomplete(members, &Topics::of(self.state_of(self.ids[0])?))
            }
            ref states => Some(format!("the group is not stable: {states:?}")),
        }
    }
}
