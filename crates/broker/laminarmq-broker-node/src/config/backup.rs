//! The settings of the continuous backup.

use crate::limits::backup::{INTERVAL_DEFAULT, INTERVAL_MAX, INTERVAL_MIN, RETENTION_DEFAULT};
use laminarmq_bucket::Location;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The continuous backup. All nodes of a cluster need the same settings.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BackupConfig {
    /// `s3://BUCKET/PREFIX` or `file:///DIRECTORY`. `None`: there is no backup.
    pub location: Option<String>,
    /// A file with the key that encrypts it. A secured broker needs one.
    pub key_file: Option<PathBuf>,
    /// The time between two restore points: 100 ms to 12 hours.
    pub interval: Duration,
    /// For how long they are kept. `None`: the broker deletes none.
    pub retention: Option<Duration>,
}

impl Default for BackupConfig {
    fn default() -> Self {
        Self {
            location: None,
            key_file: None,
            interval: INTERVAL_DEFAULT,
            retention: Some(RETENTION_DEFAULT),
        }
    }
}

impl BackupConfig {
    #[doc(hidden)]
    pub fn parsed_location(&self) -> Result<Option<Location>, &'static str> {
        self.location.as_deref().map(str::parse).transpose()
    }

    pub(super) fn check(&self, data_dir: &Path, is_secured: bool) -> Result<(), &'static str> {
        let data_dir = std::path::absolute(data_dir);
        match self.parsed_location()? {
            None if *self == Self::default() => Ok(()),
            None => Err("they have no effect without a location; add --backup"),
            Some(Location::Directory(path)) if data_dir.is_ok_and(|it| path.starts_with(it)) => {
                Err("the backup must not be inside the data directory")
            }
            Some(_) if is_secured && self.key_file.is_none() => Err(
                "the backup of a secured broker has its secrets, and must be encrypted; save the output of `openssl rand -hex 32` in a file, \
                 keep a copy elsewhere, and add --backup-key-file",
            ),
            Some(_) if !(INTERVAL_MIN..=INTERVAL_MAX).contains(&self.interval) => {
                Err("--backup-interval must be between 100ms and 12h")
            }
            Some(_) if self.retention.is_some_and(|it| it < self.interval) => Err(
                "--backup-retention is shorter than --backup-interval; check its unit, as in 7d",
            ),
            Some(_) => Ok(()),
        }
    }
}
