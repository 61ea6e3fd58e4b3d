//! Disks of whole nodes that corrupt files or hang. The nodes scrub their logs, and report slow disks to each other.
//!
//! After the last fault, one disk hangs until all clients have succeeded. So a run ends only if its node hands over its leaderships.

use std::sync::Arc;

use laminarmq_metadata::cluster::{DiskState, SlowDisk};
use laminarmq_shard::Input;
use laminarmq_types::ids::NodeId;

use super::world::{Event, World};
use crate::clock::Time;
use crate::corruption::{Marks, scrub};

/// Ticks between two scrubs.
const SCRUB_TICKS: u64 = 25;

/// How the disk of a node responds.
#[derive(Default)]
pub(super) struct Hang {
    /// No job completes before this time.
    pub(super) until: Time,
    /// Whether a job waits for it.
    pub(super) has_job: bool,
    /// Ticks since then.
    waited: u32,
    watch: SlowDisk,
    state: DiskState,
}

impl World {
    pub(super) fn is_hung(&self, id: NodeId) -> bool {
        self.clock.now() < self.nodes[&id].hang.until
    }

    pub(super) fn has_suspects(&self) -> bool {
        let mut all = self
            .ids
            .iter()
            .flat_map(|id| self.nodes[id].directory.partitions.values());
        all.any(|it| it.marks.is_suspect())
    }

    pub(super) fn inject_disk_fault(&mut self, id: NodeId) {
        match self.random.below(20) {
            0..2 => {
                let millis = self.random.between(1_000, 12_000);
                self.hang(id, self.clock.now().after_millis(millis).min(self.calm_at));
            }
            2..5 if self.tolerates_a_loss() && !self.has_suspects() => self.corrupt_state(id),
            _ => (0..3).for_each(|_| self.corrupt(id)),
        }
    }

    fn hang(&mut self, id: NodeId, until: Time) {
        self.counts.hung_disks += 1;
        self.node(id).hang.until = until;
        self.note(format_args!("{id}'s disk hangs"));
    }

    fn corrupt(&mut self, id: NodeId) {
        let groups: Vec<_> = self.nodes[&id]
            .directory
            .partitions
            .keys()
            .copied()
            .collect();
        if groups.is_empty() {
            return;
        }
        let group = self.random.pick(&groups);
        let harm = self.nodes[&id].directory.partitions[&group]
            .log
            .choose_harm(&mut self.random);
        let Some((replica, harm)) = self.replica(id, group).zip(harm) else {
            return;
        };
        let has_copy = |other: &NodeId| {
            let marks = self.nodes[other]
                .directory
                .partitions
                .get(&group)
                .map(|it| &it.marks);
            let copy = self
                .replica(*other, group)
                .filter(|it| it.members().is_voter(it.id()));
            *other != id
                && marks
                    .zip(copy)
                    .is_some_and(|(marks, copy)| marks.has_copy(copy, replica, &harm.entries))
        };
        if !self.tolerates_a_loss() || !(harm.entries.is_empty() || self.ids.iter().any(has_copy)) {
            return;
        }
        if !harm.is_seen_while_open() || self.random.per_mille(300) {
            self.kill(id, "killed");
        }
        self.counts.bit_rot += 1;
        self.note(format_args!("{id}'s log of g{group} is damaged: {harm:?}"));
        let partition = self
            .node(id)
            .directory
            .partitions
            .get_mut(&group)
            .expect("it was chosen");
        partition.log.harm(&harm);
        partition.marks.add(&harm);
    }

    /// The node finds its `raft-state` corrupt at a start, and rejoins as with an older copy of its directory.
    fn corrupt_state(&mut self, id: NodeId) {
        if self.nodes[&id].directory.root.lose_state(&mut self.random) {
            self.counts.states_lost += 1;
            self.kill(id, "its raft-state is corrupt");
            let directory = &mut self.node(id).directory;
            directory.epochs.set_state_lost();
            directory
                .partitions
                .values_mut()
                .for_each(|it| it.marks = Marks::of_lost_state());
        }
    }

    /// One tick of the scrubber and the watchdog of a running node.
    pub(super) fn watch_disk(&mut self, id: NodeId, ticks: u64) {
        let is_hung = self.is_hung(id);
        let hang = &mut self.node(id).hang;
        hang.has_job &= is_hung;
        hang.waited = (hang.waited + 1) * u32::from(hang.has_job);
        hang.state = hang.watch.tick(hang.waited);
        let own = hang.state;
        let is_slow = |other: &NodeId| {
            own.avoids(self.nodes[other].hang.state)
                && self.engine(*other).is_some()
                && self.reaches(id, *other)
        };
        let slow: Arc<[NodeId]> = self.ids.iter().copied().filter(is_slow).collect();
        self.running(id).inputs.push(Input::SlowDisks(slow));
        if ticks.is_multiple_of(SCRUB_TICKS) {
            self.scrub(id);
        }
    }

    fn scrub(&mut self, id: NodeId) {
        let node = self.node(id);
        let engine = node.engine.as_mut().expect("it runs");
        for (group, partition) in node
            .directory
            .partitions
            .iter_mut()
            .filter(|(_, it)| it.marks.is_suspect())
        {
            let Some(replica) = engine.shard.replica(*group) else {
                continue;
            };
            let found = scrub(replica);
            if found.is_empty() && !replica.is_damaged() {
                partition.marks = Marks::default();
            }
            engine
                .inputs
                .extend(found.into_iter().map(|it| Input::Corrupt(*group, it)));
        }
    }

    /// Lets each client send until it has another acknowledgement.
    fn restart_clients(&mut self) {
        self.groups
            .members
            .iter_mut()
            .for_each(|it| it.is_done = false);
        for client in 0..self.topics.producers.len() {
            self.topics.producers[client].is_done = false;
            self.within(500, Event::Produce(client));
        }
    }

    /// Lets one disk hang once all logs are whole, and until all clients have succeeded again. Returns whether that is over.
    pub(super) fn passes_last_hang(&mut self) -> bool {
        let id = self.ids[0];
        match self.last_hang {
            LastHang::Due => {
                self.hang(id, Time(u64::MAX));
                self.restart_clients();
                self.last_hang = LastHang::InProgress;
            }
            LastHang::InProgress if self.are_clients_done() => {
                self.node(id).hang.until = Time::default();
                self.last_hang = LastHang::Over;
            }
            LastHang::InProgress => {}
            LastHang::Over => return true,
        }
        false
    }
}

/// The hang after the last fault.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum LastHang {
    Due,
    InProgress,
    Over,
}
