//! Protects the tiers that a restored topic borrows, until the rounds of the backup do.
//!
//! The history of this cluster gets the mark first, and the point is checked afterwards. An expiry deletes its points before it reads the
//! marks, so either it sees the mark, or the check fails.

use super::{Archive, RestoreError};
use crate::NodeContext;
use laminarmq_backup::{History, HistoryId, TiersByGroup};
use laminarmq_metadata::Topic;
use std::sync::Arc;

pub(super) async fn mark(node: &NodeContext, archive: &Archive) -> Result<(), RestoreError> {
    if archive.tiers().next().is_none() {
        return Ok(());
    }
    let (history, point) = next_point_with_topic(node)?;
    history
        .mark_borrowed(point, node.env.next_u64(), archive.tiers())
        .await?;
    let number = archive.point.summary.number;
    if !archive.history.has_point(number).await? {
        return Err(RestoreError::Expired(number));
    }
    Ok(())
}

/// Lets the partitions of the new topic get their tiers back if they lose their files before that point.
pub(super) async fn write_origins(
    node: &NodeContext,
    topic: &Topic,
    archive: &Archive,
) -> Result<(), RestoreError> {
    let numbered = topic.partitions.iter().enumerate();
    let tiers = TiersByGroup::from_iter(numbered.filter_map(|(number, partition)| {
        Some((partition.group, Arc::new(archive.tier(number)?.borrowed())))
    }));
    if !tiers.is_empty() {
        let (history, point) = next_point_with_topic(node)?;
        history
            .write_origins(point, node.env.next_u64(), tiers)
            .await?;
    }
    Ok(())
}

/// The round for the next point may have begun already, without the topic.
fn next_point_with_topic(node: &NodeContext) -> Result<(History, u64), RestoreError> {
    let backup = node.backup.as_ref().ok_or(RestoreError::NoBackup)?;
    let claims = node.image().backup().clone();
    if claims.location != backup.location.to_string() {
        return Err(RestoreError::NoHistory);
    }
    Ok((
        backup.bucket.history(HistoryId(claims.history)),
        claims.number + 2,
    ))
}
