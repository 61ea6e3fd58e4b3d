//! Injects faults. A node loses its directory, or gets an older one, only while no group depends on a lost replica.

use std::mem::replace;

use laminarmq_replica::DirectoryOrigin;
use laminarmq_types::ids::NodeId;
use laminarmq_types::limits::GROUP_EXPIRY_INTERVAL;
use laminarmq_types::time::millis;

use super::clocks::ClockFaults;
use super::directory::Directory;
use super::world::{Changes, DAY_MS, Event, START_MS, World, number};
use crate::disk::Disk;

impl World {
    pub(super) fn inject(&mut self) {
        if self.is_calm() {
            return;
        }
        self.within(2 * self.fault_every_millis, Event::Fault);
        if self.clock_faults == ClockFaults::OnlyJumps {
            return self.jump_all_clocks();
        }
        if self.queues.is_rate_trial {
            return self.kill_paced_leader();
        }
        if self.inject_full_disks() {
            return;
        }
        let (id, other) = (self.random.pick(&self.ids), self.random.pick(&self.ids));
        if self.has_bad_disks && self.random.per_mille(500) {
            return self.inject_disk_fault(id);
        }
        let losses_per_mille = match self.changes {
            Changes::None => 200,
            Changes::Any => 0,
            Changes::Redundant | Changes::Pair => 450,
        };
        if self.random.per_mille(losses_per_mille)
            && self.tolerates_a_loss()
            && self.may_lose(id)
            && !self.has_suspects()
        {
            return self.change_directory(id);
        }
        let directory = &self.nodes[&id].directory;
        match self.random.below(100) {
            0..7 => self.power_cut(id),
            7..9 => self
                .ids
                .clone()
                .into_iter()
                .for_each(|id| self.power_cut(id)),
            9..16 => self.kill_process(id),
            16..24 => directory
                .root
                .cut_at(Some(directory.root.syncs() + self.random.below(30))),
            24..26 => directory.root.fail_next_sync(),
            26..32 => self.fill_disk(id),
            32..42 => {
                for other in self.others(id) {
                    self.block(id, other);
                    self.block(other, id);
                }
            }
            42..48 if id != other => self.block(id, other),
            48..62 if self.clock_faults == ClockFaults::AmongOthers => self.jump_clock(id),
            // A proxy restarts: the node seems to have ended, and goes on.
            62..66 => self.reset_connections(id),
            _ => {
                self.network.heal();
                self.unfill_disks();
                self.note("partitions heal, and disks have space");
                self.correct_clocks();
            }
        }
    }

    pub(super) fn kill_process(&mut self, id: NodeId) {
        self.counts.kills += 1;
        self.kill(id, "killed");
        self.reset_connections(id);
    }

    fn reset_connections(&mut self, from: NodeId) {
        self.counts.resets += 1;
        self.note(format_args!("the connections to {from} are reset"));
        for to in self.others(from) {
            self.send(from, to, || Event::Down { from, to });
        }
    }

    fn block(&mut self, from: NodeId, to: NodeId) {
        self.counts.partitions += 1;
        self.network.block(number(from), number(to));
        self.note(format_args!("partition: {from}>{to}"));
    }

    /// The wall clock jumps by up to a month. Sometimes the host was suspended, too, so that the expiry of offsets is due.
    fn jump_clock(&mut self, id: NodeId) {
        let jump = self
            .random
            .pick(&[-30 * DAY_MS, -3_600_000, 5_000, 2 * DAY_MS, 30 * DAY_MS]);
        let suspended = self
            .random
            .pick(&[0, millis(GROUP_EXPIRY_INTERVAL).cast_signed()]);
        self.shift_clock(id, jump, suspended);
    }

    /// Whichever nodes lead, their expiry is due, and all data seems older than its retention.
    fn jump_all_clocks(&mut self) {
        for id in self.ids.clone() {
            self.shift_clock(id, 30 * DAY_MS, millis(GROUP_EXPIRY_INTERVAL).cast_signed());
        }
    }

    /// Both durations are in milliseconds.
    fn shift_clock(&mut self, id: NodeId, jump: i64, suspended: i64) {
        self.counts.clock_jumps += 1;
        if suspended > 0 {
            self.consumers.end_sessions();
            self.suspend_queues(id, suspended);
        }
        let offset = &mut self.node(id).offset;
        offset.wall_ms = (offset.wall_ms + jump + suspended).max(0);
        offset.steady_ms += suspended;
        self.note(format_args!(
            "{id}'s clock jumps by {jump} ms, after {suspended} ms"
        ));
    }

    /// Due times follow the wall clock, so queues need it to be right again. In other scenarios it stays wrong.
    fn correct_clocks(&mut self) {
        if !self.queues.is_empty() {
            self.nodes
                .values_mut()
                .for_each(|it| it.offset.wall_ms = START_MS);
        }
    }

    fn change_directory(&mut self, id: NodeId) {
        let (choice, is_copied) = (self.random.below(4), self.random.per_mille(500));
        let is_moving = self.state_of(id).is_some_and(|it| {
            it.topics()
                .flat_map(|it| &it.partitions)
                .any(|it| !it.is_stable())
        });
        if self.changes == Changes::Redundant && self.random.per_mille(100) {
            self.counts.lost_nodes += 1;
            self.counts.losses_during_moves += u64::from(is_moving);
            return self.retire(id, "it is lost");
        }
        let node = &self.nodes[&id];
        let (next, why) = match choice {
            _ if node
                .spare
                .as_ref()
                .is_some_and(|spare| self.is_revealed(id, spare)) =>
            {
                self.counts.older_copies += 1;
                self.node(id).last_witness = self.others(id).into_iter().chain([id]).max();
                (
                    self.node(id).spare.take().expect("checked above"),
                    "an older directory returns",
                )
            }
            0 => {
                self.counts.absent_directories += 1;
                (
                    Directory::new(
                        self.random.next(),
                        self.disk_faults,
                        node.directory.book.clone(),
                    ),
                    "its directory is missing",
                )
            }
            1 => {
                self.counts.moved_directories += 1;
                (
                    node.directory.copy(DirectoryOrigin {
                        is_copied: true,
                        was_closed: true,
                    }),
                    "it continues with a copy",
                )
            }
            _ => {
                self.node(id).spare = Some(node.directory.copy(DirectoryOrigin {
                    is_copied,
                    was_closed: false,
                }));
                return;
            }
        };
        self.counts.losses_during_moves += u64::from(is_moving);
        self.kill(id, why);
        let node = self.node(id);
        node.spare = Some(replace(&mut node.directory, next));
    }

    /// Whether a node recognises this directory as an older one, whichever nodes respond.
    fn is_revealed(&self, id: NodeId, older: &Directory) -> bool {
        let knows = |other| {
            self.nodes[&other].directory.epochs.received_from(id) > older.epochs.reported_to(other)
        };
        older.facts.origin.is_copied || self.others(id).into_iter().all(knows)
    }

    pub(super) fn repair_network(&mut self) {
        self.network.heal();
        let faults = &mut self.network.network_faults;
        (faults.loss, faults.repeat, faults.late) = (0, 0, 0);
    }

    pub(super) fn end_faults(&mut self) {
        self.repair_network();
        self.correct_clocks();
        self.unfill_disks();
        for id in self.ids.clone() {
            self.nodes[&id]
                .directory
                .disks()
                .for_each(Disk::cancel_faults);
            self.start(id);
        }
    }
}
