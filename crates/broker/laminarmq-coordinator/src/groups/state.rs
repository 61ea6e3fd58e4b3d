//! The committed state of one partition of `__consumer_offsets`.
//!
//! - It depends on the applied commands only.
//! - Any command can be applied to any state. After the log start was truncated, replay starts in the
//!   middle, and the state is complete after the first complete checkpoint.
//! - A checkpoint is applied when its end is reached, and only if all of its chunks were read. Changes between
//!   its chunks belong to an interleaved checkpoint, and void an exclusive one.

use super::command::{Change, Command};
use super::consumer_record::{ConsumerRecord, Delta};
use super::record::{CommittedOffset, GroupRecord, OffsetKey};
use crate::queues::record::ShareRecord;
use crate::transactions::pending_offsets::PendingOffsets;
use laminarmq_kafka::Uuid;
use laminarmq_metadata::host::{CheckpointMode, Loading};
use std::collections::BTreeMap;

/// See the module's documentation.
#[derive(Debug, Default)]
pub(crate) struct State {
    groups: BTreeMap<String, Stored>,
    /// Number of offsets and share groups per topic.
    topics: BTreeMap<Uuid, usize>,
    bytes: u64,
    pub(crate) pending: PendingOffsets,
    loading: Loading<State>,
    /// The mode of the last checkpoint.
    loading_mode: Option<CheckpointMode>,
}

/// Stored data of one group. Never empty.
#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub(crate) struct Stored {
    /// The highest generation number that was ever used, or 0.
    pub(super) highest_generation: i32,
    pub(super) record: Option<GroupRecord>,
    /// Instead of `record`, if the group last had the consumer protocol.
    pub(super) consumers: Option<Box<ConsumerRecord>>,
    /// Instead of all else, if it is a share group.
    pub(crate) share: Option<Box<ShareRecord>>,
    pub(super) offsets: BTreeMap<OffsetKey, CommittedOffset>,
}

impl PartialEq for State {
    fn eq(&self, other: &Self) -> bool {
        self.groups == other.groups
            && self.topics == other.topics
            && self.bytes == other.bytes
            && self.pending == other.pending
    }
}

impl Stored {
    fn is_empty(&self) -> bool {
        self.highest_generation == 0 && self.record_size() == 0 && self.offsets.is_empty()
    }

    /// Approximate size of the record of any protocol; 0 if there is none.
    pub(super) fn record_size(&self) -> u64 {
        self.record.as_ref().map_or(0, GroupRecord::size)
            + self.consumers.as_ref().map_or(0, |it| it.size())
            + self.share.as_ref().map_or(0, |it| it.size())
    }

    /// When the members last changed: milliseconds since 1970.
    pub(super) fn since_ms(&self) -> Option<i64> {
        self.record
            .as_ref()
            .map(|it| it.since_ms)
            .or(self.consumers.as_ref().map(|it| it.header.since_ms))
    }
}

impl State {
    pub(crate) fn groups(&self) -> impl Iterator<Item = (&str, &Stored)> {
        self.groups
            .iter()
            .map(|(name, stored)| (name.as_str(), stored))
    }

    /// Returns the groups from this name on.
    pub(super) fn groups_from(&self, name: &str) -> impl Iterator<Item = (&str, &Stored)> {
        let from = (std::ops::Bound::Included(name), std::ops::Bound::Unbounded);
        let groups = self.groups.range::<str, _>(from);
        groups.map(|(name, stored)| (name.as_str(), stored))
    }

    pub(crate) fn group(&self, name: &str) -> Option<&Stored> {
        self.groups.get(name)
    }

    pub(super) fn len(&self) -> usize {
        self.groups.len()
    }

    /// Returns the topics that have offsets or share groups.
    pub(super) fn topics(&self) -> impl Iterator<Item = Uuid> {
        self.topics.keys().copied()
    }

    /// Approximate size of the state in memory and in a checkpoint.
    pub(super) fn bytes(&self) -> u64 {
        self.bytes + self.pending.bytes()
    }

    /// Applies a command. `mine`: it belongs to a checkpoint that is written from this state, so it
    /// changes nothing.
    pub(super) fn apply(&mut self, command: Command, mine: bool) {
        match command {
            Command::Change(change) => {
                if self.loading_mode == Some(CheckpointMode::Exclusive) {
                    self.loading = Loading::default();
                } else if let Some(state) = self.loading.state() {
                    state.change(change.clone());
                }
                self.change(change);
            }
            Command::CheckpointBegin { id, mode } => {
                self.loading = if mine {
                    Loading::default()
                } else {
                    Loading::begin(id)
                };
                self.loading_mode = Some(mode);
            }
            Command::CheckpointChunk {
                id,
                number,
                changes,
            } => {
                if let Some(state) = self.loading.chunk(id, number) {
                    changes.into_iter().for_each(|change| state.change(change));
                }
            }
            Command::CheckpointEnd { id, chunks } => {
                if let Some(state) = self.loading.end(id, chunks) {
                    *self = state;
                }
            }
        }
    }

