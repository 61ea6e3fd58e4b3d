//! Reads from a restore point what one topic needs.

use super::error::RestoreError;
use crate::NodeContext;
use bytes::Bytes;
use laminarmq_backup::{
    Agent, BackupError, Download, Entry, History, HistoryId, Log, Partial, Point, Replay, Selection,
};
use laminarmq_control::restores::SavedTopic;
use laminarmq_coordinator::groups::{SavedOffsets, TopicOffsets};
use laminarmq_coordinator::transactions::Decisions;
use laminarmq_kafka::batch::{BatchLimits, records};
use laminarmq_metadata::MetadataMachine;
use laminarmq_metadata::topics::settings::RestoreSource;
use laminarmq_replica::{EntryKind, GroupId, LogIndex, Tier};
use laminarmq_schema::registry::{Follower, Registry};
use laminarmq_types::ids::METADATA_GROUP;
use laminarmq_types::topic_names::{GROUPS_TOPIC, SCHEMAS_TOPIC};
use laminarmq_types::transactions::SavedDecisions;
use std::collections::BTreeMap;
use std::fmt::Display;
use std::sync::Arc;
use tokio::sync::OnceCell;

/// A topic at a point.
pub(crate) struct Archive {
    pub(super) history: History,
    pub(super) point: Point,
    pub(crate) topic: String,
    /// For one download, in bytes.
    memory: usize,
    decisions: OnceCell<Decisions>,
    agent: Option<Arc<Agent>>,
}

/// A download that reports damaged objects to the backup of this cluster.
pub(crate) struct ArchiveDownload<'a> {
    archive: &'a Archive,
    download: Download<'a>,
}

impl ArchiveDownload<'_> {
    /// See [`Download::next`].
    pub(crate) async fn next(&mut self) -> Result<Option<(GroupId, Vec<Entry>)>, BackupError> {
        let result = self.download.next().await;
        self.archive.report_damage(result).await
    }
}

pub(super) fn saved_topic(source: &RestoreSource) -> SavedTopic {
    SavedTopic {
        history: source.history,
        point: source.point,
        name: source.topic.clone(),
    }
}

fn history(node: &NodeContext, id: u64) -> Result<History, RestoreError> {
    let backup = node.backup.as_ref().ok_or(RestoreError::NoBackup)?;
    Ok(backup.bucket.history(HistoryId(id)))
}

/// Returns the result of loading a point, after the backup of this cluster has learned of its error.
async fn report_damage<T>(
    node: &NodeContext,
    history: &History,
    result: Result<T, BackupError>,
) -> Result<T, BackupError> {
    if let (Err(error), Some(agent)) = (
        &result,
        node.backup.as_ref().and_then(|backup| backup.agent()),
    ) {
        agent.report_damage(history, None, error).await;
    }
    result
}

impl Archive {
    /// Also returns the number of a newer partial point that would do otherwise.
    pub(super) async fn select(
        node: &NodeContext,
        id: u64,
        topic: &str,
        selection: Selection<'_>,
    ) -> Result<(Self, Option<u64>), RestoreError> {
        let history = history(node, id)?;
        let selection = Selection {
            topic: Some(topic),
            ..selection
        };
        let claims = node.image().backup().clone();
        let newest = (claims.history == id).then_some(claims.number);
        let any = Selection {
            partial: Partial::Allow,
            ..selection
        };
        let found = match history.search(any, newest).await {
            // A point that is partial only for other topics will do.
            Ok(found) if found.1.catalog.is_complete_for(topic) => Ok(found),
            Err(error @ BackupError::Store(_)) => Err(error),
            Ok(_) | Err(_) => history.search(selection, newest).await,
        };
        let (listing, point) = report_damage(node, &history, found)
            .await
            .map_err(|error| match error {
                BackupError::NoPoint(_) => RestoreError::NoPoint(error),
                other => other.into(),
            })?;
        let number = point.summary.number;
        let mut newer = None;
        if listing
            .points
            .range(number..)
            .any(|(_, it)| !it.is_complete())
        {
            let newest = history.select(&listing, any).await.ok();
            newer = newest.map(|it| it.summary.number).filter(|it| *it > number);
        }
        Ok((Self::new(node, history, point, topic)?, newer))
    }

    pub(crate) async fn open(
        node: &NodeContext,
        source: &RestoreSource,
    ) -> Result<Self, RestoreError> {
        Self::open_topic(node, &saved_topic(source)).await
    }

    pub(super) async fn open_topic(
        node: &NodeContext,
        source: &SavedTopic,
    ) -> Result<Self, RestoreError> {
        let history = history(node, source.history)?;
        let point = report_damage(node, &history, history.load(source.point).await).await?;
        Self::new(node, history, point, &source.name)
    }

    pub(super) fn source(&self) -> SavedTopic {
        SavedTopic {
            history: self.history.id.0,
            point: self.point.summary.number,
            name: self.topic.clone(),
        }
    }

    fn new(
        node: &NodeContext,
        history: History,
        point: Point,
        topic: &str,
    ) -> Result<Self, RestoreError> {
        let archive = Self {
            history,
            point,
            topic: topic.to_owned(),
            memory: node.memory.backup_bytes / 2,
            decisions: OnceCell::new(),
            agent: node.backup.as_ref().and_then(|backup| backup.agent()),
        };
        match archive.partitions() {
            [] => Err(archive.inconsistent("it lacks the topic")),
            _ => Ok(archive),
        }
    }

    pub(crate) fn partitions(&self) -> &[GroupId] {
        self.partitions_of(&self.topic)
    }

