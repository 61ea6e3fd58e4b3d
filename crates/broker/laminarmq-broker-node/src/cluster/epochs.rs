//! Reports the epoch of this node's data directory to the other nodes, which save it. So they recognise an older copy of the
//! directory, and this node recognises theirs (see `laminarmq_replica::DirectoryOrigin`).
//!
//! - Messages from the replicas of a node are dropped until that node has saved an epoch that began with this process. So a
//!   vote or an acknowledgement counts only on nodes that know that the directory was used since any earlier copy.
//! - While its replicas change, a node begins a new epoch every few seconds. A copy of a running node is recognised by that.
//!
//! ```text
//! DirectoryEpoch   u32 incarnation, u64 epoch; zeros: only a query
//!                  response  the same of the latest epoch that was received before
//! ```

mod reports;

use crate::base::supervisor::blocking;
use crate::disk::data_dir::{DataDirError, DirectoryEpochs};
use bytes::Bytes;
use laminarmq_replica::wire::{Cursor, Decode};
use laminarmq_replica::{DirectoryEpoch, PeerBody};
use laminarmq_types::ids::NodeId;
pub(crate) use reports::query;
pub use reports::report;
use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, RwLock};
use tokio::sync::Semaphore;

/// See the module's documentation.
#[derive(Debug)]
pub struct EpochReports {
    epochs: Arc<DirectoryEpochs>,
    /// The nodes that have saved an epoch of this process.
    confirmed: RwLock<BTreeSet<NodeId>>,
    /// Whether a replica may have changed since the current epoch began.
    has_changed: AtomicBool,
    /// One received epoch is saved at a time. A request is repeated after its timeout, and would block another thread each time
    /// while the disk hangs.
    saving: Arc<Semaphore>,
}

impl EpochReports {
    pub(super) fn new(epochs: Arc<DirectoryEpochs>) -> Self {
        Self {
            epochs,
            confirmed: RwLock::default(),
            has_changed: AtomicBool::new(false),
            saving: Arc::new(Semaphore::new(1)),
        }
    }

    fn is_confirmed(&self, node: NodeId) -> bool {
        self.confirmed
            .read()
            .expect("no holder panics")
            .contains(&node)
    }

    #[cfg(test)]
    pub(super) fn of_files_in(root: &std::path::Path) -> Self {
        Self::new(Arc::new(DirectoryEpochs::open(root, 0)))
    }

    pub(super) fn confirm(&self, node: NodeId) {
        self.confirmed
            .write()
            .expect("no holder panics")
            .insert(node);
    }

    /// Stops admitting the messages of removed nodes.
    pub(super) fn retain(&self, others: &[NodeId]) {
        self.confirmed
            .write()
            .expect("no holder panics")
            .retain(|it| others.contains(it));
    }

    /// Whether this node may process a message from a replica of `node`.
    pub(super) fn admits(&self, node: NodeId, message: &PeerBody) -> bool {
        if !self.is_confirmed(node) {
            return false;
        }
        let is_idle = matches!(
            message,
            PeerBody::Heartbeat { .. }
                | PeerBody::HeartbeatReply { .. }
                | PeerBody::Quiesce { .. }
                | PeerBody::QuiesceReply { .. }
                | PeerBody::CompactionReport { .. }
                | PeerBody::CompactionReply { .. }
                | PeerBody::RepairRequest(_)
                | PeerBody::RepairReply(_)
        );
        // The load keeps the flag in the caches of all threads.
        if !is_idle && !self.has_changed.load(Ordering::Relaxed) {
            self.has_changed.store(true, Ordering::Relaxed);
        }
        true
    }

    /// Saves the epoch that another node reports. Returns the response.
    pub(super) async fn receive(&self, node: NodeId, bytes: Bytes) -> Bytes {
        let Some(epoch) = decode(&bytes) else {
            return Bytes::new();
        };
        let epochs = Arc::clone(&self.epochs);
        // A query saves nothing.
        let turn = if epoch == DirectoryEpoch::default() {
            None
        } else {
            Arc::clone(&self.saving).acquire_owned().await.ok()
        };
        let save = move || {
            let _turn = turn;
            epochs.receive(node, epoch)
        };
        match blocking(save).await {
            Some(Ok(before)) => encode(before),
            Some(Err(error)) => {
                tracing::warn!(%node, %error, "cannot save the epoch of the node's data directory");
                Bytes::new()
            }
            // The runtime is shutting down.
            None => Bytes::new(),
        }
    }

    /// Begins a new epoch if a replica may have changed.
    async fn advance(&self) {
        if !self.has_changed.swap(false, Ordering::Relaxed) {
            return;
        }
        let nodes: Vec<_> = self
            .confirmed
            .read()
            .expect("no holder panics")
            .iter()
            .copied()
            .collect();
        let epochs = Arc::clone(&self.epochs);
        let advanced = blocking(move || epochs.advance(&nodes)).await;
        if let Some(Err(error)) = advanced {
            warn_unsaved(&error);
        }
    }
}

/// An older copy of the directory is then recognised by its files at most. That is no reason to stop, for example while the disk
/// is full.
pub(super) fn warn_unsaved(error: &DataDirError) {
    tracing::warn!(%error, "cannot save the epoch of the data directory; a copy that is taken now may not be recognised as older");
}

fn encode(epoch: DirectoryEpoch) -> Bytes {
    let mut bytes = epoch.incarnation.to_le_bytes().to_vec();
    bytes.extend_from_slice(&epoch.epoch.to_le_bytes());
    bytes.into()
}

/// Decodes an epoch. `None`: invalid input.
fn decode(bytes: &[u8]) -> Option<DirectoryEpoch> {
    let (incarnation, epoch) = Cursor::whole(bytes, |it| Ok((it.u32()?, it.u64()?)))?;
    Some(DirectoryEpoch { incarnation, epoch })
}

#[cfg(test)]
mod tests;
