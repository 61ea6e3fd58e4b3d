//! Recovery of a cluster from a point of a continuous backup.
//!
//! - The store is only read, except for the mark of borrowed tiers. The plan needs the metadata and the schemas, but no records.
//! - The logs are downloaded once, and the new directories link their segments.
//! - Terms, producer ids, schema ids and offsets continue above those of the newest point of every history.
//! - Nothing expires in the new cluster until the operator resumes that.

#![allow(missing_docs, reason = "exported only for the binary")]

mod borrowing;
mod download;
mod error;
mod replay;
mod staged_log;
mod used;

pub use error::PointError;

use super::candidate::Candidate;
use super::copy::Ownership;
use super::paths::absolute;
use super::security::Inherited;
use super::{
    OnProgress, RecoverError, RecoveredPartition, RecoveryPlan, RecoveryTarget, coordinators,
};
use laminarmq_backup::{BackupError, Bucket, History, HistoryId, Log, Point};
use laminarmq_broker_node::base::env::Env;
use laminarmq_broker_node::disk::attachments;
use laminarmq_broker_node::disk::data_dir::{DownloadDir, PointId, recovered_cluster_id};
use laminarmq_bucket::Location;
use laminarmq_coordinator::groups::Gaps;
use laminarmq_metadata::topics::settings::keep_tier;
use laminarmq_metadata::topics::{TopicDefaults, TopicSettings};
use laminarmq_metadata::{NewMetadata, RecoveredMetadata, Topic};
use laminarmq_replica::{FinalEntry, GroupId, LogIndex, LogStart, Offset, Tier};
use laminarmq_types::restore::{offset_after, term_after};
use laminarmq_types::topic_names::is_internal;
use std::collections::BTreeSet;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use used::UsedNumbers;

/// Whether partitions skip the offsets that records after the point may have had.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OffsetGap {
    /// More offsets than a partition can have used since the point.
    Leave,
    Omit,
    /// This number of offsets.
    Fixed(u64),
}

pub struct PointRequest {
    pub location: Location,
    pub bucket: Bucket,
    pub history: History,
    pub point: Point,
    pub target: RecoveryTarget,
    pub gap: OffsetGap,
    /// These topics are restored without their records.
    pub skipped_topics: BTreeSet<String>,
    /// Maximum number of files that the download keeps open.
    pub open_files: usize,
    pub env: Env,
}

/// The planned recovery. Its methods block while they use the disk.
pub struct PointRecovery {
    request: PointRequest,
    metadata: NewMetadata,
    security: Option<Inherited>,
    used: UsedNumbers,
    partitions: Vec<RecoveredPartition>,
    /// In the order of `partitions`.
    logs: Vec<PlannedLog>,
    notes: Vec<String>,
    is_read_only: bool,
}

/// A log that the point lacks has no entries.
struct PlannedLog {
    /// In the old cluster.
    group: GroupId,
    entries: Range<LogStart>,
    bytes: u64,
    /// It has the records before the entries.
    tier: Option<Arc<Tier>>,
    /// The offset of the first new record.
    next_offset: Offset,
}

impl PointRequest {
    fn point_id(&self) -> PointId {
        PointId {
            history: self.history.id,
            number: self.point.summary.number,
            time_ms: self.point.summary.time_ms,
        }
    }

    fn check_target(&self) -> Result<(), PointError> {
        let path = self.target.directory.clone();
        if matches!(&self.location, Location::Directory(store) if absolute(&path).starts_with(absolute(store)))
        {
            return Err(PointError::InsideBackup(path));
        }
        self.target.check_unused()?;
        match DownloadDir::point_in(&path)?.filter(|begun| *begun != self.point_id()) {
            Some(PointId {
                history, number, ..
            }) => Err(PointError::OtherPoint {
                path,
                history,
                number,
            }),
            None => Ok(()),
        }
    }
}

impl PointRecovery {
    /// The history and the number of the point whose restore into this directory was interrupted.
    pub fn interrupted_in(directory: &Path) -> Result<Option<(HistoryId, u64)>, PointError> {
        Ok(DownloadDir::point_in(directory)?.map(|it| (it.history, it.number)))
    }

