//! What all requests to the API share.

use super::read::recent::Tails;
use laminarmq_broker_node::base::budget::Turns;

use laminarmq_broker_node::limits::api::{HEALTH_CHECKS_MAX, REMOTE_WAITS_MAX};
use laminarmq_broker_services::NodeContext;
use laminarmq_kafka::Uuid;

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use tokio::sync::Semaphore;

/// Topics share a counter by the chance of their ids.
const TURN_COUNTERS: usize = 4096;

pub(super) struct Shared {
    pub(super) node: Arc<NodeContext>,

    pub(super) health_checks: Turns,
    pub(super) remote_waits: Semaphore,
    pub(super) tails: Tails,
    /// Each counts the appends to its topics that may go to any partition. With one counter, a client that alternates between
    /// two topics would reach only every second partition.
    turns: Box<[AtomicUsize]>,
}

impl Shared {
    pub(super) fn new(node: Arc<NodeContext>) -> Self {
        Self {
            node,
            health_checks: Turns::new(HEALTH_CHECKS_MAX),
            remote_waits: Semaphore::new(REMOTE_WAITS_MAX),
            tails: Tails::default(),
            turns: (0..TURN_COUNTERS).map(|_| AtomicUsize::new(0)).collect(),
        }
    }

    /// The number of the next append to a topic.
    pub(super) fn next_turn(&self, topic: Uuid) -> usize {
        let [.., high, low] = topic.0;
        let index = usize::from(u16::from_be_bytes([high, low])) % TURN_COUNTERS;
        self.turns[index].fetch_add(1, Ordering::Relaxed)
    }
}
