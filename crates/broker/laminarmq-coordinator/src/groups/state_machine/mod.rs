//! One step of the state machine of a group: processes a request or an expired timer, and all its
//! consequences.
//!
//! ```text
//!            join                       all joined, or timeout            SyncGroup of leader
//! Empty ───────────▶ Preparing ────────────────────────────▶ Completing ───────────────▶ Stable
//!   ▲                  │    ▲ join, leave, session timeout        │                         │
//!   └──── no members ──┘    └─────────────────────────────────────┴─────────────────────────┘
//! ```
//!
//! The group changes immediately, and its new state is proposed. Responses that depend on the new state
//! are delayed until it is committed. So no member receives a generation or an assignment that a crash
//! could undo.

pub(super) mod consumer;
mod join;
mod members;
mod rebalance;
mod sync;

use super::command::Change;
use super::group::{Group, Phase};
use super::request::{Answer, GroupError, MemberRef};
use super::timers::{Timer, Timers};
use super::{Output, Outputs};
use crate::groups::{CoordinatorConfig, GroupHost};
use laminarmq_metadata::host::Random;
use laminarmq_types::time::Now;
use std::sync::Arc;
use std::time::Duration;

/// See the module's documentation.
pub(super) struct GroupStep<'a, R> {
    pub(super) name: &'a Arc<str>,
    pub(super) group: &'a mut Group<R>,
    pub(super) timers: &'a mut Timers,
    pub(super) host: &'a mut GroupHost<R>,
    /// Bytes that the members of the group may still use.
    pub(super) room: u64,
    /// Set if a request needed more than that.
    pub(super) lacked_space: bool,
    pub(super) config: &'a CoordinatorConfig,
    pub(super) random: &'a mut Random,
    pub(super) now: Now,
    pub(super) out: &'a mut Outputs<R>,
}

impl<R> GroupStep<'_, R> {
    /// Sends a response once the current state of the group is committed.
    pub(super) fn answer(&mut self, reply: R, answer: Answer) {
        match self.group.barrier {
            Some(token) => self.host.hold(token, reply, answer),
            None => self.out.push(Output::Reply { reply, answer }),
        }
    }

    /// Whether the partition has space for this many more bytes. If not, the request must be rejected.
    fn fits(&mut self, bytes: u64) -> bool {
        self.lacked_space |= bytes > self.room;
        bytes <= self.room
    }

    /// Proposes the current state of the group.
    fn keep(&mut self) {
        let record = self.group.record(self.now.wall_ms);
        let group = self.name.to_string();
        self.group.barrier = Some(self.host.propose(Change::Group { group, record }));
    }

    /// Processes an expired timer of the group.
    pub(super) fn expire(&mut self, timer: Timer) {
        match timer {
            Timer::Rebalance => self.rebalance_deadline(),
            Timer::Sync => self.sync_deadline(),
            Timer::Session(id) => self.expire_session(&id),
            Timer::Pending(id) => self.expire_pending_member(&id),
            Timer::Revocation(_) => {}
        }
    }

    /// Checks that the member belongs to the group, and that a static member is not fenced.
    fn check_member(&self, member: &MemberRef) -> Result<(), GroupError> {
        if let Some(instance) = &member.instance {
            match self.group.instances.get(instance) {
                None => return Err(GroupError::UnknownMember),
                Some(id) if *id != member.id => return Err(GroupError::FencedInstance),
                Some(_) => {}
            }
        }
        if self.group.members.contains_key(&member.id) {
            Ok(())
        } else {
            Err(GroupError::UnknownMember)
        }
    }

    fn check_generation(&self, generation: i32) -> Result<(), GroupError> {
        if generation == self.group.generation {
            Ok(())
        } else {
            Err(GroupError::IllegalGeneration)
        }
    }

    fn set(&mut self, timer: Timer, after: Duration) {
        let due = self.now.mono.saturating_add(after);
        self.timers.set(self.name, timer, due);
    }

    fn cancel(&mut self, timer: Timer) {
        self.timers.cancel(self.name, timer);
    }

    /// Restarts the session timer of a member that has shown that it is alive.
    pub(super) fn reset_session_timer(&mut self, id: &str) {
        let Some(member) = self.group.members.get(id).filter(|member| !member.waits()) else {
            return;
        };
        let timeout = member.session_timeout;
        self.set(Timer::Session(id.to_owned()), timeout);
    }

    /// Starts the session timers of a group that was loaded from the log. If its members may have
    /// received a later generation without committed assignments, a rebalance starts.
    pub(super) fn wake(&mut self) {
        let ids: Vec<_> = self.group.members.keys().cloned().collect();
        ids.iter().for_each(|id| self.reset_session_timer(id));
        if self.group.highest_generation > self.group.generation {
            self.rebalance("the previous rebalance was interrupted");
        }
    }

    pub(super) fn commit_allowed(
        &self,
        generation: i32,
        member: &MemberRef,
    ) -> Result<(), GroupError> {
        let from_outside = member.id.is_empty() && member.instance.is_none();
        if generation < 0 && self.group.phase == Phase::Empty {
            return Ok(());
        }
        if generation < 0 && from_outside {
            return Err(GroupError::UnknownMember);
        }
        self.check_member(member)?;
        self.check_generation(generation)?;
        match self.group.phase {
            // The member has joined the generation but has no assignment yet. It no longer owns the
            // partitions that it read before.
            Phase::Completing => Err(GroupError::Rebalancing),
            _ => Ok(()),
        }
    }
}
