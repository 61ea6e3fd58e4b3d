//! Opens the replicas of this node's partitions: directory, log, and persisted Raft state.

use laminarmq::{FileEnv, Log, OpenFiles, Recovery, WriteBehind, poll_ready};
use laminarmq_broker_node::base::env::Env;
use laminarmq_broker_node::disk::data_dir::{
    DataDir, DataDirError, Expected, PartitionMeta, PartitionName, RestoreStep,
};
use laminarmq_broker_node::limits::PARTITION_TAIL_BYTES_MAX;
use laminarmq_metadata::topics::TopicSettings;
use laminarmq_metadata::{
    LocalReplicas, LostReplica, OnLoss, StoredReplica, Topic, TopicPartition, has_led, is_short,
    lacks_end, tuning,
};
use laminarmq_replica::{
    Flush, GroupId, GroupState, LogIndex, LogStart, Offset, Replica, ReplicaConfig, ReplicaId,
    Term, Tuning,
};
use laminarmq_types::ids::NodeId;
use laminarmq_types::loss::Loss;
use laminarmq_types::registry::Registry;
use laminarmq_types::restore::{offset_after_loss, term_after};
use laminarmq_types::time::millis;
use laminarmq_types::topic_names::is_internal;
use std::collections::{BTreeSet, HashMap};
use std::io;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// Why a partition cannot be opened.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// Its directory cannot be used.
    #[error(transparent)]
    DataDir(#[from] DataDirError),
    /// Its files cannot be opened.
    #[error("cannot open the log in {}: {source}", path.display())]
    Files {
        /// The directory.
        path: PathBuf,
        /// The error of the operating system.
        source: io::Error,
    },
    /// Its log cannot be opened.
    #[error("cannot open the log in {}: {source}", path.display())]
    Log {
        /// The directory.
        path: PathBuf,
        /// The error.
        source: laminarmq::OpenError,
    },
    /// The directory existed earlier and is missing, and no other voter has the entries that it held.
    #[error(
        "partition directory {} is missing, and this node is its only voter: move it back, restore it from a backup, or use \
         `laminarmq cluster recover` with the directories of other nodes", path.display()
    )]
    Emptied {
        /// The directory.
        path: PathBuf,
    },
    /// The log of the metadata has lost its end, and has no other voter. Without that, topics would begin again at offset 0.
    #[error(
        "the last segment in {} is missing or incomplete, and no other node has this metadata (topics and partitions): put the files \
         back, or restore a backup; to continue without the lost topics and settings, create the file `restored` in the data directory",
        path.display()
    )]
    MetadataShort {
        /// The directory.
        path: PathBuf,
        /// A state with which the next start notices the loss too.
        state: Box<GroupState>,
    },
    /// Its replica cannot be opened.
    #[error("cannot open the partition in {}: {source}", path.display())]
    Replica {
        /// The directory.
        path: PathBuf,
        /// The error.
        source: laminarmq_replica::OpenError,
    },
}

impl OpenError {
    /// Whether `raft-state` lacks the state of a replica that may have voted.
    #[doc(hidden)]
    pub fn is_state_lost(&self) -> bool {
        use laminarmq_replica::OpenError::StateLost;
        matches!(
            self,
            Self::Replica {
                source: StateLost { .. },
                ..
            }
        )
    }
}

/// The result of opening a partition.
pub(crate) enum Opened {
    Replica(Box<Replica<FileEnv>>),
    /// It stays offline, because its data is in another data directory of this node. If that is lost, an operator can let a tiered
    /// partition continue as this replica.
    Elsewhere(Option<LostReplica>),
    Lost(LostReplica),
}

/// A replica whose log is open.
struct Recovered {
    path: PathBuf,
    config: ReplicaConfig,
    log: Log<FileEnv>,
    saved: Option<GroupState>,
}

/// See the module's documentation. Shared by the threads that open partitions in parallel.
#[derive(Debug)]
pub struct Opener {
    dir: Arc<DataDir>,
    env: Env,
    replicas: LocalReplicas,
    node: NodeId,
    /// As of the start.
    registry: Registry,
    /// Open files of all partitions; their number is limited.
    files: OpenFiles,
    write_behind: WriteBehind,
    /// The Raft state that was persisted when the broker started. Each entry is removed when its group is
    /// opened.
    saved: Mutex<HashMap<GroupId, GroupState>>,
    /// The groups whose `partition.meta` was written again, until they are opened.
    repaired: Mutex<BTreeSet<GroupId>>,
}

