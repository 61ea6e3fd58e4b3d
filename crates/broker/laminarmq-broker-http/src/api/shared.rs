//! What all requests to the API share.

use super::budget::Budget;
use super::read::recent::Tails;

use laminarmq_broker_node::limits::api::{ADMINISTRATION_MAX, REMOTE_WAITS_MAX};
use laminarmq_broker_services::NodeContext;

use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use tokio::sync::Semaphore;

pub(super) struct Shared {
    pub(super) node: Arc<NodeContext>,

    pub(super) requests: Budget,
    pub(super) responses: Budget,
    pub(super) administration: Semaphore,
    pub(super) remote_waits: Semaphore,
    pub(super) decompressions: Arc<Semaphore>,
    pub(super) tails: Tails,
    /// Counts the appends that may go to any partition.
    pub(super) turn: AtomicUsize,
}

impl Shared {
    pub(super) fn new(node: Arc<NodeContext>) -> Self {
        Self {
            requests: Budget::half_of(
                &node.budgets.frame_bytes,
                node.config.limits.bytes_in_flight,
            ),
            responses: Budget::half_of(
                &node.budgets.fetch_bytes,
                node.config.limits.fetch_bytes_in_flight,
            ),
            decompressions: Arc::new(Semaphore::new(node.memory.searches)),
            node,
            administration: Semaphore::new(ADMINISTRATION_MAX),
            remote_waits: Semaphore::new(REMOTE_WAITS_MAX),
            tails: Tails::default(),
            turn: AtomicUsize::new(0),
        }
    }
}
