//! `backup.json`: since when retention and compaction wait for a restore point. Without it, each start would begin their day again.

use super::error::DataDirError;
use super::names::BACKUP;
use super::{files, json};
use serde::{Deserialize, Serialize};
use std::path::Path;

/// Contents of the file.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct BackupHold {
    version: u32,
    /// In milliseconds since 1970-01-01 UTC.
    pub start_ms: i64,
}

impl BackupHold {
    pub fn new(start_ms: i64) -> Self {
        Self {
            version: json::VERSION,
            start_ms,
        }
    }

    /// `None`: the file is missing or corrupt.
    pub fn read(root: &Path) -> Option<Self> {
        json::read(&root.join(BACKUP)).ok()?
    }

    pub fn write(&self, root: &Path) -> Result<(), DataDirError> {
        json::write(root, BACKUP, self)
    }

    /// For a node without a backup. A later one gets its own day.
    pub fn remove(root: &Path) -> Result<(), DataDirError> {
        if root.join(BACKUP).exists() {
            files::remove(root, BACKUP)
        } else {
            Ok(())
        }
    }
}