impl Opener {
    pub fn new(
        dir: Arc<DataDir>,
        env: Env,
        node: NodeId,
        registry: Registry,
        saved: Vec<GroupState>,
        files: OpenFiles,
        write_behind: WriteBehind,
    ) -> Self {
        let saved = saved
            .into_iter()
            .map(|state| (state.group, state))
            .collect();
        let replicas = LocalReplicas::new(node, dir.meta().incarnation);
        Self {
            dir,
            env,
            replicas,
            node,
            registry,
            files,
            write_behind,
            saved: Mutex::new(saved),
            repaired: Mutex::default(),
        }
    }

    pub fn dir(&self) -> &DataDir {
        &self.dir
    }

    pub(crate) fn tuning(&self, settings: &TopicSettings) -> Tuning {
        tuning(settings, self.dir.space().numbers().measure.total)
    }

    /// Opens the replica of the metadata group.
    pub(crate) fn open_metadata(&self) -> Result<Replica<FileEnv>, OpenError> {
        let mut config = self.replicas.metadata_config(&self.registry.founders);
        let name = PartitionName::metadata();
        let meta = PartitionMeta::metadata(config.replica.get());
        self.repair_meta(&name, &meta, &|_| None)?;
        let epochs = self.dir.epochs();
        let has_state = self.saved_replica(config.group).is_some();
        let is_only_voter = self.registry.voters == [self.node];
        if !has_state && epochs.lost_files().raft_state && is_only_voter {
            if !self.registry.is_founded() && epochs.has_received() {
                return Err(self.dir.unknown_members().into());
            }
            LocalReplicas::as_only_voter(&mut config);
        } else if !has_state && !is_only_voter && config.members.is_sole_voter(config.replica) {
            // It has founded the cluster alone, and would elect itself.
            return Err(OpenError::Replica {
                path: self.dir.partition_path(&name),
                source: laminarmq_replica::OpenError::StateLost { entries: 0 },
            });
        }
        let recovered = self.recover(&name, &meta, config, None)?;
        self.check_metadata(&recovered)?;
        self.start(recovered)
    }

    fn check_metadata(
        &self,
        Recovered {
            path, log, saved, ..
        }: &Recovered,
    ) -> Result<(), OpenError> {
        let is_lost = |state: &&GroupState| {
            let members = &state.membership.members;
            // With learners, the replica names a way to their copies.
            let is_alone = members.is_sole_voter(state.replica) && members.learners.is_empty();
            is_alone && has_led(state) && (state.in_doubt || is_short(log, state))
        };
        // A corrupt log stops the start by itself.
        let is_intact = log.damaged_segments().next().is_none();
        match saved.as_ref().filter(|state| is_intact && is_lost(state)) {
            Some(state) if !self.dir.restore().is_pending(RestoreStep::LowerOffsets) => {
                // Unlike a doubt, this ends when the files are put back.
                let commit = state.commit.max(LogIndex(log.end_index()));
                Err(OpenError::MetadataShort {
                    path: path.clone(),
                    state: Box::new(GroupState {
                        commit,
                        in_doubt: false,
                        ..state.clone()
                    }),
                })
            }
            _ => Ok(()),
        }
    }

    /// Repairs the `partition.meta` files of a topic, before any directory is removed or renamed because of its file.
    pub(crate) fn repair_metas(&self, topic: &Topic) -> Result<(), DataDirError> {
        let local = || {
            (0..)
                .zip(&topic.partitions)
                .filter(|(_, partition)| partition.is_on(self.node))
        };
        let sibling = |group| Some(local().find(|(_, partition)| partition.group == group)?.0);
        for (number, placed) in local() {
            let replica = self.replicas.assignment(placed).id;
            let meta = PartitionMeta::new(topic.id.0, placed.group.0, replica.get());
            self.repair_meta(&PartitionName::new(&topic.name, number), &meta, &sibling)?;
        }
        Ok(())
    }

    fn repair_meta(
        &self,
        name: &PartitionName,
        meta: &PartitionMeta,
        sibling: &dyn Fn(GroupId) -> Option<u32>,
    ) -> Result<(), DataDirError> {
        let group = GroupId(meta.group_id);
        let saved = self.saved_replica(group);
        if self.dir.repair_partition_meta(&Expected {
            name,
            meta,
            saved,
            sibling,
        })? {
            self.repaired
                .lock()
                .expect("no holder panics")
                .insert(group);
        }
        Ok(())
    }

    fn saved_replica(&self, group: GroupId) -> Option<ReplicaId> {
        Some(
            self.saved
                .lock()
                .expect("no holder panics")
                .get(&group)?
                .replica,
        )
    }

