//! The data directory: locking, its metadata, and the directories of its partitions.
//!
//! - One process holds the lock on `LOCK` for as long as it uses the directory.
//! - When a data directory is created, `meta.json` is written last. If it exists, all other files of an empty
//!   broker exist too. A directory with `meta.json` and without a metadata log is corrupt.
//! - A directory under `topics/` whose name ends in `-<number>` is a partition. It gets this name by a rename
//!   once it is complete, including its `partition.meta`, and loses it by a rename before it is deleted.
//! - Each directory entry is synced before anything that depends on it is acknowledged.
//!
//! The files are described in `docs/formats/data-directory.md`.

mod backup_hold;
mod clock;
mod contents;
mod download;
mod epoch;
mod error;
mod file_watch;
mod files;
mod founded;
mod http_api;
mod journal;
mod journal_view;
mod json;
mod leftovers;
mod lock;
mod majority_losses;
mod meta;
mod mount;
mod names;
mod nodes;
mod page_cache;
mod partition;
mod partition_repair;
mod predecessor;
mod privacy;
mod raft_state;
mod read_only;
mod restore;
mod retention;
mod scrub;
mod secured;
mod shutdown_state;
mod stopped;
mod stored_level;
mod unfinished;

pub use backup_hold::BackupHold;
pub(crate) use clock::{SavedClock, SavedTime};
pub use download::{DownloadDir, PointId};
pub(crate) use epoch::DirectoryEpochs;
pub use error::DataDirError;
pub use file_watch::FileWatch;
pub use founded::Founded;
pub use journal::{DiskFile, JournalDir};
pub use journal_view::InspectedLog;
use laminarmq_metadata::DeletedGroups;
pub use majority_losses::MajorityLosses;
pub use meta::{Meta, Owner, cluster_id as cluster_id_of};
use names::TOPICS;
pub use names::segment_paths;
pub use nodes::{StoredCluster, save_nodes};
pub use partition::{PartitionMeta, PartitionName};
pub use partition_repair::Expected;
pub use predecessor::{is_recovered, recovered_cluster_id};
pub use restore::{Restore, RestoreEvidence, RestoreStep};
pub use retention::SavedRetentions;
pub use scrub::{ScrubPosition, ScrubProgress};
pub use secured::Secured;
pub use shutdown_state::InDoubt;
pub(crate) use shutdown_state::ShutdownState;
pub use stopped::StoppedDir;
pub use stored_level::stored_level;
pub use unfinished::UnfinishedDir;

use crate::base::env::Env;
use crate::disk::budget::DiskBudget;
use crate::disk::removals::Removals;
use crate::disk::space::{self, Space, was_out_of_room};
use crate::disk::timekeeping::Timekeeper;
use laminarmq_types::ids::NodeId;
use lock::DirLock;
use std::collections::BTreeMap;
use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

/// An open, locked data directory.
#[derive(Debug)]
pub struct DataDir {
    root: PathBuf,
    meta: Meta,
    is_new: bool,
    shutdown_state: ShutdownState,
    /// A file of the journal was missing after a crash, and the replicas are not in doubt yet.
    lacks_journal: AtomicBool,
    was_journal_damaged: AtomicBool,
    /// It had only the files that the partial copy of a running node has.
    is_partial_copy: bool,
    space: Arc<Space>,
    budget: Arc<DiskBudget>,
    removals: Arc<Removals>,
    /// Whether the file system ignores case in file names.
    ignores_case: bool,
    /// See [`DataDir::set_deleted`].
    deleted: Mutex<DeletedGroups>,
    time: Arc<Timekeeper>,
    epochs: Arc<DirectoryEpochs>,
    restore: Arc<Restore>,
    majority_losses: Arc<MajorityLosses>,
    /// What [`FileWatch`] has found.
    lost_files: Mutex<Vec<laminarmq::LostFile>>,
    altered_stores: Mutex<Vec<PathBuf>>,
    /// Dropping it releases the lock.
    _lock: DirLock,
}

