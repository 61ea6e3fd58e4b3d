//! Writes a corrupt or missing `partition.meta` again, if there is evidence that the directory has the data of the partition.
//!
//! Without evidence the file stays as it is, and the directory is renamed as stray.

use super::error::DataDirError;
use super::partition::{self, PartitionMeta, PartitionName};
use super::{DataDir, files};
use laminarmq_replica::{GroupId, ReplicaId};
use laminarmq_types::ids::NodeId;

/// What the metadata and `raft-state` say about the directory of a partition.
pub struct Expected<'a> {
    pub name: &'a PartitionName,
    pub meta: &'a PartitionMeta,
    /// The replica in the saved Raft state of the group. That state is saved only after the directory was created.
    pub saved: Option<ReplicaId>,
    /// Returns the number of the partition with this group, if it is of the same topic and on this node.
    pub sibling: &'a dyn Fn(GroupId) -> Option<u32>,
}

impl DataDir {
    /// Returns whether the file was written.
    pub fn repair_partition_meta(&self, expected: &Expected<'_>) -> Result<bool, DataDirError> {
        let folder = self.partition_path(expected.name);
        if !folder.is_dir() {
            return Ok(false);
        }
        let is_metadata = *expected.name == PartitionName::metadata();
        let is_corrupt_own = match PartitionMeta::read_valid(&folder)? {
            Some(found) if is_plausible(&found, expected.meta) => false,
            _ if is_metadata => true,
            Some(found) => self.differs_by_corruption(&found, expected)?,
            None => {
                let content = files::read_whole(&folder.join(partition::FILE))?;
                let text = String::from_utf8_lossy(content.as_deref().unwrap_or_default());
                expected.saved.is_some() || text.contains(&expected.meta.topic_id)
            }
        };
        if !is_corrupt_own || self.check_case(expected.name).is_err() {
            return Ok(false);
        }
        // The directory may be that of an earlier replica, which decides whether its log is used.
        let mut meta = expected.meta.clone();
        meta.replica_id = expected.saved.map_or(meta.replica_id, ReplicaId::get);
        self.space.make_room(0);
        partition::write_meta(&folder, &meta)?;
        tracing::warn!(
            path = %folder.join(partition::FILE).display(),
            "the file was corrupt or missing, and was written again; check the disk"
        );
        Ok(true)
    }

    /// Whether only one field differs, and not because the directory is that of another partition.
    fn differs_by_corruption(
        &self,
        found: &PartitionMeta,
        expected: &Expected<'_>,
    ) -> Result<bool, DataDirError> {
        let want = expected.meta;
        if found.is_same_partition(want) {
            return Ok(true);
        }
        if node_of(found) != node_of(want) {
            return Ok(false);
        }
        if found.group_id == want.group_id {
            // Another cluster has the same group ids, with topic ids that differ almost everywhere.
            let found = found.topic_id.as_bytes();
            let want = want.topic_id.as_bytes();
            let differing = found.iter().zip(want).filter(|(one, two)| one != two);
            return Ok(found.len() == want.len() && differing.count() == 1);
        }
        if found.topic_id != want.topic_id {
            return Ok(false);
        }
        // Unless that partition has its own directory, this is it under the wrong name.
        let Some(number) = (expected.sibling)(GroupId(found.group_id)) else {
            return Ok(true);
        };
        let name = PartitionName::new(&expected.name.topic, number);
        Ok(self.replica_in(&name, found)?.is_some())
    }
}

/// Whether this node may have written `found` for the partition.
fn is_plausible(found: &PartitionMeta, want: &PartitionMeta) -> bool {
    found.is_same_partition(want) && node_of(found) == node_of(want)
}

fn node_of(meta: &PartitionMeta) -> Option<NodeId> {
    NodeId::of(ReplicaId(meta.replica_id))
}
