//! Decides how a node opens its replicas: under which id, with which saved state, and whether they may vote at once.

use super::partition::{Assignment, TopicPartition};
use super::state::Topic;
use crate::topics::TopicSettings;
use laminarmq::{Log, LogEnv, LogOptions, Recovery, poll_ready};
use laminarmq_replica::{
    Flush, GroupId, GroupState, Jobs, LogIndex, Membership, MembershipAt, PRODUCERS_BYTES_MAX,
    Removal, ReplicaConfig, ReplicaId, TierUse, Tuning,
};
use laminarmq_types::ids::{METADATA_GROUP, NodeId};
use laminarmq_types::limits::{
    BATCH_BYTES_MAX, COMMAND_BYTES_MAX, GROUP_COMMAND_BYTES_MAX, GROUP_UNCOMMITTED_BYTES_MAX,
    HEARTBEAT_TICKS, METADATA_CHECKPOINT_BYTES_MIN, QUIESCE_TICKS,
};
use laminarmq_types::topic_names::{GROUPS_TOPIC, TRANSACTIONS_TOPIC, is_internal};

/// Maximum length of a record in the log of any partition.
const RECORD_BYTES_MAX: u64 = BATCH_BYTES_MAX as u64;
const _: () = assert!(PRODUCERS_BYTES_MAX <= RECORD_BYTES_MAX);
const _: () = assert!(COMMAND_BYTES_MAX as u64 <= RECORD_BYTES_MAX);
const _: () = assert!(GROUP_COMMAND_BYTES_MAX as u64 <= RECORD_BYTES_MAX);

/// The replicas of one data directory of a node.
#[derive(Debug, Clone, Copy)]
pub struct LocalReplicas {
    node: NodeId,
    incarnation: u32,
}

/// What the data directory has of a replica.
#[derive(Debug)]
pub struct StoredReplica {
    pub state: Option<GroupState>,
    /// Whether the directory of the partition existed.
    pub has_directory: bool,
    /// Whether its topic is compacted.
    pub is_compacted: bool,
}

/// The directory of a partition is missing, no other voter has its entries, and the node must not go on without them.
#[derive(Debug, PartialEq, Eq)]
pub struct Emptied;

impl LocalReplicas {
    pub fn new(node: NodeId, incarnation: u32) -> Self {
        Self { node, incarnation }
    }

    /// The options of the log of any partition.
    pub fn log_options() -> LogOptions {
        LogOptions {
            initial_index: 1,
            segment_bytes: u64::MAX,
            auto_roll: false,
            // Not the current limit of the topic: records that were written under an earlier limit must
            // remain readable.
            record_bytes_max: RECORD_BYTES_MAX,
            ..LogOptions::default()
        }
    }

    /// The settings of the replica of the metadata group, in a cluster that these nodes have founded.
    pub fn metadata_config(&self, nodes: &[NodeId]) -> ReplicaConfig {
        let members = Membership::of_voters(nodes.iter().map(|node| node.first_replica()));
        let mut config =
            replica_config(METADATA_GROUP, self.node.replica(self.incarnation), members);
        config.state_machine = true;
        config.entry_bytes_max = u32::try_from(COMMAND_BYTES_MAX).expect("a limit of 1 MiB");
        config.segment_bytes = METADATA_CHECKPOINT_BYTES_MIN;
        config
    }

