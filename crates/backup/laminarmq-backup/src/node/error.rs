//! Why a round has written no point or a partial one, and why no new history has begun.

use super::host::{AttachmentError, LogName};
use super::messages::ErrorSubject;
use crate::error::BackupError;

use crate::history::check::CheckError;
use crate::store::StoreError;
use laminarmq_types::ShardError;
use laminarmq_types::ids::NodeId;

const RESTART: &str = "`laminarmq backup restart` begins a new history";

/// No such error names a topic.
#[derive(Debug, thiserror::Error)]
pub(crate) enum RoundError {
    #[error(transparent)]
    Backup(#[from] BackupError),
    #[error("cannot continue the history: {0}; {RESTART}")]
    Unreadable(BackupError),
    #[error(
        "this cluster has not written point {0}: it runs on older copies of its data directories, or such a copy uses the same backup; {RESTART}"
    )]
    Foreign(u64),
    #[error(
        "the points after number {0} are missing in the store; check that all nodes have the same bucket or shared directory; {RESTART}, and with --store-lost it also discards the evicted records"
    )]
    Vanished(u64),
    #[error(
        "the new location of the backup lacks the object {0}, from which a tiered topic reads its old records; \
         return to the previous location, or copy its whole prefix to the new one first; \
         if that location is permanently lost, run `laminarmq backup restart --store-lost`"
    )]
    LacksTiers(String),
    #[error(
        "the backup cannot move to its new location while a partition of a tiered topic has no leader; see `laminarmq cluster health`"
    )]
    TiersUnknown,
    #[error("{}", RestartError::Awaited)]
    TierAwaited,
    #[error("{}", CheckError::Overwrites)]
    Overwrites,
    #[error(
        "the leader of the metadata keeps changing, or the store lists points that it should not; see `laminarmq cluster health` and \
         `laminarmq backup check`"
    )]
    Replaced,
    #[error(
        "no consistent point was found, because leaders or topics kept changing, or a node responds slowly; see `laminarmq cluster health`"
    )]
    NoCut,
    #[error("cannot change the metadata: {0}")]
    Commit(#[from] ShardError),
    #[error(transparent)]
    Attachment(#[from] AttachmentError),
    /// No point is of any use without the metadata.
    #[error(transparent)]
    MetadataUpload(Shortfall),
}

#[derive(Debug, thiserror::Error)]
pub enum RestartError {
    #[error("cannot pass the list of the tiers on to a new history: {0}")]
    Origins(#[from] BackupError),
    #[error(
        "no new history can begin, because a partition may have lost records, and waits for its tier from the present one; \
         return to the previous location and key until `laminarmq cluster health` passes, then copy the whole prefix or keep that key in the key file"
    )]
    Awaited,
    #[error(transparent)]
    Commit(#[from] ShardError),
}

impl From<RestartError> for RoundError {
    fn from(error: RestartError) -> Self {
        match error {
            RestartError::Origins(error) => error.into(),
            RestartError::Commit(error) => error.into(),
            RestartError::Awaited => Self::TierAwaited,
        }
    }
}

/// Why a log has not reached its end in the cut.
#[derive(Debug, Clone, thiserror::Error)]
pub(crate) enum Shortfall {
    #[error("cannot read {log}: {reason}")]
    Unreadable { log: LogName, reason: String },
    #[error("{0} has no leader, or its nodes lack the setting `backup`")]
    NoLeader(LogName),
    #[error(
        "the tier of {0} has not taken its new records, because its leader has changed or cannot commit; see `laminarmq cluster health`"
    )]
    TierBehind(LogName),
    #[error(
        "the tier of {0} is under repair, and has not taken its records again; if this lasts, see `laminarmq cluster health` for corrupt segments"
    )]
    TierUnderRepair(LogName),
    #[error("node {0} has stopped or was unreachable during its upload")]
    NodeLost(NodeId),
    #[error("node {0} cannot reach the store")]
    CutOff(NodeId),
    #[error("node {node} cannot upload: {error}")]
    Store { node: NodeId, error: StoreError },
}

impl RoundError {
    /// Whether the store has responded, but may lack objects that it has acknowledged.
    pub(crate) fn doubts_store(&self) -> bool {
        matches!(
            self,
            Self::Backup(BackupError::Store(
                StoreError::Permanent(_) | StoreError::Denied(_)
            )) | Self::Unreadable(_)
                | Self::Foreign(_)
                | Self::Vanished(_)
                | Self::LacksTiers(_)
        )
    }

    pub(crate) fn is_outage(&self) -> bool {
        matches!(
            self,
            Self::Backup(BackupError::Store(StoreError::Transient(_)))
        )
    }

    pub(super) fn is_store_full(&self) -> bool {
        matches!(
            self,
            Self::Backup(BackupError::Store(StoreError::Full(_)))
                | Self::MetadataUpload(Shortfall::Store {
                    error: StoreError::Full(_),
                    ..
                })
        )
    }
}

impl Shortfall {
    pub(super) fn subject(&self) -> ErrorSubject {
        match self {
            Self::Unreadable {
                log: LogName::Partition { topic, .. },
                ..
            }
            | Self::TierBehind(LogName::Partition { topic, .. })
            | Self::TierUnderRepair(LogName::Partition { topic, .. })
            | Self::NoLeader(LogName::Partition { topic, .. }) => {
                ErrorSubject::Topic(topic.clone())
            }
            _ => ErrorSubject::Cluster,
        }
    }
}
