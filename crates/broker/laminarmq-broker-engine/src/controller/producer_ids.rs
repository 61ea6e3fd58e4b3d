//! The block of producer ids that this node has allocated.

use super::ControllerHandle;
use laminarmq_types::ShardError;
use std::ops::Range;
use std::sync::OnceLock;
use tokio::sync::Mutex;

#[derive(Debug, Default)]
pub struct ProducerIds {
    block: Mutex<Range<u64>>,
    first: OnceLock<i64>,
}

impl ProducerIds {
    pub async fn next(&self, controller: &ControllerHandle) -> Result<i64, ShardError> {
        // Locked while a new block is requested, so that concurrent requests share that block.
        let mut block = self.block.lock().await;
        if block.is_empty() {
            *block = controller.producer_ids().await?;
        }
        let id = block.next().ok_or(ShardError::NotAvailable)?;
        let id = i64::try_from(id).expect("the metadata group ends at the last i64");
        self.first.get_or_init(|| id);
        Ok(id)
    }

    /// The lowest id of this process, once it has one.
    pub fn first(&self) -> Option<i64> {
        self.first.get().copied()
    }
}
