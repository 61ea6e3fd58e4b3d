//! Lengthens the retention of the topics that took it from a default, when the default of a node is longer.
//!
//! - No default shortens a stored retention, or gives one to a topic without it.
//! - A topic whose origin was not recorded counts as having the default if it has a value that was the default of this node.
//! - The longer retention is in effect on this node before its command is committed, so nothing expires in between.

use crate::command::Command;
use crate::state::{MetadataState, Topic};
use crate::topics::settings::RETENTION_MS;
use crate::topics::settings::retention_origin::{RETENTION_ORIGIN, RetentionOrigin};
use crate::topics::settings::values::bound_text;
use crate::topics::{TopicDefaults, TopicSettings};
use std::collections::{BTreeMap, BTreeSet};

/// The default retentions that a node has had, in milliseconds. In its methods, `default` is the present one; `None`: unlimited.
///
/// After [`Self::forget_unused`], it has at most one value per topic, and the present one.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RetentionDefaults(pub BTreeSet<u64>);

impl RetentionDefaults {
    /// The defaults of a node that has saved none: the one of its start, and the built-in one if the present default is longer.
    pub fn assume(of_start: Option<u64>, default: Option<u64>) -> Self {
        let built_in = TopicDefaults::default().retention_ms;
        let raised = built_in.filter(|built_in| default.is_none_or(|default| *built_in < default));
        Self(of_start.into_iter().chain(raised).collect())
    }

    /// Adds the present default.
    pub fn add(&mut self, default: Option<u64>) {
        self.0.extend(default);
    }

    /// Puts the retention into effect that `topic` has after its command. `settings` are those of its stored configs.
    pub fn lengthen(&self, topic: &Topic, settings: &mut TopicSettings, default: Option<u64>) {
        if let Some(stored) = self.taken_from_default(topic) {
            settings.retention.age_ms = longer(stored, default);
        }
    }

    /// A command that lengthens the stored retention of a topic, or records its origin. `None`: no topic needs one.
    pub fn next_command(&self, state: &MetadataState, default: Option<u64>) -> Option<Command> {
        state.topics().find_map(|topic| {
            let stored = self.taken_from_default(topic)?;
            set_retention(topic, stored, longer(stored, default))
        })
    }

    /// Forgets the former defaults that no topic without an origin has, so that a client can choose these values from now on.
    pub fn forget_unused(&mut self, state: &MetadataState, default: Option<u64>) {
        let topics = state.topics();
        let used =
            BTreeSet::from_iter(topics.filter_map(|topic| topic.retention_of_unknown_origin()));
        self.0
            .retain(|ms| Some(*ms) == default || used.contains(ms));
    }

    /// Whether a later start may need them: a topic has no origin.
    pub fn are_needed(state: &MetadataState) -> bool {
        let mut topics = state.topics();
        topics.any(|topic| topic.retention_of_unknown_origin().is_some())
    }

    /// The stored retention of a topic, if it is a limit that came from a default.
    fn taken_from_default(&self, topic: &Topic) -> Option<u64> {
        let stored = topic.stored_retention()?;
        let origin = RetentionOrigin::of(&topic.settings);
        let is_default = origin.map_or(self.0.contains(&stored), |origin| {
            origin == RetentionOrigin::Default
        });
        is_default.then_some(stored)
    }
}

impl Topic {
    /// Its `retention.ms`, if that is a limit whose origin is not recorded.
    pub fn retention_of_unknown_origin(&self) -> Option<u64> {
        let is_unknown = RetentionOrigin::of(&self.settings).is_none();
        self.stored_retention().filter(|_| is_unknown)
    }

    /// `None`: no limit.
    fn stored_retention(&self) -> Option<u64> {
        self.settings.get(RETENTION_MS)?.parse().ok()
    }
}

fn longer(stored: u64, default: Option<u64>) -> Option<u64> {
    default.map(|default| default.max(stored))
}

/// The command after which `topic` has the `wanted` retention from a default. `None`: there is nothing to change.
fn set_retention(topic: &Topic, stored: u64, wanted: Option<u64>) -> Option<Command> {
    let lacks_origin = RetentionOrigin::of(&topic.settings).is_none();
    if wanted == Some(stored) && !lacks_origin {
        return None;
    }
    let mut settings = BTreeMap::from([(RETENTION_MS.to_owned(), bound_text(wanted))]);
    RetentionOrigin::store(Some(RetentionOrigin::Default), &mut settings);
    // A client may choose a retention before this command is committed.
    let mut expected = topic.settings.clone();
    expected.retain(|name, _| [RETENTION_MS, RETENTION_ORIGIN].contains(&name.as_str()));
    Some(Command::SwapTopicConfigs {
        topic_id: topic.id,
        expected,
        settings,
    })
}

#[cfg(test)]
mod tests;
