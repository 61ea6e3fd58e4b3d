//! Injects faults.

use crate::checkers::Broken;
use crate::clock::Time;
use crate::cluster::{Cluster, Event};
use crate::membership::successor;
use laminarmq_replica::ReplicaId;

/// The longest tick of a clock that runs at the wrong speed.
pub(crate) const SLOWEST_TICK_MICROS: u64 = 40_000;

impl Cluster {
    pub(crate) fn plan_fault(&mut self) {
        if let Some(every) = self.plan.fault_every_millis {
            let pause = self.faults.between(every / 4, every * 2) * 1000;
            self.clock.in_micros(pause, Event::Fault);
        }
    }

    pub(crate) fn inject(&mut self) -> Result<(), Broken> {
        let ids: Vec<_> = self.nodes.keys().copied().collect();
        let id = self.faults.pick(&ids);
        let is_up = self.nodes[&id].up.is_some();
        if self.plan.corrupts && self.faults.per_mille(500) {
            // A file is often not suitable.
            (0..3).for_each(|_| self.corrupt(id));
            return Ok(());
        }
        if self.plan.wipes && self.faults.per_mille(350) {
            return self.inject_rare(id);
        }
        match self.faults.below(100) {
            // With `flush=os` a host crash removes acknowledged entries.
            0..20 if is_up && self.forgets() && self.all_others_know_the_members(id) => {
                self.crash_host(id);
            }
            0..20 | 35..57 if self.forgets() => {}
            0..20 if is_up => self.power_cut(id, "power loss"),
            20..35 if is_up => self.kill(id),
            35..50 if self.plan.cut_at.is_none() => {
                let disk = &self.nodes[&id].disk;
                disk.cut_at(Some(disk.syncs() + self.faults.below(4)));
                self.note(format_args!("{id} will lose power at a sync"));
            }
            50..54 if is_up => {
                self.nodes[&id].disk.fail_next_sync();
                self.note(format_args!("{id} will fail a sync"));
            }
            54..57 => {
                for id in ids {
                    if self.nodes[&id].up.is_some() {
                        self.power_cut(id, "power loss of all nodes");
                    }
                }
            }
            57..70 => self.isolate(id),
            70..78 => {
                let to = self.faults.pick(&ids);
                let before = self.counts.partitions;
                self.partition(|a, b| a == id && b == to, &format!("{id}>{to} only"));
                self.counts.one_way += self.counts.partitions - before;
            }
            78..92 if self.network.heal() => self.note("partitions heal"),
            92..100 if is_up => {
                let to = self.faults.pick(&ids);
                return self.transfer_leadership(id, to);
            }
            _ => {}
        }
        Ok(())
    }

    /// Faults that remove a replica, fill its disk, or change the speed of its clock.
    fn inject_rare(&mut self, id: u64) -> Result<(), Broken> {
        let is_up = self.nodes[&id].up.is_some();
        match self.faults.below(100) {
            0..14 if self.all_know_the_members() => self.wipe(id),
            14..20 if self.all_know_the_members() => {
                self.counts.absent_directories += 1;
                self.replaced_disks.clear();
                self.lose(id, "it starts without its directory");
                let back = self.faults.between(2_000, 10_000) * 1000;
                self.clock
                    .in_micros(back, Event::ReturnDirectory(successor(id)));
            }
            20..27 if is_up && self.is_complete() => {
                self.copy_running(id);
            }
            27..32 if is_up && self.all_know_the_members() => {
                self.continue_elsewhere(id);
            }
            20..32 => {}
            32..40 if is_up && self.all_know_the_members() => self.corrupt_state(id),
            32..50 => self.corrupt(id),
            50..75 if is_up => {
                self.counts.full_disks += 1;
                let room = self.faults.below(2_000);
                self.nodes[&id].disk.fill(Some(room));
                self.note(format_args!("{id}'s disk has {room} bytes of free space"));
                let full = self.faults.between(50, 1_500) * 1000;
                self.clock.in_micros(full, Event::FreeSpace(id));
            }
            75..100 if is_up => {
                let tick = self.faults.between(3_000, SLOWEST_TICK_MICROS);
                self.set_tick(id, tick);
            }
            _ => {}
        }
        Ok(())
    }

    pub(crate) fn crash_host(&mut self, id: u64) {
        self.counts.os_crashes += 1;
        self.nodes.get_mut(&id).expect("is up").in_doubt = true;
        self.power_cut(id, "the host crashes");
    }

    pub(crate) fn set_tick(&mut self, id: u64, micros: u64) {
        self.counts.clock_skews += 1;
        self.nodes.get_mut(&id).expect("is up").tick = micros;
        self.note(format_args!("{id}'s clock ticks every {micros} us"));
    }

    pub(crate) fn wipe(&mut self, id: u64) {
        self.counts.wipes += 1;
        self.lose(id, "its disk is empty");
    }

    /// Has no effect unless node `id` is a leader.
    pub(crate) fn transfer_leadership(&mut self, id: u64, to: u64) -> Result<(), Broken> {
        let up = self.nodes.get_mut(&id).and_then(|node| node.up.as_mut());
        let Some(up) = up.filter(|up| up.replica.is_leader()) else {
            return Ok(());
        };
        self.counts.transfers += 1;
        up.replica.transfer_leadership(ReplicaId(to));
        self.note(format_args!("{id} transfers the leadership to {to}"));
        self.pump(id)
    }

    /// The followers may have the batches already, and their acknowledgements may be on the way.
    pub(crate) fn maybe_withdraw(&mut self, id: u64) -> Result<(), Broken> {
        let calm_at = Time::default().after_millis(self.plan.faults_millis);
        if self.plan.withdraws
            && self.clock.now() < calm_at
            && self.faults.per_mille(20)
            && let Some(up) = self.nodes.get_mut(&id).and_then(|node| node.up.as_mut())
            && up.replica.has_uncommitted_data()
            && up.replica.withdraw_uncommitted()
        {
            self.counts.withdrawals += 1;
            self.note(format_args!("{id} withdraws its uncommitted entries"));
            return self.pump(id);
        }
        Ok(())
    }

    pub(crate) fn isolate(&mut self, id: u64) {
        self.partition(|from, to| from == id || to == id, &format!("{id} alone"));
    }

    fn partition(&mut self, blocks: impl Fn(u64, u64) -> bool, words: &str) {
        let ids: Vec<_> = self.nodes.keys().copied().collect();
        let mut any = false;
        for &from in &ids {
            for &to in &ids {
                if from != to && blocks(from, to) {
                    self.network.block(from, to);
                    any = true;
                }
            }
        }
        if any {
            self.counts.partitions += 1;
            self.note(format_args!("partition: {words}"));
        }
    }
}
