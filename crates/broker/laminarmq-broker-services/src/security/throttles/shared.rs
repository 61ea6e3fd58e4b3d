//! What the meters of all connections of a node share.

use crate::security::limits::throttles::HELD_BYTES_DIVISOR;
use laminarmq_broker_node::limits::Limits;
use laminarmq_metadata::throttle::Buckets;
use std::sync::atomic::AtomicBool;
use std::sync::{Mutex, MutexGuard, PoisonError};
use tokio::sync::{Semaphore, SemaphorePermit};

#[derive(Debug)]
pub struct Throttles {
    /// Whether the cluster has a quota. Without one, requests read nothing else here.
    pub(super) is_on: AtomicBool,
    buckets: Mutex<Buckets>,
    /// The unused part of `held_bytes_max`.
    held_bytes: Semaphore,
    /// Requests that wait for their quota keep their bytes in flight, which other clients need.
    held_bytes_max: u32,
}

impl Throttles {
    pub fn new(limits: &Limits) -> Self {
        let held_bytes_max = limits.bytes_in_flight / HELD_BYTES_DIVISOR;
        Self {
            is_on: AtomicBool::new(false),
            buckets: Mutex::default(),
            held_bytes: Semaphore::new(held_bytes_max as usize),
            held_bytes_max,
        }
    }

    pub(super) fn buckets(&self) -> MutexGuard<'_, Buckets> {
        self.buckets.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns `None` if too many requests wait already.
    pub(super) fn hold(&self, bytes: usize) -> Option<SemaphorePermit<'_>> {
        let bytes = u32::try_from(bytes).unwrap_or(u32::MAX);
        (self
            .held_bytes
            .try_acquire_many(bytes.min(self.held_bytes_max)))
        .ok()
    }
}
