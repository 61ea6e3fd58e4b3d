//! Runs the steps of share groups, and keeps their names apart from those of consumer groups.
//!
//! A name belongs to the kind of group that has used it first, until that group is deleted. A declared queue reserves its name, but
//! does not stop a consumer group that is older.

use crate::groups::coordinator::Coordinator;
use crate::groups::coordinator::space::WARNING_INTERVAL;
use crate::groups::hosted::Outputs;
pub(super) use crate::groups::request::{Answer, GroupError, Request};
use crate::groups::state::group_size;
use crate::queues::group::ShareGroup;
use crate::queues::record::ShareRecord;
use crate::queues::request::ShareRequest;
use crate::queues::step::ShareStep;
use laminarmq_kafka::Uuid;
use laminarmq_types::limits::GROUPS_PER_PARTITION_MAX;
use laminarmq_types::queues::limits::GROUP_NAME_BYTES_MAX;
use laminarmq_types::time::Now;
use std::sync::Arc;

impl<R> Coordinator<R> {
    fn share_record(&self, name: &str) -> Option<&ShareRecord> {
        self.state.group(name)?.share.as_deref()
    }

    pub(crate) fn is_share_group(&self, name: &str) -> bool {
        self.shares.contains_key(name) || self.share_record(name).is_some()
    }

    /// Fails if consumers cannot use this name.
    pub(crate) fn check_consumer_name(&self, name: &str) -> Result<(), GroupError> {
        let is_share_group = self.is_share_group(name);
        if self.catalog.queue(name).is_some() && (is_share_group || !self.is_known(name)) {
            return Err(GroupError::Queue);
        }
        if is_share_group {
            return Err(GroupError::Share);
        }
        Ok(())
    }

    /// Fails if the request is for another kind of group than the one with this name.
    pub(crate) fn check_kind(
        &mut self,
        name: &str,
        request: &Request,
        now: Now,
    ) -> Result<(), GroupError> {
        match request {
            Request::Share(request) => self.check_share(name, request),
            Request::Delete if self.is_share_group(name) => Err(GroupError::Share),
            // These create nothing, and lag monitors ask about every listed group.
            Request::Fetch { .. }
            | Request::FetchStable { .. }
            | Request::Describe
            | Request::Delete => Ok(()),
            Request::Join(_) => self.check_consumer_name(name).map_err(|reason| {
                // The response has no place for the reason.
                if now.mono >= self.next_name_warning {
                    self.next_name_warning = now.mono.saturating_add(WARNING_INTERVAL);
                    tracing::warn!(group = name, "rejected a consumer: {reason}");
                }
                GroupError::InconsistentProtocol
            }),
            Request::Sync(_) | Request::Heartbeat { .. } | Request::Leave { .. } => self
                .check_consumer_name(name)
                .or(Err(GroupError::UnknownMember)),
            Request::ConsumerHeartbeat(_)
            | Request::DescribeConsumers
            | Request::Commit(_)
            | Request::CommitInTransaction(..)
            | Request::DeleteOffsets { .. } => self.check_consumer_name(name),
        }
    }

    fn check_share(&self, name: &str, request: &ShareRequest) -> Result<(), GroupError> {
        if let ShareRequest::Heartbeat(beat) = request {
            beat.check()?;
        }
        if self.is_share_group(name) {
            return Ok(());
        }
        // The first offsets of a consumer group may be only proposed.
        if self.is_known(name)
            || self.participation.pending.has_group(name)
            || self.host.subjects().contains(name)
        {
            return Err(GroupError::NotShare);
        }
        match request {
            ShareRequest::Heartbeat(beat) if beat.epoch != 0 => Err(GroupError::UnknownMember),
            ShareRequest::Heartbeat(_) | ShareRequest::BeginReset(_) => {
                self.check_new_share_group(name)
            }
            ShareRequest::Describe if self.catalog.queue(name).is_some() => Ok(()),
            ShareRequest::Describe
            | ShareRequest::BeginDeletion
            | ShareRequest::EndChange(_)
            | ShareRequest::Remove => Err(GroupError::NotFound),
        }
    }

    fn check_new_share_group(&self, name: &str) -> Result<(), GroupError> {
        if name.len() > GROUP_NAME_BYTES_MAX {
            return Err(GroupError::ShareGroupId);
        }
        if self.group_count() >= GROUPS_PER_PARTITION_MAX
            || self.space_for_members(name) < group_size(name)
        {
            return Err(GroupError::Full);
        }
        Ok(())
    }

    pub(crate) fn handle_share(
        &mut self,
        name: &str,
        request: ShareRequest,
        reply: R,
        now: Now,
        out: &mut Outputs<R>,
    ) {
        self.run_share_step(&name.into(), now, out, |step| {
            let result = match request {
                ShareRequest::Heartbeat(beat) => {
                    let answer = Answer::ShareHeartbeat(step.heartbeat(*beat));
                    return step.respond(reply, answer);
                }
                ShareRequest::Describe => Ok(()),
                ShareRequest::BeginReset(topics) => step.begin_change(topics),
                ShareRequest::BeginDeletion => step.begin_change(Vec::new()),
                ShareRequest::EndChange(forgotten) => step.end_change(&forgotten),
                ShareRequest::Remove => step.remove(),
            };
            step.respond(reply, Answer::Share(result.map(|()| step.describe())));
        });
    }

    pub(crate) fn load_shares(&mut self, now: Now, out: &mut Outputs<R>) {
        let with_members = self
            .state
            .groups()
            .filter(|(_, stored)| stored.share.as_ref().is_some_and(|share| share.has_members));
        for name in Vec::from_iter(with_members.map(|(name, _)| Arc::from(name))) {
            self.run_share_step(&name, now, out, |step| step.wake());
        }
    }

    /// Keeps the next records of the groups from bringing back topics whose removal is proposed.
    pub(crate) fn forget_share_topics(&mut self, topics: &[Uuid]) {
        for group in self.shares.values_mut() {
            self.member_bytes -= group.bytes();
            for topic in topics {
                group.record.topics.remove(topic);
            }
            self.member_bytes += group.bytes();
        }
    }

    /// No consumer group may have the name.
    pub(crate) fn run_share_step(
        &mut self,
        name: &Arc<str>,
        now: Now,
        out: &mut Outputs<R>,
        run: impl FnOnce(&mut ShareStep<'_, R>),
    ) {
        if !self.shares.contains_key(name) {
            let group = ShareGroup::restore(self.share_record(name).cloned().unwrap_or_default());
            self.member_bytes += group.bytes();
            self.shares.insert(Arc::clone(name), group);
        }
        let room = self.space_for_members(name);
        let group = self.shares.get_mut(name).expect("inserted above");
        self.member_bytes -= group.bytes();
        let mut step = ShareStep {
            name,
            group,
            timers: &mut self.timers,
            host: &mut self.host,
            room,
            lacked_space: false,
            is_dirty: false,
            config: &self.config,
            catalog: &*self.catalog,
            catalog_version: self.catalog_version,
            now,
            out,
        };
        run(&mut step);
        let lacked_space = step.lacked_space;
        self.member_bytes += group.bytes();
        self.forget_if_at_rest(name);
        if lacked_space {
            self.report_full(name, now);
        }
    }
}