impl DataDir {
    /// Opens the data directory at `root`, or creates it if it does not exist.
    ///
    /// A new directory belongs to the node and cluster of `owner`; without a cluster id a random one is
    /// generated. An existing directory must belong to `owner`.
    pub fn open(root: &Path, env: &Env, owner: &Owner) -> Result<Self, DataDirError> {
        contents::check(root)?;
        privacy::create_root(root)?;
        let lacks_files = restore::is_partial_copy(root);
        let lock = DirLock::take(root)?;
        let was_clean = ShutdownState::last_clean(root).is_some();
        if !was_clean {
            page_cache::drop_unsynced(root).inspect_err(|_| shutdown_state::forget(root))?;
        }
        // Before anything is written, because the disk may be full.
        let space = space::open(root).map_err(|error| DataDirError::io("look at", root, error))?;
        predecessor::move_old_files(root, owner)?;
        let topics = root.join(TOPICS);
        privacy::create_closed(&topics)?;
        // A killed process may have left names that it has not synced, and this one is about to rely on them.
        files::sync_dir(&topics)?;
        files::sync_dir(root)?;
        let found = Meta::read(root)?;
        let is_new = found.is_none();
        let meta = match found {
            Some(meta) => meta.of(root, owner)?,
            None => Self::initialise(root, env, owner)?,
        };
        let epochs = DirectoryEpochs::open(root, meta.incarnation);
        // Before `boot.json` forgets that the last shutdown was clean.
        Self::repair(root, &meta, &epochs, &space)?;
        let is_copied = !is_new && (lacks_files || epochs.origin().is_copied);
        // `boot.json` records no clean shutdown while a replica of a cluster is in doubt.
        let was_closed = was_clean || epochs.has_received() && epochs.origin().was_closed;
        let lacks_journal = !(is_new || was_closed) && journal::is_lost(root, lacks_files);
        let provenance = restore::Provenance::of(root, is_copied, was_closed);
        let evidence = RestoreEvidence::of(provenance, lacks_files, lacks_journal);
        let restore = Restore::open(root, provenance, evidence)?;
        // Not earlier: it changes the times of inodes, by which a stale mark of a restore is recognized.
        privacy::close_all(root);
        if !lacks_journal {
            journal::create_blank(root);
        }
        let shutdown_state = ShutdownState::open(root, env, mount::Mount::of(root), is_new)?;
        let time = Timekeeper::open(env, SavedClock::read(root).as_ref());
        let budget = Arc::new(DiskBudget::new(env.clone()));
        let dir = Self {
            root: root.to_owned(),
            meta,
            is_new,
            shutdown_state,
            lacks_journal: AtomicBool::new(lacks_journal),
            was_journal_damaged: AtomicBool::new(false),
            is_partial_copy: lacks_files,
            removals: Arc::new(Removals::new(Arc::clone(&space), Arc::clone(&budget))),
            space,
            budget,
            ignores_case: contents::ignores_case(&topics)?,
            deleted: Mutex::default(),
            time: Arc::new(time),
            epochs: Arc::new(epochs),
            restore: Arc::new(restore),
            majority_losses: Arc::new(MajorityLosses::open(root)),
            lost_files: Mutex::default(),
            altered_stores: Mutex::default(),
            _lock: lock,
        };
        if !dir.partition_path(&PartitionName::metadata()).is_dir() {
            return Err(DataDirError::MetadataMissing {
                path: dir.partition_path(&PartitionName::metadata()),
            });
        }
        dir.not_for_lack_of_room(http_api::save(root, http_api::is_marked(root, lacks_files)))?;
        dir.sweep()?;
        Ok(dir)
    }

    /// Handles a corrupt or missing `meta.json` or `raft-state`.
    fn repair(
        root: &Path,
        meta: &Meta,
        epochs: &DirectoryEpochs,
        space: &Space,
    ) -> Result<(), DataDirError> {
        if json::has_meta_copy(root) {
            match meta.write_twice(root) {
                Ok(false) => {}
                Ok(true) => {
                    tracing::warn!(path = %root.display(), "meta.json or its copy was corrupt, missing or outdated, and was written again; check the disk");
                }
                // One of them is valid.
                Err(error) if was_out_of_room(&error) => {}
                Err(error) => return Err(error),
            }
        }
        let Some(reason) = raft_state::find_loss(root, ShutdownState::last_clean(root)) else {
            return Ok(());
        };
        space.make_room(0);
        raft_state::discard(root, epochs, &reason)
    }

    /// Discards `raft-state`, because a replica has no state in it. No replica may be open. It takes effect at the next start.
    pub fn discard_raft_state(&self, reason: &str) -> Result<(), DataDirError> {
        self.space.make_room(0);
        raft_state::discard(&self.root, &self.epochs, reason)
    }

    /// Keeps a copy of `meta.json` from now on. The first releases would not update it, so this follows the migration.
    pub fn protect_files(&self) -> Result<(), DataDirError> {
        self.meta.write_twice(&self.root).map(drop)
    }

