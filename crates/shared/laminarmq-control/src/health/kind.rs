//! The kinds of findings, and how severe each is.

use serde::{Deserialize, Serialize};

/// The worst first. The names are documented output.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Kind {
    SecondCluster,
    NodeDown,
    BrokenLink,
    FullDisk,
    MissingDirectory,
    LostRecords,
    Leaderless,
    NoController,
    Certificate,
    FullShare,
    ConnectionLimit,
    WaitingRequests,
    Clock,
    OverdueTransaction,
    Corrupt,
    SlowDisk,
    UnknownDisk,
    UnderReplicated,
    TooFewReplicas,
    Compaction,
    Queue,
    Schedule,
    Mirror,
    TieredStorage,
    Backup,
    LaggingVoter,
    SharedAddress,
    BlockedNode,
    Hidden,
    /// Only a reminder, because the growth may end by itself.
    FillingDisk,
    /// Only a reminder, because no command can end it without removing intact points.
    DamagedPoints,
    UnfinishedRestore,
    SuspendedExpiry,
    /// Only a reminder, because the original of the schedule may still run.
    PausedSchedule,
    /// Only a reminder, because it may have been chosen.
    OlderReplicas,
    /// Only a reminder, because a rolling restart that changes a setting waits for a healthy cluster.
    DifferentSettings,
    /// Only a reminder, because the rolling restart that adopts TLS waits for a healthy cluster.
    PlaintextLinks,
    /// About the file of `serve --apply`. Only a reminder, because a restart does not end a conflict.
    UnappliedFile,
    /// One of a later version.
    #[serde(other)]
    Other,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Severity {
    /// The cluster is healthy with it.
    Reminder,
    /// The cluster is not healthy. It is no reason against a restart, and may need one.
    Problem,
    /// The cluster is not healthy, and no further node may stop. A severity of a later version counts as this one.
    #[serde(other)]
    Critical,
}

impl Kind {
    /// A single finding may have another one.
    pub(super) fn severity(self) -> Severity {
        match self {
            Self::FillingDisk
            | Self::DamagedPoints
            | Self::UnfinishedRestore
            | Self::SuspendedExpiry
            | Self::PausedSchedule
            | Self::OlderReplicas
            | Self::DifferentSettings
            | Self::UnappliedFile
            | Self::PlaintextLinks => Severity::Reminder,
            Self::Backup
            | Self::TieredStorage
            | Self::Compaction
            | Self::Schedule
            | Self::ConnectionLimit
            | Self::TooFewReplicas => Severity::Problem,
            _ => Severity::Critical,
        }
    }
}