    fn partitions_of(&self, topic: &str) -> &[GroupId] {
        self.point.catalog.groups_of(topic)
    }

    pub(super) fn has_topic(&self, topic: &str) -> bool {
        !self.partitions_of(topic).is_empty()
    }

    pub(super) fn has_records_of(&self, topic: &str) -> bool {
        let mut logs = self
            .partitions_of(topic)
            .iter()
            .filter_map(|it| self.point.catalog.logs.get(it));
        logs.any(|it| it.start_offset() < it.head.end.offset)
    }

    /// About the size of its download.
    pub(crate) fn bytes(&self) -> u64 {
        let logs = (0..self.partitions().len()).filter_map(|partition| self.log(partition));
        logs.map(Log::bytes).fold(0, u64::saturating_add)
    }

    /// The tier of a partition, if that has records.
    pub(super) fn tier(&self, partition: usize) -> Option<&Arc<Tier>> {
        let tier = self.log(partition)?.tier.as_ref();
        tier.filter(|tier| !tier.is_empty())
    }

    pub(super) fn tiers(&self) -> impl Iterator<Item = &Tier> {
        (0..self.partitions().len()).filter_map(|partition| Some(&**self.tier(partition)?))
    }

    /// A partial point may lack it.
    pub(crate) fn log(&self, partition: usize) -> Option<&Log> {
        self.point
            .catalog
            .logs
            .get(self.partitions().get(partition)?)
    }

    pub(crate) fn download(&self, logs: &BTreeMap<GroupId, LogIndex>) -> ArchiveDownload<'_> {
        ArchiveDownload {
            archive: self,
            download: Download::new(&self.history, &self.point, logs, self.memory),
        }
    }

    pub(crate) fn inconsistent(&self, reason: impl Display) -> RestoreError {
        RestoreError::Backup(self.point.inconsistent(reason))
    }

    /// Returns the result of a download, after the backup of this cluster has learned of its error.
    async fn report_damage<T>(&self, result: Result<T, BackupError>) -> Result<T, BackupError> {
        if let (Err(error), Some(agent)) = (&result, &self.agent) {
            agent
                .report_damage(&self.history, Some(&self.point), error)
                .await;
        }
        result
    }

    fn replay(&self) -> Replay<'_> {
        Replay {
            history: &self.history,
            point: &self.point,
            memory: self.memory,
        }
    }

    pub(super) async fn metadata(&self) -> Result<MetadataMachine, RestoreError> {
        let incomplete = || self.inconsistent("its metadata is incomplete");
        let log = self
            .point
            .catalog
            .logs
            .get(&METADATA_GROUP)
            .ok_or_else(incomplete)?;
        let mut metadata = MetadataMachine::for_reading(log.head.start.index);
        let replayed = self
            .replay()
            .entries(&[METADATA_GROUP], EntryKind::Command, |_, record| {
                let applied = metadata.apply(LogIndex(record.index), &record.value);
                applied.map(drop).map_err(|error| error.to_string())
            });
        self.report_damage(replayed.await).await?;
        metadata
            .is_complete()
            .then_some(metadata)
            .ok_or_else(incomplete)
    }

    pub(crate) async fn decisions(&self) -> Result<&Decisions, RestoreError> {
        let loading = async {
            let mut decisions = Decisions::default();
            let replayed = self.replay().decisions(&mut decisions).await;
            self.report_damage(replayed).await?;
            Ok(decisions)
        };
        self.decisions.get_or_try_init(|| loading).await
    }

    pub(crate) async fn offsets(&self) -> Result<TopicOffsets, RestoreError> {
        let id = self.point.catalog.topics[&self.topic].id.parse();
        let id = id.map_err(|_| self.inconsistent("the id of the topic is invalid"))?;
        let decisions = self.decisions().await?;
        let mut saved = SavedOffsets::default();
        let replayed = self.replay().entries(
            self.partitions_of(GROUPS_TOPIC),
            EntryKind::Command,
            |partition, record| saved.apply(partition, &record.value),
        );
        self.report_damage(replayed.await).await?;
        Ok(saved.of_topic(id, |it| decisions.is_committed(it)))
    }

    pub(super) async fn schemas(&self) -> Result<Registry, RestoreError> {
        let mut registry = Registry::default();
        let groups = self.partitions_of(SCHEMAS_TOPIC);
        let Some(log) = groups
            .first()
            .and_then(|it| self.point.catalog.logs.get(it))
        else {
            return Ok(registry);
        };
        // A follower reads a checkpoint several times. The log has a small multiple of the size of the registry.
        let mut values = BTreeMap::<i64, Bytes>::new();
        let replayed = self.replay().entries(groups, EntryKind::Data, |_, batch| {
            let batch = Bytes::copy_from_slice(&batch.value);
            let limits = BatchLimits {
                batch_bytes_max: batch.len(),
                ..BatchLimits::default()
            };
            for record in records(&batch, &limits)
                .map_err(|error| error.to_string())?
                .bounded()
            {
                let record = record.map_err(|error| error.to_string())?;
                values.insert(record.offset, record.value.unwrap_or_default());
            }
            Ok(())
        });
        self.report_damage(replayed.await).await?;
        let mut follower = Follower::default();
        follower.restart(&mut registry, log.head.start.offset.get().cast_signed());
        while let Some((offset, value)) = values.range(follower.position()..).next() {
            follower
                .feed(&mut registry, *offset, value)
                .map_err(|error| self.inconsistent(error))?;
        }
        Ok(registry)
    }
}
