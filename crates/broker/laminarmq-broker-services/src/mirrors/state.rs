//! What `laminarmq mirror run` has last reported to this node.

use laminarmq_control::mirrors::{Remark, TopicReport};
use laminarmq_kafka::Uuid;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

#[derive(Debug)]
pub(super) struct Received {
    /// On the monotonic clock.
    pub(super) at: Duration,
    pub(super) report: TopicReport,
    pub(super) remarks_on_run: Arc<[Remark]>,
}

/// At most one report for each topic.
#[derive(Debug)]
pub struct MirrorReports {
    /// The monotonic time at which the node has started.
    pub(super) started: Duration,
    pub(super) by_topic: Mutex<BTreeMap<Uuid, Received>>,
}

impl MirrorReports {
    pub fn new(started: Duration) -> Self {
        Self {
            started,
            by_topic: Mutex::default(),
        }
    }
}
