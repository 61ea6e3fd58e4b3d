//! `losses.json`: the partitions in which a majority of the replicas has lost files, until an operator accepts that.

use super::error::DataDirError;
use super::names::LOSSES;
use super::{files, json};
use laminarmq_replica::GroupId;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard};

#[derive(Serialize, Deserialize)]
struct Saved {
    version: u32,
    groups: BTreeSet<u64>,
}

/// Changes are made in memory, because a shard must not wait for the disk. [`Self::save`] writes them.
#[derive(Debug)]
pub struct MajorityLosses {
    root: PathBuf,
    groups: Mutex<BTreeSet<GroupId>>,
    /// The content of the file. Locked while that is written.
    saved: Mutex<BTreeSet<GroupId>>,
}

impl MajorityLosses {
    pub(super) fn open(root: &Path) -> Self {
        let saved = json::read::<Saved>(&root.join(LOSSES)).unwrap_or_else(|error| {
            tracing::warn!(%error, "ignoring the list of partitions that may have lost records; the earlier log of the node names them");
            None
        });
        let ids = saved.into_iter().flat_map(|saved| saved.groups);
        let groups = BTreeSet::from_iter(ids.map(GroupId));
        Self {
            root: root.to_owned(),
            saved: Mutex::new(groups.clone()),
            groups: Mutex::new(groups),
        }
    }

    pub fn groups(&self) -> MutexGuard<'_, BTreeSet<GroupId>> {
        self.groups.lock().expect("no holder panics")
    }

    /// Writes the file if it is outdated. Blocks. The shutdown repeats a write that has failed.
    pub fn save(&self) {
        let mut saved = self.saved.lock().expect("no holder panics");
        let groups = self.groups().clone();
        if groups == *saved {
            return;
        }
        match self.write(&groups) {
            Ok(()) => *saved = groups,
            Err(error) => {
                tracing::error!(%error, "cannot save the list of partitions that may have lost records, so a restart may change it; check the disk");
            }
        }
    }

    fn write(&self, groups: &BTreeSet<GroupId>) -> Result<(), DataDirError> {
        if groups.is_empty() {
            return files::remove(&self.root, LOSSES);
        }
        let saved = Saved {
            version: json::VERSION,
            groups: groups.iter().map(|group| group.get()).collect(),
        };
        json::write(&self.root, LOSSES, &saved)
    }
}
