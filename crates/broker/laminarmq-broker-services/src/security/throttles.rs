//! Holds clients to their quotas. The buckets belong to the node; each connection of Kafka's protocol has a [`Meter`], and a
//! request over HTTP has a [`Quota`].

mod meter;
mod quota;
mod shared;

pub use meter::{Charge, FetchBytes, Meter};
pub use quota::{Exceeded, Quota};
pub(crate) use shared::Throttles;

use crate::NodeContext;
use laminarmq_metadata::throttle::Buckets;
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// Whether the cluster has a quota.
#[inline]
pub fn is_on(node: &NodeContext) -> bool {
    node.security.throttles.is_on.load(Ordering::Relaxed)
}

/// Turns the measuring on or off, by the latest metadata.
pub fn refresh(node: &NodeContext) {
    let throttles = &node.security.throttles;
    // The lock keeps a caller with older metadata from storing last.
    let mut buckets = throttles.buckets();
    let is_on = !node.image.borrow().security().quotas.is_empty();
    if throttles.is_on.swap(is_on, Ordering::Relaxed) && !is_on {
        *buckets = Buckets::default();
    }
}

/// Calls [`refresh`] after each change of the metadata.
pub async fn follow(node: Arc<NodeContext>) {
    let mut image = node.image.clone();
    image.mark_changed();
    while image.changed().await.is_ok() {
        refresh(&node);
    }
}
