//! `nodes.json`: the nodes of the cluster, which a node needs before it can follow the metadata log.

use super::error::DataDirError;
use super::meta::Meta;
use super::{contents, files};
use laminarmq_core::cluster::AddressBook;
use std::path::Path;

const FILE: &str = "nodes.json";

/// What a data directory says about its cluster.
#[derive(Debug)]
pub(crate) struct StoredCluster {
    pub(crate) meta: Option<Meta>,
    pub(crate) book: Option<AddressBook>,
    /// Whether other nodes know the directory, or it has replicas. Until then it can still become a part of any cluster.
    pub(crate) is_used: bool,
}

impl StoredCluster {
    /// Needs no lock: the files are replaced as a whole.
    pub(crate) fn read(root: &Path) -> Result<Self, DataDirError> {
        contents::check(root)?;
        let (meta, path) = (Meta::read(root)?, root.join(FILE));
        let parse = |content: Vec<u8>| {
            let book = serde_json::from_slice(&content)
                .ok()
                .filter(|it: &AddressBook| it.registry.is_valid());
            if book.is_none() {
                tracing::warn!(path = %path.display(), "ignoring a corrupt file; the metadata log and the other nodes have its contents");
            }
            book
        };
        let book = files::read_whole(&path)?
            .filter(|_| meta.is_some())
            .and_then(parse);
        let is_used = |meta: &Meta| {
            book.is_some() || !meta.directories.is_empty() || root.join("raft-state").exists()
        };
        Ok(Self {
            is_used: meta.as_ref().is_some_and(is_used),
            meta,
            book,
        })
    }
}

/// Writes the file, once the cluster has a registry.
pub(crate) fn save_nodes(root: &Path, book: &AddressBook) -> Result<(), DataDirError> {
    if !book.registry.is_founded() {
        return Ok(());
    }
    let text = serde_json::to_string_pretty(book).expect("plain fields always serialise") + "\n";
    files::write_whole(root, FILE, text.as_bytes())
}
