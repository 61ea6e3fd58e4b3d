//! A catalog says where the entries of each log are at one point. A point has the changes of it.

use super::entries::Span;
use super::names::ObjectId;
use laminarmq_kafka::Uuid;
use laminarmq_replica::{GroupId, LogIndex, LogStart, Offset, Tier};
use laminarmq_types::topic_names::is_internal;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Catalog {
    /// By name, with the internal ones. The metadata may have further topics, which are not backed up.
    pub topics: BTreeMap<String, TopicLogs>,
    /// Those of the topics, and that of the metadata.
    pub logs: BTreeMap<GroupId, Log>,
    /// The logs that are missing, or end before the time of the point.
    pub incomplete: BTreeSet<GroupId>,
    /// What a restore needs besides the logs, by name.
    pub attachments: BTreeMap<String, String>,
    /// In the order of their blocks of each log.
    pub(crate) packs: Vec<Pack>,
    /// The last known tiers of logs that must be uploaded again, or that are behind their tiers. A partition that has lost its tier gets it from here.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) detached_tiers: BTreeMap<GroupId, Arc<Tier>>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TopicLogs {
    /// As Kafka's tools print it.
    pub id: String,
    /// By partition.
    pub groups: Vec<GroupId>,
}

/// Its entries are in its runs, followed by its tail.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Log {
    pub head: LogHead,
    pub(crate) runs: Vec<Run>,
    /// Set if the partition has ever had a tier. Its batches precede the start in `head`, and a checkpoint among the entries has it too.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tier: Option<Arc<Tier>>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogHead {
    pub start: LogStart,
    /// The index and the offset after the last entry, and its term.
    pub end: LogStart,
    pub(crate) base: Base,
    pub(crate) tail: Option<Tail>,
}

/// The last full copy of a log. Only that may have compacted entries.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Base {
    pub(crate) point: u64,
    pub(crate) time_ms: i64,
    pub(crate) compacted_end: LogIndex,
}

/// The blocks of a log in all packs from a point on.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Tail {
    pub(crate) point: u64,
    pub(crate) time_ms: i64,
    pub(crate) bytes: u64,
}

/// An object with one block of one log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Run {
    pub(crate) id: ObjectId,
    pub(crate) bytes: u32,
    pub(crate) span: Span,
}

/// An object with blocks of several logs. Its last block is the list of the others.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Pack {
    pub(crate) id: ObjectId,
    pub(crate) bytes: u32,
    pub(crate) index_position: u32,
    /// The logs whose blocks do not count, because their upload has failed later.
    pub(crate) void: Vec<GroupId>,
}

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) struct PackedBlock {
    pub(crate) group: GroupId,
    pub(crate) position: u32,
    pub(crate) bytes: u32,
    pub(crate) span: Span,
}

/// The difference from the previous point.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Changes {
    /// `None` removes the topic and its logs.
    pub(crate) topics: BTreeMap<String, Option<TopicLogs>>,
    pub(crate) logs: BTreeMap<GroupId, LogChange>,
    pub(crate) incomplete: BTreeSet<GroupId>,
    /// `None`: they are the same.
    pub(crate) attachments: Option<BTreeMap<String, String>>,
    pub(crate) packs: Vec<Pack>,
    /// The tiers that have taken a slice while their logs have no change. They become detached.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) growing_tiers: BTreeMap<GroupId, Arc<Tier>>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct LogChange {
    pub(crate) head: LogHead,
    /// The new runs replace those that begin at this entry or later.
    pub(crate) from: LogIndex,
    pub(crate) runs: Vec<Run>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) tier: Option<Arc<Tier>>,
}

fn start_offset(head: &LogHead, tier: Option<&Tier>) -> Offset {
    let tier = tier.filter(|tier| !tier.is_empty());
    tier.map_or(head.start.offset, |tier| tier.start.min(head.start.offset))
}

impl LogChange {
    pub(crate) fn start_offset(&self) -> Offset {
        start_offset(&self.head, self.tier.as_deref())
    }
}

impl Log {
    /// The first readable offset, which may be in the tier.
    pub fn start_offset(&self) -> Offset {
        start_offset(&self.head, self.tier.as_deref())
    }

    /// About the size of its download.
    pub fn bytes(&self) -> u64 {
        let runs: u64 = self.runs.iter().map(|run| u64::from(run.bytes)).sum();
        runs.saturating_add(self.head.tail.map_or(0, |tail| tail.bytes))
    }

    /// Its first run, if that also has entries from before the start.
    pub(crate) fn trimmed_run(&self) -> Option<Run> {
        let first = self.runs.first().copied();
        first.filter(|run| run.span.first < self.head.start.index)
    }

    pub(crate) fn may_be_in(&self, pack: &Pack) -> bool {
        self.head
            .tail
            .is_some_and(|tail| tail.point <= pack.id.point)
    }
}

impl Changes {
    /// The size of the new objects.
    pub(crate) fn bytes(&self) -> u64 {
        let runs = self.logs.values().flat_map(|log| &log.runs);
        let packs = self.packs.iter().map(|pack| pack.bytes);
        runs.map(|run| run.bytes).chain(packs).map(u64::from).sum()
    }
}

impl Catalog {
    pub fn bytes(&self) -> u64 {
        self.logs
            .values()
            .map(Log::bytes)
            .fold(0, u64::saturating_add)
    }

    /// Also the empty ones.
    pub fn tiers(&self) -> impl Iterator<Item = &Tier> {
        self.logs.values().filter_map(|log| log.tier.as_deref())
    }

