//! What a backup needs to know of a topic.

use crate::retention::Retention;
use laminarmq_kafka::Uuid;
use laminarmq_replica::GroupId;

#[derive(Debug, Clone)]
pub struct TopicLayout<'a> {
    pub name: &'a str,
    pub id: Uuid,
    /// The Raft groups of its partitions, in the order of their numbers.
    pub groups: Vec<GroupId>,
    /// Whether restore points have its records.
    pub is_backed_up: bool,
    /// `None`: the topic is not tiered, and any tier that it has is cleared.
    pub tier: Option<TierPolicy>,
}

#[derive(Debug, Clone, Copy)]
pub struct TierPolicy {
    /// Whether the tier gets further records.
    pub is_copied: bool,
    pub retention: Retention,
}
