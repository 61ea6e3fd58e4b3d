//! The scenario of full disks. Producers fill them every few seconds, and at times another program takes the rest.
//!
//! In half of the seeds that is the only mishap, and the program keeps what it has taken. So the operator's remedy alone must free the
//! disks. The other seeds also have crashes and partitions of the network, and the program returns its space when they end.

use std::collections::BTreeMap;
use std::mem::{replace, take};
use std::ops::Range;

use laminarmq_replica::{GroupId, Offset};
use laminarmq_shard::space::{DiskSpace, Level};
use laminarmq_types::ids::NodeId;

use super::topics::{TOPIC, TopicClients};
use super::world::{Event, World};
use crate::checkers::Broken;
use crate::disk::Capacity;
use crate::scenario::Plan;

/// The largest batches exceed the part of the reserve that they may use.
const VALUE_BYTES: usize = 4_000;
const BATCH_RECORDS: &[i32] = &[2, 2, 8, 40, 90];

/// The other program comes only when the logs have this many bytes. With less, no deletion could open the disk again.
const LOG_BYTES_MIN: u64 = 3 << 20;

/// The `retention.bytes` of [`Remedy::Retention`].
const RETAINED_BYTES: u64 = 20_000;

/// Ticks for which a write may wait for space before its node reports a full disk.
const UNREPORTED_TICKS_MAX: u32 = 10;

/// What the operator does while a disk is full.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Remedy {
    Trim,
    Retention,
}

pub(super) struct FullDisks {
    has_one_mishap: bool,
    remedy: Remedy,
    /// Whether a disk was full when the operator last looked.
    was_full: bool,
    /// A node has warned that it has no room to copy the rest of a segment. The operator then trims more, as it advises.
    pub(super) lacks_room_for_copy: bool,
    pub(super) segment_bytes: u64,
    /// For how long each node has had a write that waits for space, without a full disk.
    unreported_ticks: BTreeMap<NodeId, u32>,
    /// The offsets of each replica at its last tick as leader.
    led: BTreeMap<(NodeId, GroupId), Range<Offset>>,
}

impl World {
    pub(super) fn prepare_full_disks(&mut self, plan: &Plan) {
        // With several partitions, one whose trim is not blocked mostly frees enough.
        let partitions = self.random.pick(&[1, 1, 3]);
        self.topics = TopicClients::new(partitions, BATCH_RECORDS).with_value_bytes(VALUE_BYTES);
        for id in self.ids.clone() {
            let total = self.random.pick(&[6 << 20, 6 << 20, 7 << 20]);
            self.node(id).directory.root.set_size(total);
        }
        let has_one_mishap = plan.seed.is_multiple_of(2);
        if has_one_mishap {
            self.repair_network();
        }
        self.full_disks = Some(FullDisks {
            has_one_mishap,
            remedy: self
                .random
                .pick(&[Remedy::Trim, Remedy::Trim, Remedy::Retention]),
            was_full: false,
            lacks_room_for_copy: false,
            segment_bytes: self.random.pick(&[100_000, 1 << 20, 100 << 20]),
            unreported_ticks: BTreeMap::new(),
            led: BTreeMap::new(),
        });
        self.within(500, Event::FreeDisks);
    }

    fn capacity(&self, id: NodeId) -> Option<&Capacity> {
        Some(&self.nodes[&id].directory.root.finite()?.capacity)
    }

    /// Returns false if the fault should be of another kind.
    pub(super) fn inject_full_disks(&mut self) -> bool {
        let Some(scenario) = &self.full_disks else {
            return false;
        };
        if !scenario.has_one_mishap && self.random.per_mille(600) {
            return false;
        }
        let per_mille = self.random.pick(&[500, 1000]);
        let before = self.counts.full_disks;
        for id in self.ids.clone() {
            // Nothing helps against a program that also takes each part of the reserve that is released.
            if self.random.per_mille(per_mille) && !self.is_full(id) {
                self.fill_disk(id);
            }
        }
        if self.counts.full_disks > before {
            // These batches arrive before any node has noticed.
            for client in 0..self.topics.producers.len() {
                self.send_batch(client, &BATCH_RECORDS[3..]);
            }
        }
        true
    }

    pub(super) fn fill_disk(&mut self, id: NodeId) {
        match self.capacity(id) {
            Some(capacity) if capacity.log_bytes() < LOG_BYTES_MIN => return,
            Some(capacity) => capacity.fill(),
            None => {
                for disk in self.nodes[&id].directory.disks() {
                    disk.fill(Some(self.random.below(500)));
                }
            }
        }
        self.counts.full_disks += 1;
        self.note(format_args!("{id}'s disk is full"));
    }