    /// The latest one, which may be detached.
    pub fn tier_of(&self, group: GroupId) -> Option<&Arc<Tier>> {
        let of_log = || self.logs.get(&group)?.tier.as_ref();
        self.detached_tiers.get(&group).or_else(of_log)
    }

    /// Whether it has the log or the tier of a partition.
    pub(crate) fn knows(&self, group: GroupId) -> bool {
        self.logs.contains_key(&group) || self.detached_tiers.contains_key(&group)
    }

    /// Whether it has this topic, and the internal ones on which a restore of it depends, as they were at the time of the point.
    pub fn is_complete_for(&self, topic: &str) -> bool {
        let needed = (self.topics.iter()).filter(|(name, _)| *name == topic || is_internal(name));
        let mut groups = needed.flat_map(|(_, logs)| &logs.groups);
        groups.all(|group| !self.incomplete.contains(group))
    }

    /// By partition. Empty if it lacks the topic.
    pub fn groups_of(&self, topic: &str) -> &[GroupId] {
        self.topics.get(topic).map_or(&[], |logs| &logs.groups)
    }

    /// See [`Self::tier_of`].
    pub(crate) fn tiers_by_group(&self) -> impl Iterator<Item = (GroupId, &Arc<Tier>)> {
        let of_logs = self
            .logs
            .iter()
            .filter(|(group, _)| !self.detached_tiers.contains_key(group))
            .filter_map(|(group, log)| Some((group, log.tier.as_ref()?)));
        of_logs
            .chain(&self.detached_tiers)
            .map(|(group, tier)| (*group, tier))
    }

    /// With the detached ones.
    pub(crate) fn into_tiers(self) -> BTreeMap<GroupId, Arc<Tier>> {
        let tiers = self.tiers_by_group();
        tiers
            .map(|(group, tier)| (group, Arc::clone(tier)))
            .collect()
    }

    /// The topic id and the number of each partition, with its log unless that is missing.
    pub(crate) fn partitions(&self) -> impl Iterator<Item = (([u8; 16], u32), Option<&Log>)> {
        self.topics.values().flat_map(move |topic| {
            let id = topic.id.parse::<Uuid>().unwrap_or_default();
            (0..)
                .zip(&topic.groups)
                .map(move |(number, group)| ((id.0, number), self.logs.get(group)))
        })
    }

    pub(crate) fn apply(&mut self, changes: Changes) {
        for (name, topic) in changes.topics {
            self.set_topic(name, topic);
        }
        for (
            group,
            LogChange {
                head,
                from,
                runs,
                tier,
            },
        ) in changes.logs
        {
            let mut all = self.logs.remove(&group).map_or(Vec::new(), |log| log.runs);
            all.retain(|run| run.span.first < from && run.span.reaches(head.start.index));
            all.extend(runs);
            self.detached_tiers.remove(&group);
            self.logs.insert(
                group,
                Log {
                    head,
                    runs: all,
                    tier,
                },
            );
        }
        self.detached_tiers.extend(changes.growing_tiers);
        if !self.detached_tiers.is_empty() {
            let groups = BTreeSet::from_iter(self.topics.values().flat_map(|topic| &topic.groups));
            self.detached_tiers
                .retain(|group, _| groups.contains(group));
        }
        self.incomplete = changes.incomplete;
        if let Some(attachments) = changes.attachments {
            self.attachments = attachments;
        }
        let oldest = self
            .logs
            .values()
            .filter_map(|log| Some(log.head.tail?.point))
            .min();
        self.packs.extend(changes.packs);
        self.packs
            .retain(|pack| oldest.is_some_and(|point| point <= pack.id.point));
    }

    fn set_topic(&mut self, name: String, topic: Option<TopicLogs>) {
        if let Some(old) = self.topics.remove(&name)
            && topic.as_ref().is_none_or(|new| new.id != old.id)
        {
            for group in &old.groups {
                self.logs.remove(group);
            }
        }
        self.topics.extend(topic.map(|topic| (name, topic)));
    }

    pub(crate) fn objects(&self) -> impl Iterator<Item = ObjectId> {
        self.sized_objects().map(|(id, _)| id)
    }

    /// Its runs and packs, each with its size in bytes.
    pub(crate) fn sized_objects(&self) -> impl Iterator<Item = (ObjectId, u32)> {
        let runs = self.logs.values().flat_map(|log| &log.runs);
        runs.map(|run| (run.id, run.bytes))
            .chain(self.packs.iter().map(|pack| (pack.id, pack.bytes)))
    }

    /// The runs that still have deleted entries.
    pub(crate) fn trimmed_runs(&self) -> BTreeSet<ObjectId> {
        let runs = self.logs.values().filter_map(Log::trimmed_run);
        runs.map(|run| run.id).collect()
    }

    /// Removes the logs that may need one of these objects, so that they are uploaded again.
    pub(crate) fn forget(&mut self, missing: &BTreeSet<ObjectId>) {
        let newest = self.packs.iter().rfind(|pack| missing.contains(&pack.id));
        self.logs.retain(|group, log| {
            let lacks_run = log.runs.iter().any(|run| missing.contains(&run.id));
            let is_intact = !lacks_run && newest.is_none_or(|pack| !log.may_be_in(pack));
            if let Some(tier) = log.tier.clone().filter(|_| !is_intact) {
                self.detached_tiers.entry(*group).or_insert(tier);
            }
            is_intact
        });
    }
}