    /// Opens the replica of a partition.
    pub(crate) fn open_partition(
        &self,
        topic: &Topic,
        partition: u32,
        settings: &TopicSettings,
        on_loss: OnLoss,
    ) -> Result<Opened, OpenError> {
        let placed = &topic.partitions[partition as usize];
        let mut config = self
            .replicas
            .partition_config(topic, placed, self.tuning(settings));
        let name = PartitionName::new(&topic.name, partition);
        config.journal_name = Some(name.to_string().into());
        config.write_behind = Some(self.write_behind.clone());
        let meta = PartitionMeta::new(topic.id.0, placed.group.0, config.replica.get());
        let stored = || {
            self.dir
                .replica_in(&name, &meta)
                .map(|id| id.map(ReplicaId))
        };
        if on_loss != OnLoss::Discard && self.replicas.is_offline(placed, stored)? {
            let has_tier = placed.is_alone() && settings.tiering.is_enabled;
            return Ok(Opened::Elsewhere(
                has_tier.then(|| self.lost_with_disk(&config)),
            ));
        }
        if placed.revision > 0 && stored()?.is_some_and(|id| self.replicas.is_obsolete(placed, id))
        {
            self.dir
                .remove_partitions(&[(name.clone(), placed.group)])?;
        }
        // A state machine keeps the result of its commands in memory.
        if !config.state_machine {
            config.tail_cache_bytes = PARTITION_TAIL_BYTES_MAX;
        }
        let only_copy = self.state_of_only_copy(placed);
        if let Some(state) = only_copy.clone()
            && matches!(on_loss, OnLoss::RequireDirectory | OnLoss::StayOffline)
            && stored()?.is_none()
        {
            return Ok(self.lost(&name, Loss::Directory, state, Offset(0)));
        }
        let mut recovered = self.recover(&name, &meta, config, Some((placed, settings)))?;
        let log = &recovered.log;
        let flush = recovered.config.flush;
        let was_unclean = self.dir.shutdown_state().was_unclean();
        let watched = only_copy.clone().filter(|_| on_loss == OnLoss::StayOffline);
        if let Some(state) = watched.filter(|state| lacks_end(log, state, flush, was_unclean)) {
            return Ok(self.lost(&name, Loss::End, state, last_offset(&recovered.log)));
        }
        if on_loss == OnLoss::StayOffline
            && placed.is_alone()
            && let Some(state) = self.loss_without_state(&mut recovered)?
        {
            return Ok(self.lost(&name, Loss::End, state, last_offset(&recovered.log)));
        }
        if let Some(state) = only_copy.filter(|_| on_loss == OnLoss::Discard) {
            tracing::warn!(partition = %name, "discarding the lost records");
            let next = |known| {
                if settings.queue.has_jobs() || settings.follows_source() {
                    known
                } else {
                    offset_after_loss(known, self.env.now_ms())
                }
            };
            self.discard(&name, placed, &mut recovered, state, next)?;
        }
        Ok(Opened::Replica(Box::new(self.start(recovered)?)))
    }

    fn lost_with_disk(&self, config: &ReplicaConfig) -> LostReplica {
        let state = GroupState {
            // Clients know a term that is lost too.
            term: term_after(Term(0), self.env.now_ms()),
            vote: Some(config.replica),
            ..GroupState::first(config.group, config.replica, config.members.clone())
        };
        LostReplica {
            loss: Loss::Directory,
            state,
            known_offset: Offset(0),
        }
    }

    /// The saved state of a partition that has no other replica, if it can have had records.
    fn state_of_only_copy(&self, placed: &TopicPartition) -> Option<GroupState> {
        let saved = self.saved.lock().expect("no holder panics");
        let state = saved.get(&placed.group)?;
        let is_current = !self.replicas.is_obsolete(placed, state.replica);
        (placed.is_alone() && is_current && has_led(state)).then(|| state.clone())
    }

    /// Returns a state for the only replica of a partition if `raft-state` is lost together with its directory, its last segment or the journal.
    fn loss_without_state(
        &self,
        recovered: &mut Recovered,
    ) -> Result<Option<GroupState>, OpenError> {
        let is_short =
            recovered.log.recovery().lacks_last_segment || self.dir.was_journal_damaged();
        if recovered.saved.is_some() || !self.dir.epochs().lost_files().raft_state || !is_short {
            return Ok(None);
        }
        let path = recovered.path.clone();
        let state = Replica::state_of_log(&recovered.config, &mut recovered.log);
        let state = state.map_err(|source| OpenError::Replica { path, source })?;
        // Clients may know a later term.
        let term = term_after(state.term, self.env.now_ms());
        Ok(Some(GroupState { term, ..state }))
    }

