//! Feature levels: which additions to the metadata log, the partitions and the topic configs may be written.
//!
//! - Nodes stop on metadata commands, log entries and topic configs that they do not know. So each addition belongs to a level,
//!   and is written only once the cluster has finalized that level. Until then, nodes can return to the previous version.
//! - Each node sends the highest level that its program supports when it connects to another node.
//! - A level is finalized by a command of the metadata group, never lowered, and only while all nodes support it: at once in a
//!   new cluster or a new data directory of a single node, otherwise on request, or after all nodes have supported it for a day.
//! - Nodes whose program does not support the finalized level are not connected.
//!
//! To add a feature: add it to [`Feature`] with a new level, because released programs claim to know all of the existing ones, and
//! check [`FeatureLevel::has`] before it is written.

use std::fmt;

/// Name of the level in the Kafka protocol (ApiVersions, UpdateFeatures).
pub const NAME: &str = "laminarmq.level";

/// A feature level. Level 1 is the first version, which cannot finalize a level.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct FeatureLevel(pub u16);

/// An addition since the first version that earlier programs do not know.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Feature {
    /// Requests between nodes about offline replicas.
    OfflineReplicas,
    /// Requests between nodes about their addresses for clients.
    ClientAddresses,
    /// Topics with `cleanup.policy=compact`, and batches without some of their records.
    Compaction,
    /// Requests between nodes about the epochs of their data directories.
    DirectoryEpochs,
    /// All topic configs of Kafka 4 with other values than their defaults.
    AllTopicConfigs,
    /// Broker configs that clients change.
    DynamicConfigs,
    /// Sparse segments, filler entries, and messages between replicas about the progress of compaction.
    SparseSegments,
    /// Configs of groups, and log levels that clients change.
    GroupAndLoggerConfigs,
    /// Checkpoints in the metadata log, which is trimmed before them.
    MetadataCheckpoints,
    /// Nodes that join and leave, and partitions that move.
    Membership,
    /// Metadata commands whose guards are checked when they are applied.
    GuardedMembership,
    /// Replicas of internal topics that do not vote.
    NonVotingReplicas,
    /// Requests between nodes for the offsets of partitions and the state of the metadata quorum.
    ClusterQueries,
    /// Messages between replicas that repair corrupt entries, and reports about corrupt replicas and slow disks.
    Repair,
    /// Users, ACLs, quotas, certificate authorities and the keys of nodes.
    Security,
    /// The journal in the data directory.
    Journal,
    /// Checkpoints of consumer groups with other commands between their chunks.
    InterleavedCheckpoints,
    /// A connection between nodes for forwarded requests.
    ForwardLane,
    /// Transactions: their topic, their entries in partitions, their offsets in groups, and their requests between nodes.
    Transactions,
    /// Groups with the consumer protocol.
    ConsumerProtocol,
    /// Requests of the HTTP API between nodes.
    Relay,
    /// The topic of the schema registry, and the topic config `schema.validation`.
    Schemas,
    /// Floors of producer ids, skipped schema ids, and the requests between nodes after a restore.
    Restores,
    /// The deletion of single offsets of an open transaction.
    PendingDeletions,
    /// Further syntax of schemas, further settings of the schema registry, and reserved schema ids.
    ExtendedSchemas,
    /// Requests between nodes that end a session, and that list the groups of a topic.
    ConsoleQueries,
    /// Segments that compaction has merged.
    MergedSegments,
    /// Share groups and queues: their entries in partitions, their configs, their group commands, and their requests between nodes.
    Queues,
    /// Backups to a bucket, and restores from it: their metadata commands, their configs, and their requests between nodes.
    Backups,
    /// Partitions with one replica that stay offline after a loss: the doubt of a sole voter, and its report to other nodes. Only from
    /// this level on does a journal that is missing after a crash prove a loss, because earlier programs create it when they need it.
    LostPartitions,
    /// Requests between nodes that pass a third one, that return start offsets, and that say what a deletion frees.
    Detours,
    /// Ids, notes and parked jobs of queues, their further configs and requests, the metadata command that swaps a config, and
    /// relayed requests in parts.
    JobControl,
    /// Mirrors: their marks in partitions, and their config.
    Mirrors,
    /// The topic configs that Kafka 4.4 has added.
    LaterTopicConfigs,
    /// Tiered storage: its config, tiers in checkpoints and in restore points, and their requests between nodes.
    Tiering,
    /// The requests with which the console reads the history of topics, queues and nodes, and the details of a node.
    Histories,
    /// Leader epochs in the cursors of the HTTP API, which clients take from one node to another.
    CursorEpochs,
    /// The jobs and the ids of mirrored queues, and the commits of transactions that another cluster has made.
    Standby,
    /// Uploads of tiers in slices, restore points that name those, and the requests between nodes about the reach of the store.
    TierSlices,
    /// The removals of jobs in their ids, the duplicates in the response to a batch, and the search for an id.
    FreeIds,
    /// Marks on topics whose replication factor or retention came from a default, and the commands that make them follow it.
    FollowedDefaults,
    /// The request between nodes for how far consumer groups have read the queues.
    ReadPositions,
    /// Logouts in the metadata.
    StoredLogouts,
    /// Frames between nodes that are sent in slices.
    SlicedFrames,
    /// Leases that a new leader has extended, and the holders of leases that have ended, in the ledgers of queues.
    LateOutcomes,
}

