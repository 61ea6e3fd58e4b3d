//! The coordinator of the groups of one partition: validates requests, and runs the steps of their groups.

mod admin;
mod consumers;
mod expiry;
mod left_topics;
mod life_cycle;
pub(crate) mod offsets;
pub(crate) mod space;

pub use space::GroupMemory;

use self::space::Rejections;
use super::abandoned::Abandoned;
use super::catalog::Catalog;
use super::consumer_group::ConsumerGroup;
use super::group::Group;
use super::record::LogStarts;
use super::request::{Answer, GroupError, Join, MemberRef, Request, Sync};
use super::state::State;
use super::state_machine::GroupStep;
use super::timers::Timers;
use super::{Output, Outputs};
use crate::groups::{CoordinatorConfig, GroupHost};
use crate::life_cycle::{LifeCycle, Phase, Progress};
use crate::queues::group::ShareGroup;
use crate::transactions::participation::Participation;
use laminarmq_kafka::Uuid;
use laminarmq_metadata::Image;
use laminarmq_metadata::host::{LogEvent, ProposalToken, Random};
use laminarmq_types::limits::{
    GROUP_EXPIRY_INTERVAL, GROUP_ID_BYTES_MAX, GROUP_NAME_BYTES_MAX, GROUP_PROTOCOLS_MAX,
    GROUPS_PER_PARTITION_MAX,
};
use laminarmq_types::time::Now;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

/// See the module's documentation.
pub struct Coordinator<R> {
    pub(crate) config: CoordinatorConfig,
    random: Random,
    progress: Progress,
    pub(crate) state: State,
    /// Groups that have more state than their stored record: members, pending member ids or uncommitted
    /// changes.
    groups: BTreeMap<Arc<str>, Group<R>>,
    /// The same for groups with the consumer protocol.
    consumers: BTreeMap<Arc<str>, ConsumerGroup>,
    /// The same for share groups.
    pub(crate) shares: BTreeMap<Arc<str>, ShareGroup>,
    pub(crate) catalog: Arc<dyn Catalog>,
    /// Number of catalogs so far.
    pub(crate) catalog_version: u64,
    /// The topics with offsets that the catalog did not have at the last sweep.
    unknown_topics: BTreeSet<Uuid>,
    /// Total size of the members in `groups`, `consumers` and `shares`.
    pub(crate) member_bytes: u64,
    pub(crate) timers: Timers,
    pub(crate) host: GroupHost<R>,
    /// Topics whose offsets are being removed.
    leaving_topics: BTreeSet<Uuid>,
    expiry_due: Duration,
    pub(crate) abandoned: Abandoned,
    log_starts: Arc<LogStarts>,
    rejections: Rejections,
    /// When a consumer with the name of a share group is logged again.
    pub(crate) next_name_warning: Duration,
    pub(crate) participation: Participation<R>,
}

impl<R> Coordinator<R> {
    /// Creates a coordinator with an empty state.
    pub fn new(config: CoordinatorConfig, random: Random) -> Self {
        Self {
            host: GroupHost::new(config.checkpoint_bytes),
            config,
            random,
            progress: Progress::default(),
            state: State::default(),
            groups: BTreeMap::new(),
            consumers: BTreeMap::new(),
            shares: BTreeMap::new(),
            catalog: Arc::new(Image::default()),
            catalog_version: 0,
            unknown_topics: BTreeSet::new(),
            member_bytes: 0,
            timers: Timers::default(),
            leaving_topics: BTreeSet::new(),
            expiry_due: Duration::ZERO,
            abandoned: Abandoned::default(),
            log_starts: Arc::default(),
            rejections: Rejections::default(),
            next_name_warning: Duration::ZERO,
            participation: Participation::default(),
        }
    }

    /// Processes an event of the partition. After an error, the state is incomplete and the node must stop.
    pub fn on_event(
        &mut self,
        event: LogEvent,
        now: Now,
        out: &mut Outputs<R>,
    ) -> Result<(), String> {
        self.on_log_event(event, now, out)
    }

    /// Processes a proposal that could not be handed to the partition.
    pub fn on_not_proposed(&mut self, token: ProposalToken, now: Now, out: &mut Outputs<R>) {
        self.on_proposed(token, false, now, out);
    }

    /// Shuts the coordinator down: all pending requests fail, and their clients look up another
    /// coordinator.
    pub fn close(&mut self, out: &mut Outputs<R>) {
        self.on_resigned(out);
    }

    /// Replaces the topics and group configs, and removes the offsets of the topics that were deleted. A topic that was missing before
    /// may be newer than the metadata of this node; see [`Self::sweep_topics`].
    pub fn set_catalog(&mut self, catalog: Arc<dyn Catalog>, out: &mut Outputs<R>) {
        let before = std::mem::replace(&mut self.catalog, catalog);
        let catalog = Arc::clone(&self.catalog);
        self.catalog_version += 1;
        self.retain_topics(
            |id| catalog.name_of(id).is_some() || before.name_of(id).is_none(),
            out,
        );
    }

