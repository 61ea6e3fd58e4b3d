//! Starts and stops nodes.

use crate::checkers::Broken;
use crate::node::{Node, Up};

use super::{Cluster, Event};

impl Cluster {
    pub(super) fn start(&mut self, id: u64) -> Result<(), Broken> {
        let is_down = |node: &Node| node.up.is_none();
        if !self.nodes.get(&id).is_some_and(is_down) || !self.may_start(id)? {
            return Ok(());
        }
        let node = self.nodes.get_mut(&id).expect("a node of this cluster");
        let needs_space = !node.born || node.marks.is_suspect();
        let result = node.start(&mut self.starts, !self.plan.hide_data_loss);
        self.counts.doubts += u64::from(node.in_doubt);
        let (lifetime, tick) = (node.lifetime, node.tick);
        self.note(format_args!("{id} starts, lifetime {lifetime}: {result:?}"));
        match result {
            Ok(()) => {
                self.begin_epoch(id);
                self.clock.in_micros(tick, Event::Tick(id, lifetime));
                self.pump(id)
            }
            // A new or damaged replica cannot create its files on a full disk.
            Err(_) if needs_space && self.nodes[&id].disk.is_full() => {
                self.start_later(id);
                Ok(())
            }
            Err(error) => self.ended(id, &error),
        }
    }

    pub(super) fn reopen(&mut self, id: u64) -> Result<(), Broken> {
        let node = self.nodes.get_mut(&id).expect("a node of this cluster");
        let up = node.up.take().expect("it has just advanced");
        let replica = match up.replica.reopen() {
            Ok(replica) => replica,
            // The next process has the reserved space for a new segment.
            Err(_) if node.disk.is_full() && !node.disk.is_cut() && !node.disk.has_failed() => {
                self.kill(id);
                return Ok(());
            }
            Err(error) => return self.ended(id, &error.to_string()),
        };
        let damage = replica.damage();
        self.counts.rot_found += u64::from(damage.is_some());
        self.counts.stalls += u64::from(damage.as_ref().is_some_and(|it| it.is_stalled));
        self.counts.reopened += 1;
        node.in_doubt = replica.is_in_doubt();
        node.up = Some(Up { replica, ..up });
        self.note(format_args!("{id} is reopened: {damage:?}"));
        self.pump(id)
    }

    /// A replica has ended with an error. Without a fault as the cause this is a violation.
    pub(crate) fn ended(&mut self, id: u64, error: &str) -> Result<(), Broken> {
        if self.nodes[&id].disk.is_cut() {
            self.counts.cuts_at_sync += 1;
            self.power_cut(id, "power loss at a sync");
            return Ok(());
        }
        if self.nodes[&id].disk.has_failed() {
            self.counts.failed_syncs += 1;
            self.power_cut(id, "a sync fails");
            return Ok(());
        }
        Err(format!("node {id} ended: {error}"))
    }

    /// The node loses power, and with it any part of its unsynced data; it restarts later.
    pub(crate) fn power_cut(&mut self, id: u64, why: &str) {
        self.counts.power_cuts += 1;
        self.down(id);
        self.nodes
            .get_mut(&id)
            .expect("a node of this cluster")
            .lost_power = true;
        let (lost, kept) = self.nodes[&id].disk.crash(&mut self.disks);
        self.counts.unsynced_lost += lost;
        self.counts.unsynced_kept += kept;
        self.note(format_args!("{id} down, {why}: {lost} lost, {kept} kept"));
    }

    /// The process is killed; its written data is kept.
    pub(crate) fn kill(&mut self, id: u64) {
        self.counts.kills += 1;
        self.down(id);
        self.note(format_args!("{id} down, killed"));
    }

    fn down(&mut self, id: u64) {
        self.take_down(id);
        self.start_later(id);
    }

    pub(crate) fn take_down(&mut self, id: u64) {
        let node = self.nodes.get_mut(&id).expect("a node of this cluster");
        node.up = None;
        node.is_waiting = false;
        for producer in self.workload.disconnected(id, &mut self.counts) {
            self.clock.in_micros(3_000, Event::Produce(producer));
        }
    }

    pub(crate) fn start_later(&mut self, id: u64) {
        let away = self.faults.between(2, self.plan.away_millis) * 1000;
        self.clock.in_micros(away, Event::Start(id));
    }
}
