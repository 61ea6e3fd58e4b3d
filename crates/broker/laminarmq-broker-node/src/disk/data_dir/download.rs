//! The folder into which the recovery of a cluster downloads the logs of a backup. It outlasts an interruption.
//!
//! All of its logs belong to one point: the file that names it is written before them, and logs without that file are void.

use super::error::DataDirError;
use super::lock::DirLock;
use super::names::DOWNLOAD;
use super::{files, json, privacy};
use laminarmq_backup::HistoryId;
use laminarmq_replica::GroupId;
use serde::{Deserialize, Serialize};
use std::fs;
use std::path::{Path, PathBuf};

const POINT: &str = "point.json";
const LOGS: &str = "logs";

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct PointId {
    pub history: HistoryId,
    pub number: u64,
    /// Copies of a history may have different points with one number.
    pub time_ms: i64,
}

#[derive(Serialize, Deserialize)]
struct Saved {
    version: u32,
    point: PointId,
}

#[derive(Debug)]
pub struct DownloadDir {
    path: PathBuf,
    _lock: DirLock,
}

impl DownloadDir {
    /// The point of the download in the directory `root`.
    pub fn point_in(root: &Path) -> Result<Option<PointId>, DataDirError> {
        Ok(json::read::<Saved>(&root.join(DOWNLOAD).join(POINT))?.map(|it| it.point))
    }

    /// The size of the logs that are downloaded to `root`, as far as they can be read.
    pub fn bytes_in(root: &Path) -> u64 {
        let list = |path: PathBuf| fs::read_dir(path).into_iter().flatten().flatten();
        let all = list(root.join(DOWNLOAD).join(LOGS)).flat_map(|log| list(log.path()));
        all.filter_map(|file| Some(file.metadata().ok()?.len()))
            .sum()
    }

    /// Locks the folder in `root`. It is for `point`, unless it has one already.
    pub fn open(root: &Path, point: PointId) -> Result<Self, DataDirError> {
        let path = root.join(DOWNLOAD);
        privacy::create_root(root)?;
        privacy::create_closed(&path)?;
        let _lock = DirLock::take(&path)?;
        let logs = path.join(LOGS);
        if Self::point_in(root)?.is_none() {
            if logs.exists() {
                files::remove_dir_all(&logs)?;
            }
            json::write(
                &path,
                POINT,
                &Saved {
                    version: json::VERSION,
                    point,
                },
            )?;
        }
        files::create_dir_all(&logs)?;
        Ok(Self { path, _lock })
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    pub fn log(&self, group: GroupId) -> PathBuf {
        self.path.join(LOGS).join(group.get().to_string())
    }

    pub fn remove(self) -> Result<(), DataDirError> {
        let Self { path, _lock: lock } = self;
        files::remove(&path, POINT)?;
        // NFS cannot remove a folder with an open file.
        drop(lock);
        files::remove_dir_all(&path)
    }
}
