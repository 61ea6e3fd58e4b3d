//! Records who decides the replication factor of a topic.
//!
//! The origin is a hidden config. A topic from before feature level 26 has none, and neither has an internal topic.

use crate::{Command, Topic};
use std::collections::BTreeMap;

/// The name of the hidden config.
pub(crate) const REPLICATION_ORIGIN: &str = "replication.origin";

/// Where the replication factor of a topic comes from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReplicationOrigin {
    /// It is not explicit, so it follows the default of the cluster.
    Default,
    /// The topic holds dead letters, and follows the queues that send them.
    Queue,
    Client,
}

impl ReplicationOrigin {
    /// `None`: it was not recorded.
    pub fn of(topic: &Topic) -> Option<Self> {
        let stored = topic.settings.get(REPLICATION_ORIGIN)?;
        let all = [Self::Default, Self::Queue, Self::Client];
        all.into_iter().find(|origin| origin.as_str() == stored)
    }

    fn as_str(self) -> &'static str {
        match self {
            Self::Default => "default",
            Self::Queue => "queue",
            Self::Client => "client",
        }
    }

    /// Stores this origin in the configs of a topic.
    pub(crate) fn store(self, pairs: &mut BTreeMap<String, String>) {
        pairs.insert(REPLICATION_ORIGIN.to_owned(), self.as_str().to_owned());
    }

    /// Removes the origin from configs that are copied to a new topic.
    pub fn remove_from(pairs: &mut BTreeMap<String, String>) {
        pairs.remove(REPLICATION_ORIGIN);
    }

    /// Returns the command that gives a topic this origin. `None`: the topic has it already, or cannot have one.
    pub fn command(self, topic: &Topic) -> Option<Command> {
        if topic.is_internal() || Self::of(topic) == Some(self) {
            return None;
        }
        let mut settings = BTreeMap::new();
        self.store(&mut settings);
        let mut expected = topic.settings.clone();
        expected.retain(|name, _| name == REPLICATION_ORIGIN);
        Some(Command::SwapTopicConfigs {
            topic_id: topic.id,
            expected,
            settings,
        })
    }
}

impl Topic {
    /// Whether it is recorded that its replication factor is a default.
    pub fn has_unchosen_replication(&self) -> bool {
        ReplicationOrigin::of(self).is_some_and(|origin| origin != ReplicationOrigin::Client)
    }
}
