//! What this node has done for the restores of topics. A restart loses no progress, because that is in the partitions.

use laminarmq_control::restores::SavedTopic;
use laminarmq_kafka::Uuid;
use laminarmq_metadata::Image;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;
use std::time::Duration;

#[derive(Debug, Default)]
pub struct TopicRestores {
    by_topic: Mutex<BTreeMap<Uuid, LocalRestore>>,
    /// One request at a time has a point in memory.
    pub(super) planning: tokio::sync::Mutex<()>,
}

#[derive(Debug, Default, Clone)]
pub struct LocalRestore {
    /// The partitions that this node has found complete.
    pub copied: BTreeSet<usize>,
    pub failure: Option<Failure>,
    /// The position of its size among the classes. It begins in the first, which finds that out.
    pub(crate) size_class: usize,
    /// With the reasons.
    pub(crate) skipped_groups: BTreeMap<String, String>,
    pub(crate) groups_source: Option<SavedTopic>,
}

#[derive(Debug, Clone)]
pub struct Failure {
    pub reason: String,
    /// On the monotonic clock.
    pub(crate) retry_at: Duration,
}

impl TopicRestores {
    pub fn with<T>(&self, topic: Uuid, access: impl FnOnce(&mut LocalRestore) -> T) -> T {
        access(
            self.by_topic
                .lock()
                .expect("no holder panics")
                .entry(topic)
                .or_default(),
        )
    }

    pub(crate) fn forget_deleted(&self, image: &Image) {
        self.by_topic
            .lock()
            .expect("no holder panics")
            .retain(|id, _| image.topic_by_id(*id).is_some());
    }
}