    /// The settings of the replica of a partition, without a tail cache.
    pub fn partition_config(
        &self,
        topic: &Topic,
        placed: &TopicPartition,
        tuning: Tuning,
    ) -> ReplicaConfig {
        let replica = self.assignment(placed).id;
        let members = if placed.is_alone() {
            Membership::of_voters([replica])
        } else {
            placed.members.members.clone()
        };
        let group = placed.group;
        let mut config = replica_config(group, replica, members);
        config.members_index = placed.members.index;
        config.tune(tuning);
        // The first replica campaigns first, so that it leads a new partition without waiting for an election
        // timeout.
        config.campaigns_first = placed.revision == 0
            && placed
                .replicas
                .first()
                .is_some_and(|it| it.first == replica);
        config.has_copies = is_internal(&topic.name);
        config.hides_commands = topic.name == TRANSACTIONS_TOPIC;
        if topic.name == GROUPS_TOPIC || config.hides_commands {
            // Its entries are commands.
            config.state_machine = true;
            config.entry_bytes_max = GROUP_COMMAND_BYTES_MAX;
            config.uncommitted_bytes_max = GROUP_UNCOMMITTED_BYTES_MAX;
        }
        config
    }

    /// Whether the data of this partition is in another data directory of this node, and the other replicas, if there are any,
    /// cannot replace it. `stored` returns the replica that this directory has of the partition.
    pub fn is_offline<E>(
        &self,
        placed: &TopicPartition,
        stored: impl FnOnce() -> Result<Option<ReplicaId>, E>,
    ) -> Result<bool, E> {
        let Assignment {
            first,
            id,
            incarnation,
        } = self.assignment(placed);
        if incarnation != self.incarnation {
            return Ok(stored()? != Some(id));
        }
        // Versions before feature level 2 recreated a partition without another replica under the node's new id.
        let was_replaced = placed.is_alone() && !placed.members.members.contains(id);
        Ok(was_replaced && stored()?.is_none_or(|it| it < first))
    }

    /// The replica of this node, which the partition must have.
    pub fn assignment(&self, placed: &TopicPartition) -> Assignment {
        placed
            .assignment(self.node)
            .expect("only local partitions are opened")
    }

    /// Whether files or a saved state are from before the partition moved away from this node. They are not used again.
    pub fn is_obsolete(&self, placed: &TopicPartition, stored: ReplicaId) -> bool {
        NodeId::of(stored) == Some(self.node) && stored < self.assignment(placed).first
    }

    /// Returns the state that a replica starts with; `None`: it is new, or begins again. It takes over the state of an earlier
    /// replica of this node, if the data directory was replaced and has returned. `placed` is `None` for the metadata group.
    pub fn saved_state(
        &self,
        placed: Option<&TopicPartition>,
        config: &mut ReplicaConfig,
        stored: StoredReplica,
    ) -> Result<Option<GroupState>, Emptied> {
        let is_obsolete = |state: &GroupState| {
            placed.is_some_and(|placed| self.is_obsolete(placed, state.replica))
        };
        let Some(mut state) = stored.state.filter(|it| !is_obsolete(it)) else {
            return Ok(None);
        };
        let is_alone = placed.is_some_and(TopicPartition::is_alone);
        if NodeId::of(state.replica) == Some(self.node) && state.replica < config.replica {
            state = state.taken_over_by(config.replica);
            config.discards_log = stored.is_compacted && !is_alone;
        }
        if is_alone || state.membership.index < config.members_index {
            // The members that it has saved may have deleted their files.
            state.membership = MembershipAt {
                index: config.members_index.max(state.membership.index),
                members: config.members.clone(),
            };
        }
        if !stored.has_directory
            && !is_alone
            && state.membership.members.is_sole_voter(config.replica)
        {
            return Err(Emptied);
        }
        // With other voters, a replica without its directory is in doubt.
        Ok((stored.has_directory || !is_alone).then_some(state))
    }

    /// Prepares a replica that has a log and no saved state, in a directory that has lost `raft-state` in the incarnation
    /// `lost_in`. `is_compacted` is as in [`StoredReplica`].
    pub fn without_state(
        &self,
        placed: Option<&TopicPartition>,
        config: &mut ReplicaConfig,
        is_compacted: bool,
        lost_in: Option<u32>,
    ) {
        let since = placed.map_or(self.incarnation, |it| self.assignment(it).incarnation);
        let keeps_id = lost_in.is_none_or(|it| since <= it);
        config.state_was_lost = true;
        config.possible_data_loss = keeps_id;
        // As for any new member that finds the log of an earlier one.
        config.discards_log =
            is_compacted && !keeps_id && !placed.is_some_and(TopicPartition::is_alone);
    }

