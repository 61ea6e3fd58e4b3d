//! Reads the state of the metadata and of the schema registry at a point, without a disk.

use laminarmq::Record;
use laminarmq_backup::{BackupError, Download, History, Point};
use laminarmq_broker_node::limits::RECOVERY_DOWNLOAD_BYTES;
use laminarmq_kafka::batch::records;
use laminarmq_metadata::RecoveredMetadata;
use laminarmq_replica::{EntryKind, GroupId, LogIndex};
use laminarmq_schema::registry::{Fed, Follower, Registry};
use laminarmq_shard::queues::records::STORED;
use laminarmq_types::ids::METADATA_GROUP;
use laminarmq_types::topic_names::SCHEMAS_TOPIC;
use std::error::Error;
use std::ops::ControlFlow;

pub(super) fn inconsistent(point: &Point, reason: impl Into<String>) -> BackupError {
    BackupError::Inconsistent {
        point: point.summary.number,
        reason: reason.into(),
    }
}

pub(super) async fn metadata(
    history: &History,
    point: &Point,
) -> Result<RecoveredMetadata, BackupError> {
    let incomplete = || inconsistent(point, "it lacks the cluster metadata");
    let log = point
        .catalog
        .logs
        .get(&METADATA_GROUP)
        .ok_or_else(incomplete)?;
    let mut metadata = RecoveredMetadata::new(log.head.start.index);
    let apply = |entry: &Record| {
        metadata.apply(LogIndex(entry.index), &entry.value)?;
        Ok(ControlFlow::Continue(()))
    };
    let _ = visit_entries(history, point, METADATA_GROUP, EntryKind::Command, apply).await?;
    metadata
        .is_complete()
        .then_some(metadata)
        .ok_or_else(incomplete)
}

/// The highest id that was assigned, skipped or reserved. `None`: the registry was never used.
pub(super) async fn last_schema_id(
    history: &History,
    point: &Point,
) -> Result<Option<u32>, BackupError> {
    let topic = point.catalog.topics.get(SCHEMAS_TOPIC);
    let Some((&group, log)) =
        topic.and_then(|it| point.catalog.logs.get_key_value(it.groups.first()?))
    else {
        return Ok(None);
    };
    let mut registry = Registry::default();
    let mut follower = Follower::default();
    follower.restart(&mut registry, log.head.start.offset.get().cast_signed());
    let mut feed = |entry: &Record| {
        for record in records(&entry.value, &STORED)? {
            let record = record?;
            if follower.feed(
                &mut registry,
                record.offset,
                &record.value.unwrap_or_default(),
            )? == Fed::Rewound
            {
                return Ok(ControlFlow::Break(()));
            }
        }
        Ok(ControlFlow::Continue(()))
    };
    // A log that starts with a checkpoint is read three times.
    while visit_entries(history, point, group, EntryKind::Data, &mut feed)
        .await?
        .is_break()
    {}
    Ok(Some(registry.max_id()))
}

async fn visit_entries(
    history: &History,
    point: &Point,
    group: GroupId,
    kind: EntryKind,
    mut visit: impl FnMut(&Record) -> Result<ControlFlow<()>, Box<dyn Error>>,
) -> Result<ControlFlow<()>, BackupError> {
    let mut download = Download::new(
        history,
        point,
        &[(group, LogIndex(0))].into(),
        RECOVERY_DOWNLOAD_BYTES,
    );
    while let Some((_, entries)) = download.next().await? {
        for entry in entries
            .iter()
            .map(|it| &it.record)
            .filter(|it| it.kind == kind.as_u8())
        {
            let invalid = |error| {
                inconsistent(
                    point,
                    format!("entry {} of partition group {group}: {error}", entry.index),
                )
            };
            if visit(entry).map_err(invalid)?.is_break() {
                return Ok(ControlFlow::Break(()));
            }
        }
    }
    Ok(ControlFlow::Continue(()))
}
