//! `meta.json`: the cluster and node that the directory belongs to, and the version of its format.
//!
//! Nothing else has these ids, so the directory keeps a second copy of the file. It is written after the file.

use super::error::DataDirError;
use super::names::META_COPY;
use super::{files, json, partition};
use crate::base::env::Env;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use laminarmq_types::ids::NodeId;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::path::Path;

pub(super) const FILE: &str = "meta.json";

/// Version of the data directory's format, the first stable one. Version 0 is not supported.
pub(super) const VERSION: u32 = json::VERSION;

/// The node and cluster that a directory must belong to.
#[derive(Debug, Clone)]
pub struct Owner {
    pub node: NodeId,
    /// Id of the cluster; `None`: a single node, with a random cluster id.
    pub cluster_id: Option<String>,
}

impl Owner {
    /// A single node with the default id.
    pub fn alone() -> Self {
        Self {
            node: NodeId::ALONE,
            cluster_id: None,
        }
    }
}

/// Contents of `meta.json`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Meta {
    version: u32,
    /// Cluster id, 22 characters unless it was configured.
    pub cluster_id: String,
    /// Node id.
    pub node_id: i32,
    /// Random id of this data directory; only in a cluster. A node that returns with an empty directory gets
    /// a new id.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub directory_id: Option<String>,
    /// Data directory ids of the other nodes, by node id. Empty until all nodes have been reached once;
    /// before that this node does not participate in any group.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub directories: BTreeMap<i32, String>,
    /// Number of data directories that this node had lost before this one. All replicas in this directory
    /// have this incarnation.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub incarnation: u32,
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes references")]
fn is_zero(number: &u32) -> bool {
    *number == 0
}

impl Meta {
    pub fn new(env: &Env, owner: &Owner) -> Self {
        let random = || cluster_id(env.next_bytes16());
        Self {
            version: VERSION,
            cluster_id: owner.cluster_id.clone().unwrap_or_else(random),
            node_id: owner.node.get(),
            directory_id: owner.cluster_id.is_some().then(random),
            directories: BTreeMap::new(),
            incarnation: 0,
        }
    }

    /// Returns the metadata if the directory belongs to `owner`.
    pub(super) fn of(self, root: &Path, owner: &Owner) -> Result<Self, DataDirError> {
        let path = || root.to_owned();
        match (&self.directory_id, &owner.cluster_id) {
            (None, Some(_)) => return Err(DataDirError::Alone { path: path() }),
            (Some(_), None) => {
                return Err(DataDirError::OfCluster {
                    path: path(),
                    node: self.node_id,
                });
            }
            _ => {}
        }
        let other_cluster = |id: &String| *id != self.cluster_id;
        if let Some(wanted) = owner.cluster_id.clone().filter(other_cluster) {
            return Err(DataDirError::OtherCluster {
                path: path(),
                found: self.cluster_id,
                wanted,
            });
        }
        if self.node_id != owner.node.get() {
            return Err(DataDirError::OtherNode {
                path: path(),
                found: self.node_id,
                wanted: owner.node.get(),
            });
        }
        Ok(self)
    }

    /// Reads the file, or its copy if it is corrupt or missing.
    pub(super) fn read(root: &Path) -> Result<Option<Self>, DataDirError> {
        // A copy without a log is left from a directory that was emptied.
        let copy = || {
            let copy = json::read(&root.join(META_COPY)).ok().flatten();
            copy.filter(|_| partition::has_metadata_log(root))
        };
        match json::read(&root.join(FILE)) {
            Ok(None) => Ok(copy()),
            Err(DataDirError::Damaged { path, reason }) => match copy() {
                Some(copy) => Ok(Some(copy)),
                None => Err(DataDirError::Damaged {
                    path,
                    reason: format!(
                        "{reason}; restore the file from a backup; a node of a cluster can also start with an empty data \
                         directory, and copies the records from the other nodes"
                    ),
                }),
            },
            read => read,
        }
    }

    pub(super) fn write(&self, root: &Path) -> Result<(), DataDirError> {
        if json::has_meta_copy(root) {
            self.write_twice(root).map(drop)
        } else {
            json::write(root, FILE, self)
        }
    }

    /// Writes the file and its copy with a checksum, unless they have this content. Returns whether either was written.
    pub(super) fn write_twice(&self, root: &Path) -> Result<bool, DataDirError> {
        let content = json::encode(self, true);
        let mut was_written = false;
        for name in [FILE, META_COPY] {
            if files::read_whole(&root.join(name))?.as_ref() != Some(&content) {
                files::write_whole(root, name, &content)?;
                was_written = true;
            }
        }
        Ok(was_written)
    }
}

/// Encodes 16 bytes as 22 characters of URL-safe base64, the usual form of a cluster id.
pub fn cluster_id(bytes: [u8; 16]) -> String {
    URL_SAFE_NO_PAD.encode(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cluster_ids_are_base64_without_padding() {
        assert_eq!(cluster_id([0; 16]), "AAAAAAAAAAAAAAAAAAAAAA");
        assert_eq!(cluster_id([0xff; 16]), "_____________________w");
        assert_eq!(cluster_id(*b"laminarmq broker"), "bGFtaW5hcm1xIGJyb2tlcg");
    }
}