    fn lost(
        &self,
        name: &PartitionName,
        loss: Loss,
        state: GroupState,
        known_offset: Offset,
    ) -> Opened {
        // An unclaimed state would be deleted.
        let mut saved = self.saved.lock().expect("no holder panics");
        saved.remove(&state.group);
        let what = match loss {
            Loss::Directory => "its directory is missing",
            Loss::End | Loss::Majority | Loss::Tier => {
                "its last segment or the journal is missing or damaged"
            }
        };
        tracing::error!(
            partition = %name,
            "the partition is offline: {what}, and there is no other replica; `laminarmq cluster health` says how to continue"
        );
        Opened::Lost(LostReplica {
            loss,
            state,
            known_offset,
        })
    }

    /// Returns the state of a lost replica, before that is opened with [`OnLoss::Discard`].
    pub(crate) fn put_back(&self, state: GroupState) {
        let mut saved = self.saved.lock().expect("no holder panics");
        saved.insert(state.group, state);
    }

    /// Lets a lost replica continue. `state` is its saved state, also if its directory is new.
    fn discard(
        &self,
        name: &PartitionName,
        placed: &TopicPartition,
        recovered: &mut Recovered,
        state: GroupState,
        next: impl FnOnce(Offset) -> Offset,
    ) -> Result<(), OpenError> {
        let Recovered {
            path,
            config,
            log,
            saved,
        } = recovered;
        let stored = StoredReplica {
            state: Some(state),
            has_directory: true,
            is_compacted: false,
        };
        let state = self.replicas.saved_state(Some(placed), config, stored);
        let state = state.ok().flatten().expect("it is current and alone");
        let skipped = if is_internal(&name.topic) {
            continue_internal(log, state)
        } else {
            Replica::skip_lost_offsets(config, log, &state, next)
        };
        let path = path.clone();
        *saved = Some(skipped.map_err(|source| OpenError::Replica { path, source })?);
        Ok(())
    }

    /// Removes and returns the groups with persisted Raft state that were not opened.
    pub(crate) fn unclaimed(&self) -> Vec<GroupId> {
        self.saved
            .lock()
            .expect("no holder panics")
            .drain()
            .map(|(group, _)| group)
            .collect()
    }

    /// Keeps the persisted Raft state of a topic whose partitions could not be opened: without it a replica
    /// could vote twice in a term.
    pub(crate) fn keep_saved(&self, topic: &Topic) {
        let mut saved = self.saved.lock().expect("no holder panics");
        for partition in &topic.partitions {
            saved.remove(&partition.group);
        }
    }

    /// Opens the directory and the log of a replica, and takes its saved state.
    fn recover(
        &self,
        name: &PartitionName,
        meta: &PartitionMeta,
        mut config: ReplicaConfig,
        partition: Option<(&TopicPartition, &TopicSettings)>,
    ) -> Result<Recovered, OpenError> {
        let (placed, settings) = partition.unzip();
        let folder = self.dir.open_partition(name, meta)?;
        let path = folder.path;
        let state = self
            .saved
            .lock()
            .expect("no holder panics")
            .remove(&config.group);
        let is_alone = placed.is_some_and(TopicPartition::is_alone);
        let committed = state
            .as_ref()
            .filter(|_| is_alone)
            .map(|state| state.commit);
        let is_compacted = settings.is_some_and(|it| it.cleanup.compacts());
        let stored = StoredReplica {
            state,
            has_directory: !folder.created,
            is_compacted,
        };
        let Ok(saved) = self.replicas.saved_state(placed, &mut config, stored) else {
            return Err(OpenError::Emptied { path });
        };
        if let (Some(committed), None) = (committed, &saved) {
            // There is no other copy. The data loss must at least be logged.
            tracing::error!(
                partition = %name,
                group = %config.group,
                committed_index = %committed,
                "partition directory is missing and there is no other replica: all its records are lost; created an empty log"
            );
        }
        let epochs = self.dir.epochs();
        if saved.is_none() && !folder.created && epochs.lost_files().raft_state {
            self.replicas
                .without_state(placed, &mut config, is_compacted, epochs.older_copy_of());
        }
        let env = FileEnv::sharing(&path, &self.files).map_err(|source| OpenError::Files {
            path: path.clone(),
            source,
        })?;
        let began = self.env.monotonic();
        let log = LocalReplicas::open_log(env, &config, saved.as_ref()).map_err(|source| {
            OpenError::Log {
                path: path.clone(),
                source,
            }
        })?;
        if log.damaged_segments().next().is_none() {
            log_recovery(
                name,
                log.recovery(),
                saved.as_ref(),
                self.env.monotonic() - began,
            );
        }
        if saved.is_some() {
            self.check_for_loss(name, placed, &mut config, &log)?;
        }
        Ok(Recovered {
            path,
            config,
            log,
            saved,
        })
    }