    /// Prepares the only voter of the metadata to continue without a saved state. Its log may not have the change that made it that.
    /// It adds the learners again as the leader.
    pub fn as_only_voter(config: &mut ReplicaConfig) {
        config.members = Membership::of_voters([config.replica]);
        // No change in the log is applied again.
        config.members_index = LogIndex(u64::MAX);
    }

    /// Opens the log of a replica, also if it is corrupt. `saved` is the result of [`Self::saved_state`].
    pub fn open_log<E: LogEnv>(
        env: E,
        config: &ReplicaConfig,
        saved: Option<&GroupState>,
    ) -> Result<Log<E>, laminarmq::OpenError> {
        // Without a state, only the other replicas know what was trimmed.
        let must_ask = config.state_was_lost && !config.members.is_sole_voter(config.replica);
        let start = saved
            .map(|it| it.start.index.get())
            .or(must_ask.then_some(1));
        poll_ready(Log::open_damaged(env, Self::log_options(), start))
    }

    /// Whether the recovery of a log counts as an unclean shutdown of the host: without syncs, a partial write cannot be
    /// distinguished from corruption.
    pub fn shows_unclean_shutdown(config: &ReplicaConfig, recovery: &Recovery) -> bool {
        config.flush == Flush::Os && (recovery.bytes_cut > 0 || recovery.segments_dropped > 0)
    }

    /// Whether entries that a replica with a saved state has acknowledged may be missing. `older_copy_of` is the incarnation in
    /// which the data directory was found to be an older copy.
    pub fn possible_data_loss(
        &self,
        placed: Option<&TopicPartition>,
        config: &ReplicaConfig,
        recovery: &Recovery,
        was_unclean: bool,
        older_copy_of: Option<u32>,
    ) -> bool {
        let by_crash = match config.flush {
            // A killed process cannot leave a partial write that is followed by more segments, so this is corruption.
            Flush::Sync => recovery.segments_dropped > 0 && !was_unclean,
            Flush::Os => was_unclean,
        };
        // Replicas with later ids have neither voted nor acknowledged anything that is missing here.
        let since = placed.map_or(self.incarnation, |it| self.assignment(it).incarnation);
        by_crash || recovery.lacks_last_segment || older_copy_of.is_some_and(|it| since <= it)
    }
}

fn replica_config(group: GroupId, replica: ReplicaId, members: Membership) -> ReplicaConfig {
    let mut config = ReplicaConfig::new(group, replica, members);
    config.tail_cache_bytes = 0;
    config.removal = Removal::Background;
    config.jobs = Jobs::Background;
    config.heartbeat_ticks = HEARTBEAT_TICKS;
    config.quiesce_ticks = QUIESCE_TICKS;
    // A lost data directory is detected before any replica is opened (see `cluster::bootstrap`), and a
    // lost partition directory by its persisted Raft state. So an empty log without Raft state belongs to
    // a new replica.
    config.first_start = true;
    config
}

/// Returns the replica settings that follow from topic configs and the size of the disk.
pub fn tuning(settings: &TopicSettings, disk_bytes: u64) -> Tuning {
    Tuning {
        flush: settings.flush,
        segment_bytes: settings.segment_bytes_on(disk_bytes),
        // A queue of dead letters applies its limit only to clients, when it validates their batches.
        entry_bytes_max: if settings.queue.is_declared && settings.queue.takes_dead_letters {
            BATCH_BYTES_MAX
        } else {
            settings.max_message_bytes
        },
        tier_use: if !settings.tiering.is_enabled {
            TierUse::Off
        } else if settings.follows_source() || settings.restore.is_some() {
            TierUse::SourceOffsets
        } else {
            TierUse::OwnOffsets
        },
    }
}
