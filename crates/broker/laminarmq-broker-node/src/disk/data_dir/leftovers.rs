//! Partition directories that are no longer in use: deleted, interrupted, or unknown to the cluster metadata.
//!
//! A directory is removed only if the committed metadata log contains the deletion or move of its partition, and its
//! `partition.meta` has the same topic id and group id. Every other directory is renamed and kept.

use super::error::DataDirError;
use super::partition::{self, PartitionMeta, PartitionName};
use super::{DataDir, files};
use crate::base::disk_watch::on_path;
use crate::base::parallel::in_parallel;
use laminarmq_metadata::{DeletedGroups, Leftover};
use laminarmq_replica::{GroupId, ReplicaId};
use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::PoisonError;

impl DataDir {
    /// Removes directories that an interrupted create or delete has left.
    pub(super) fn sweep(&self) -> Result<(), DataDirError> {
        for entry in files::list(&self.topics())? {
            if entry.ends_with(partition::DELETED) || entry.ends_with(partition::UNFINISHED) {
                tracing::info!(
                    directory = entry,
                    "removing a partition directory left by an interrupted create or delete"
                );
                files::remove_dir_all(&self.topics().join(entry))?;
            }
        }
        Ok(())
    }

    /// Removes the directories of partitions, so that their names can be used again. This is durable. The directory of
    /// another group is kept. If one directory cannot be removed, the others are still removed, and the first error is
    /// returned.
    pub fn remove_partitions(
        &self,
        partitions: &[(PartitionName, GroupId)],
    ) -> Result<(), DataDirError> {
        let mut result = Ok(());
        let mut aside = Vec::with_capacity(partitions.len());
        for (name, group) in partitions {
            let _watched = on_path("renaming a partition in", &self.root);
            match self.rename_deleted(name, *group) {
                Ok(path) => aside.extend(path),
                Err(error) => result = result.and(Err(error)),
            }
        }
        result.and(self.remove_renamed(&aside))
    }

    fn remove_renamed(&self, deleted: &[PathBuf]) -> Result<(), DataDirError> {
        // One sync for all of them, because the sync dominates the cost.
        let synced = files::sync_dir(&self.topics());
        if synced.is_ok() && self.removals.takes_directories(deleted) {
            return Ok(());
        }
        let removed = in_parallel(deleted, |path| files::remove_dir_all(path));
        removed.into_iter().fold(synced, Result::and)
    }

    /// A new path for a directory of a group. An earlier directory of the same group may still be there.
    fn unused_path(&self, group: u64, suffix: &str) -> PathBuf {
        (0u32..)
            .map(|n| self.topics().join(format!("{group}.{n}{suffix}")))
            .find(|path| !path.exists())
            .expect("there are fewer than 2^32 directories")
    }

    fn rename_deleted(
        &self,
        name: &PartitionName,
        group: GroupId,
    ) -> Result<Option<PathBuf>, DataDirError> {
        let from = self.partition_path(name);
        match PartitionMeta::read_valid(&from)? {
            Some(meta) if meta.group_id == group.0 => {}
            _ => return Ok(None),
        }
        let to = self.unused_path(group.0, partition::DELETED);
        rename(&from, &to)?;
        Ok(Some(to))
    }

    /// Sets the partitions whose deletion is in the metadata log and happened while this node was down. If one of them is
    /// found from now on, its directory is removed instead of renamed.
    pub fn set_deleted(&self, deleted: DeletedGroups) {
        *self.deleted.lock().unwrap_or_else(PoisonError::into_inner) = deleted;
    }

    fn was_deleted(&self, meta: &PartitionMeta) -> bool {
        let deleted = self.deleted.lock().unwrap_or_else(PoisonError::into_inner);
        deleted.leftover(
            GroupId(meta.group_id),
            ReplicaId(meta.replica_id),
            |topic| meta.is_of_topic(topic.0),
        ) == Leftover::Remove
    }

    /// Removes or renames every partition directory that is not in `known`: those of deleted partitions are removed, the
    /// others are renamed. Also removes directories that were renamed earlier, if their partition has been deleted since.
    pub fn clear_leftovers(&self, known: &BTreeSet<String>) -> Result<(), DataDirError> {
        let mut deleted = Vec::new();
        for entry in files::list(&self.topics())? {
            let path = self.topics().join(&entry);
            if entry.ends_with(partition::STRAY) {
                // An unreadable one is kept, and does not prevent the start.
                let meta = PartitionMeta::read(&path).unwrap_or_default();
                if meta.is_some_and(|meta| self.was_deleted(&meta)) {
                    let to = self.topics().join(format!("{entry}{}", partition::DELETED));
                    rename(&path, &to)?;
                    log_removal(&entry);
                    deleted.push(to);
                }
            } else if PartitionName::parse(&entry).is_some() && !known.contains(&entry) {
                let meta = PartitionMeta::read_valid(&path)?;
                deleted.extend(self.take_out_of_use(&entry, meta.as_ref())?);
            }
        }
        if deleted.is_empty() {
            return Ok(());
        }
        self.remove_renamed(&deleted)
    }

    /// Removes or renames a directory whose name is needed for another partition.
    pub(super) fn make_way(
        &self,
        entry: &str,
        meta: Option<&PartitionMeta>,
    ) -> Result<(), DataDirError> {
        match self.take_out_of_use(entry, meta)? {
            Some(deleted) => self.remove_renamed(&[deleted]),
            None => Ok(()),
        }
    }

    /// Renames a directory. Returns the new path if its partition was deleted; the caller then removes it.
    fn take_out_of_use(
        &self,
        entry: &str,
        meta: Option<&PartitionMeta>,
    ) -> Result<Option<PathBuf>, DataDirError> {
        let topics = self.topics();
        let from = topics.join(entry);
        let group = meta.map_or(0, |meta| meta.group_id);
        if meta.is_some_and(|meta| self.was_deleted(meta)) {
            let to = self.unused_path(group, partition::DELETED);
            rename(&from, &to)?;
            log_removal(entry);
            return Ok(Some(to));
        }
        let aside = self.unused_path(group, partition::STRAY);
        tracing::warn!(
            directory = entry,
            to = %aside.display(),
            "stray partition directory: the cluster metadata has no such partition, or its partition.meta does not identify it; renamed it, nothing was deleted; remove it if \
             you do not need its data"
        );
        rename(&from, &aside)?;
        files::sync_dir(&topics)?;
        Ok(None)
    }
}

fn log_removal(entry: &str) {
    tracing::info!(
        directory = entry,
        "removing the directory of a partition that was deleted or moved while this node did not run"
    );
}

fn rename(from: &Path, to: &Path) -> Result<(), DataDirError> {
    fs::rename(from, to).map_err(|error| DataDirError::io("rename", from, error))
}
