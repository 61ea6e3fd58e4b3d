//! `epoch.json`: the epoch of this data directory, and those that other nodes have reported of theirs. It reveals a directory
//! that was put back from an older copy.
//!
//! - The file is saved before a new epoch is reported to another node, and before the epoch of another node is confirmed.
//! - It contains its own inode number and creation time. A copy has others, until the node has found out whether it is older.
//! - If the file is missing or invalid, nothing is known, as after an upgrade.

use super::error::DataDirError;
use super::files;
use laminarmq_core::ids::NodeId;
use laminarmq_replica::{DirectoryEpoch, DirectoryOrigin};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fs::{self, Metadata};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::UNIX_EPOCH;

const FILE: &str = "epoch.json";
const VERSION: u32 = 1;

/// Contents of the file.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Saved {
    version: u32,
    /// The incarnation of the node to which `epoch` and `reported` belong.
    incarnation: u32,
    /// 0: the directory has not been used in a cluster.
    epoch: u64,
    /// The node has closed the directory, and has not used it since.
    closed: bool,
    /// `None`: the file system does not keep inode numbers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    file: Option<FileId>,
    /// The directory was found to be an older copy while it had this incarnation. Removed by a clean shutdown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    older_copy_of: Option<u32>,
    /// The latest epoch that was reported to each node.
    #[serde(default)]
    reported: BTreeMap<i32, u64>,
    /// The latest epoch that each node has reported.
    #[serde(default)]
    received: BTreeMap<i32, Received>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
struct Received {
    incarnation: u32,
    epoch: u64,
}

/// Identifies a file. No copy has the same.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct FileId {
    inode: u64,
    /// In nanoseconds since 1970; `None`: unknown. Inode numbers are reused.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    created_ns: Option<u64>,
}

impl FileId {
    fn of(found: &Metadata) -> Self {
        let created = found.created().ok();
        let since = created.and_then(|at| at.duration_since(UNIX_EPOCH).ok());
        Self {
            inode: found.ino(),
            created_ns: since.and_then(|since| u64::try_from(since.as_nanos()).ok()),
        }
    }

    /// A new kernel or container may know the creation time when the previous one did not.
    fn is_same(&self, other: &Self) -> bool {
        let created = self.created_ns.zip(other.created_ns);
        self.inode == other.inode && created.is_none_or(|(one, two)| one == two)
    }
}

