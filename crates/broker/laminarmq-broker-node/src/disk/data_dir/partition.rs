//! The directory of a partition: its name, and `partition.meta`, which identifies its data.

use super::error::DataDirError;
use super::names::TOPICS;
use super::{files, json};
use laminarmq_replica::ReplicaId;
use laminarmq_security::permissions::DIRECTORY_MODE;
use laminarmq_types::ids::NodeId;
use laminarmq_types::topic_names::METADATA_TOPIC;
use serde::{Deserialize, Serialize};
use std::io::ErrorKind;
use std::os::unix::fs::DirBuilderExt;
use std::path::Path;
use std::{fmt, fs};

/// Suffix of a directory that is being deleted.
pub(super) const DELETED: &str = ".deleted";
/// Suffix of a directory that is being created.
pub(super) const UNFINISHED: &str = ".unfinished";
/// Suffix of a directory of an unknown partition, which was renamed and kept.
pub(super) const STRAY: &str = ".stray";

pub(super) const FILE: &str = "partition.meta";
const VERSION: u32 = json::VERSION;

/// Whether the broker may have created `entry` in `topics/`.
pub(super) fn is_own(entry: &str) -> bool {
    let stage = [DELETED, UNFINISHED, STRAY];
    stage.iter().any(|end| entry.ends_with(end)) || PartitionName::parse(entry).is_some()
}

/// Whether a replica was ever opened in the data directory: that of the metadata is the first one.
pub(super) fn has_metadata_log(root: &Path) -> bool {
    let name = PartitionName::metadata().to_string();
    let entries = files::list(&root.join(TOPICS).join(name)).unwrap_or_default();
    entries.iter().any(|it| !it.starts_with(FILE))
}

/// A topic name and a partition number; written as `<topic>-<number>`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct PartitionName {
    pub topic: String,
    pub partition: u32,
}

impl PartitionName {
    pub fn new(topic: &str, partition: u32) -> Self {
        Self {
            topic: topic.to_owned(),
            partition,
        }
    }

    /// The name of the metadata group's directory.
    pub fn metadata() -> Self {
        Self::new(METADATA_TOPIC, 0)
    }

    pub(super) fn parse(folder: &str) -> Option<Self> {
        let (topic, number) = folder.rsplit_once('-')?;
        let partition: u32 = number.parse().ok()?;
        let name = Self::new(topic, partition);
        // "t-01" and "t-+1" also parse as numbers, but are not valid partition names.
        (!topic.is_empty() && name.to_string() == folder).then_some(name)
    }
}

impl fmt::Display for PartitionName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.topic, self.partition)
    }
}

/// Contents of `partition.meta`: identifies the data in the same directory.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PartitionMeta {
    version: u32,
    /// Id of the topic. A topic that is created later with the same name has another id.
    pub topic_id: String,
    /// Group id of the partition. The metadata group never reuses it.
    pub group_id: u64,
    /// Id of this replica in the group.
    pub replica_id: u64,
}

impl PartitionMeta {
    pub fn new(topic_id: [u8; 16], group_id: u64, replica_id: u64) -> Self {
        Self {
            version: VERSION,
            topic_id: hex::encode(topic_id),
            group_id,
            replica_id,
        }
    }

    /// Creates the contents for a replica of the metadata group.
    pub fn metadata(replica: u64) -> Self {
        Self::new([0; 16], 0, replica)
    }

    /// Whether the partition belongs to the topic with this id.
    pub(super) fn is_of_topic(&self, id: [u8; 16]) -> bool {
        self.topic_id == hex::encode(id)
    }

    /// Whether both describe data of the same partition, perhaps of different replicas.
    pub fn is_same_partition(&self, other: &Self) -> bool {
        (&self.topic_id, self.group_id) == (&other.topic_id, other.group_id)
    }

    /// Whether this is an earlier replica of the same partition on the same node: it has a lower incarnation.
    pub(super) fn is_earlier_than(&self, other: &Self) -> bool {
        let node = |meta: &Self| NodeId::of(ReplicaId(meta.replica_id));
        self.is_same_partition(other)
            && node(self) == node(other)
            && self.replica_id < other.replica_id
    }

    /// Reads the file. `None`: it does not exist.
    pub(super) fn read(folder: &Path) -> Result<Option<Self>, DataDirError> {
        json::read(&folder.join(FILE))
    }

    /// The same, but a corrupt file counts as missing. A newer format of this file would come with one of `meta.json`.
    pub(super) fn read_valid(folder: &Path) -> Result<Option<Self>, DataDirError> {
        match Self::read(folder) {
            Err(DataDirError::Damaged { .. }) => Ok(None),
            Err(DataDirError::OtherFormat { found, .. }) if json::may_be_flipped(found) => Ok(None),
            read => read,
        }
    }
}

/// Creates the directory of partition `name`. It is completed under a temporary name, renamed, and synced, so
/// that a directory with the final name always has its `partition.meta`.
pub(super) fn create(
    topics: &Path,
    name: &PartitionName,
    meta: &PartitionMeta,
) -> Result<(), DataDirError> {
    let path = topics.join(name.to_string());
    if path.is_dir() {
        return Ok(());
    }
    let aside = topics.join(format!("{}{UNFINISHED}", meta.group_id));
    // `topics` may be a mount point that the broker cannot close.
    match fs::DirBuilder::new().mode(DIRECTORY_MODE).create(&aside) {
        Ok(()) => {}
        Err(error) if error.kind() == ErrorKind::AlreadyExists => {}
        Err(error) => return Err(DataDirError::io("create the directory", &aside, error)),
    }
    if let Err(error) = write_meta(&aside, meta) {
        // On a full disk it would occupy space that is needed elsewhere.
        let _ = fs::remove_dir_all(&aside);
        return Err(error);
    }
    fs::rename(&aside, &path).map_err(|error| DataDirError::io("rename", &aside, error))?;
    files::sync_dir(topics)
}

/// Replaces the `partition.meta` of a directory.
pub(super) fn write_meta(folder: &Path, meta: &PartitionMeta) -> Result<(), DataDirError> {
    // It needs no checksum: the metadata has its content.
    files::write_whole(folder, FILE, &json::encode(meta, false))
}
