//! Remembers what has failed in earlier uploads of this node, so that it is not uploaded in vain again.
//!
//! A *replacement* uploads entries that the backup already has, to free old objects. New entries must not wait for one.

use super::agent::Agent;
use super::attempt::Attempt;
use crate::limits::MAINTENANCE_INTERVAL_MAX;
use laminarmq_replica::{GroupId, LogIndex};
use laminarmq_types::ids::METADATA_GROUP;
use std::collections::BTreeMap;
use std::mem::Discriminant;
use std::time::Duration;

/// The first pause of replacements is this part of [`Config::tail_age`](super::host::Config::tail_age).
const FIRST_PAUSE_DIVISOR: u32 = 24;

/// Only the expiry or an operator makes space in a full store, so the longest pause is that between two expiries.
const FULL_STORE_PAUSE_MAX: Duration = MAINTENANCE_INTERVAL_MAX;

pub(super) struct Setbacks<'a> {
    agent: &'a Agent,
    pub(super) logs: BTreeMap<GroupId, LogSetbacks>,
    /// The store was full. During this pause, no log gets a replacement.
    replacements: Backoff,
}

#[derive(Default)]
pub(super) struct LogSetbacks {
    /// The corrupt entries at which attempts have failed. They are read first.
    pub(super) corrupt: Vec<(Discriminant<Attempt>, LogIndex)>,
    /// The store has not taken a new base. During this pause, only new entries are added.
    replacement: Backoff,
    /// A base has filled the store, and no part of it was of use. During this pause, the log gets no base even if it needs one.
    overflow: Backoff,
}

/// A pause that doubles each time.
#[derive(Default)]
struct Backoff {
    /// Monotonic time.
    end: Duration,
    pause: Duration,
}

impl<'a> Setbacks<'a> {
    pub(super) fn new(agent: &'a Agent) -> Self {
        Self {
            agent,
            logs: BTreeMap::new(),
            replacements: Backoff::default(),
        }
    }

    pub(super) fn forget_deleted_logs(&mut self) {
        if !self.logs.is_empty() {
            let existing = self.agent.host.layout().groups_of(|_| true);
            self.logs
                .retain(|group, _| *group == METADATA_GROUP || existing.contains(group));
        }
    }

    pub(super) fn postpone_replacement(&mut self, group: GroupId) {
        let now = self.now();
        let longest = self.agent.config.tail_age;
        let backoff = &mut self.logs.entry(group).or_default().replacement;
        backoff.begin_pause(now, longest / FIRST_PAUSE_DIVISOR, longest);
    }

    pub(super) fn postpone_all_replacements(&mut self) {
        let tail_age = self.agent.config.tail_age;
        let longest = tail_age.min(FULL_STORE_PAUSE_MAX);
        self.replacements
            .begin_pause(self.now(), tail_age / FIRST_PAUSE_DIVISOR, longest);
    }

    pub(super) fn is_replacement_postponed(&self, group: GroupId) -> bool {
        let now = self.now();
        now < self.replacements.end
            || self
                .logs
                .get(&group)
                .is_some_and(|log| now < log.replacement.end)
    }

    pub(super) fn postpone_base(&mut self, group: GroupId) {
        // No point is possible without the metadata.
        if group != METADATA_GROUP {
            let now = self.now();
            let backoff = &mut self.logs.entry(group).or_default().overflow;
            backoff.begin_pause(now, self.agent.config.interval, FULL_STORE_PAUSE_MAX);
        }
    }

    pub(super) fn is_base_postponed(&self, group: GroupId) -> bool {
        self.logs
            .get(&group)
            .is_some_and(|log| self.now() < log.overflow.end)
    }

    fn now(&self) -> Duration {
        self.agent.host.now().mono
    }
}

impl Backoff {
    fn begin_pause(&mut self, now: Duration, first: Duration, longest: Duration) {
        if now >= self.end {
            self.pause = (2 * self.pause).max(first).min(longest);
            self.end = now + self.pause;
        }
    }
}
