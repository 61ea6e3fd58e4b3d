//! `nodes.json`: the nodes of the cluster, which a node needs before it can follow the metadata log.

use super::error::DataDirError;
use super::meta::Meta;
use super::names::RAFT_STATE;
use super::{contents, files, json, partition};
use laminarmq_metadata::cluster::AddressBook;
use laminarmq_types::ids::NodeId;
use std::path::Path;

pub(super) const FILE: &str = "nodes.json";

/// What a data directory says about its cluster.
#[derive(Debug)]
pub struct StoredCluster {
    pub meta: Option<Meta>,
    pub book: Option<AddressBook>,
    /// Whether other nodes know the directory, or it has replicas. Until then it can still become a part of any cluster.
    pub is_used: bool,
}

impl StoredCluster {
    /// Needs no lock: the files are replaced as a whole.
    pub fn read(root: &Path) -> Result<Self, DataDirError> {
        contents::check(root)?;
        let meta = Meta::read(root)?;
        let path = root.join(FILE);
        let parse = |content: Vec<u8>| {
            let book = json::decode(&path, &content)
                .ok()
                .filter(|book: &AddressBook| book.registry.is_valid());
            if book.is_none() {
                tracing::warn!(path = %path.display(), "ignoring a corrupt file; the metadata log and the other nodes have its contents");
            }
            book
        };
        let book = files::read_whole(&path)?
            .filter(|_| meta.is_some())
            .and_then(parse);
        let is_used = |meta: &Meta| {
            let has_replicas = root.join(RAFT_STATE).exists() || partition::has_metadata_log(root);
            book.is_some() || !meta.directories.is_empty() || has_replicas
        };
        Ok(Self {
            is_used: meta.as_ref().is_some_and(is_used),
            meta,
            book,
        })
    }
}

/// Writes the file, once the cluster has a registry that knows this node. A new node with the id of the cluster can learn an earlier
/// one, and would never join if its directory then counted as used.
pub fn save_nodes(root: &Path, me: NodeId, book: &AddressBook) -> Result<(), DataDirError> {
    let registry = &book.registry;
    let has_joined = registry.nodes.contains_key(&me) || registry.removed.contains(&me);
    if !registry.is_founded() || !has_joined {
        return Ok(());
    }
    json::write(root, FILE, book)
}
