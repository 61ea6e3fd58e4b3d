//! The coordinator of the groups of one partition.
//!
//! ```text
//! Following ──on_elected──▶ Active ──a proposal failed──▶ Recovering ──no proposals in flight──▶ Active
//!     ▲─────on_resigned──────┴─────────────────────────────┘
//! ```
//!
//! - Committed commands arrive in log order, each exactly once, including those that this coordinator
//!   proposed. The result of a proposal arrives after its command.
//! - After a failed proposal the groups are rebuilt from the committed state. Uncommitted changes are
//!   lost.

mod admin;
mod expiry;
mod offsets;
mod space;

pub use space::GroupMemory;

use self::space::Rejections;
use super::command::Command;
use super::decode_error::CommandError;
use super::group::Group;
use super::request::{Answer, GroupError, Join, MemberRef, Request, Sync};
use super::state::State;
use super::state_machine::GroupStep;
use super::timers::Timers;
use super::{Now, Output, Outputs};
use crate::groups::{CoordinatorConfig, GroupHost};
use crate::host::{LogEvent, ProposalToken, Random};
use crate::limits::{
    GROUP_EXPIRY_INTERVAL, GROUP_ID_BYTES_MAX, GROUP_NAME_BYTES_MAX, GROUP_PROTOCOLS_MAX,
    GROUPS_PER_PARTITION_MAX,
};
use laminarmq_kafka::Uuid;
use laminarmq_replica::LogIndex;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

/// See the module's documentation.
pub struct Coordinator<R> {
    config: CoordinatorConfig,
    random: Random,
    phase: Phase,
    state: State,
    /// Index of the last command that is applied to `state`.
    applied: LogIndex,
    /// Groups that have more state than their stored record: members, pending member ids or uncommitted
    /// changes.
    groups: BTreeMap<Arc<str>, Group<R>>,
    /// Total size of the members in `groups`.
    member_bytes: u64,
    timers: Timers,
    host: GroupHost<R>,
    /// Topics whose offsets are being removed.
    leaving_topics: BTreeSet<Uuid>,
    expiry_due: Duration,
    rejections: Rejections,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Phase {
    /// This node is not the leader of the partition; the state is kept up to date.
    Following,
    Active,
    Recovering,
}

impl<R> Coordinator<R> {
    /// Creates a coordinator with an empty state.
    pub fn new(config: CoordinatorConfig, random: Random) -> Self {
        Self {
            host: GroupHost::new(config.checkpoint_bytes),
            config,
            random,
            phase: Phase::Following,
            state: State::default(),
            applied: LogIndex(0),
            groups: BTreeMap::new(),
            member_bytes: 0,
            timers: Timers::default(),
            leaving_topics: BTreeSet::new(),
            expiry_due: Duration::ZERO,
            rejections: Rejections::default(),
        }
    }

    /// Processes an event of the partition. After an error, the state is incomplete and the node must stop.
    pub fn on_event(
        &mut self,
        event: LogEvent,
        now: Now,
        out: &mut Outputs<R>,
    ) -> Result<(), String> {
        match event {
            LogEvent::Applied { index, command, .. } => self.apply(index, &command)?,
            LogEvent::Reset { .. } => self.reset_state(out),
            LogEvent::LeadershipChanged { leads: true, .. } => self.on_elected(now, out),
            LogEvent::LeadershipChanged { leads: false, .. } => self.on_resigned(out),
            LogEvent::Proposed {
                group,
                token,
                result,
            } => {
                if let Err(error) = &result {
                    tracing::warn!(%group, %error, "a change of consumer groups was not committed; their clients retry");
                }
                self.proposed(token, result.is_ok(), now, out);
            }
        }
        Ok(())
    }

