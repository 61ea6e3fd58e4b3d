//! Why a backup cannot be read or written.

use crate::store::StoreError;
use laminarmq_replica::Offset;

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum BackupError {
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error(
        "the object {0} of the backup is missing; check the lifecycle rules of the bucket, or use another point"
    )]
    Missing(String),
    #[error(
        "the object {0} of the backup was altered or truncated; restore an earlier version of it, or use another point"
    )]
    Altered(String),
    #[error(
        "the store keeps failing to read the object {path} of the backup, although it reads others ({cause}); repair it there, or use another point"
    )]
    Unreadable { path: String, cause: StoreError },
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
    #[error(
        "the object {path} with tiered records {damage}; restore it from an earlier version of the bucket, or delete the records before offset {end} with `laminarmq topic trim`"
    )]
    TierDamaged {
        path: String,
        /// The first offset that it has, which may be before the start of the tier.
        start: Offset,
        /// The offset after its records.
        end: Offset,
        damage: TierDamage,
    },
    #[error(
        "the object {0} with tiered records is encrypted with another key; add that key as a further line of --backup-key-file"
    )]
    TierNeedsKey(String),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum TierDamage {
    #[error("is missing")]
    Missing,
    #[error("was altered or truncated")]
    Altered,
}

impl StoreError {
    /// The error of an upload, as it travels between nodes.
    pub(crate) fn of_upload(error: BackupError) -> Self {
        match error {
            BackupError::Store(error) => error,
            other => Self::Permanent(other.to_string()),
        }
    }
}

impl BackupError {
    /// Whether it concerns only one object.
    pub fn is_damage(&self) -> bool {
        self.damaged_name().is_some()
    }

    /// Leaves the records from this offset on out of the damage of a tier. With the local start, no advice deletes local records.
    #[must_use]
    pub fn ending_before(mut self, offset: Offset) -> Self {
        if let Self::TierDamaged { end, .. } = &mut self {
            *end = offset.min(*end);
        }
        self
    }

    /// The name of that object, without its folder.
    pub(crate) fn damaged_name(&self) -> Option<&str> {
        match self {
            Self::Missing(path) | Self::Altered(path) | Self::Unreadable { path, .. } => {
                path.rsplit('/').next()
            }
            _ => None,
        }
    }
}
