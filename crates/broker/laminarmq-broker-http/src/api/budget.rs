//! The memory of bodies. It is part of that for Kafka's requests and responses, of which at least half stays free for those.

use super::problem::Problem;
use bytes::Bytes;
use laminarmq_broker_node::limits::api::{SMALL_RESPONSE_BYTES, SPACE_WAIT_MAX};
use std::sync::Arc;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;

pub(super) struct Budget {
    /// The half of the API, and the whole.
    pools: [Arc<Semaphore>; 2],
    bytes: u32,
}

/// Reserved bytes. They are released on drop.
pub(super) struct Share([OwnedSemaphorePermit; 2]);

impl Budget {
    pub(super) fn half_of(whole: &Arc<Semaphore>, bytes: u32) -> Self {
        Self {
            pools: [
                Arc::new(Semaphore::new(bytes as usize / 2)),
                Arc::clone(whole),
            ],
            bytes: bytes / 2,
        }
    }

    /// What is larger than the budget takes all of it.
    fn permits(&self, bytes: usize) -> u32 {
        u32::try_from(bytes).unwrap_or(u32::MAX).min(self.bytes)
    }

    /// Waits for space, for a limited time. The caller must hold no other share.
    pub(super) async fn take(&self, bytes: usize) -> Result<Share, Problem> {
        let acquire =
            |pool: usize| Arc::clone(&self.pools[pool]).acquire_many_owned(self.permits(bytes));
        let taking = async { Some(Share([acquire(0).await.ok()?, acquire(1).await.ok()?])) };
        timeout(SPACE_WAIT_MAX, taking)
            .await
            .ok()
            .flatten()
            .ok_or_else(Problem::busy)
    }

    pub(super) fn try_take(&self, bytes: usize) -> Result<Share, Problem> {
        let acquire = |pool: usize| {
            Arc::clone(&self.pools[pool])
                .try_acquire_many_owned(self.permits(bytes))
                .map_err(|_| Problem::busy())
        };
        Ok(Share([acquire(0)?, acquire(1)?]))
    }

    /// Never waits, because two holders that wait for more would block each other.
    pub(super) fn resize(&self, share: &mut Share, bytes: usize) -> Result<(), Problem> {
        let held = share.0[0].num_permits();
        let wanted = self.permits(bytes) as usize;
        if wanted <= held {
            share
                .0
                .iter_mut()
                .for_each(|permit| drop(permit.split(held - wanted)));
        } else {
            share
                .0
                .iter_mut()
                .zip(self.try_take(wanted - held)?.0)
                .for_each(|(own, more)| own.merge(more));
        }
        Ok(())
    }

    /// Returns bytes that count against the budget until they are sent.
    pub(super) async fn hold(
        &self,
        mut bytes: Vec<u8>,
        share: Option<Share>,
    ) -> Result<Bytes, Problem> {
        if bytes.len() <= SMALL_RESPONSE_BYTES {
            return Ok(bytes.into());
        }
        bytes.shrink_to_fit();
        let mut share = match share {
            Some(share) => share,
            None => self.take(bytes.len()).await?,
        };
        self.resize(&mut share, bytes.len())?;
        Ok(Bytes::from_owner(Held {
            bytes,
            _share: share,
        }))
    }
}

struct Held {
    bytes: Vec<u8>,
    _share: Share,
}

impl AsRef<[u8]> for Held {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}
