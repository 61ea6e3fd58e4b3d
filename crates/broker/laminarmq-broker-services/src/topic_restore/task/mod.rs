//! Restores topics from the backup, on a thread of its own.
//!
//! - The leader of each partition downloads it, and [imports](laminarmq_replica::import) it. The next leader continues from the log.
//! - The leader of the first partition opens the topic to clients, once all partitions have committed the end of their import.
//!   A queue also waits for its dead letters.

mod copy;
mod ledgers;
mod schedules;
mod target;

use crate::NodeContext;
use crate::backup::commit;
use crate::topic_restore::limits::{
    CHECK_INTERVAL, FAILURE_PAUSE_FACTOR, FAILURE_PAUSE_MAX, FAILURE_PAUSE_MIN, PARTITIONS_AT_ONCE,
    SIZE_CLASS_LIMITS,
};
use crate::topic_restore::state::Failure;
use crate::topic_restore::{Archive, RestoreError, borrowing, dead_letters, offsets, progress};
use futures_util::future::join_all;
use laminarmq_broker_node::base::env::pause;
use laminarmq_broker_node::base::supervisor::Work;
use laminarmq_metadata::topics::settings::{RESTORE_SOURCE, RestoreSource};
use laminarmq_metadata::{Command, TopicImage};
use laminarmq_types::backup::BackupCommand;
use std::sync::Arc;

#[inline(never)]
pub fn run(node: Arc<NodeContext>) -> Work {
    Box::pin(async move {
        let mut stopping = node.stopping.clone();
        let classes =
            (0..=SIZE_CLASS_LIMITS.len()).map(|size_class| restore_all(&node, size_class));
        tokio::select! {
            _ = join_all(Vec::from_iter(classes)) => {}
            // An error means that the broker has stopped.
            _ = stopping.wait_for(|stop| *stop) => {}
        }
    })
}

async fn restore_all(node: &NodeContext, size_class: usize) {
    let mut images = node.image.clone();
    loop {
        let image = Arc::clone(&images.borrow_and_update());
        node.topic_restores.forget_deleted(&image);
        let mut is_idle = true;
        for topic in image.topics() {
            let Some(source) = &topic.settings.restore else {
                continue;
            };
            is_idle = false;
            if node
                .topic_restores
                .with(topic.topic.id, |restore| restore.size_class)
                != size_class
            {
                continue;
            }
            // Each AlterTopic has all configs, so a second end of the restore would undo later changes.
            let has_ended = images.wait_for(|image| {
                image
                    .topic_by_id(topic.topic.id)
                    .is_none_or(|present| present.settings.restore.is_none())
            });
            tokio::select! {
                biased;
                _ = has_ended => {}
                () = attempt(node, topic, source) => {}
            }
        }
        if is_idle && images.changed().await.is_err() {
            return;
        }
        pause(CHECK_INTERVAL).await;
    }
}

async fn attempt(node: &NodeContext, topic: &TopicImage, source: &RestoreSource) {
    let id = topic.topic.id;
    let name = &topic.topic.name;
    let began = node.env.monotonic();
    let is_paused = node.topic_restores.with(id, |state| {
        state.failure.take_if(|failure| failure.retry_at <= began);
        state.failure.is_some()
    });
    if is_paused {
        return;
    }
    match advance(node, topic, source).await {
        Ok(()) => {}
        Err(error) if error.is_transient() => {
            tracing::debug!(topic = name, %error, "the restore of a topic was interrupted, retrying");
        }
        Err(error) => {
            let now = node.env.monotonic();
            let wait = (now.saturating_sub(began) * FAILURE_PAUSE_FACTOR)
                .clamp(FAILURE_PAUSE_MIN, FAILURE_PAUSE_MAX);
            tracing::warn!(topic = name, %error, retry_seconds = wait.as_secs(), "cannot restore a topic");
            let failure = Failure {
                reason: error.to_string(),
                retry_at: now + wait,
            };
            node.topic_restores
                .with(id, |it| it.failure = Some(failure));
        }
    }
}

async fn advance(
    node: &NodeContext,
    topic: &TopicImage,
    source: &RestoreSource,
) -> Result<(), RestoreError> {
    let id = topic.topic.id;
    let partitions = &topic.topic.partitions;
    let leads = |number: usize| {
        node.router
            .route(partitions[number].group)
            .is_some_and(|route| route.watch.status().leads)
    };
    let copied = node.topic_restores.with(id, |it| it.copied.clone());
    let due = Vec::from_iter((0..partitions.len()).filter(|it| !copied.contains(it) && leads(*it)));
    if !due.is_empty() {
        let archive = Archive::open(node, source).await?;
        let size_class = SIZE_CLASS_LIMITS.partition_point(|limit| *limit < archive.bytes());
        if node.topic_restores.with(id, |restore| {
            std::mem::replace(&mut restore.size_class, size_class)
        }) != size_class
        {
            return Ok(());
        }
        for some in due.chunks(PARTITIONS_AT_ONCE) {
            copy::partitions(node, topic, &archive, some).await?;
        }
    }
    let awaits_letters = dead_letters::unfinished(&node.image(), topic)
        .next()
        .is_some();
    if leads(0) && !awaits_letters && progress(node, id).await?.copied.len() == partitions.len() {
        finish(node, topic, source).await?;
    }
    Ok(())
}

async fn finish(
    node: &NodeContext,
    topic: &TopicImage,
    source: &RestoreSource,
) -> Result<(), RestoreError> {
    // If another node has finished it, this node learns that first, which cancels the attempt.
    commit(node, Command::Backup(BackupCommand::Barrier)).await?;
    if source.with_groups || topic.settings.tiering.is_enabled {
        let archive = Archive::open(node, source).await?;
        if source.with_groups {
            offsets::restore(node, &topic.topic, &archive).await?;
        }
        // The first mark may have ended with a later point, which lacks this topic.
        borrowing::mark(node, &archive).await?;
        borrowing::write_origins(node, &topic.topic, &archive).await?;
    }
    let mut settings = topic.topic.settings.clone();
    settings.remove(RESTORE_SOURCE);
    tracing::info!(topic = topic.topic.name, "restored all records of a topic");
    let topic_id = topic.topic.id;
    commit(node, Command::AlterTopic { topic_id, settings }).await?;
    Ok(())
}