impl Feature {
    /// The level that the feature belongs to.
    pub const fn level(self) -> FeatureLevel {
        match self {
            Self::OfflineReplicas
            | Self::ClientAddresses
            | Self::Compaction
            | Self::DirectoryEpochs => FeatureLevel(2),
            Self::AllTopicConfigs | Self::DynamicConfigs => FeatureLevel(3),
            Self::SparseSegments | Self::MetadataCheckpoints | Self::GroupAndLoggerConfigs => {
                FeatureLevel(4)
            }
            Self::Membership => FeatureLevel(5),
            Self::GuardedMembership
            | Self::NonVotingReplicas
            | Self::ClusterQueries
            | Self::Repair => FeatureLevel(6),
            Self::Security => FeatureLevel(7),
            Self::Journal => FeatureLevel(8),
            Self::InterleavedCheckpoints | Self::ForwardLane | Self::Transactions => {
                FeatureLevel(9)
            }
            Self::ConsumerProtocol => FeatureLevel(10),
            Self::Relay => FeatureLevel(11),
            Self::Schemas => FeatureLevel(12),
            Self::Restores | Self::PendingDeletions => FeatureLevel(13),
            Self::ExtendedSchemas => FeatureLevel(14),
            Self::ConsoleQueries => FeatureLevel(15),
            Self::MergedSegments => FeatureLevel(16),
            Self::Queues => FeatureLevel(17),
            Self::Backups => FeatureLevel(18),
            Self::LostPartitions => FeatureLevel(19),
            Self::Detours => FeatureLevel(20),
            Self::JobControl => FeatureLevel(21),
            Self::Mirrors | Self::LaterTopicConfigs => FeatureLevel(22),
            Self::Tiering => FeatureLevel(23),
            Self::Histories => FeatureLevel(24),
            Self::CursorEpochs | Self::Standby | Self::TierSlices | Self::FreeIds => {
                FeatureLevel(25)
            }
            Self::FollowedDefaults
            | Self::ReadPositions
            | Self::StoredLogouts
            | Self::SlicedFrames
            | Self::LateOutcomes => FeatureLevel(26),
        }
    }
}

impl FeatureLevel {
    /// The level of the first version, and of every cluster until another one is finalized.
    pub const FIRST: Self = Self(1);
    /// The highest level that this program supports.
    pub const SUPPORTED: Self = Self(26);

    /// Whether the feature is part of this level.
    pub const fn has(self, feature: Feature) -> bool {
        feature.level().0 <= self.0
    }
}

impl Default for FeatureLevel {
    fn default() -> Self {
        Self::FIRST
    }
}

impl fmt::Display for FeatureLevel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}
