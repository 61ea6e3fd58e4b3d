//! Keeps track of which members have their patterns resolved with the current catalog. Each does that with its own rights.

use super::ConsumerStep;
use crate::groups::consumer_group::AwaitedPatterns;
use crate::groups::consumer_request::{ConsumerHeartbeat, Resolution};
use std::sync::Arc;

impl<R> ConsumerStep<'_, R> {
    /// The pattern of the member, if topics or rights may have changed since it was resolved.
    pub(super) fn outdated_pattern(&self, beat: &ConsumerHeartbeat) -> Option<Resolution> {
        let id = beat.member.id.as_str();
        let pattern = self.group.members().get(id)?.profile.pattern.as_ref()?;
        let is_current = beat.resolved.is_some() || beat.pattern.is_some() || self.is_resolved(id);
        (!is_current).then(|| Resolution {
            pattern: pattern.clone(),
            catalog_version: self.catalog_version,
            matches: Vec::new(),
        })
    }

    fn is_resolved(&self, id: &str) -> bool {
        self.group.resolved.get(id) == Some(&self.catalog_version)
    }

    /// Returns the catalog version of the matches that remain in the heartbeat. `before` is the member that it continues.
    pub(super) fn take_in_resolution(
        &mut self,
        beat: &mut ConsumerHeartbeat,
        before: Option<&str>,
    ) -> Option<u64> {
        let resolved = beat.resolved.as_mut()?;
        match before {
            // As in Kafka, a new member gets the topics that it names first, and the matches with its next heartbeat.
            None if beat.topics.as_ref().is_some_and(|it| !it.is_empty()) => {
                resolved.matches.clear();
                return None;
            }
            Some(id)
                if beat.pattern.is_none()
                    && self.member(id).profile.matches != resolved.matches =>
            {
                self.await_patterns();
            }
            _ => {}
        }
        Some(resolved.catalog_version)
    }

    pub(super) fn set_resolved(&mut self, id: &Arc<str>, catalog_version: u64) {
        self.group.resolved.insert(Arc::clone(id), catalog_version);
        self.group.awaited.members.remove(id);
    }

    /// Lets the assignor wait until each member with a pattern has sent a heartbeat, or has missed one.
    fn await_patterns(&mut self) {
        if self.group.awaited.is_pending(self.now.mono) {
            return;
        }
        let members = self.group.members();
        let interval = self
            .group
            .catalog
            .timing
            .heartbeat(members.len(), self.config);
        let outdated = members
            .iter()
            .filter(|(id, it)| it.profile.pattern.is_some() && !self.is_resolved(id));
        self.group.awaited = AwaitedPatterns {
            members: outdated.map(|(id, _)| Arc::clone(id)).collect(),
            until: self.now.mono.saturating_add(2 * interval),
        };
    }
}
