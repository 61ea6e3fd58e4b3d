//! What the meters of all connections of a node share.

use laminarmq_metadata::throttle::Buckets;
use std::sync::atomic::AtomicBool;
use std::sync::{Mutex, MutexGuard, PoisonError};

#[derive(Debug, Default)]
pub struct Throttles {
    /// Whether the cluster has a quota. Without one, requests read nothing else here.
    pub(super) is_on: AtomicBool,
    buckets: Mutex<Buckets>,
}

impl Throttles {
    pub(super) fn buckets(&self) -> MutexGuard<'_, Buckets> {
        self.buckets.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
