//! `retention.json`: the default retentions that this node has had. They identify the topics that took their retention from a default
//! before the metadata recorded that.

use super::error::DataDirError;
use super::json;
use super::names::RETENTION;
use laminarmq_metadata::RetentionDefaults;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::path::Path;

/// Contents of the file.
#[derive(Debug, Serialize, Deserialize)]
pub struct SavedRetentions {
    version: u32,
    defaults_ms: BTreeSet<u64>,
}

impl SavedRetentions {
    /// `None`: the file is missing or corrupt.
    pub fn read(root: &Path) -> Option<RetentionDefaults> {
        let saved: Self = json::read(&root.join(RETENTION)).ok()??;
        Some(RetentionDefaults(saved.defaults_ms))
    }

    pub fn write(root: &Path, defaults: &RetentionDefaults) -> Result<(), DataDirError> {
        let saved = Self {
            version: json::VERSION,
            defaults_ms: defaults.0.clone(),
        };
        json::write(root, RETENTION, &saved)
    }
}
