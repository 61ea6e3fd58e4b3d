//! Holds clients to their quotas. The buckets belong to the node; each connection has a [`Meter`].

mod meter;

pub(crate) use meter::{FetchBytes, Meter};

use super::Setup;
use crate::limits::security::throttles::HELD_BYTES_DIVISOR;
use crate::services::NodeContext;
use laminarmq_core::throttle::Buckets;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio::sync::{Semaphore, SemaphorePermit};

#[derive(Debug)]
pub(crate) struct Throttles {
    /// Whether the cluster has a quota. Without one, requests read nothing else here.
    is_on: AtomicBool,
    buckets: Mutex<Buckets>,
    /// The unused part of `held_bytes_max`.
    held_bytes: Semaphore,
    /// Requests that wait for their quota keep their bytes in flight, which other clients need.
    held_bytes_max: u32,
}

impl Throttles {
    pub(super) fn new(setup: Setup<'_>) -> Result<Self, String> {
        let held_bytes_max = setup.config.limits.bytes_in_flight / HELD_BYTES_DIVISOR;
        Ok(Self {
            is_on: AtomicBool::new(false),
            buckets: Mutex::default(),
            held_bytes: Semaphore::new(held_bytes_max as usize),
            held_bytes_max,
        })
    }

    fn buckets(&self) -> MutexGuard<'_, Buckets> {
        self.buckets.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns `None` if too many requests wait already.
    fn hold(&self, bytes: usize) -> Option<SemaphorePermit<'_>> {
        let bytes = u32::try_from(bytes).unwrap_or(u32::MAX);
        (self
            .held_bytes
            .try_acquire_many(bytes.min(self.held_bytes_max)))
        .ok()
    }
}

#[inline]
fn is_on(node: &NodeContext) -> bool {
    node.security.throttles.is_on.load(Ordering::Relaxed)
}

/// Turns the measuring on or off, by the latest metadata.
pub(crate) fn refresh(node: &NodeContext) {
    let throttles = &node.security.throttles;
    // The lock keeps a caller with older metadata from storing last.
    let mut buckets = throttles.buckets();
    let is_on = !node.image.borrow().security().quotas.is_empty();
    if throttles.is_on.swap(is_on, Ordering::Relaxed) && !is_on {
        *buckets = Buckets::default();
    }
}

/// Calls [`refresh`] after each change of the metadata.
pub(crate) async fn follow(node: Arc<NodeContext>) {
    let mut image = node.image.clone();
    image.mark_changed();
    while image.changed().await.is_ok() {
        refresh(&node);
    }
}
