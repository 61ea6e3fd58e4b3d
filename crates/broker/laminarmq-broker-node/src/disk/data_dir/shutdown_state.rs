//! `boot.json`: whether the host crashed while writes were unsynced.
//!
//! - The file contains the boot id of the host under which the latest data was written. It is synced before
//!   anything else is written under that boot.
//! - A clean shutdown records that everything is synced.
//! - So if the file has another boot id and no clean shutdown, writes that were not synced may be lost. The file
//!   is not changed until each affected replica has recovered its entries, so that a restart in between comes to
//!   the same result.
//! - The same applies if the file system was mounted again since then: its disk may have failed temporarily.
//! - After a failed sync the file is removed, if that is still possible, because unsynced writes are lost then, too.
//! - A corrupt file counts as missing.
//! - On a host without boot ids, every crash of the broker counts as a host crash.

use super::error::DataDirError;
use super::mount::Mount;
use super::names::RAFT_STATE;
use super::{files, json};
use crate::base::env::Env;
use crate::disk::space::was_out_of_room;
use serde::{Deserialize, Serialize};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use tokio::sync::watch;

const FILE: &str = "boot.json";
const VERSION: u32 = json::VERSION;

/// Contents of the file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Record {
    version: u32,
    /// Boot id of the host; null if the host has none.
    boot_id: Option<String>,
    /// The last shutdown was clean: everything is synced.
    clean: bool,
    /// Mount of the file system; `None` if it is unknown, or if an older version wrote the file.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    mount: Option<Mount>,
    /// The size of `raft-state` at a clean shutdown, in a file with a checksum.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    raft_state_bytes: Option<u64>,
}

/// What is known about a clean shutdown.
#[derive(Debug, Clone, Copy)]
pub(super) struct CleanShutdown {
    pub(super) raft_state_bytes: Option<u64>,
}

/// See the module's documentation.
#[derive(Debug)]
pub struct ShutdownState {
    root: PathBuf,
    now: Option<String>,
    mount: Option<Mount>,
    was_unclean: AtomicBool,
    /// The file must stay removed.
    sync_failed: AtomicBool,
    /// Number of replicas in doubt: they may be missing acknowledged entries, and do not vote until they have
    /// recovered them.
    doubts: Arc<watch::Sender<u32>>,
}

/// A replica in doubt. If this is dropped without [`InDoubt::mark_recovered`], the replica stays in doubt until the next
/// start.
#[derive(Debug)]
pub struct InDoubt(Arc<watch::Sender<u32>>);

impl InDoubt {
    /// Marks the replica as recovered.
    pub fn mark_recovered(self) {
        self.0.send_modify(|count| *count -= 1);
    }
}

impl ShutdownState {
    /// Reads the file, and writes a new one unless there was an unclean shutdown. `is_new`: the data directory was
    /// just created.
    pub(super) fn open(
        root: &Path,
        env: &Env,
        mount: Option<Mount>,
        is_new: bool,
    ) -> Result<Self, DataDirError> {
        let now = env.boot_id();
        let before = match Self::read(root) {
            _ if is_new => None,
            Err(error @ DataDirError::Damaged { .. }) => {
                tracing::warn!(%error, "assuming that the host has crashed; check the disk");
                None
            }
            read => read?,
        };
        let covered = before.filter(|it| it.covers(now.as_ref()));
        let remounted = covered
            .as_ref()
            .is_some_and(|it| it.was_remounted(mount.as_ref()));
        if remounted {
            tracing::warn!(
                path = %root.display(),
                "the file system of the data directory was mounted again after the broker stopped without a clean shutdown; if its \
                 disk failed, the latest records of topics with flush=os are lost on this node; check the disk"
            );
        }
        let was_unclean = !is_new && (remounted || covered.is_none());
        let state = Self {
            root: root.to_owned(),
            now,
            mount,
            was_unclean: AtomicBool::new(was_unclean),
            sync_failed: AtomicBool::new(false),
            doubts: Arc::new(watch::Sender::new(0)),
        };
        if !was_unclean {
            match state.write(state.now.clone(), false) {
                // Without the file the next start assumes an unclean shutdown, which is the safe choice.
                Err(error) if was_out_of_room(&error) => files::remove(root, FILE)?,
                written => written?,
            }
        }
        Ok(state)
    }

