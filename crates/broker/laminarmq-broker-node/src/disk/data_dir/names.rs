//! The names of the files in a data directory.

use std::path::{Path, PathBuf};

use laminarmq_replica::journal::JOURNAL_FILES;

/// Files of the broker. Each may also exist as `<name>.new`: it is written under that name and then renamed.
pub(super) const OWN: [&str; 23] = [
    "LOCK",
    BACKUP,
    "boot.json",
    "clock.json",
    "epoch.json",
    FOUNDED,
    HTTP_API,
    HTTP_API_TWIN,
    JOURNAL_FILES[0],
    JOURNAL_FILES[1],
    LOSSES,
    "meta.json",
    META_COPY,
    "nodes.json",
    RAFT_STATE,
    RAFT_STATE_ASIDE,
    "reserve",
    crate::disk::space::inodes::DIRECTORY,
    RESTORE,
    RESTORED,
    RETENTION,
    "scrub.json",
    TOPICS,
];

pub(super) const BACKUP: &str = "backup.json";
pub(super) const FOUNDED: &str = "founded.json";
/// The logs that the recovery of a cluster has downloaded from a backup.
pub(super) const DOWNLOAD: &str = "recovery.download";
/// An empty file in each directory that a version with the HTTP API has created.
pub(super) const HTTP_API: &str = "http-api";
pub(super) const HTTP_API_TWIN: &str = "http-api.json";
pub(super) const LOSSES: &str = "losses.json";
pub(super) const META_COPY: &str = "meta.copy.json";
pub(super) const RAFT_STATE: &str = "raft-state";
/// The latest `raft-state` that was corrupt.
pub(super) const RAFT_STATE_ASIDE: &str = "raft-state.corrupt";
/// The steps that are pending after a restore.
pub(super) const RESTORE: &str = "restore.json";
/// An operator creates it in a directory that was put back from a backup.
pub(super) const RESTORED: &str = "restored";
pub(super) const RETENTION: &str = "retention.json";
/// Keys and passwords. It may exist before `meta.json`, and stays when the files of a recovered cluster are moved.
pub(super) const SECURITY: &str = "security";
pub(super) const TOPICS: &str = "topics";

/// Created by file systems, snapshots, quotas and desktops, or to keep an empty directory in git. They contain no user data.
const OF_VOLUMES: [&str; 20] = [
    "lost+found",
    "aquota.group",
    "aquota.user",
    ".snapshot",
    ".snapshots",
    ".zfs",
    ".gitkeep",
    ".keep",
    "@eaDir",
    ".directory",
    ".DS_Store",
    ".DocumentRevisions-V100",
    ".Spotlight-V100",
    ".TemporaryItems",
    ".Trashes",
    ".fseventsd",
    "$RECYCLE.BIN",
    "System Volume Information",
    "Thumbs.db",
    "desktop.ini",
];
/// The same with a number at the end: a user id, or the inode number of a deleted file that is still open.
const OF_VOLUMES_NUMBERED: [&str; 3] = [".Trash-", ".nfs", ".fuse_hidden"];

pub(super) fn is_of_volume(name: &str) -> bool {
    OF_VOLUMES.contains(&name)
        || OF_VOLUMES_NUMBERED
            .iter()
            .any(|start| name.starts_with(start))
}

/// The store and the index of a segment, in the directory of its partition.
pub fn segment_paths(folder: &Path, base_index: u64) -> [PathBuf; 2] {
    ["log", "index"].map(|extension| folder.join(format!("{base_index:020}.{extension}")))
}
