//! What an active coordinator remembers about the topics that its running groups have left.

use laminarmq_kafka::Uuid;
use std::collections::BTreeMap;

/// By group and topic: the time since which no member has subscribed to the topic, in milliseconds since 1970. Each entry belongs to
/// a stored offset, as of the last round of the expiry.
#[derive(Debug, Default)]
pub(crate) struct Abandoned(BTreeMap<String, LeftTopics>);

pub(super) type LeftTopics = BTreeMap<Uuid, i64>;

impl Abandoned {
    pub(super) fn insert(&mut self, group: &str, topics: LeftTopics) {
        if !topics.is_empty() {
            self.0.insert(group.to_owned(), topics);
        }
    }

    /// Call this for each offset that is proposed. It keeps the expiry from deleting an offset whose commit is in flight.
    pub(crate) fn forget(&mut self, group: &str, topic: Uuid) {
        if let Some(topics) = self.0.get_mut(group) {
            topics.remove(&topic);
        }
    }

    pub(super) fn since_ms(&self, group: &str, topic: Uuid) -> Option<i64> {
        self.0.get(group)?.get(&topic).copied()
    }
}
