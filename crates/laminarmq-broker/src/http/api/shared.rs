//! What all requests to the API share.

use super::budget::Budget;
use super::read::Tails;
use crate::cluster::RelayError;
use crate::limits::api::{ADMINISTRATION_MAX, REMOTE_WAITS_MAX};
use crate::services::{Caller, NodeContext};
use bytes::Bytes;
use futures_util::future::BoxFuture;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use tokio::sync::Semaphore;

/// Serves a request of Kafka's protocol on this node.
pub(crate) type Serve =
    for<'a> fn(&'a NodeContext, Caller, Bytes) -> BoxFuture<'a, Result<Bytes, RelayError>>;

pub(super) struct Shared {
    pub(super) node: Arc<NodeContext>,
    pub(super) serve: Serve,
    pub(super) requests: Budget,
    pub(super) responses: Budget,
    pub(super) administration: Semaphore,
    pub(super) remote_waits: Semaphore,
    pub(super) tails: Tails,
    /// Counts the appends that may go to any partition.
    pub(super) turn: AtomicUsize,
}

impl Shared {
    pub(super) fn new(node: Arc<NodeContext>, serve: Serve) -> Self {
        Self {
            requests: Budget::half_of(&node.frame_bytes, node.config.limits.bytes_in_flight),
            responses: Budget::half_of(&node.fetch_bytes, node.config.limits.fetch_bytes_in_flight),
            node,
            serve,
            administration: Semaphore::new(ADMINISTRATION_MAX),
            remote_waits: Semaphore::new(REMOTE_WAITS_MAX),
            tails: Tails::default(),
            turn: AtomicUsize::new(0),
        }
    }
}