    /// Changes nothing.
    pub async fn prepare(request: PointRequest) -> Result<Self, PointError> {
        request.check_target()?;
        let point = &request.point;
        let is_unknown =
            |name: &&String| is_internal(name) || !point.catalog.topics.contains_key(*name);
        if let Some(name) = request.skipped_topics.iter().find(is_unknown) {
            return Err(PointError::UnknownTopic(name.clone()));
        }
        let mut notes = Vec::new();
        let old = replay::metadata(&request.history, point)
            .await
            .map_err(|error| PointError::of_download(point, error))?;
        let topics = restorable_topics(&old, point, &mut notes)?;
        let mut used = UsedNumbers::read(&request.bucket, &mut notes).await?;
        used.add_logs(&point.catalog);
        let metadata = old.restore(&request.target.node_ids(), &topics, used.next_producer_id);
        let now_ms = request.env.now_ms();
        let mut recovery = Self {
            security: Inherited::of_point(
                &point.catalog.attachments,
                metadata.security(),
                &mut notes,
            ),
            request,
            metadata,
            used,
            partitions: Vec::new(),
            logs: Vec::new(),
            notes,
            is_read_only: false,
        };
        for topic in &topics {
            recovery.plan_topic(topic, now_ms)?;
        }
        let last_indexes = recovery
            .logs
            .iter()
            .map(|it| it.entries.end.index.get() - 1);
        recovery.metadata.set_last_indexes(last_indexes);
        Ok(recovery)
    }

    fn plan_topic(&mut self, topic: &Topic, now_ms: i64) -> Result<(), BackupError> {
        let PointRequest {
            point,
            location,
            gap,
            ..
        } = &self.request;
        let settings = settings_of(topic, point)?;
        let has_jobs = settings.queue.has_jobs();
        // A mirror gets the same records at the lost offsets again.
        let has_gap = !has_jobs && !settings.follows_source() && !is_internal(&topic.name);
        let is_skipped = self.request.skipped_topics.contains(&topic.name);
        for (partition, group) in (0..).zip(topic.partitions.iter().map(|it| it.group)) {
            let log = point.catalog.logs.get(&group).filter(|_| !is_skipped);
            let Range { start, end } = log.map(|it| it.head.start..it.head.end).unwrap_or_default();
            if !(LogIndex(1)..=end.index).contains(&start.index) {
                return Err(replay::inconsistent(
                    point,
                    format!("the log of partition group {group} has an invalid start"),
                ));
            }
            let note = match log {
                None if is_skipped => Some("its records are skipped: it starts empty"),
                None if !settings.is_backed_up => {
                    Some("it has backup.enable=false: it starts empty")
                }
                None => Some("the point lacks its records: it starts empty"),
                Some(_) if point.catalog.incomplete.contains(&group) => {
                    Some("the point may lack its latest records")
                }
                Some(_) => None,
            };
            self.partitions.push(RecoveredPartition {
                source: log.map(|_| location.to_string().into()),
                start_offset: log.map_or(start.offset, Log::start_offset).get(),
                end_offset: end.offset.get(),
                notes: Vec::from_iter(note.map(str::to_owned)),
                ..RecoveredPartition::empty(&self.metadata, &topic.name, partition)
            });
            let known = self.used.end_offset(&topic.name, partition).max(end.offset);
            self.logs.push(PlannedLog {
                group,
                entries: start..end,
                bytes: log.map_or(0, |it| it.bytes()),
                tier: log.and_then(|log| log.tier.clone()),
                next_offset: match gap {
                    OffsetGap::Leave if has_gap => {
                        offset_after(known, point.summary.time_ms, now_ms)
                    }
                    OffsetGap::Fixed(count) if has_gap => {
                        Offset(known.get().saturating_add(*count))
                    }
                    _ => end.offset,
                },
            });
        }
        Ok(())
    }

    /// Ordered by topic. The groups that are lowered are known only after [`Self::write`].
    pub fn partitions(&self) -> &[RecoveredPartition] {
        &self.partitions
    }

    /// The offset with which each of the partitions continues.
    pub fn next_offsets(&self) -> Vec<u64> {
        self.logs.iter().map(|it| it.next_offset.get()).collect()
    }

    pub fn notes(&self) -> &[String] {
        &self.notes
    }

    pub fn security_flags(&self) -> Option<&str> {
        self.security.as_ref().map(|it| it.marker.flags.as_str())
    }

