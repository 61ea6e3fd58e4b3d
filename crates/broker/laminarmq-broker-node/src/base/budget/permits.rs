//! Limits that are semaphores.

use super::waits::Waits;
use std::sync::Arc;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// A semaphore with one permit per byte. On 32-bit platforms at most 512 MiB, less one.
pub fn byte_budget(bytes: u32) -> Arc<Semaphore> {
    let bytes = usize::try_from(bytes).unwrap_or(usize::MAX);
    Arc::new(Semaphore::new(bytes.min(Semaphore::MAX_PERMITS)))
}

/// Lets a few jobs run at a time, and measures how long the others wait.
#[derive(Debug)]
pub struct Turns {
    permits: Arc<Semaphore>,
    pub waits: Waits,
}

impl Turns {
    pub fn new(jobs: usize) -> Self {
        Self {
            permits: Arc::new(Semaphore::new(jobs)),
            waits: Waits::default(),
        }
    }

    pub async fn take(&self) -> OwnedSemaphorePermit {
        let acquiring = Arc::clone(&self.permits).acquire_owned();
        let permit = self.waits.during(acquiring).await;
        permit.expect("the semaphore is never closed")
    }
}