/// See the module's documentation.
#[derive(Debug)]
pub(crate) struct DirectoryEpochs {
    root: PathBuf,
    keeps_inodes: bool,
    origin: DirectoryOrigin,
    /// The file as it was last written.
    saved: Mutex<Saved>,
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
    pub(crate) fn open(root: &Path, incarnation: u32) -> Self {
        let mut saved = Saved::read(root).unwrap_or_default();
        let mut origin = DirectoryOrigin::default();
        if saved.incarnation == incarnation {
            let found = fs::metadata(root.join(FILE)).map(|found| FileId::of(&found));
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
    pub(crate) fn origin(&self) -> DirectoryOrigin {
        self.origin
    }

    /// Whether the directory was found to be an older copy, and was not registered again since.
    pub(crate) fn is_outdated(&self) -> bool {
        let saved = self.lock();
        saved.older_copy_of == Some(saved.incarnation)
    }

    /// The incarnation in which the directory was found to be an older copy. Replicas that have kept their ids since may be missing
    /// votes and acknowledged entries.
    pub(crate) fn older_copy_of(&self) -> Option<u32> {
        self.lock().older_copy_of
    }

    /// Saves that the directory is an older copy.
    pub(crate) fn set_older_copy(&self) -> Result<(), DataDirError> {
        self.change(|saved, _| saved.older_copy_of = Some(saved.incarnation))
    }

    /// Continues an older copy without new replica ids, after what `node` has received.
    pub(crate) fn continue_after(
        &self,
        node: NodeId,
        received: DirectoryEpoch,
    ) -> Result<(), DataDirError> {
        self.change(|saved, _| {
            saved.epoch = saved.epoch.max(received.epoch);
            saved.reported.insert(node.get(), received.epoch);
        })
    }

    /// Begins to use the directory, which was registered under this incarnation.
    pub(crate) fn begin(&self, incarnation: u32) -> Result<(), DataDirError> {
        self.change(|saved, writer| {
            if saved.incarnation != incarnation {
                saved.reset(incarnation);
            }
            saved.epoch = saved.epoch.saturating_add(1);
            saved.closed = false;
            writer.keeps_file_id = false;
        })
    }

    /// Begins the next epoch. It may be reported to `nodes` when this returns.
    pub(crate) fn advance(&self, nodes: &[NodeId]) -> Result<(), DataDirError> {
        self.change(|saved, _| {
            saved.epoch = saved.epoch.saturating_add(1);
            let reported = nodes.iter().map(|node| (node.get(), saved.epoch));
            saved.reported.extend(reported);
        })
    }

    /// Records a clean shutdown. The replicas have saved what they may be missing.
    pub(super) fn close(&self) -> Result<(), DataDirError> {
        if self.lock().epoch == 0 {
            return Ok(());
        }
        self.change(|saved, writer| {
            saved.closed = true;
            saved.older_copy_of = None;
            writer.is_closed = true;
        })
    }

    /// Returns the latest epoch that this directory has reported to `node`.
    pub(crate) fn reported_to(&self, node: NodeId) -> DirectoryEpoch {
        let saved = self.lock();
        DirectoryEpoch {
            incarnation: saved.incarnation,
            epoch: saved.reported.get(&node.get()).copied().unwrap_or(0),
        }
    }

    /// Returns the current epoch. It may be reported to `node` when this returns.
    pub(crate) fn report_to(&self, node: NodeId) -> Result<DirectoryEpoch, DataDirError> {
        let epoch = self.lock().epoch;
        if self.reported_to(node).epoch != epoch {
            self.change(|saved, _| saved.reported.extend([(node.get(), saved.epoch)]))?;
        }
        Ok(self.reported_to(node))
    }

    /// Saves the epoch that a node has reported. Returns the latest one that was received before.
    pub(crate) fn receive(
        &self,
        node: NodeId,
        epoch: DirectoryEpoch,
    ) -> Result<DirectoryEpoch, DataDirError> {
        let before = self.lock().received.get(&node.get()).copied();
        let before = before.map_or_else(DirectoryEpoch::default, |it| DirectoryEpoch {
            incarnation: it.incarnation,
            epoch: it.epoch,
        });
        if epoch > before {
            let DirectoryEpoch { incarnation, epoch } = epoch;
            let received = Received { incarnation, epoch };
            self.change(|saved, _| saved.received.extend([(node.get(), received)]))?;
        }
        Ok(before)
    }

    /// Changes the file. After an error, the change has no effect.
    fn change(&self, change: impl FnOnce(&mut Saved, &mut Writer)) -> Result<(), DataDirError> {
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
                next.file = metadata.as_ref().map(FileId::of);
            }
            let mut text = serde_json::to_string_pretty(&next).map_err(io::Error::other)?;
            text.push('\n');
            Ok(text.into_bytes())
        })?;
        *self.lock() = next;
        Ok(())
    }

    fn lock(&self) -> MutexGuard<'_, Saved> {
        self.saved.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Saved {
    /// The directory was registered again. No node has received an epoch of this incarnation.
    fn reset(&mut self, incarnation: u32) {
        self.incarnation = incarnation;
        self.epoch = 0;
        self.reported.clear();
    }

    /// Reads the file. An unreadable file counts as missing.
    fn read(root: &Path) -> Option<Self> {
        let path = root.join(FILE);
        let content = files::read_whole(&path).map_err(|error| error.to_string());
        let parsed = content.and_then(|content| {
            let parsed = content.map(|content| serde_json::from_slice::<Self>(&content));
            parsed.transpose().map_err(|error| error.to_string())
        });
        match parsed {
            Ok(saved) => saved.filter(|saved| saved.version == VERSION),
            Err(error) => {
                tracing::warn!(path = %path.display(), error, "ignoring the epoch of the data directory: the file cannot be read");
                None
            }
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
