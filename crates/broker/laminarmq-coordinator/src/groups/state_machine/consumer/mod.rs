//! One step of a group with the consumer protocol (KIP-848).
//!
//! ```text
//! members or topics change ─▶ epoch ─▶ assignor ─▶ targets ─▶ each member, with its heartbeats:
//!                                                              revoke ─▶ confirm ─▶ new epoch ─▶ take what is free
//! ```
//!
//! - All changes of a step are one command, and responses wait for its commit. A heartbeat that changes nothing writes nothing.
//! - A member gets a partition only after its last holder has confirmed the revocation or was removed.
//! - A response with a partition that the member may not own yet always waits for a commit, so a replaced coordinator grants nothing.

mod classic;
mod heartbeat;
mod members;
mod patterns;
mod reconcile;
mod target;

use crate::groups::catalog::Catalog;
use crate::groups::command::Change;
use crate::groups::consumer_group::ConsumerGroup;
use crate::groups::consumer_record::ConsumerMember;
use crate::groups::request::{Answer, Commit, GroupError, NewOffset};
use crate::groups::timers::{Timer, Timers};
use crate::groups::{CoordinatorConfig, GroupHost, Output, Outputs};
use laminarmq_metadata::host::Random;
use laminarmq_types::time::Now;
use std::sync::Arc;
use std::time::Duration;

/// Time for which a new coordinator waits for the metadata of partitions that its predecessor has assigned.
const CATALOG_LAG_MAX: Duration = Duration::from_secs(5);

/// See the module's documentation.
pub(in crate::groups) struct ConsumerStep<'a, R> {
    pub(in crate::groups) name: &'a Arc<str>,
    pub(in crate::groups) group: &'a mut ConsumerGroup,
    pub(in crate::groups) timers: &'a mut Timers,
    pub(in crate::groups) host: &'a mut GroupHost<R>,
    /// Bytes that the members of the group may still use.
    pub(in crate::groups) room: u64,
    /// Set if a request needed more than that.
    pub(in crate::groups) lacked_space: bool,
    pub(in crate::groups) config: &'a CoordinatorConfig,
    pub(in crate::groups) catalog: &'a dyn Catalog,
    pub(in crate::groups) catalog_version: u64,
    pub(in crate::groups) random: &'a mut Random,
    pub(in crate::groups) now: Now,
    pub(in crate::groups) out: &'a mut Outputs<R>,
}

impl<R> ConsumerStep<'_, R> {
    /// Proposes the changes of the step, if there are any.
    pub(in crate::groups) fn save(&mut self) {
        if let Some(delta) = self.group.take_delta(self.now.wall_ms) {
            let group = self.name.to_string();
            self.group.barrier = Some(self.host.propose(Change::Consumers { group, delta }));
        }
    }

    /// Sends a response once the current state of the group is committed.
    pub(in crate::groups) fn answer(&mut self, reply: R, answer: Answer) {
        self.save();
        if let Some(token) = self.group.barrier {
            return self.host.hold(token, reply, answer);
        }
        self.out.push(Output::Reply { reply, answer });
    }

    /// Starts the timers of a group that was loaded or converted.
    pub(in crate::groups) fn wake(&mut self) {
        self.group.catalog.doubted_until = self.now.mono.saturating_add(CATALOG_LAG_MAX);
        self.read_catalog();
        for id in Vec::from_iter(self.group.members().keys().cloned()) {
            self.reset_session_timer(&id);
            self.watch_revocation(&id);
        }
    }

    pub(in crate::groups) fn expire(&mut self, timer: Timer) {
        let (id, reason) = match timer {
            Timer::Session(id) => (id, "no heartbeat within its session timeout"),
            Timer::Revocation(id) => (
                id,
                "it has not given up its partitions within its rebalance timeout",
            ),
            Timer::Rebalance | Timer::Sync | Timer::Pending(_) => return,
        };
        if self.group.members().contains_key(id.as_str()) {
            tracing::info!(group = %self.name, member = id, "removing the member from the group: {reason}");
            self.remove_member(&id);
        }
    }

    /// An older epoch is valid for the partitions that the member has held since then (KIP-1251).
    pub(in crate::groups) fn commit_allowed(&self, commit: &Commit) -> Result<(), GroupError> {
        if commit.generation < 0 && self.group.members().is_empty() {
            return Ok(());
        }
        let ConsumerMember {
            current, profile, ..
        } = self.member(&self.identify(&commit.member)?);
        let has_held = |offset: &NewOffset| {
            current
                .granted_in(&offset.key)
                .is_some_and(|since| since <= commit.generation)
        };
        if commit.generation == current.epoch
            || commit.generation < current.epoch && commit.offsets.iter().all(has_held)
        {
            Ok(())
        } else if profile.classic.is_some() {
            Err(GroupError::IllegalGeneration)
        } else {
            Err(GroupError::StaleEpoch)
        }
    }

    fn member(&self, id: &str) -> &ConsumerMember {
        self.group
            .members()
            .get(id)
            .expect("the member was identified")
    }

    fn set(&mut self, timer: Timer, after: Duration) {
        self.timers
            .set(self.name, timer, self.now.mono.saturating_add(after));
    }

    fn reset_session_timer(&mut self, id: &str) {
        let timeout = match &self.member(id).profile.classic {
            Some(classic) => Duration::from_millis(classic.session_timeout_ms.into()),
            None => self.group.catalog.timing.session(self.config),
        };
        self.set(Timer::Session(id.to_owned()), timeout);
    }

    /// Keeps the deadline running exactly while the member has partitions to release.
    fn watch_revocation(&mut self, id: &str) {
        if self.member(id).current.revoking.is_empty() {
            self.timers
                .cancel(self.name, Timer::Revocation(id.to_owned()));
        } else {
            self.start_revocation_timer(id);
        }
    }

    fn start_revocation_timer(&mut self, id: &str) {
        if !self
            .timers
            .is_set(self.name, Timer::Revocation(id.to_owned()))
        {
            let timeout =
                Duration::from_millis(self.member(id).profile.rebalance_timeout_ms.into());
            self.set(Timer::Revocation(id.to_owned()), timeout);
        }
    }
}