    /// The error for a directory that has lost both of the files that know the members of the metadata group.
    pub fn unknown_members(&self) -> DataDirError {
        DataDirError::Damaged {
            path: self.root.join(nodes::FILE),
            reason: "it is lost together with raft-state; start the node with an empty data directory, or use `laminarmq cluster \
                     recover`"
                .to_owned(),
        }
    }

    fn initialise(root: &Path, env: &Env, owner: &Owner) -> Result<Meta, DataDirError> {
        let topics = root.join(TOPICS);
        let name = PartitionName::metadata();
        contents::check_interrupted(root)?;
        if json::has_meta_copy(root) {
            files::remove(root, names::META_COPY)?;
        }
        let replica = PartitionMeta::metadata(owner.node.first_replica().get());
        let folder = topics.join(name.to_string());
        if folder.is_dir() {
            // The start that left it may have had another node id.
            partition::write_meta(&folder, &replica)?;
        } else {
            partition::create(&topics, &name, &replica)?;
        }
        files::write_whole(root, names::HTTP_API, &[])?;
        let meta = Meta::new(env, owner);
        meta.write(root)?;
        tracing::info!(path = %root.display(), cluster_id = %meta.cluster_id, "created a new data directory");
        Ok(meta)
    }

    pub fn budget(&self) -> &Arc<DiskBudget> {
        &self.budget
    }

    pub fn removals(&self) -> &Arc<Removals> {
        &self.removals
    }

    pub fn root(&self) -> &Path {
        &self.root
    }

    /// Whether the directory was created by a version that has the HTTP API.
    pub fn knows_http_api(&self) -> bool {
        self.root.join(names::HTTP_API).exists()
    }

    /// Whether the directory was created when it was opened.
    pub fn is_new(&self) -> bool {
        self.is_new
    }

    /// Free space on its disk.
    pub fn space(&self) -> &Arc<Space> {
        &self.space
    }

    /// What remains to be done because the directory is a copy.
    pub fn restore(&self) -> &Arc<Restore> {
        &self.restore
    }

    pub fn majority_losses(&self) -> &Arc<MajorityLosses> {
        &self.majority_losses
    }

    pub fn shutdown_state(&self) -> &ShutdownState {
        &self.shutdown_state
    }

    pub fn time(&self) -> Arc<Timekeeper> {
        Arc::clone(&self.time)
    }

    /// The epochs of this data directory and of those of the other nodes.
    pub fn epochs(&self) -> Arc<DirectoryEpochs> {
        Arc::clone(&self.epochs)
    }

    /// Persists the current time for the check at the next start.
    pub fn save_time(&self) -> Result<(), DataDirError> {
        self.time.save(|saved| saved.write(&self.root))
    }

    pub fn meta(&self) -> &Meta {
        &self.meta
    }

    /// Persists that an unused directory, or that of a single node, belongs to a cluster.
    pub fn record_cluster(
        &mut self,
        cluster_id: String,
        directory: String,
    ) -> Result<(), DataDirError> {
        (self.meta.cluster_id, self.meta.directory_id) = (cluster_id, Some(directory));
        self.meta.write(&self.root)
    }

    /// Removes the ids of the node and the cluster from a directory that this process has created, so that the next start can
    /// join as any node. No replica may have been opened.
    pub(crate) fn reset_if_new(&self) -> Result<(), DataDirError> {
        if !self.is_new {
            return Ok(());
        }
        files::remove(&self.root, meta::FILE)
    }

    /// Persists the data directory ids of the other nodes, once all of them have been reached.
    pub(crate) fn record_directories(
        &mut self,
        directories: BTreeMap<i32, String>,
    ) -> Result<(), DataDirError> {
        self.meta.directories = directories;
        self.meta.write(&self.root)
    }

    /// Persists that this data directory is registered under the id `name`, and replaces the one that was registered before.
    /// Its replicas get new ids when they are opened.
    pub(crate) fn record_incarnation(
        &mut self,
        incarnation: u32,
        name: &str,
        directories: BTreeMap<i32, String>,
    ) -> Result<(), DataDirError> {
        let node = NodeId::new(self.meta.node_id).expect("checked when it was opened");
        let replica = PartitionMeta::metadata(node.replica(incarnation).get());
        // Written first: after a crash before the next write, the node finds no directory ids in `meta.json`
        // and repeats both.
        partition::write_meta(&self.partition_path(&PartitionName::metadata()), &replica)?;
        if self.epochs.is_outdated() && !self.epochs.lost_files().is_only_sign {
            // The other nodes also reveal a snapshot.
            self.restore
                .change(|it| it.extend([RestoreStep::RaiseTerms, RestoreStep::LowerOffsets]));
        }
        // The cluster has gone on without this directory, and knows which ids it has issued.
        self.restore.finish(RestoreStep::FenceProducers);
        self.restore.finish(RestoreStep::SkipSchemaIds);
        self.meta.incarnation = incarnation;
        self.meta.directory_id = Some(name.to_owned());
        self.record_directories(directories)
    }