    fn change(&mut self, change: Change) {
        match change {
            Change::Offsets { group, offsets } => {
                if !offsets.is_empty() {
                    self.stored(group, |state, stored| {
                        for (key, offset) in offsets {
                            state.insert(stored, key, offset);
                        }
                    });
                }
            }
            Change::Group { group, record } => self.stored(group, |state, stored| {
                state.take_share(stored);
                state.bytes += record.size();
                state.bytes -= stored.record_size();
                stored.highest_generation = stored.highest_generation.max(record.generation);
                (stored.record, stored.consumers) = (Some(record), None);
            }),
            Change::Consumers { group, delta } => self.change_consumers(group, delta),
            Change::Share { group, record } => {
                self.stored(group, |state, stored| state.set_share(stored, record));
            }
            Change::Recovered { now_ms } => self.remove_consumers(now_ms),
            Change::Generation { group, generation } => self.stored(group, |_, stored| {
                stored.highest_generation = stored.highest_generation.max(generation);
            }),
            Change::RemoveGroup { group } => self.stored(group, |state, stored| {
                state.take_share(stored);
                for (key, offset) in std::mem::take(&mut stored.offsets) {
                    state.forget(key, &offset);
                }
                state.bytes -= stored.record_size();
                *stored = Stored::default();
            }),
            Change::RemoveOffsets { group, keys } => self.stored(group, |state, stored| {
                for key in keys {
                    if let Some(offset) = stored.offsets.remove(&key) {
                        state.forget(key, &offset);
                    }
                }
            }),
            Change::RemoveTopics { topics } => self.remove_topics(&topics),
            Change::PendingOffsets {
                transaction,
                group,
                offsets,
            } => self.pending.insert(transaction, &group, offsets),
            Change::RemovePending {
                producer_id,
                number,
            } => self.pending.remove(producer_id, number),
            Change::DeletePending { group, keys } => self.pending.delete(&group, &keys),
        }
    }

    fn change_consumers(&mut self, group: String, delta: Delta) {
        self.stored(group, |state, stored| {
            state.bytes -= stored.record_size();
            stored.highest_generation = stored.highest_generation.max(delta.header.epoch);
            stored.record = None;
            stored.consumers.get_or_insert_default().apply(delta);
            state.bytes += stored.record_size();
        });
    }

    fn set_share(&mut self, stored: &mut Stored, record: ShareRecord) {
        self.take_share(stored);
        self.bytes += record.size();
        for topic in record.topics.keys() {
            *self.topics.entry(*topic).or_default() += 1;
        }
        stored.share = Some(Box::new(record));
    }

    fn take_share(&mut self, stored: &mut Stored) -> Option<ShareRecord> {
        let record = *stored.share.take()?;
        self.bytes -= record.size();
        record.topics.keys().for_each(|it| self.release_topic(*it));
        Some(record)
    }

    fn remove_consumers(&mut self, now_ms: i64) {
        let groups = self.groups.iter();
        let deltas: Vec<_> = groups
            .filter_map(|(name, it)| Some((name.clone(), it.consumers.as_ref()?.recovery(now_ms))))
            .collect();
        for (group, delta) in deltas {
            self.change_consumers(group, delta);
        }
    }

    /// Changes the stored data of a group. The group is removed once it has none.
    fn stored(&mut self, name: String, change: impl FnOnce(&mut Self, &mut Stored)) {
        let own = group_size(&name);
        let mut stored = match self.groups.remove(&name) {
            Some(stored) => {
                self.bytes -= own;
                stored
            }
            None => Stored::default(),
        };
        change(self, &mut stored);
        if !stored.is_empty() {
            self.bytes += own;
            self.groups.insert(name, stored);
        }
    }

    fn insert(&mut self, stored: &mut Stored, key: OffsetKey, offset: CommittedOffset) {
        self.bytes += offset.size();
        *self.topics.entry(key.topic).or_default() += 1;
        if let Some(before) = stored.offsets.insert(key, offset) {
            self.forget(key, &before);
        }
    }

    fn forget(&mut self, key: OffsetKey, offset: &CommittedOffset) {
        self.bytes -= offset.size();
        self.release_topic(key.topic);
    }

    fn release_topic(&mut self, topic: Uuid) {
        let count = self.topics.get_mut(&topic).expect("each use is counted");
        *count -= 1;
        if *count == 0 {
            self.topics.remove(&topic);
        }
    }

    fn remove_topics(&mut self, topics: &[Uuid]) {
        if !topics.iter().any(|topic| self.topics.contains_key(topic)) {
            return;
        }
        let names: Vec<_> = self.groups.keys().cloned().collect();
        for name in names {
            self.stored(name, |state, stored| {
                if let Some(mut record) = state.take_share(stored) {
                    record.topics.retain(|topic, _| !topics.contains(topic));
                    state.set_share(stored, record);
                }
                for topic in topics {
                    let of_topic = of_topic(*topic);
                    let keys: Vec<_> = stored
                        .offsets
                        .range(of_topic)
                        .map(|(key, _)| *key)
                        .collect();
                    for key in keys {
                        if let Some(offset) = stored.offsets.remove(&key) {
                            state.forget(key, &offset);
                        }
                    }
                }
            });
        }
    }
}

/// Size of a group without its record and offsets.
pub(crate) fn group_size(name: &str) -> u64 {
    64 + name.len() as u64
}

fn of_topic(topic: Uuid) -> std::ops::RangeInclusive<OffsetKey> {
    let key = |partition| OffsetKey { topic, partition };
    key(i32::MIN)..=key(i32::MAX)
}

#[cfg(test)]
mod tests;
