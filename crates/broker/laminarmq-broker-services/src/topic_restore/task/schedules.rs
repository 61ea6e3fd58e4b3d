//! Gives a restored queue its schedules, paused. The leader of the partition that has their jobs does that before it copies
//! those, so it is repeated until the restore is complete.

use super::target::Target;
use crate::NodeContext;
use crate::queues::leaders::concurrently;
use crate::queues::schedules::commit;
use crate::topic_restore::{Archive, RestoreError};
use laminarmq_metadata::TopicImage;
use laminarmq_replica::import::ImportStep;
use laminarmq_replica::queues::{Change, Positions, Update};
use laminarmq_types::ShardError;
use laminarmq_types::queues::schedules::PARTITION;
use std::sync::Arc;

pub(super) const PARTITION_NUMBER: usize = PARTITION.unsigned_abs() as usize;

pub(super) async fn restore(
    node: &NodeContext,
    archive: &Archive,
    queue: &TopicImage,
) -> Result<(), RestoreError> {
    if !queue.settings.queue.is_declared {
        return Ok(());
    }
    let metadata = archive.metadata().await?;
    let state = metadata.state();
    let old = state.topic(&archive.topic).into_iter();
    let copies = old.flat_map(|old| state.schedules().copies(old.id, queue.topic.id, true));
    let commits = Vec::from_iter(copies.map(|command| commit(node, command)));
    for result in concurrently(commits).await {
        result?;
    }
    Ok(())
}

pub(super) async fn restore_positions(
    positions: &Positions,
    target: &Target<'_>,
) -> Result<(), ShardError> {
    if positions.is_empty() {
        return Ok(());
    }
    let moves = positions
        .iter()
        .map(|(key, position)| (*key, Some(*position)));
    let update = Update {
        group: Arc::default(),
        change: Change::Positions(moves.collect()),
    };
    target.commit(ImportStep::Outcomes(update)).await
}
