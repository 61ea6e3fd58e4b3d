//! Runs the steps of groups with the consumer protocol, and converts groups between the protocols.
//!
//! A group is in at most one of `groups` and `consumers`. If it is in neither, it has no members, and its stored record has its type.

use super::Coordinator;
use crate::groups::command::Change;
use crate::groups::consumer_description::describe;
use crate::groups::consumer_group::ConsumerGroup;
use crate::groups::consumer_request::{ConsumerHeartbeat, Resolution};
use crate::groups::group::Group;
use crate::groups::request::{Answer, GroupError, GroupStateName, Request};
use crate::groups::state_machine::consumer::ConsumerStep;
use crate::groups::timers::Timer;
use crate::groups::{Output, Outputs, migration};
use laminarmq_types::time::Now;
use std::sync::Arc;

impl<R> Coordinator<R> {
    pub(super) fn has_consumer_protocol(&self, name: &str) -> bool {
        let is_stored = || {
            self.state
                .group(name)
                .is_some_and(|stored| stored.consumers.is_some())
        };
        self.consumers.contains_key(name) || !self.groups.contains_key(name) && is_stored()
    }

    pub(super) fn consumer_heartbeat(
        &mut self,
        name: &str,
        mut beat: ConsumerHeartbeat,
        reply: R,
        now: Now,
        out: &mut Outputs<R>,
    ) {
        // librdkafka repeats its pattern with every heartbeat.
        let member = self
            .consumers
            .get(name)
            .and_then(|it| it.members().get(beat.member.id.as_str()));
        if beat.epoch > 0 && member.is_some_and(|it| it.profile.pattern == beat.pattern) {
            beat.pattern = None;
        }
        if let Some(pattern) = beat
            .pattern
            .clone()
            .filter(|it| !it.is_empty() && beat.resolved.is_none() && beat.epoch >= 0)
        {
            let answer = Answer::Unresolved(Resolution {
                pattern,
                catalog_version: self.catalog_version,
                matches: Vec::new(),
            });
            return out.push(Output::Reply { reply, answer });
        }
        let name = Arc::from(name);
        let has_group = if self.has_consumer_protocol(&name) {
            Ok(())
        } else if beat.joins() {
            self.upgrade(&name, now, out)
        } else {
            // Not `NotFound`, which librdkafka takes for a fatal error.
            Err(GroupError::UnknownMember)
        };
        match has_group {
            Ok(()) => self.run_consumer_step(&name, now, out, |step| step.heartbeat(beat, reply)),
            Err(error) => out.push(Output::Reply {
                reply,
                answer: Answer::ConsumerHeartbeat(Err(error)),
            }),
        }
    }

    /// Processes a request of the classic protocol about a group that has the consumer protocol.
    pub(super) fn handle_classic_member(
        &mut self,
        name: &str,
        request: Request,
        reply: R,
        now: Now,
        out: &mut Outputs<R>,
    ) {
        let name = Arc::from(name);
        match request {
            Request::Join(join)
                if self
                    .consumers
                    .get(&name)
                    .is_none_or(|it| it.members().is_empty()) =>
            {
                self.dissolve(&name);
                self.run_step(&name, now, out, |step| step.join(join, reply));
            }
            Request::Join(join) => {
                self.run_consumer_step(&name, now, out, |step| step.classic_join(join, reply));
            }
            Request::Sync(sync) => {
                self.run_consumer_step(&name, now, out, |step| step.classic_sync(&sync, reply));
            }
            Request::Leave { members } => {
                self.run_consumer_step(&name, now, out, |step| step.leave(&members, reply));
            }
            Request::Heartbeat { generation, member } => {
                self.run_consumer_step(&name, now, out, |step| {
                    step.classic_heartbeat(generation, &member, reply);
                });
                self.downgrade_if_classic(&name, now, out);
            }
            other => unreachable!("not the request of a classic member: {other:?}"),
        }
    }

    pub(super) fn describe_consumers(
        &mut self,
        name: &str,
        reply: R,
        now: Now,
        out: &mut Outputs<R>,
    ) {
        if !self.has_consumer_protocol(name) {
            let error = if self.is_known(name) {
                GroupError::Classic
            } else {
                GroupError::NotFound
            };
            return out.push(Output::Reply {
                reply,
                answer: Answer::DescribeConsumers(Err(error)),
            });
        }
        self.run_consumer_step(&name.into(), now, out, |step| {
            let description = describe(step.group);
            step.answer(reply, Answer::DescribeConsumers(Ok(description)));
        });
    }

