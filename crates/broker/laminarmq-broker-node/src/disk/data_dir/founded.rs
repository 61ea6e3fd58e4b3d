//! `founded.json`: this directory was empty when its node began a cluster, and that may have been an accident.

use super::error::DataDirError;
use super::names::FOUNDED;
use super::{files, json};
use serde::{Deserialize, Serialize};
use std::path::Path;

/// Contents of the file.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct Founded {
    version: u32,
    /// In milliseconds since 1970-01-01 UTC.
    pub time_ms: i64,
}

impl Founded {
    pub fn new(time_ms: i64) -> Self {
        Self {
            version: json::VERSION,
            time_ms,
        }
    }

    /// `None`: the file is missing or corrupt.
    pub fn read(root: &Path) -> Option<Self> {
        json::read(&root.join(FOUNDED)).ok()?
    }

    pub fn write(&self, root: &Path) -> Result<(), DataDirError> {
        json::write(root, FOUNDED, self)
    }

    pub fn remove(root: &Path) -> Result<(), DataDirError> {
        if root.join(FOUNDED).exists() {
            files::remove(root, FOUNDED)
        } else {
            Ok(())
        }
    }
}
