//! `scrub.json`: where the scrubbing continues after a restart. If the file is missing or corrupt, it begins again.

use super::error::DataDirError;
use super::json;
use serde::{Deserialize, Serialize};
use std::path::Path;

const FILE: &str = "scrub.json";

/// An entry of a log. A pass reads the logs in this order.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ScrubPosition {
    pub group: u64,
    pub index: u64,
}

/// Contents of the file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScrubProgress {
    version: u32,
    /// The end of the last pass over all segments, or the first start; in milliseconds since 1970-01-01 UTC.
    pub completed_ms: i64,
    /// The current pass has verified everything before it.
    pub next: ScrubPosition,
}

impl ScrubProgress {
    pub fn new(completed_ms: i64) -> Self {
        Self {
            version: json::VERSION,
            completed_ms,
            next: ScrubPosition::default(),
        }
    }

    pub fn read(root: &Path) -> Option<Self> {
        json::read(&root.join(FILE)).unwrap_or_else(|error| {
            tracing::warn!(%error, "ignoring the position of the scrubbing: it begins with the first segment");
            None
        })
    }

    pub fn write(&self, root: &Path) -> Result<(), DataDirError> {
        json::write(root, FILE, self)
    }
}