    pub fn is_following(&self) -> bool {
        self.progress.phase() == Phase::Following
    }

    pub fn is_active(&self) -> bool {
        self.progress.phase() == Phase::Active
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
        let checked = self.check(group, &request);
        if let Err(error) = checked.and_then(|()| self.check_kind(group, &request, now)) {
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
            Request::Join(_)
            | Request::Sync(_)
            | Request::Heartbeat { .. }
            | Request::Leave { .. }
                if self.has_consumer_protocol(group) =>
            {
                self.handle_classic_member(group, request, reply, now, out);
            }
            Request::ConsumerHeartbeat(beat) => {
                self.consumer_heartbeat(group, *beat, reply, now, out);
            }
            Request::Share(request) => self.handle_share(group, request, reply, now, out),
            Request::DescribeConsumers => self.describe_consumers(group, reply, now, out),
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
            Request::CommitInTransaction(commit, join) => {
                self.commit_in_transaction(group, commit, *join, reply, out);
            }
            Request::FetchStable { keys } => {
                let answer = self.fetch_stable(group, keys);
                out.push(Output::Reply { reply, answer });
            }
            Request::Describe => self.describe(group, reply, now, out),
            Request::Delete => self.delete(group, reply, out),
            Request::DeleteOffsets { topics } => self.delete_offsets(group, &topics, reply, out),
        }
        self.advance(out);
    }

    /// Validates a request as far as possible without the group.
    fn check(&self, group: &str, request: &Request) -> Result<(), GroupError> {
        // An empty id is valid for a group that only stores offsets, as in Kafka.
        let may_be_empty = matches!(
            request,
            Request::Commit(_)
                | Request::CommitInTransaction(..)
                | Request::Fetch { .. }
                | Request::FetchStable { .. }
                | Request::Describe
                | Request::Delete
        );
        if group.len() > GROUP_ID_BYTES_MAX || group.is_empty() && !may_be_empty {
            return Err(GroupError::GroupId);
        }
        match self.progress.phase() {
            Phase::Active => {}
            Phase::Following => return Err(GroupError::NotCoordinator),
            Phase::Recovering => return Err(GroupError::Loading),
        }
        let known = self.is_known(group);
        let groups = self.group_count();
        match request {
            Request::Join(join) => {
                self.check_join(join)?;
                if !known && groups >= GROUPS_PER_PARTITION_MAX {
                    return Err(GroupError::Full);
                }
            }
            Request::ConsumerHeartbeat(beat) => {
                beat.check()?;
                if !known && groups >= GROUPS_PER_PARTITION_MAX {
                    return Err(GroupError::Full);
                }
            }
            Request::Commit(_) | Request::CommitInTransaction(..)
                if !known && groups >= GROUPS_PER_PARTITION_MAX =>
            {
                return Err(GroupError::NoRoomForOffsets);
            }
            Request::Sync(Sync { member, .. }) | Request::Heartbeat { member, .. } => {
                check_names(member)?;
            }
            _ => {}
        }
        Ok(())
    }

    pub(crate) fn group_count(&self) -> usize {
        (self.groups.len() + self.consumers.len() + self.shares.len()).max(self.state.len())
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

    pub(crate) fn forget_if_at_rest(&mut self, name: &str) {
        if self.consumers.get(name).is_some_and(ConsumerGroup::is_idle) {
            self.remove_consumers(name);
        }
        if self.shares.get(name).is_some_and(ShareGroup::is_idle)
            && let Some(group) = self.shares.remove(name)
        {
            self.member_bytes -= group.bytes();
        }
        if self.groups.get(name).is_some_and(Group::is_idle)
            && let Some(group) = self.groups.remove(name)
        {
            self.member_bytes -= group.counted;
        }
    }

    /// Processes expired timers.
    pub fn tick(&mut self, now: Now, out: &mut Outputs<R>) {
        if !self.is_active() {
            return;
        }
        while let Some((name, timer)) = self.timers.pop(now.mono) {
            if self.consumers.contains_key(&name) {
                self.run_consumer_step(&name, now, out, |step| step.expire(timer));
            } else if self.shares.contains_key(&name) {
                self.run_share_step(&name, now, out, |step| step.expire(timer));
            } else {
                self.run_step(&name, now, out, |step| step.expire(timer));
            }
        }
        if self.expiry_due <= now.mono {
            self.expiry_due = now.mono.saturating_add(GROUP_EXPIRY_INTERVAL);
            self.expire(now);
        }
        self.sweep_transactions(now, out);
        self.advance(out);
    }

    /// The latest time for the next [tick](Self::tick).
    pub fn next_deadline(&self) -> Option<Duration> {
        if !self.is_active() {
            return None;
        }
        let deadlines = [self.timers.next(), self.next_sweep(), Some(self.expiry_due)];
        deadlines.into_iter().flatten().min()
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
