//! A data directory that is written with its partitions, for the recovery of a cluster.
//!
//! - The file [`MARKER`] is written first. While it exists and `meta.json` does not, the directory is unfinished: the broker
//!   rejects it, and the next recovery starts again.
//! - `meta.json` is written last. From then on the directory is never removed or changed by a recovery.

use super::error::DataDirError;
use super::lock::DirLock;
use super::meta::Meta;
use super::names::{HTTP_API, HTTP_API_TWIN, RESTORE, TOPICS};
use super::partition::{self, PartitionMeta, PartitionName};
use super::restore::{self, RestoreEvidence, RestoreStep};
use super::{ShutdownState, contents, files, http_api, mount, privacy};
use crate::base::env::Env;
use std::fs;
use std::path::{Path, PathBuf};

pub(super) const MARKER: &str = "recovery.unfinished";
const EXPLANATION: &str =
    "`laminarmq cluster recover` has not finished writing this directory. Run it again.\n";

/// See the module's documentation.
#[derive(Debug)]
pub struct UnfinishedDir {
    root: PathBuf,
    _lock: DirLock,
}

impl UnfinishedDir {
    /// Starts to write the directory `root`, which must be missing, empty, or unfinished.
    pub fn create(root: &Path) -> Result<Self, DataDirError> {
        Self::check(root)?;
        privacy::create_root(root)?;
        let _lock = DirLock::take(root)?;
        files::write_whole(root, MARKER, EXPLANATION.as_bytes())?;
        let this = Self {
            root: root.to_owned(),
            _lock,
        };
        this.clear()?;
        privacy::create_closed(&this.topics())?;
        privacy::close_all(root);
        Ok(this)
    }

    /// Checks that `root` contains nothing that [`UnfinishedDir::create`] would have to keep. Changes nothing.
    pub fn check(root: &Path) -> Result<(), DataDirError> {
        Self::check_no_data(root)?;
        if is_unfinished(root) {
            return Ok(());
        }
        contents::check_names(root)
    }

    /// Rejects the data directory of a broker.
    pub fn check_no_data(root: &Path) -> Result<(), DataDirError> {
        match Meta::read(root)? {
            Some(_) => Err(DataDirError::HasData {
                path: root.to_owned(),
            }),
            None => Ok(()),
        }
    }

    fn topics(&self) -> PathBuf {
        self.root.join(TOPICS)
    }

    fn clear(&self) -> Result<(), DataDirError> {
        if self.topics().exists() {
            files::remove_dir_all(&self.topics())?;
        }
        [
            "raft-state",
            "raft-state.new",
            "boot.json",
            HTTP_API,
            HTTP_API_TWIN,
            RESTORE,
        ]
        .iter()
        .try_for_each(|name| files::remove(&self.root, name))
    }

    pub fn root(&self) -> &Path {
        &self.root
    }

    /// Marks it as created by a version that has the HTTP API.
    pub fn mark_http_api(&self) -> Result<(), DataDirError> {
        http_api::save(&self.root, true)
    }

    /// Creates the directory of a partition.
    pub fn create_partition(
        &self,
        name: &PartitionName,
        meta: &PartitionMeta,
    ) -> Result<PathBuf, DataDirError> {
        partition::create(&self.topics(), name, meta)?;
        Ok(self.topics().join(name.to_string()))
    }

    /// Completes the directory. Everything else in it is synced.
    pub fn finish(
        self,
        env: &Env,
        meta: &Meta,
        last_schema_id: Option<u32>,
    ) -> Result<(), DataDirError> {
        ShutdownState::open(&self.root, env, mount::Mount::of(&self.root), true)?.close()?;
        restore::save(
            &self.root,
            [RestoreStep::SkipSchemaIds].into(),
            last_schema_id,
            RestoreEvidence::Certain,
        )?;
        meta.write(&self.root)?;
        files::remove(&self.root, MARKER)
    }

    /// Removes everything that was written, to free the disk space.
    pub fn discard(self) -> Result<(), DataDirError> {
        self.clear()?;
        files::remove(&self.root, MARKER)?;
        fs::remove_file(self.root.join("LOCK"))
            .map_err(|error| DataDirError::io("remove", &self.root.join("LOCK"), error))
    }
}

/// Whether an interrupted recovery has left `root`, which has no `meta.json`.
pub(super) fn is_unfinished(root: &Path) -> bool {
    root.join(MARKER).exists()
}
