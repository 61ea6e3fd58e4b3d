//! `epoch.json`: the epoch of this data directory, and those that other nodes have reported of theirs. It reveals a directory
//! that was put back from an older copy.
//!
//! - The file is saved before a new epoch is reported to another node, and before the epoch of another node is confirmed.
//! - It contains its own inode number and creation time. A copy has others, until the node has found out whether it is older.
//! - If the file is missing or invalid, nothing is known, as after an upgrade.

use super::error::DataDirError;
use super::{files, json};
use laminarmq_metadata::cluster::{EpochState, FileId, LostFiles};
use laminarmq_replica::{DirectoryEpoch, DirectoryOrigin};
use laminarmq_types::ids::NodeId;
use std::fs::{self, Metadata};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::UNIX_EPOCH;

const FILE: &str = "epoch.json";
const VERSION: u32 = json::VERSION;

/// See the module's documentation.
#[derive(Debug)]
pub struct DirectoryEpochs {
    root: PathBuf,
    keeps_inodes: bool,
    origin: DirectoryOrigin,
    /// The file as it was last written.
    saved: Mutex<EpochState>,
    /// Locked while the file is written. `saved` is not, so that no reader waits for the disk.
    writer: Mutex<Writer>,
}

#[derive(Debug)]
struct Writer {
    /// The file still identifies the original of this copy, so that a restart comes to the same result.
    keeps_file_id: bool,
    /// The directory is unlocked. Another process may use it.
    is_closed: bool,
}

impl DirectoryEpochs {
    /// Reads the file.
    pub fn open(root: &Path, incarnation: u32) -> Self {
        let mut saved = read(root).unwrap_or_else(|| {
            let mut unknown = EpochState::default();
            // Otherwise the directory may be from a version without epochs.
            unknown.lost.epochs = json::has_meta_copy(root);
            unknown
        });
        let mut origin = DirectoryOrigin::default();
        if saved.incarnation == incarnation {
            let found = fs::metadata(root.join(FILE)).map(|found| file_id(&found));
            let known = saved.file.as_ref().zip(found.ok());
            origin.is_copied = known.is_some_and(|(known, found)| !found.is_same(known));
            origin.was_closed = saved.closed;
        } else {
            // The node has registered the directory again, and could not save this file.
            saved.reset(incarnation);
        }
        Self {
            root: root.to_owned(),
            keeps_inodes: keeps_inodes(root),
            origin,
            saved: Mutex::new(saved),
            writer: Mutex::new(Writer {
                keeps_file_id: origin.is_copied,
                is_closed: false,
            }),
        }
    }

    /// What is known about the directory without the other nodes.
    pub fn origin(&self) -> DirectoryOrigin {
        self.origin
    }

    /// Whether the directory was found to be an older copy, and was not registered again since.
    pub(crate) fn is_outdated(&self) -> bool {
        self.lock().is_outdated()
    }

    /// The incarnation in which the directory was found to be an older copy. Replicas that have kept their ids since may be missing
    /// votes and acknowledged entries.
    pub fn older_copy_of(&self) -> Option<u32> {
        self.lock().older_copy_of
    }

    /// Saves that the directory is an older copy.
    pub(crate) fn set_older_copy(&self) -> Result<(), DataDirError> {
        self.change(|saved, _| saved.set_older_copy())
    }

    pub fn lost_files(&self) -> LostFiles {
        self.lock().lost
    }

    /// Saves that `raft-state` is lost.
    pub(super) fn set_state_lost(&self) -> Result<(), DataDirError> {
        self.change(|saved, _| saved.set_state_lost())
    }

    /// Saves that the directory counts as an older copy, although that is not certain.
    pub(crate) fn assume_older_copy(&self) -> Result<(), DataDirError> {
        self.change(|saved, _| saved.assume_older_copy())
    }

    /// Whether another node has ever reported an epoch.
    pub fn has_received(&self) -> bool {
        self.lock().has_received()
    }

    /// Continues an older copy without new replica ids, after what `node` has received.
    pub(crate) fn continue_after(
        &self,
        node: NodeId,
        received: DirectoryEpoch,
    ) -> Result<(), DataDirError> {
        self.change(|saved, _| saved.continue_after(node, received))
    }

    /// Begins to use the directory, which was registered under this incarnation.
    pub fn begin(&self, incarnation: u32) -> Result<(), DataDirError> {
        self.change(|saved, writer| {
            saved.begin(incarnation);
            writer.keeps_file_id = false;
        })
    }