    /// `None`: the last shutdown is not known to have been clean.
    pub(super) fn last_clean(root: &Path) -> Option<CleanShutdown> {
        let record = Self::read(root).ok()?.filter(|record| record.clean)?;
        Some(CleanShutdown {
            raft_state_bytes: record.raft_state_bytes,
        })
    }

    /// Makes the next start assume that unsynced writes were lost.
    pub fn mark_failed_sync(&self) {
        self.sync_failed.store(true, Ordering::Release);
        forget(&self.root);
    }

    fn read(root: &Path) -> Result<Option<Record>, DataDirError> {
        json::read(&root.join(FILE))
    }

    fn write(&self, boot_id: Option<String>, clean: bool) -> Result<(), DataDirError> {
        if self.sync_failed.load(Ordering::Acquire) {
            return Ok(());
        }
        let record = Record {
            version: VERSION,
            boot_id,
            clean,
            mount: self.mount.clone(),
            raft_state_bytes: raft_state_bytes(&self.root)
                .filter(|_| clean && json::has_meta_copy(&self.root)),
        };
        json::write(&self.root, FILE, &record)
    }

    /// Whether writes that were not synced may be lost.
    pub fn was_unclean(&self) -> bool {
        self.was_unclean.load(Ordering::Acquire)
    }

    /// Marks the last shutdown as unclean because unsynced writes are missing, although the host did not crash.
    pub fn mark_unclean(&self) -> Result<(), DataDirError> {
        if self.was_unclean.swap(true, Ordering::AcqRel) {
            return Ok(());
        }
        self.write(None, false)
    }

    /// Registers a replica in doubt.
    pub fn doubt(&self) -> InDoubt {
        self.doubts.send_modify(|count| *count += 1);
        InDoubt(Arc::clone(&self.doubts))
    }

    /// After an unclean shutdown, once all partitions are open: waits until no replica is in doubt, and persists
    /// that.
    pub async fn mark_recovered(&self) -> Result<(), DataDirError> {
        if !self.was_unclean() {
            return Ok(());
        }
        let mut doubts = self.doubts.subscribe();
        let recovered = doubts.wait_for(|count| *count == 0).await;
        recovered.expect("the sender is here");
        // A blocking write is acceptable here: the file is small, and this happens once after an unclean shutdown.
        self.write(self.now.clone(), false)
    }

    /// Records a clean shutdown: everything is synced.
    pub fn close(&self) -> Result<(), DataDirError> {
        if *self.doubts.borrow() > 0 {
            return Ok(());
        }
        self.write(self.now.clone(), true)
    }
}

/// The present size of `raft-state`. `None`: it is missing.
pub(super) fn raft_state_bytes(root: &Path) -> Option<u64> {
    Some(std::fs::metadata(root.join(RAFT_STATE)).ok()?.len())
}

/// Removes the file. That needs no working disk: the next start either sees the removal in the cache, or finds another boot or mount.
pub(super) fn forget(root: &Path) {
    match std::fs::remove_file(root.join(FILE)) {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
            tracing::warn!(%error, path = %root.display(), "cannot record the failed sync; remove {FILE} before the next start");
        }
        _ => {}
    }
}

impl Record {
    /// Whether the file system was mounted again since the file was written, under the same boot, and unsynced
    /// writes may have been lost.
    fn was_remounted(&self, now: Option<&Mount>) -> bool {
        let mounts = self.mount.as_ref().zip(now);
        !self.clean && mounts.is_some_and(|(then, now)| now.differs(then))
    }

    /// Whether all writes are present on a host whose current boot id is `now`.
    fn covers(&self, now: Option<&String>) -> bool {
        self.clean || (now.is_some() && self.boot_id.as_ref() == now)
    }
}

#[cfg(test)]
mod tests;
