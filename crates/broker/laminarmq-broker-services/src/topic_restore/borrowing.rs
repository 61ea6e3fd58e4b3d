//! Protects the tiers that a restored topic borrows, until the rounds of the backup do.
//!
//! The history of this cluster gets the mark first, and the point is checked afterwards. An expiry deletes its points before it reads the
//! marks, so either it sees the mark, or the check fails.

use super::{Archive, RestoreError};
use crate::NodeContext;
use laminarmq_backup::HistoryId;

pub(super) async fn mark(node: &NodeContext, archive: &Archive) -> Result<(), RestoreError> {
    if archive.tiers().next().is_none() {
        return Ok(());
    }
    let backup = node.backup.as_ref().ok_or(RestoreError::NoBackup)?;
    let claims = node.image().backup().clone();
    if claims.location != backup.location.to_string() {
        return Err(RestoreError::NoHistory);
    }
    let history = backup.bucket.history(HistoryId(claims.history));
    // The round for the next point may have begun already, without the topic.
    history
        .mark_borrowed(claims.number + 2, node.env.next_u64(), archive.tiers())
        .await?;
    let number = archive.point.summary.number;
    if !archive.history.has_point(number).await? {
        return Err(RestoreError::Expired(number));
    }
    Ok(())
}