    /// Begins the next epoch. It may be reported to `nodes` when this returns.
    pub fn advance(&self, nodes: &[NodeId]) -> Result<(), DataDirError> {
        self.change(|saved, _| saved.advance(nodes))
    }

    /// Records a clean shutdown. The replicas have saved what they may be missing.
    pub(super) fn close(&self) -> Result<(), DataDirError> {
        if self.lock().is_unused() {
            return Ok(());
        }
        self.change(|saved, writer| {
            saved.close();
            writer.is_closed = true;
        })
    }

    /// Returns the latest epoch that this directory has reported to `node`.
    pub(crate) fn reported_to(&self, node: NodeId) -> DirectoryEpoch {
        self.lock().reported_to(node)
    }

    /// Returns the current epoch. It may be reported to `node` when this returns.
    pub(crate) fn report_to(&self, node: NodeId) -> Result<DirectoryEpoch, DataDirError> {
        let epoch = self.lock().epoch;
        if self.reported_to(node).epoch != epoch {
            self.change(|saved, _| saved.report_to(node))?;
        }
        Ok(self.reported_to(node))
    }

    /// Saves the epoch that a node has reported. Returns the latest one that was received before.
    pub fn receive(
        &self,
        node: NodeId,
        epoch: DirectoryEpoch,
    ) -> Result<DirectoryEpoch, DataDirError> {
        let before = self.lock().received_from(node);
        if epoch > before {
            self.change(|saved, _| saved.receive(node, epoch))?;
        }
        Ok(before)
    }

    /// Changes the file. After an error, the change has no effect.
    fn change(
        &self,
        change: impl FnOnce(&mut EpochState, &mut Writer),
    ) -> Result<(), DataDirError> {
        let mut writer = self.writer.lock().unwrap_or_else(PoisonError::into_inner);
        if writer.is_closed {
            return Ok(());
        }
        let mut next = self.lock().clone();
        change(&mut next, &mut writer);
        next.version = VERSION;
        files::write_whole_with(&self.root, FILE, |file| {
            if !writer.keeps_file_id {
                let metadata = self.keeps_inodes.then(|| file.metadata()).transpose()?;
                next.file = metadata.as_ref().map(file_id);
            }
            Ok(json::encode(&next, true))
        })?;
        *self.lock() = next;
        Ok(())
    }

    fn lock(&self) -> MutexGuard<'_, EpochState> {
        self.saved.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn file_id(found: &Metadata) -> FileId {
    let created = found.created().ok();
    let since = created.and_then(|at| at.duration_since(UNIX_EPOCH).ok());
    FileId {
        inode: found.ino(),
        created_ns: since.and_then(|since| u64::try_from(since.as_nanos()).ok()),
    }
}

/// Whether the file is certainly the one that the node has written. Without a time of creation, its inode may have been reused.
pub(super) fn is_original(root: &Path) -> bool {
    let found = fs::metadata(root.join(FILE)).map(|found| file_id(&found));
    let known = read(root).and_then(|saved| saved.file);
    found.is_ok_and(|found| found.created_ns.is_some() && known == Some(found))
}

/// Reads the file. An unreadable file counts as missing.
fn read(root: &Path) -> Option<EpochState> {
    let path = root.join(FILE);
    match json::read(&path) {
        Ok(saved) => saved,
        Err(error) => {
            tracing::warn!(path = %path.display(), %error, "ignoring the epoch of the data directory: the file cannot be read");
            None
        }
    }
}

/// Whether the file system of a directory keeps inode numbers when it is mounted again.
#[cfg(target_os = "linux")]
fn keeps_inodes(root: &Path) -> bool {
    use rustix::fs::FsWord;
    /// ext2, ext3, ext4; xfs; btrfs; f2fs; zfs; tmpfs.
    #[allow(overflowing_literals, reason = "the type is signed on 32-bit systems")]
    const STABLE: [FsWord; 6] = [
        0xef53,
        0x5846_5342,
        0x9123_683e,
        0xf2f5_2010,
        0x2fc1_2fc1,
        0x0102_1994,
    ];
    rustix::fs::statfs(root).is_ok_and(|stat| STABLE.contains(&stat.f_type))
}

/// Whether the file system of a directory keeps inode numbers when it is mounted again.
#[cfg(not(target_os = "linux"))]
fn keeps_inodes(_root: &Path) -> bool {
    false
}

#[cfg(test)]
mod tests;
