//! Why a cluster cannot be restored from a point.

use crate::RecoverError;
use laminarmq_backup::{BackupError, Damage, HistoryId, Point};
use laminarmq_broker_node::disk::data_dir::DataDirError;
use std::path::PathBuf;

#[derive(Debug, thiserror::Error)]
pub enum PointError {
    #[error(transparent)]
    Recover(#[from] RecoverError),
    #[error(transparent)]
    Backup(#[from] BackupError),
    #[error("{0}; {1}")]
    Damaged(BackupError, Damage),
    #[error(
        "cannot mark the tiers that the new cluster borrows, so the old one could delete their records: {0}; allow this command to \
         write to the backup, or add --read-only for a trial"
    )]
    Mark(BackupError),
    #[error(
        "point {0} has expired during the restore, so its tiers may lack records; delete the new directory, and restore a later point"
    )]
    Expired(u64),
    #[error(
        "--skip-records: the point has no records of a topic {0:?} that can be skipped; --dry-run lists its topics"
    )]
    UnknownTopic(String),
    #[error(
        "{} has an unfinished restore of another point; continue it with `--history {history} --point {number}`, or delete the directory",
        path.display()
    )]
    OtherPoint {
        path: PathBuf,
        history: HistoryId,
        number: u64,
    },
    #[error("another restore is writing to {}; wait for it, or choose another directory with --data-dir", .0.display())]
    InUse(PathBuf),
    #[error("the new data directory {} is in the backup, which must not change; choose another one with --data-dir", .0.display())]
    InsideBackup(PathBuf),
    #[error(
        "the restore needs about {} MiB in {}, and {} MiB are free; free some space, or choose another directory",
        needed.div_ceil(1 << 20), path.display(), free >> 20
    )]
    Space {
        path: PathBuf,
        needed: u64,
        free: u64,
    },
    #[error(
        "cannot write the download in {}: {reason}; if the disk is full, free some space and run the command again; after another error, \
         delete that folder first",
        path.display()
    )]
    Download { path: PathBuf, reason: String },
}

impl PointError {
    pub(super) fn of_download(point: &Point, error: BackupError) -> Self {
        match point.damage(&error) {
            Some(damage) => Self::Damaged(error, damage),
            None => Self::Backup(error),
        }
    }
}

impl From<DataDirError> for PointError {
    fn from(error: DataDirError) -> Self {
        match error {
            DataDirError::InUse { path, .. } => Self::InUse(path),
            error => Self::Recover(error.into()),
        }
    }
}