    /// Applies a committed command.
    pub fn apply(&mut self, index: LogIndex, command: &[u8]) -> Result<(), String> {
        assert!(
            index > self.applied,
            "command {index} after {}",
            self.applied
        );
        self.applied = index;
        let wrong = |error: CommandError| format!("index {index}: {error}");
        let decoded = Command::decode(command).map_err(wrong)?;
        let mine = self
            .host
            .applied(&self.state, index, decoded.checkpoint_part(), command.len());
        if let Command::Change(super::command::Change::RemoveTopics { topics }) = &decoded {
            for topic in topics {
                self.leaving_topics.remove(topic);
            }
        }
        self.state.apply(decoded, mine);
        Ok(())
    }

    /// Starts serving requests: this node leads the partition, and all committed commands are applied.
    pub fn on_elected(&mut self, now: Now, out: &mut Outputs<R>) {
        if self.host.is_quiet() {
            self.activate(now, out);
        } else {
            // Proposals from an earlier leadership are in flight. Their results must be known first.
            self.phase = Phase::Recovering;
        }
    }

    /// Stops serving requests: this node no longer leads the partition. Pending requests fail, and their
    /// clients look up the new coordinator.
    pub fn on_resigned(&mut self, out: &mut Outputs<R>) {
        self.give_up(out);
        self.phase = Phase::Following;
    }

    /// Resets the state, because the log was replaced by one with a later start. The commands of the new
    /// log follow. Tokens of proposals keep ascending, so a late result never matches a new proposal.
    pub fn reset_state(&mut self, out: &mut Outputs<R>) {
        self.on_resigned(out);
        self.state = State::default();
        self.applied = LogIndex(0);
    }

    /// Starts serving requests, and restarts the session timers of all members.
    fn activate(&mut self, now: Now, out: &mut Outputs<R>) {
        assert!(
            self.groups.is_empty(),
            "no group is loaded before activation"
        );
        self.phase = Phase::Active;
        self.expiry_due = now.mono.saturating_add(GROUP_EXPIRY_INTERVAL);
        let with_members = self.state.groups().filter(|(_, stored)| {
            let record = stored.record.as_ref();
            record.is_some_and(|record| !record.members.is_empty())
        });
        let names: Vec<Arc<str>> = with_members.map(|(name, _)| name.into()).collect();
        for name in &names {
            self.run_step(name, now, out, |step| step.wake());
        }
        self.go_on(out);
    }

    pub fn is_following(&self) -> bool {
        self.phase == Phase::Following
    }

    pub fn is_active(&self) -> bool {
        self.phase == Phase::Active
    }

    /// Whether the limit of queued proposals is reached, so that no requests should be sent.
    pub fn is_busy(&self) -> bool {
        self.host.is_full()
    }

    /// Processes a request about a group of this partition.
    pub fn handle(
        &mut self,
        group: &str,
        request: Request,
        reply: R,
        now: Now,
        out: &mut Outputs<R>,
    ) {
        if let Err(error) = self.check(group, &request) {
            if matches!(error, GroupError::Full | GroupError::NoRoomForOffsets) {
                self.report_full(group, now);
            }
            let answer = match (error, &request) {
                // Sessions restart after loading, so the member stays alive. A later heartbeat returns the
                // state of the group.
                (GroupError::Loading, Request::Heartbeat { .. }) => Answer::Heartbeat(Ok(())),
                (error, request) => request.refuse(error),
            };
            out.push(Output::Reply { reply, answer });
            return;
        }
        match request {
            Request::Join(join) => {
                self.run_step(&group.into(), now, out, |step| step.join(join, reply));
            }
            Request::Sync(sync) => {
                self.run_step(&group.into(), now, out, |step| step.sync(sync, reply));
            }
            Request::Heartbeat { generation, member } => {
                self.run_light_step(&group.into(), now, out, |step| {
                    step.heartbeat(generation, &member, reply);
                });
            }
            Request::Leave { members } => {
                self.run_step(&group.into(), now, out, |step| step.leave(&members, reply));
            }
            Request::Commit(commit) => self.commit(group, commit, reply, now, out),
            Request::Fetch { keys } => {
                let answer = Answer::Fetch(Ok(self.fetch(group, keys)));
                out.push(Output::Reply { reply, answer });
            }
            Request::Describe => self.describe(group, reply, now, out),
            Request::Delete => self.delete(group, reply, out),
            Request::DeleteOffsets { topics } => self.delete_offsets(group, &topics, reply, out),
        }
        self.go_on(out);
    }

