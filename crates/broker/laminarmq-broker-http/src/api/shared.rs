//! What all requests to the API share.

use super::read::recent::Tails;
use laminarmq_broker_node::base::budget::Turns;

use laminarmq_broker_node::limits::api::{HEALTH_CHECKS_MAX, REMOTE_WAITS_MAX};
use laminarmq_broker_services::NodeContext;

use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use tokio::sync::Semaphore;

pub(super) struct Shared {
    pub(super) node: Arc<NodeContext>,

    pub(super) health_checks: Turns,
    pub(super) remote_waits: Semaphore,
    pub(super) tails: Tails,
    /// Counts the appends that may go to any partition.
    pub(super) turn: AtomicUsize,
}

impl Shared {
    pub(super) fn new(node: Arc<NodeContext>) -> Self {
        Self {
            node,
            health_checks: Turns::new(HEALTH_CHECKS_MAX),
            remote_waits: Semaphore::new(REMOTE_WAITS_MAX),
            tails: Tails::default(),
            turn: AtomicUsize::new(0),
        }
    }
}
