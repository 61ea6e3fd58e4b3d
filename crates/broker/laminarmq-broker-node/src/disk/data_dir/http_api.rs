//! The mark of a data directory that a version with the HTTP API has created. Without it, the API is off unless it has logins.
//!
//! The partial copy of a running node takes only the JSON files, so the mark has a twin among them.

use super::error::DataDirError;
use super::names::{HTTP_API, HTTP_API_TWIN, TOPICS};
use super::partition::PartitionName;
use super::{files, json};
use laminarmq_types::topic_names::SCHEMAS_TOPIC;
use std::path::Path;

/// Whether the directory has the mark, or is a partial copy of one that had it. Backups of earlier versions have no twin, but show
/// whether the registry was used.
pub(super) fn is_marked(root: &Path, is_partial_copy: bool) -> bool {
    let registry = root
        .join(TOPICS)
        .join(PartitionName::new(SCHEMAS_TOPIC, 0).to_string());
    root.join(HTTP_API).exists()
        || is_partial_copy
            && match json::read::<Twin>(&root.join(HTTP_API_TWIN)) {
                Ok(Some(twin)) => twin.is_marked,
                Ok(None) => registry.exists(),
                Err(_) => false,
            }
}

#[derive(PartialEq, serde::Serialize, serde::Deserialize)]
struct Twin {
    version: u32,
    is_marked: bool,
}

/// Writes the files that are missing or differ.
pub(super) fn save(root: &Path, is_marked: bool) -> Result<(), DataDirError> {
    if is_marked && !root.join(HTTP_API).exists() {
        files::write_whole(root, HTTP_API, &[])?;
    }
    let twin = Twin {
        version: json::VERSION,
        is_marked,
    };
    match json::read::<Twin>(&root.join(HTTP_API_TWIN)) {
        Ok(Some(found)) if found == twin => Ok(()),
        _ => files::write_whole(root, HTTP_API_TWIN, &json::encode(&twin, true)),
    }
}