    /// Validates a request as far as possible without the group.
    fn check(&self, group: &str, request: &Request) -> Result<(), GroupError> {
        // An empty id is valid for a group that only stores offsets, as in Kafka.
        let may_be_empty = matches!(
            request,
            Request::Commit(_) | Request::Fetch { .. } | Request::Describe | Request::Delete
        );
        if group.len() > GROUP_ID_BYTES_MAX || group.is_empty() && !may_be_empty {
            return Err(GroupError::GroupId);
        }
        match self.phase {
            Phase::Active => {}
            Phase::Following => return Err(GroupError::NotCoordinator),
            Phase::Recovering => return Err(GroupError::Loading),
        }
        let known = self.groups.contains_key(group) || self.state.group(group).is_some();
        let groups = self.groups.len().max(self.state.len());
        match request {
            Request::Join(join) => {
                self.check_join(join)?;
                if !known && groups >= GROUPS_PER_PARTITION_MAX {
                    return Err(GroupError::Full);
                }
            }
            Request::Commit(_) if !known && groups >= GROUPS_PER_PARTITION_MAX => {
                return Err(GroupError::NoRoomForOffsets);
            }
            Request::Sync(Sync { member, .. }) | Request::Heartbeat { member, .. } => {
                check_names(member)?;
            }
            _ => {}
        }
        Ok(())
    }

    fn check_join(&self, join: &Join) -> Result<(), GroupError> {
        check_names(&join.member)?;
        let protocols = &join.protocols;
        let long = |(name, _): &(String, ::bytes::Bytes)| name.len() > GROUP_NAME_BYTES_MAX;
        if join.protocol_type.len() > GROUP_NAME_BYTES_MAX
            || protocols.len() > GROUP_PROTOCOLS_MAX
            || protocols.iter().any(long)
        {
            return Err(GroupError::Invalid);
        }
        let (min, max) = (
            self.config.session_timeout_min,
            self.config.session_timeout_max,
        );
        let timeout = u64::try_from(join.session_timeout_ms).unwrap_or(0);
        if (min..=max).contains(&Duration::from_millis(timeout)) {
            Ok(())
        } else {
            Err(GroupError::SessionTimeout)
        }
    }

