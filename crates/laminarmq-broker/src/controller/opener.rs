//! Opens the replicas of this node's partitions: directory, log, and persisted Raft state.

use crate::data_dir::{DataDir, DataDirError, PartitionMeta, PartitionName};
use crate::env::Env;
use crate::limits::{
    BATCH_BYTES_MAX, COMMAND_BYTES_MAX, GROUP_COMMAND_BYTES_MAX, GROUP_UNCOMMITTED_BYTES_MAX,
    HEARTBEAT_TICKS, PARTITION_TAIL_BYTES_MAX, QUIESCE_TICKS,
};
use laminarmq::{FileEnv, Log, LogOptions, OpenFiles, Recovery, poll_ready};
use laminarmq_core::ids::{METADATA_GROUP, NodeId};
use laminarmq_core::metadata::{Topic, TopicPartition};
use laminarmq_core::time::millis;
use laminarmq_core::topics::{GROUPS_TOPIC, TopicSettings};
use laminarmq_replica::{
    Flush, GroupId, GroupState, Membership, PRODUCERS_BYTES_MAX, Removal, Replica, ReplicaConfig,
    ReplicaId, Tuning,
};
use std::collections::{BTreeMap, HashMap};
use std::io;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// Maximum length of a record in the log of any partition.
const RECORD_BYTES_MAX: u64 = BATCH_BYTES_MAX as u64;
const _: () = assert!(PRODUCERS_BYTES_MAX <= RECORD_BYTES_MAX);
const _: () = assert!(COMMAND_BYTES_MAX as u64 <= RECORD_BYTES_MAX);
const _: () = assert!(GROUP_COMMAND_BYTES_MAX as u64 <= RECORD_BYTES_MAX);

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
    /// The directory existed earlier and is missing, and other nodes rely on the entries that it held.
    #[error(
        "partition directory {} is missing: move it back, or start the node with an empty data directory to copy the data \
         from the other nodes (partitions with fewer than three replicas are then offline)", path.display()
    )]
    Emptied {
        /// The directory.
        path: PathBuf,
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

/// See the module's documentation. Shared by the threads that open partitions in parallel.
#[derive(Debug)]
pub(crate) struct Opener {
    dir: Arc<DataDir>,
    env: Env,
    /// This node.
    node: NodeId,
    /// The id of its replicas, the same in all groups.
    replica: ReplicaId,
    /// Voters of the metadata group.
    metadata_members: Membership,
    /// Open files of all partitions; their number is limited.
    files: OpenFiles,
    /// The Raft state that was persisted when the broker started. Each entry is removed when its group is
    /// opened.
    saved: Mutex<HashMap<GroupId, GroupState>>,
    tails: Mutex<TailBudget>,
}

impl Opener {
    pub(crate) fn new(
        dir: Arc<DataDir>,
        env: Env,
        node: NodeId,
        nodes: &[NodeId],
        saved: Vec<GroupState>,
        tail_cache_bytes: u64,
        files: OpenFiles,
    ) -> Self {
        let replicas = nodes.iter().map(|node| node.first_replica());
        let saved = saved
            .into_iter()
            .map(|state| (state.group, state))
            .collect();
        let replica = node.replica(dir.meta().incarnation);
        let tails = TailBudget {
            free: tail_cache_bytes,
            shares: BTreeMap::new(),
        };
        Self {
            dir,
            env,
            node,
            replica,
            metadata_members: Membership::of_voters(replicas),
            files,
            saved: Mutex::new(saved),
            tails: Mutex::new(tails),
        }
    }

    pub(crate) fn dir(&self) -> &DataDir {
        &self.dir
    }

    /// Opens the replica of the metadata group.
    pub(crate) fn open_metadata(&self) -> Result<Replica<FileEnv>, OpenError> {
        let members = self.metadata_members.clone();
        let mut config = self.replica_config(METADATA_GROUP, self.replica, members);
        config.state_machine = true;
        config.entry_bytes_max = u32::try_from(COMMAND_BYTES_MAX).expect("a limit of 1 MiB");
        self.open(
            &PartitionName::metadata(),
            &PartitionMeta::metadata(self.replica.get()),
            config,
        )
    }

    /// Opens the replica of a partition. `None`: it stays offline, because its data is in another data directory of this node.
    pub(crate) fn open_partition(
        &self,
        topic: &Topic,
        partition: u32,
        settings: &TopicSettings,
    ) -> Result<Option<Replica<FileEnv>>, OpenError> {
        if self.is_offline(topic, partition)? {
            return Ok(None);
        }
        let placed = &topic.partitions[partition as usize];
        let replica = self.replica_of(placed);
        let members = match placed.founders[..] {
            [_] => Membership::of_voters([replica]),
            _ => placed.founding_members(),
        };
        let group = placed.group;
        let mut config = self.replica_config(group, replica, members);
        config.tune(tuning(settings));
        // The first replica campaigns first, so that it leads a new partition without waiting for an election
        // timeout.
        config.campaigns_first = placed.founders.first() == Some(&replica);
        if topic.name == GROUPS_TOPIC {
            // Its entries are commands. The group coordinator keeps their result in memory, so a tail cache
            // is not needed.
            config.state_machine = true;
            config.entry_bytes_max = GROUP_COMMAND_BYTES_MAX;
            config.uncommitted_bytes_max = GROUP_UNCOMMITTED_BYTES_MAX;
        } else {
            let mut tails = self.tails.lock().expect("no holder panics");
            config.tail_cache_bytes = tails.take(group);
        }
        let name = PartitionName::new(&topic.name, partition);
        let meta = PartitionMeta::new(topic.id.0, group.0, replica.get());
        self.open(&name, &meta, config).map(Some)
    }

    /// Returns the id of this node's replica of a partition.
    ///
    /// It changes with each data directory that was registered for this node, unless the group needs the vote of the
    /// replica to replace it. In such a group no other replica of this node can have voted.
    fn replica_of(&self, partition: &TopicPartition) -> ReplicaId {
        let founder = partition.founder_on(self.node);
        match partition.founders.len() {
            2 => founder.unwrap_or(self.replica),
            _ => self.replica,
        }
    }

    /// Whether the data of this partition is in another data directory of this node, and the other replicas, if there are any,
    /// cannot replace it.
    fn is_offline(&self, topic: &Topic, partition: u32) -> Result<bool, OpenError> {
        let placed = &topic.partitions[partition as usize];
        let founder = placed.founder_on(self.node);
        let Some(founder) = founder.filter(|id| *id != self.replica && !placed.can_replace())
        else {
            return Ok(false);
        };
        let name = PartitionName::new(&topic.name, partition);
        let want = PartitionMeta::new(topic.id.0, placed.group.0, founder.get());
        let found = self.dir.replica_in(&name, &want)?;
        // Versions before feature level 2 recreated a partition without another replica under the node's new id.
        let is_here = |id| id == founder.get() || placed.founders.len() == 1;
        Ok(!found.is_some_and(is_here))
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

    /// Releases the tail cache of a removed partition.
    pub(crate) fn forget(&self, group: GroupId) {
        self.tails
            .lock()
            .expect("no holder panics")
            .give_back(group);
    }

    fn replica_config(
        &self,
        group: GroupId,
        replica: ReplicaId,
        members: Membership,
    ) -> ReplicaConfig {
        let mut config = ReplicaConfig::new(group, replica, members);
        config.tail_cache_bytes = 0;
        config.removal = Removal::Background;
        config.heartbeat_ticks = HEARTBEAT_TICKS;
        config.quiesce_ticks = QUIESCE_TICKS;
        // A lost data directory is detected before any replica is opened (see `cluster::bootstrap`), and a
        // lost partition directory by its persisted Raft state. So an empty log without Raft state belongs to
        // a new replica.
        config.first_start = true;
        config
    }

    /// Returns the persisted state for the replica that is opened: that of an earlier replica of this node, if the data
    /// directory was replaced and has returned.
    fn take_over(&self, state: GroupState, replica: ReplicaId) -> GroupState {
        if NodeId::of(state.replica) == Some(self.node) && state.replica < replica {
            return state.taken_over_by(replica);
        }
        state
    }

    /// Whether entries that this replica has acknowledged may be missing.
    fn possible_data_loss(
        &self,
        name: &PartitionName,
        flush: Flush,
        recovery: &Recovery,
    ) -> Result<bool, DataDirError> {
        let shutdown_state = self.dir.shutdown_state();
        if flush == Flush::Sync {
            // A killed process cannot leave a partial write that is followed by more segments, so this is
            // corruption.
            return Ok(recovery.segments_dropped > 0 && !shutdown_state.was_unclean());
        }
        if recovery.bytes_cut > 0 || recovery.segments_dropped > 0 {
            // A partial write cannot be distinguished from corruption here.
            shutdown_state.mark_unclean()?;
        }
        if shutdown_state.was_unclean() {
            tracing::warn!(
                partition = %name,
                "unclean shutdown or corrupt files: with flush=os this replica may be missing its latest records; it copies them \
                 from the other replicas, if there are any"
            );
        }
        Ok(shutdown_state.was_unclean())
    }

    fn open(
        &self,
        name: &PartitionName,
        meta: &PartitionMeta,
        mut config: ReplicaConfig,
    ) -> Result<Replica<FileEnv>, OpenError> {
        let folder = self.dir.open_partition(name, meta)?;
        let path = folder.path;
        let saved = self
            .saved
            .lock()
            .expect("no holder panics")
            .remove(&config.group)
            .map(|state| self.take_over(state, config.replica));
        if let (true, Some(saved)) = (folder.created, &saved) {
            if !saved.membership.members.is_sole_voter(config.replica) {
                // It may have acknowledged entries that are now missing.
                return Err(OpenError::Emptied { path });
            }
            // There is no other copy. The data loss must at least be logged.
            tracing::error!(
                partition = %name,
                group = %config.group,
                committed_index = %saved.commit,
                "partition directory is missing and there is no other replica: all its records are lost; created an empty log"
            );
        }
        let saved = saved.filter(|_| !folder.created);
        let env = FileEnv::sharing(&path, &self.files).map_err(|source| OpenError::Files {
            path: path.clone(),
            source,
        })?;
        let options = LogOptions {
            initial_index: 1,
            segment_bytes: u64::MAX,
            auto_roll: false,
            // Not the current limit of the topic: records that were written under an earlier limit must
            // remain readable.
            record_bytes_max: RECORD_BYTES_MAX,
            ..LogOptions::default()
        };
        let began = self.env.monotonic();
        let log = poll_ready(Log::open_with(env, options)).map_err(|source| OpenError::Log {
            path: path.clone(),
            source,
        })?;
        log_recovery(name, log.recovery(), self.env.monotonic() - began);
        if saved.is_some() {
            config.possible_data_loss =
                self.possible_data_loss(name, config.flush, log.recovery())?;
        }
        if let Some(incarnation) = self.dir.epochs().older_copy_of()
            && saved.is_some()
        {
            // Replicas with later ids have neither voted nor acknowledged anything that is missing here.
            config.possible_data_loss |= config.replica <= self.node.replica(incarnation);
            if config.members.is_sole_voter(config.replica) {
                tracing::warn!(
                    partition = %name,
                    end_index = log.end_index(),
                    "the partition has no other replica and continues with the records in this data directory; if the directory is an \
                     older copy, later records are lost"
                );
            }
        }
        let env = self.env.clone();
        Replica::open(config, log, saved, Box::new(move || env.next_u64()))
            .map_err(|source| OpenError::Replica { path, source })
    }
}

/// Returns the replica settings that follow from topic configs.
pub(super) fn tuning(settings: &TopicSettings) -> Tuning {
    Tuning {
        flush: settings.flush,
        segment_bytes: settings.segment_bytes,
        entry_bytes_max: settings.max_message_bytes,
    }
}

/// Logs the recovery of a log, unless the log had been closed cleanly.
fn log_recovery(name: &PartitionName, recovery: &Recovery, took: Duration) {
    if recovery.is_clean() {
        return;
    }
    let Recovery {
        bytes_cut,
        zeros_cut,
        segments_dropped,
        indexes_rebuilt,
        bytes_scanned,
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
    } else {
        tracing::info!(
            partition = %name,
            zeros_cut,
            indexes_rebuilt,
            bytes_scanned,
            took_ms,
            "log recovered: no data was lost"
        );
    }
}

/// Distributes the memory for tail caches. Each partition gets a share of the memory that is still free, so
/// the first ones get the most, and the total never exceeds the limit.
#[derive(Debug)]
struct TailBudget {
    free: u64,
    shares: BTreeMap<GroupId, u64>,
}

impl TailBudget {
    fn take(&mut self, group: GroupId) -> u64 {
        let share = (self.free / 32).min(PARTITION_TAIL_BYTES_MAX);
        self.free -= share;
        if let Some(before) = self.shares.insert(group, share) {
            self.free += before;
        }
        share
    }

    fn give_back(&mut self, group: GroupId) {
        self.free += self.shares.remove(&group).unwrap_or(0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tail_cache_shares_stay_within_the_budget() {
        let total = 256 << 20;
        let mut budget = TailBudget {
            free: total,
            shares: BTreeMap::new(),
        };
        assert_eq!(budget.take(GroupId(0)), PARTITION_TAIL_BYTES_MAX);
        for group in 1..5000 {
            budget.take(GroupId(group));
        }
        assert!(budget.shares.values().sum::<u64>() <= total);
        for group in 0..5000 {
            budget.give_back(GroupId(group));
            budget.give_back(GroupId(group));
        }
        assert_eq!(budget.free, total);
    }
}