    /// The group must have the consumer protocol.
    pub(super) fn run_consumer_step(
        &mut self,
        name: &Arc<str>,
        now: Now,
        out: &mut Outputs<R>,
        run: impl FnOnce(&mut ConsumerStep<'_, R>),
    ) {
        if !self.consumers.contains_key(name) {
            let stored = self
                .state
                .group(name)
                .expect("it has the consumer protocol");
            let record = stored
                .consumers
                .as_ref()
                .expect("it has the consumer protocol");
            self.insert_consumers(
                name,
                ConsumerGroup::restore(record, stored.highest_generation),
            );
        }
        let room = self.space_for_members(name);
        let group = self.consumers.get_mut(name).expect("inserted above");
        self.member_bytes -= group.bytes();
        let mut step = ConsumerStep {
            name,
            group,
            timers: &mut self.timers,
            host: &mut self.host,
            room,
            lacked_space: false,
            config: &self.config,
            catalog: &*self.catalog,
            catalog_version: self.catalog_version,
            random: &mut self.random,
            now,
            out,
        };
        run(&mut step);
        step.save();
        let lacked_space = step.lacked_space;
        self.member_bytes += group.bytes();
        if lacked_space {
            self.report_full(name, now);
        }
        self.forget_if_at_rest(name);
    }

    fn insert_consumers(&mut self, name: &Arc<str>, group: ConsumerGroup) {
        self.member_bytes += group.bytes();
        self.consumers.insert(Arc::clone(name), group);
    }

    pub(super) fn remove_consumers(&mut self, name: &str) -> Option<ConsumerGroup> {
        self.consumers
            .remove(name)
            .inspect(|it| self.member_bytes -= it.bytes())
    }

    /// Converts a classic group, or creates the group. The next step proposes the result.
    fn upgrade(
        &mut self,
        name: &Arc<str>,
        now: Now,
        out: &mut Outputs<R>,
    ) -> Result<(), GroupError> {
        let Some(classic) = self.groups.get(name) else {
            let highest = self.state.group(name).map_or(0, |it| it.highest_generation);
            self.insert_consumers(name, ConsumerGroup::after(highest));
            return Ok(());
        };
        let mut group = migration::upgrade(classic, &*self.catalog)?;
        let classic = self.groups.remove(name).expect("found above");
        self.member_bytes -= classic.counted;
        for timer in classic
            .pending
            .into_iter()
            .map(Timer::Pending)
            .chain([Timer::Sync, Timer::Rebalance])
        {
            self.timers.cancel(name, timer);
        }
        group.barrier = classic.barrier;
        let has_members = !group.members().is_empty();
        self.insert_consumers(name, group);
        if has_members {
            tracing::info!(group = %name, "the group changes to the consumer protocol");
            self.run_consumer_step(name, now, out, |step| step.wake());
        }
        Ok(())
    }

    /// Converts a group without members to the classic protocol. Nothing is stored before its first generation.
    fn dissolve(&mut self, name: &Arc<str>) {
        if let Some(consumers) = self.remove_consumers(name) {
            let mut group = Group::restore(None, consumers.header().epoch);
            group.barrier = consumers.barrier;
            self.groups.insert(Arc::clone(name), group);
        }
    }

    /// Converts the group once its members are classic and share an epoch. A rebalance then hands the assignment back to them.
    fn downgrade_if_classic(&mut self, name: &Arc<str>, now: Now, out: &mut Outputs<R>) {
        let is_due = |group: &&ConsumerGroup| {
            group.has_only_classic_members() && group.state_name() == GroupStateName::Stable
        };
        let Some(consumers) = self.consumers.get(name).filter(is_due) else {
            return;
        };
        tracing::info!(group = %name, "the group returns to the classic protocol");
        let record = migration::downgrade(consumers, &*self.catalog, now.wall_ms);
        self.remove_consumers(name);
        // A generation without a record makes every coordinator start a rebalance.
        let generation = record.generation.saturating_add(1);
        let mut classic = Group::restore(Some(&record), generation);
        self.host.propose(Change::Generation {
            group: name.to_string(),
            generation,
        });
        classic.barrier = Some(self.host.propose(Change::Group {
            group: name.to_string(),
            record,
        }));
        self.groups.insert(Arc::clone(name), classic);
        self.run_step(name, now, out, |step| step.wake());
    }
}