    /// After an unclean shutdown: waits until no replica is in doubt any more (may be missing acknowledged
    /// entries), and persists that.
    pub async fn mark_recovered(&self) -> Result<(), DataDirError> {
        let recovered = self.shutdown_state.mark_recovered().await;
        self.not_for_lack_of_room(recovered)
    }

    /// Records a clean shutdown: everything is synced.
    pub fn close(&self) -> Result<(), DataDirError> {
        if self.lacks_journal.load(Ordering::Relaxed) {
            return Ok(());
        }
        self.space.make_room(0);
        self.majority_losses.save();
        let closed = self.epochs.close();
        let closed = closed.and_then(|()| self.shutdown_state.close());
        self.not_for_lack_of_room(closed)
    }

    /// Ignores a full disk. The previous record remains; it is still correct, and the next start checks more
    /// than needed.
    fn not_for_lack_of_room(&self, written: Result<(), DataDirError>) -> Result<(), DataDirError> {
        match written {
            Err(error) if was_out_of_room(&error) => {
                tracing::warn!(%error, "no room to record the state of the data directory; the next start checks it");
                Ok(())
            }
            written => written,
        }
    }

    /// Whether the file system ignores case, so that topic names that differ only in case cannot both have a
    /// directory.
    pub fn ignores_case(&self) -> bool {
        self.ignores_case
    }

    /// Rejects a partition whose directory belongs to another topic, because the file system ignores case.
    fn check_case(&self, name: &PartitionName) -> Result<(), DataDirError> {
        if !self.ignores_case {
            return Ok(());
        }
        let name = name.to_string();
        let entries = files::list(&self.topics())?;
        let there = entries
            .into_iter()
            .find(|entry| entry.eq_ignore_ascii_case(&name));
        match there.filter(|there| *there != name) {
            Some(there) => Err(DataDirError::SameName {
                path: self.topics().join(name),
                there,
            }),
            None => Ok(()),
        }
    }

    /// The directory that has those of the partitions.
    pub fn topics(&self) -> PathBuf {
        self.root.join(TOPICS)
    }

    /// Returns the directory of partition `name`.
    pub fn partition_path(&self, name: &PartitionName) -> PathBuf {
        self.topics().join(name.to_string())
    }

    /// Returns the id of the replica whose data is in the directory of partition `name`. `None`: the directory is missing, or
    /// has the data of another partition than `want`.
    pub fn replica_in(
        &self,
        name: &PartitionName,
        want: &PartitionMeta,
    ) -> Result<Option<u64>, DataDirError> {
        let found = PartitionMeta::read_valid(&self.partition_path(name))?;
        let found = found.filter(|found| found.is_same_partition(want));
        Ok(found.map(|found| found.replica_id))
    }

    /// Opens the directory of partition `name`, or creates it. An existing directory of another partition (of
    /// an earlier topic with the same name) is removed or renamed first.
    pub fn open_partition(
        &self,
        name: &PartitionName,
        want: &PartitionMeta,
    ) -> Result<OpenedFolder, DataDirError> {
        let path = self.partition_path(name);
        match fs::metadata(&path) {
            Ok(_) => match PartitionMeta::read_valid(&path)? {
                Some(found) if found == *want => {
                    return Ok(OpenedFolder {
                        path,
                        created: false,
                    });
                }
                // The data directory has returned, and the node has replaced it meanwhile.
                Some(found) if found.is_earlier_than(want) => {
                    partition::write_meta(&path, want)?;
                    return Ok(OpenedFolder {
                        path,
                        created: false,
                    });
                }
                found => {
                    self.check_case(name)?;
                    self.make_way(&name.to_string(), found.as_ref())?;
                }
            },
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            Err(error) => return Err(DataDirError::io("look at", &path, error)),
        }
        partition::create(&self.topics(), name, want)?;
        Ok(OpenedFolder {
            path,
            created: true,
        })
    }
}

/// The directory of a partition.
#[derive(Debug, PartialEq, Eq)]
pub struct OpenedFolder {
    pub path: PathBuf,
    /// It did not exist before.
    pub created: bool,
}

#[cfg(test)]
mod tests;