    /// Other programs delete their files, unless the remedy must do without that.
    pub(super) fn unfill_disks(&self) {
        for node in self.nodes.values() {
            match (&self.full_disks, node.directory.root.finite()) {
                (Some(scenario), _) if scenario.has_one_mishap => {}
                (_, Some(finite)) => finite.capacity.unfill(),
                _ => node.directory.disks().for_each(|disk| disk.fill(None)),
            }
        }
    }

    /// The operator looks at the health, and acts if a disk was also full the last time.
    pub(super) fn free_disks(&mut self) {
        self.within(2_000, Event::FreeDisks);
        let is_full = self.full_disk().is_some();
        let scenario = self.full_disks.as_mut().expect("its event");
        let trims = take(&mut scenario.lacks_room_for_copy) || scenario.remedy == Remedy::Trim;
        if !(replace(&mut scenario.was_full, is_full) && is_full && trims) {
            return;
        }
        for partition in 0..self.topics.partitions.len() {
            let end = self.end_at_leader(partition);
            let kept = self.random.pick(&[0, 0, 3]);
            self.trim(partition, end.saturating_sub(kept));
        }
    }

    fn end_at_leader(&self, partition: usize) -> u64 {
        let group = self.group_of(TOPIC, partition);
        let replicas = self.ids.iter().filter_map(|id| self.replica(*id, group?));
        let ends = replicas
            .filter(|it| it.is_leader())
            .map(|it| it.high_watermark());
        ends.max().map_or(0, Offset::get)
    }

    /// The `retention.bytes` that the operator has set for the topic of the producers.
    pub(super) fn lowered_retention(&mut self) -> Option<u64> {
        (self.full_disks.as_ref()).filter(|it| it.was_full && it.remedy == Remedy::Retention)?;
        for observed in &mut self.topics.partitions {
            observed.history.to_delete = u64::MAX;
        }
        Some(RETAINED_BYTES)
    }

    /// Returns the reason unless all nodes accept batches.
    pub(super) fn full_disk(&self) -> Option<String> {
        let id = self.ids.iter().find(|id| self.is_full(**id))?;
        let numbers = self.keeper(*id)?.numbers();
        let logs = Vec::from_iter(self.ids.iter().map(|id| self.describe_logs(*id))).join("; ");
        Some(format!(
            "the disk of node {id} is full: {numbers:?}; {logs}"
        ))
    }

    /// The offsets of the checked partitions, and the sizes of their segments.
    fn describe_logs(&self, id: NodeId) -> String {
        let groups = (0..self.topics.partitions.len()).filter_map(|it| self.group_of(TOPIC, it));
        let logs = groups
            .filter_map(|group| self.replica(id, group))
            .map(|it| {
                let sizes = Vec::from_iter(it.log().segments().map(|it| it.store_bytes));
                format!("{}..{} in {sizes:?}", it.start_offset(), it.end_offset())
            });
        format!("node {id} has {}", Vec::from_iter(logs).join(", "))
    }

    /// At each tick: counts the leaders that have moved their start before a commit, or their end back.
    pub(super) fn count_blocked_trims(&mut self, id: NodeId) {
        let (Some(scenario), Some(engine)) = (&mut self.full_disks, &self.nodes[&id].engine) else {
            return;
        };
        for group in self.nodes[&id].directory.partitions.keys() {
            let replica = engine.shard.replica(*group);
            let Some(replica) = replica.filter(|it| it.is_leader() && !it.is_only_member()) else {
                continue;
            };
            let now = replica.start_offset()..replica.end_offset();
            let before = scenario.led.insert((id, *group), now.clone());
            if let Some(before) = before.filter(|_| scenario.has_one_mishap) {
                self.counts.early_trims +=
                    u64::from(now.start > before.start && replica.has_trimmed_early());
                self.counts.withdrawals += u64::from(now.end < before.end);
            }
        }
    }

    /// At each tick: health must fail if a write waits for space.
    pub(super) fn check_waiting_writes(&mut self, id: NodeId) -> Result<(), Broken> {
        let Some(level) = self.keeper(id).map(|it| it.level()) else {
            return Ok(());
        };
        let mut groups = self.nodes[&id].directory.partitions.keys();
        let waits = groups.any(|group| {
            self.replica(id, *group)
                .is_some_and(|it| it.waits_for_room())
        });
        self.counts.ticks_on_full_disk += u64::from(waits);
        self.counts.exhausted_ticks += u64::from(level == Level::Exhausted);
        let scenario = self.full_disks.as_mut().expect("its node has a keeper");
        let ticks = scenario.unreported_ticks.entry(id).or_default();
        *ticks = (*ticks + 1) * u32::from(waits && level == Level::Open);
        if *ticks > UNREPORTED_TICKS_MAX {
            return Err(format!(
                "a write of node {id} waits for space, but its disk is not reported as full"
            ));
        }
        Ok(())
    }
}
