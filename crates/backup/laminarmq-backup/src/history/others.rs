//! Describes the other histories in a store. No cluster lets them expire, unless it still writes them.

use super::folder::History;
use crate::error::BackupError;
use crate::format::names::{DATA, HistoryId, POINTS, TIER};
use crate::limits::OTHER_HISTORIES_MAX;
use futures_util::TryStreamExt;
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct OtherHistory {
    pub id: HistoryId,
    pub bytes: u64,
    /// Whether some history still needs objects of its tiers.
    pub is_borrowed: bool,
}

impl History {
    pub(crate) async fn others(&self) -> Result<Vec<OtherHistory>, BackupError> {
        let mut histories = self.bucket().histories().await?;
        histories.retain(|other| other.id != self.id);
        if histories.is_empty() {
            return Ok(Vec::new());
        }
        let borrowed = self.bucket().borrowed().await?;
        let mut others = Vec::new();
        for history in histories.iter().take(OTHER_HISTORIES_MAX) {
            others.push(OtherHistory {
                id: history.id,
                bytes: history.bytes().await?,
                is_borrowed: borrowed.has_part_of(history.id),
            });
        }
        others.retain(|other| other.bytes > 0);
        Ok(others)
    }

    async fn bytes(&self) -> Result<u64, BackupError> {
        let mut bytes = 0_u64;
        for folder in [POINTS, DATA, TIER] {
            let mut objects = self.objects_in(folder, 0);
            while let Some(object) = objects.try_next().await? {
                bytes = bytes.saturating_add(object.bytes);
            }
        }
        Ok(bytes)
    }
}
