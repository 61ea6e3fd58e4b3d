//! The input of an assignor.

use crate::groups::catalog::TopicShape;
use crate::groups::consumer_record::Partitions;

pub(in crate::groups) struct Subscriber<'a> {
    pub(in crate::groups) instance: Option<&'a str>,
    pub(in crate::groups) rack: Option<&'a str>,
    /// Its target so far.
    pub(in crate::groups) before: &'a Partitions,
}

pub(in crate::groups) struct SubscribedTopic {
    pub(in crate::groups) shape: TopicShape,
    /// Indexes of members, in ascending order. Not empty.
    pub(in crate::groups) subscribers: Vec<usize>,
}