    /// Runs a step that may change the members of a group.
    fn run_step(
        &mut self,
        name: &Arc<str>,
        now: Now,
        out: &mut Outputs<R>,
        run: impl FnOnce(&mut GroupStep<'_, R>),
    ) {
        self.run_light_step(name, now, out, |step| {
            run(step);
            // Steps that change members iterate over all of them anyway.
            step.group.counted = step.group.bytes();
        });
    }

    /// Runs a step that does not change the members of a group. Afterwards the group is dropped from
    /// memory if its stored record is sufficient.
    fn run_light_step(
        &mut self,
        name: &Arc<str>,
        now: Now,
        out: &mut Outputs<R>,
        run: impl FnOnce(&mut GroupStep<'_, R>),
    ) {
        let state = &self.state;
        let restore = || match state.group(name) {
            Some(stored) => Group::restore(stored.record.as_ref(), stored.highest_generation),
            None => Group::new(),
        };
        let room = self.space_for_members(name);
        let group = self.groups.entry(Arc::clone(name)).or_insert_with(restore);
        self.member_bytes -= group.counted;
        let mut step = GroupStep {
            name,
            group,
            timers: &mut self.timers,
            host: &mut self.host,
            room,
            lacked_space: false,
            config: &self.config,
            random: &mut self.random,
            now,
            out,
        };
        run(&mut step);
        let lacked_space = step.lacked_space;
        self.member_bytes += group.counted;
        if lacked_space {
            self.report_full(name, now);
        }
        self.forget_if_at_rest(name);
    }

    fn forget_if_at_rest(&mut self, name: &str) {
        if self.groups.get(name).is_some_and(Group::is_idle)
            && let Some(group) = self.groups.remove(name)
        {
            self.member_bytes -= group.counted;
        }
    }

    /// Processes the result of a proposal. If it was committed, its command has been applied before.
    pub fn proposed(
        &mut self,
        token: ProposalToken,
        committed: bool,
        now: Now,
        out: &mut Outputs<R>,
    ) {
        if !self.host.complete_proposal(token) {
            return;
        }
        if self.phase == Phase::Active && committed {
            if let Some(name) = self.host.committed(token, out) {
                self.pass_barrier(&name, token);
            }
        } else if self.phase == Phase::Active {
            self.give_up(out);
        }
        if self.phase == Phase::Recovering && self.host.is_quiet() {
            self.activate(now, out);
        }
        self.go_on(out);
    }

    /// Responses of the group no longer wait for this proposal.
    fn pass_barrier(&mut self, name: &str, token: ProposalToken) {
        let Some(group) = self.groups.get_mut(name) else {
            return;
        };
        if group.barrier == Some(token) {
            group.barrier = None;
        }
        self.forget_if_at_rest(name);
    }

    /// Drops all uncommitted changes and fails all pending requests, because proposals may never be
    /// committed. The clients retry.
    fn give_up(&mut self, out: &mut Outputs<R>) {
        self.phase = Phase::Recovering;
        let error = GroupError::NotCoordinator;
        self.host
            .refuse_all(|answer| answer.into_refusal(error.clone()), out);
        for (_, group) in std::mem::take(&mut self.groups) {
            for (id, member) in group.members {
                if let Some(reply) = member.joining {
                    let member_id = id;
                    let error = error.clone();
                    let refused = super::request::JoinRefused { error, member_id };
                    let answer = Answer::Join(Err(refused));
                    out.push(Output::Reply { reply, answer });
                }
                if let Some(reply) = member.syncing {
                    let answer = Answer::Sync(Err(error.clone()));
                    out.push(Output::Reply { reply, answer });
                }
            }
        }
        self.member_bytes = 0;
        self.timers.clear();
        self.leaving_topics.clear();
    }

    /// Shuts the coordinator down: all pending requests fail, and their clients look up another
    /// coordinator.
    pub fn close(&mut self, out: &mut Outputs<R>) {
        self.give_up(out);
    }

    /// Processes expired timers.
    pub fn tick(&mut self, now: Now, out: &mut Outputs<R>) {
        if self.phase != Phase::Active {
            return;
        }
        while let Some((name, timer)) = self.timers.pop(now.mono) {
            self.run_step(&name, now, out, |step| step.expire(timer));
        }
        if self.expiry_due <= now.mono {
            self.expiry_due = now.mono.saturating_add(GROUP_EXPIRY_INTERVAL);
            self.expire(now);
        }
        self.go_on(out);
    }

    /// The latest time for the next [tick](Self::tick).
    pub fn next_deadline(&self) -> Option<Duration> {
        if self.phase != Phase::Active {
            return None;
        }
        let timers = self.timers.next();
        Some(timers.map_or(self.expiry_due, |next| next.min(self.expiry_due)))
    }

    /// Submits the next commands of a checkpoint, or queued proposals if there is no checkpoint.
    fn go_on(&mut self, out: &mut Outputs<R>) {
        if self.phase != Phase::Active {
            return;
        }
        self.host.advance(&self.state, &mut self.random, out);
    }
}

fn check_names(member: &MemberRef) -> Result<(), GroupError> {
    let instance = member.instance.as_ref().map_or(0, String::len);
    if member.id.len() > GROUP_NAME_BYTES_MAX || instance > GROUP_NAME_BYTES_MAX {
        Err(GroupError::Invalid)
    } else {
        Ok(())
    }
}

#[cfg(test)]
mod tests;
