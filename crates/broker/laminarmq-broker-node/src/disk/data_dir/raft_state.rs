//! Finds out whether `raft-state` has lost a saved state, before the node takes part in its cluster.
//!
//! The votes in that file cannot be copied from other nodes. So the directory counts as an older copy. That is saved before the file
//! is moved away, because an empty file looks like that of a new node.

use super::epoch::DirectoryEpochs;
use super::error::DataDirError;
use super::names::{RAFT_STATE, RAFT_STATE_ASIDE};
use super::read_only::ReadOnly;
use super::shutdown_state::{CleanShutdown, raft_state_bytes};
use super::{files, partition};
use laminarmq_replica::{RaftStateFile, StateDir, StateError};
use std::fs;
use std::io::ErrorKind;
use std::path::Path;

/// Returns why the file cannot be trusted. Other errors, such as a newer format, are reported when it is opened for writing.
pub(super) fn find_loss(root: &Path, clean: Option<CleanShutdown>) -> Option<String> {
    if matches!(root.join(RAFT_STATE).try_exists(), Ok(false)) {
        // It is created before any log.
        return partition::has_metadata_log(root).then(|| "the file is missing".to_owned());
    }
    let file = match RaftStateFile::open(ReadOnly(StateDir::new(root))) {
        Ok(file) => file,
        Err(error @ StateError::Damaged { .. }) => return Some(error.to_string()),
        Err(_) => return None,
    };
    // After a crash, an invalid end is a save that was never acknowledged.
    let sizes = clean?.raft_state_bytes.zip(raft_state_bytes(root));
    let is_cut = file.recovery().cut_bytes > 0 || sizes.is_some_and(|(then, now)| now < then);
    is_cut.then(|| "its end is corrupt or missing after a clean shutdown".to_owned())
}

/// Saves that the states are lost, and moves the file out of the way.
pub(super) fn discard(
    root: &Path,
    epochs: &DirectoryEpochs,
    reason: &str,
) -> Result<(), DataDirError> {
    let path = root.join(RAFT_STATE);
    epochs.set_state_lost()?;
    match fs::rename(&path, root.join(RAFT_STATE_ASIDE)) {
        Err(error) if error.kind() == ErrorKind::NotFound => {}
        renamed => renamed.map_err(|error| DataDirError::io("move", &path, error))?,
    }
    tracing::error!(
        path = %path.display(),
        reason,
        "the saved Raft state is lost: the node keeps its logs, and continues like an older copy of its data directory; check the disk"
    );
    files::sync_dir(root)
}
