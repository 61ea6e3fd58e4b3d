//! Data directories of a cluster from which another one was recovered.
//!
//! The id of a recovered cluster ends with a checksum of the old id. A node that starts with the new id and a directory of the old
//! cluster thus knows that this is no mistake. It moves the old files away, and continues like a node with an empty directory.

use super::error::DataDirError;
use super::files;
use super::meta::{self, Meta, Owner};
use super::names::{OWN, TOPICS};
use crate::base::env::Env;
use laminarmq::Crc32cHasher;
use std::fs;
use std::hash::Hasher;
use std::io::ErrorKind;
use std::path::Path;

/// Start of the name of the directory with the old files.
pub(super) const OLD_FILES: &str = "before-recovery-";

/// Start of the id of a recovered cluster. Its random part alone could look like an option on the command line.
const RECOVERED: &str = "recovered-";

/// Length of the random part, and of the checksum.
const PART_LEN: usize = 8;

/// Returns an id for a cluster that is recovered from the cluster `old`.
pub fn recovered_cluster_id(old: &str, env: &Env) -> String {
    let random = meta::cluster_id(env.next_bytes16());
    format!("{RECOVERED}{}-{}", &random[..PART_LEN], checksum(old))
}

/// Whether the id is that of a recovered cluster.
pub fn is_recovered(cluster_id: &str) -> bool {
    checksum_in(cluster_id).is_some()
}

fn checksum(cluster_id: &str) -> String {
    let mut hasher = Crc32cHasher::default();
    hasher.write(cluster_id.as_bytes());
    format!("{:0PART_LEN$x}", hasher.finish())
}

fn checksum_in(cluster_id: &str) -> Option<&str> {
    let (random, checksum) = cluster_id.strip_prefix(RECOVERED)?.rsplit_once('-')?;
    let is_hex = checksum.bytes().all(|digit| digit.is_ascii_hexdigit());
    (is_hex && random.len() == PART_LEN && checksum.len() == PART_LEN).then_some(checksum)
}

/// Moves the files of the locked directory into a subdirectory, if the cluster of `owner` was recovered from theirs.
pub(super) fn move_old_files(root: &Path, owner: &Owner) -> Result<(), DataDirError> {
    let Some(wanted) = owner.cluster_id.as_deref().and_then(checksum_in) else {
        return Ok(());
    };
    let is_predecessor =
        |it: &Meta| checksum(&it.cluster_id) == wanted && it.node_id == owner.node.get();
    let Some(old) = Meta::read(root)?.filter(is_predecessor) else {
        return Ok(());
    };
    let aside = root.join(format!("{OLD_FILES}{wanted}"));
    super::privacy::create_closed(&aside)?;
    let others = OWN
        .into_iter()
        .filter(|name| ![TOPICS, meta::FILE, "LOCK", "reserve"].contains(name));
    // Without the topics, the old cluster does not start from what is left. While `meta.json` is there, the next start continues.
    for name in [TOPICS].into_iter().chain(others).chain([meta::FILE]) {
        let path = root.join(name);
        match fs::rename(&path, aside.join(name)) {
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            renamed => renamed.map_err(|error| DataDirError::io("move", &path, error))?,
        }
        files::sync_dir(&aside)?;
        files::sync_dir(root)?;
    }
    tracing::warn!(
        old_cluster_id = old.cluster_id,
        moved_to = %aside.display(),
        "the data directory is from before the recovery of the cluster: moved its files, and joining with an empty directory; they \
         may have records that the recovery did not have, so delete them only when those are not needed"
    );
    Ok(())
}

#[cfg(test)]
mod tests;
