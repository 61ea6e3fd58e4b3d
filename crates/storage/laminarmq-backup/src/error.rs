//! Why a backup cannot be read or written.

use crate::store::StoreError;

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum BackupError {
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error(
        "the object {0} of the backup is missing; check the lifecycle rules of the bucket, or use another point"
    )]
    Missing(String),
    #[error(
        "the object {0} of the backup was altered or truncated; restore an earlier version of it, or use another point; if the newest point needs it, run `laminarmq backup restart`"
    )]
    Altered(String),
    #[error(
        "the object {0} of the backup has a newer format; use the version of laminarmq that wrote it"
    )]
    Newer(String),
    #[error("the backup is encrypted; name its key with --backup-key-file")]
    NeedsKey,
    #[error("the backup is encrypted with another key; check --backup-key-file")]
    WrongKey,
    #[error(
        "the backup is not encrypted, but a key was given; leave out --backup-key-file if that is expected"
    )]
    NotEncrypted,
    #[error("point {point} of the backup is inconsistent: {reason}; use another point")]
    Inconsistent { point: u64, reason: String },
    #[error("the backup has no {0}; `laminarmq backup list` shows its points")]
    NoPoint(String),
}

impl BackupError {
    /// Whether it concerns only one object.
    pub fn is_damage(&self) -> bool {
        matches!(self, Self::Missing(_) | Self::Altered(_))
    }
}