    /// Writes the new directories, and returns what they have. After an error, the download stays for the next attempt.
    pub async fn write(
        mut self,
        on_download: OnProgress<'_>,
        on_write: OnProgress<'_>,
    ) -> Result<RecoveryPlan, PointError> {
        self.check_space()?;
        let root = &self.request.target.directory;
        let dir = DownloadDir::open(root, self.request.point_id())?;
        // Another process may have used the directory before this one had the lock.
        self.request.check_target()?;
        let logs = self.download(&dir, on_download).await?;
        let owner = Ownership::for_new(root, dir.path())?;
        // Files with another owner would be copied.
        owner
            .give_all(dir.path())
            .map_err(|error| RecoverError::io("change the owner of", dir.path(), error))?;
        self.borrow_tiers().await?;
        let mut plan = self.into_plan(logs, owner)?;
        plan.write(on_write)?;
        if let Err(error) = dir.remove() {
            plan.notes.push(format!(
                "{error}; delete it, since it keeps disk space in use"
            ));
        }
        Ok(plan)
    }

    fn gaps(&self, logs: &[Candidate]) -> Result<Gaps, RecoverError> {
        let mut gaps = Gaps::new();
        for ((partition, planned), log) in self.partitions.iter().zip(&self.logs).zip(logs) {
            if planned.next_offset > planned.entries.end.offset {
                let start = log.records_end().map_err(|error| RecoverError::Read {
                    path: log.path.clone(),
                    reason: error.to_string(),
                })?;
                let key = coordinators::offset_key(&self.metadata, partition);
                gaps.insert(
                    key,
                    start.get().cast_signed()..planned.next_offset.get().cast_signed(),
                );
            }
        }
        Ok(gaps)
    }

    fn into_plan(
        mut self,
        logs: Vec<Candidate>,
        owner: Ownership,
    ) -> Result<RecoveryPlan, RecoverError> {
        let gaps = self.gaps(&logs)?;
        let PointRequest {
            point, target, env, ..
        } = self.request;
        let now_ms = env.now_ms();
        let term = term_after(self.used.term, now_ms);
        let logs = Vec::from_iter(logs.into_iter().map(Some));
        let mut appended = coordinators::reconcile(
            &self.metadata,
            &mut self.partitions,
            &logs,
            Some(&gaps),
            now_ms,
        )?;
        for (entries, log) in appended.iter_mut().zip(&self.logs) {
            entries.extend(FinalEntry::gap(
                log.entries.end.offset..log.next_offset,
                term,
            ));
        }
        Ok(RecoveryPlan {
            cluster_id: recovered_cluster_id(&point.cluster_id, &env),
            target,
            env,
            _dirs: Vec::new(),
            knows_http_api: point
                .catalog
                .attachments
                .contains_key(attachments::HTTP_API),
            last_schema_id: self.used.last_schema_id,
            metadata: self.metadata,
            partitions: self.partitions,
            logs,
            notes: self.notes,
            term,
            owner,
            security: self.security,
            appended,
        })
    }
}

fn settings_of(topic: &Topic, point: &Point) -> Result<TopicSettings, BackupError> {
    TopicSettings::resolve(&topic.settings, TopicDefaults::default())
        .map_err(|error| replay::inconsistent(point, format!("topic {:?}: {error}", topic.name)))
}

/// The new cluster would clear the tier of a topic that is not tiered.
fn with_its_tier(topic: &Arc<Topic>, point: &Point) -> Arc<Topic> {
    let mut logs = topic
        .partitions
        .iter()
        .filter_map(|partition| point.catalog.logs.get(&partition.group));
    let mut topic = Arc::clone(topic);
    if logs.any(|log| log.tier.as_ref().is_some_and(|tier| !tier.is_empty())) {
        keep_tier(&mut Arc::make_mut(&mut topic).settings);
    }
    topic
}

/// Returns them in the order of the metadata, and notes the others.
fn restorable_topics(
    metadata: &RecoveredMetadata,
    point: &Point,
    notes: &mut Vec<String>,
) -> Result<Vec<Arc<Topic>>, BackupError> {
    let mut unknown = BTreeSet::from_iter(point.catalog.topics.keys());
    let mut topics = Vec::new();
    for topic in metadata.topics() {
        let name = &topic.name;
        unknown.remove(name);
        match settings_of(topic, point)?.restore {
            Some(_) => notes.push(format!(
                "topic {name:?} is left out: its own restore was not complete at the point"
            )),
            None => topics.push(with_its_tier(topic, point)),
        }
    }
    notes.extend(
        unknown
            .iter()
            .map(|name| format!("topic {name:?} is left out: the metadata of the point lacks it")),
    );
    Ok(topics)
}