    fn start(&self, recovered: Recovered) -> Result<Replica<FileEnv>, OpenError> {
        let Recovered {
            path,
            config,
            log,
            saved,
        } = recovered;
        let env = self.env.clone();
        Replica::open(config, log, saved, Box::new(move || env.next_u64()))
            .map_err(|source| OpenError::Replica { path, source })
    }

    /// Decides whether a replica with a saved state may be missing acknowledged entries.
    fn check_for_loss(
        &self,
        name: &PartitionName,
        placed: Option<&TopicPartition>,
        config: &mut ReplicaConfig,
        log: &Log<FileEnv>,
    ) -> Result<(), DataDirError> {
        if log.recovery().lacks_last_segment {
            tracing::error!(
                partition = %name,
                end_index = log.end_index(),
                "the last segment is missing: its records are copied from the other replicas; if there are none, they are lost"
            );
        }
        let shutdown = self.dir.shutdown_state();
        if LocalReplicas::shows_unclean_shutdown(config, log.recovery()) {
            shutdown.mark_unclean()?;
        }
        let was_unclean = shutdown.was_unclean();
        let older_copy_of = self.dir.epochs().older_copy_of();
        config.possible_data_loss = self.replicas.possible_data_loss(
            placed,
            config,
            log.recovery(),
            was_unclean,
            older_copy_of,
        );
        // The directory may also have been replaced by that of another node.
        config.possible_data_loss |= self
            .repaired
            .lock()
            .expect("no holder panics")
            .remove(&config.group);
        if was_unclean && config.flush == Flush::Os {
            tracing::warn!(
                partition = %name,
                "unclean shutdown or corrupt files: with flush=os this replica may be missing its latest records; it copies them \
                 from the other replicas, if there are any"
            );
        }
        if older_copy_of.is_some() && config.members.is_sole_voter(config.replica) {
            tracing::warn!(
                partition = %name,
                end_index = log.end_index(),
                "the partition has no other replica and continues with the records in this data directory; if the directory is an \
                 older copy, later records are lost"
            );
        }
        Ok(())
    }
}

/// No client has offsets in an internal partition. One without entries begins again, because its saved start expects a checkpoint.
fn continue_internal(
    log: &mut Log<FileEnv>,
    mut state: GroupState,
) -> Result<GroupState, laminarmq_replica::OpenError> {
    if log.end_index() == log.start_index() {
        (state.start, state.commit) = (LogStart::default(), LogIndex(0));
        poll_ready(log.reset(state.start.index.get()))?;
    }
    Ok(state)
}

/// Logs the recovery of a log, unless the log had been closed cleanly.
fn log_recovery(
    name: &PartitionName,
    recovery: &Recovery,
    saved: Option<&GroupState>,
    took: Duration,
) {
    let Recovery {
        bytes_cut,
        zeros_cut,
        segments_dropped,
        indexes_rebuilt,
        bytes_scanned,
        lacks_last_segment: _,
    } = *recovery;
    let took_ms = millis(took);
    // A scan after a crash is normal. Truncation deserves a warning: the truncated bytes were not
    // acknowledged, unless another program has written to the files.
    if bytes_cut > 0 || segments_dropped > 0 {
        tracing::warn!(
            partition = %name,
            bytes_cut,
            segments_dropped,
            zeros_cut,
            indexes_rebuilt,
            bytes_scanned,
            took_ms,
            "log recovered: truncated a partial write at the end"
        );
    } else if zeros_cut + indexes_rebuilt + bytes_scanned > 0 {
        let result = match saved {
            Some(state) if state.in_doubt => "it may lack its latest records",
            Some(_) | None => "no data was lost",
        };
        tracing::info!(
            partition = %name,
            zeros_cut,
            indexes_rebuilt,
            bytes_scanned,
            took_ms,
            "log recovered: {result}"
        );
    }
}

/// The offset of the last entry of a log, or 0 if that is unknown.
fn last_offset(log: &Log<FileEnv>) -> Offset {
    let last = poll_ready(log.entry(log.end_index().saturating_sub(1)));
    Offset(last.map_or(0, |entry| entry.key))
}
