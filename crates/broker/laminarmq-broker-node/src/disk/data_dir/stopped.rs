//! Read-only access to the data directory of a stopped broker, perhaps a backup.
//!
//! Nothing in the directory is changed. It is locked, so that no broker can start with it meanwhile.

use super::error::DataDirError;
use super::journal_view::StoppedJournal;
use super::lock::DirLock;
use super::meta::{self, Meta};
use super::names::TOPICS;
use super::partition::{PartitionMeta, PartitionName};
use super::read_only::ReadOnly;
use super::{files, http_api, restore};
use laminarmq_replica::{GroupId, GroupState, RaftStateFile, StateDir};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// See the module's documentation.
#[derive(Debug)]
pub struct StoppedDir {
    pub root: PathBuf,
    pub meta: Meta,
    /// The persisted Raft state of each group.
    pub states: BTreeMap<GroupId, GroupState>,
    /// Why `raft-state` cannot be read, if so.
    pub states_error: Option<String>,
    /// The partition directories of each group.
    pub partitions: BTreeMap<GroupId, Vec<StoppedPartition>>,
    pub journal: StoppedJournal,
    /// `None` for a backup without the file.
    _lock: Option<DirLock>,
}

/// The directory of a partition.
#[derive(Debug)]
pub struct StoppedPartition {
    pub path: PathBuf,
    pub meta: PartitionMeta,
    /// Whether it was in use. Others are stray, or were being created or deleted.
    pub is_current: bool,
}

impl StoppedDir {
    pub fn open(root: &Path) -> Result<Self, DataDirError> {
        let meta = Meta::read(root)?.ok_or_else(|| no_data(root))?;
        let _lock = DirLock::share(root)?;
        let (states, states_error) = match RaftStateFile::open(ReadOnly(StateDir::new(root))) {
            Ok(file) if file.groups().next().is_some() => (file.groups().cloned().collect(), None),
            Ok(_) => (Vec::new(), Some(String::from("raft-state is missing"))),
            Err(error) => (Vec::new(), Some(error.to_string())),
        };
        let topics = root.join(TOPICS);
        let mut partitions: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for entry in files::list(&topics)? {
            let path = topics.join(&entry);
            match PartitionMeta::read(&path) {
                Ok(Some(meta)) => {
                    let found = partitions.entry(GroupId(meta.group_id)).or_default();
                    found.push(StoppedPartition {
                        path,
                        meta,
                        is_current: PartitionName::parse(&entry).is_some(),
                    });
                }
                Ok(None) => {}
                Err(error) => {
                    tracing::warn!(%error, path = %path.display(), "ignoring a partition directory");
                }
            }
        }
        Ok(Self {
            root: root.to_owned(),
            meta,
            states: states
                .into_iter()
                .map(|state| (state.group, state))
                .collect(),
            states_error,
            partitions,
            journal: StoppedJournal::read(root)?,
            _lock,
        })
    }

    /// Whether it was created by a version that has the HTTP API.
    pub fn knows_http_api(&self) -> bool {
        http_api::is_marked(&self.root, restore::is_partial_copy(&self.root))
    }
}

/// Explains that `root` is not a data directory. Perhaps one of its subdirectories is, as in a directory of backups.
fn no_data(root: &Path) -> DataDirError {
    let inside = files::list(root).unwrap_or_default().into_iter();
    let inside = inside.map(|name| root.join(name));
    DataDirError::NoData {
        path: root.join(meta::FILE),
        inside: inside
            .filter(|path| path.join(meta::FILE).exists())
            .collect(),
    }
}
