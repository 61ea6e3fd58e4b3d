//! The block of producer ids that this node has allocated.

use super::ControllerHandle;
use laminarmq_core::shard::ShardError;
use std::ops::Range;
use tokio::sync::Mutex;

/// The current block.
#[derive(Debug, Default)]
pub(crate) struct ProducerIds(Mutex<Range<u64>>);

impl ProducerIds {
    pub(crate) async fn next(&self, controller: &ControllerHandle) -> Result<i64, ShardError> {
        // Locked while a new block is requested, so that concurrent requests share that block.
        let mut block = self.0.lock().await;
        if block.is_empty() {
            *block = controller.producer_ids().await?;
        }
        let id = block.next().ok_or(ShardError::NotAvailable)?;
        Ok(i64::try_from(id).expect("the metadata group ends at the last i64"))
    }
}
