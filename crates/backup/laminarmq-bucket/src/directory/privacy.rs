//! Closes the existing histories of a store to other users. New folders and objects are created closed.
//!
//! The directory of the store keeps its mode: it may be a mount point or hold other files, and it shows only the ids of histories.

use laminarmq_backup::HistoryId;
use laminarmq_security::permissions;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};

#[derive(Default)]
pub(super) struct Closing {
    /// Set once a history was found. Until then, the disk may have yet to be mounted.
    is_done: AtomicBool,
}

impl Closing {
    /// Blocks. It only warns of a failure, because some file systems have no permissions.
    pub(super) fn ensure(&self, root: &Path) {
        if self.is_done.load(Ordering::Relaxed) {
            return;
        }
        // The request that follows reports an error, and the next one tries again.
        let names = super::folders(root).unwrap_or_default();
        let histories = names
            .iter()
            .filter(|name| name.parse::<HistoryId>().is_ok());
        for path in histories.map(|name| root.join(name)) {
            match permissions::close(&path) {
                Ok(false) => {}
                Ok(true) => tracing::info!(
                    path = %path.display(),
                    "closed the backup to other users; add those who must use it to the group of its files"
                ),
                Err(error) => tracing::warn!(
                    path = %path.display(),
                    %error,
                    "cannot close the backup to other users; run `chmod o=` on this path as its owner, or mount it without rights for them"
                ),
            }
            self.is_done.store(true, Ordering::Relaxed);
        }
    }
}
