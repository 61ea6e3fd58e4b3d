//! Starts and stops the processes of nodes, and carries their requests about data directories.

use std::time::Duration;

use laminarmq_metadata::cluster::{
    Bootstrap, BootstrapStep, DirectoryFacts, DirectoryIds, Replies, Round, read_answer,
};
use laminarmq_metadata::replace_node;
use laminarmq_replica::{DirectoryOrigin, EpochReply};
use laminarmq_types::ids::NodeId;

use super::engine::Requester;
use super::world::{Event, Local, World};
use crate::checkers::Broken;
use crate::disk::Disk;
use crate::scenario::Canary;

impl World {
    pub(super) fn start(&mut self, id: NodeId) {
        if !self.ids.contains(&id) {
            return;
        }
        let next_id = self.random.next().to_string();
        let node = self.node(id);
        if node.known.is_some() {
            return;
        }
        node.lifetime += 1;
        node.directory.disks().for_each(Disk::start);
        let facts = DirectoryFacts {
            is_outdated: node.directory.epochs.is_outdated(),
            lost: node.directory.epochs.lost,
            ..node.directory.facts.clone()
        };
        node.known = Some(DirectoryIds::of(&facts.id, facts.known.clone()));
        node.bootstrap = Some(Bootstrap::new(facts, id, next_id));
        let tick = Event::Local(id, node.lifetime, Local::Tick);
        self.forget_clocks(id);
        self.follow_nodes(id);
        self.within(1, tick);
        self.note(format_args!("{id} starts"));
    }

    /// Ends the process; it starts again later.
    pub(super) fn kill(&mut self, id: NodeId, why: &str) {
        self.note(format_args!("{id} is down: {why}"));
        let loses_pieces = self
            .engine(id)
            .is_some_and(|it| it.write_behind.bytes() > 0);
        self.counts.lost_pieces += u64::from(loses_pieces);
        let node = self.node(id);
        node.directory.disks().for_each(Disk::kill);
        (node.known, node.bootstrap, node.engine) = (None, None, None);
        let away = self.random.pick(&[200, 1_000, 1_000, 8_000]);
        self.within(away, Event::Start(id));
    }

    pub(super) fn power_cut(&mut self, id: NodeId) {
        self.counts.power_cuts += 1;
        self.kill(id, "power loss");
        self.node(id).directory.was_unclean = true;
        for disk in self.nodes[&id].directory.disks() {
            let (lost, kept) = disk.crash(&mut self.random);
            self.counts.unsynced_lost += lost;
            self.counts.unsynced_kept += kept;
        }
        if let Some(disk) = self.nodes[&id].directory.root.finite() {
            disk.capacity.fit_after_crash();
        }
    }

    /// A node has failed. Without a fault of its disk as the cause, this is a violation.
    pub(super) fn failed(&mut self, id: NodeId, error: &str) -> Result<(), Broken> {
        let disk = &self.nodes[&id].directory.root;
        if !disk.is_cut() && !disk.has_failed() {
            return Err(format!("node {id} failed: {error}"));
        }
        self.counts.cuts_at_sync += u64::from(disk.is_cut());
        self.counts.failed_syncs += u64::from(disk.has_failed());
        self.power_cut(id);
        Ok(())
    }

    fn epoch_reply(&self, id: NodeId, other: NodeId) -> EpochReply {
        EpochReply {
            reported: self.nodes[&id].directory.epochs.reported_to(other),
            received: self.nodes[&other].directory.epochs.received_from(id),
        }
    }

    pub(super) fn bootstrap_round(
        &mut self,
        id: NodeId,
        mut bootstrap: Bootstrap,
    ) -> Result<(), Broken> {
        let reply = |other: NodeId| {
            let known = self.nodes[&other]
                .known
                .as_ref()
                .filter(|_| self.reaches(id, other))?;
            let directory = read_answer(&known.answer(id, bootstrap.directory().id.as_bytes()))?;
            Some((other, (directory, self.epoch_reply(id, other))))
        };
        let replies: Replies = self.others(id).into_iter().filter_map(reply).collect();
        let now = Duration::from_micros(self.clock.now().0);
        let step = bootstrap.step(&Round {
            registry: &self.nodes[&id].directory.book.registry,
            replies: &replies,
            began: now,
            ended: now,
            has_rival: false,
        });
        let facts = bootstrap.directory().clone();
        self.note(format_args!("{id}: {step:?}"));
        self.node(id).bootstrap = Some(bootstrap);
        match step {
            BootstrapStep::Wait => {}
            BootstrapStep::MarkOlder if self.canary != Some(Canary::TrustedCopy) => {
                self.node(id).directory.epochs.set_older_copy();
            }
            BootstrapStep::Register(next) => {
                let requester = Requester::Bootstrap(id, self.nodes[&id].lifetime, next);
                self.propose(id, &replace_node(id, next, &facts.id), requester);
            }
            BootstrapStep::ContinueOlder => unreachable!("only with fewer than three nodes"),
            BootstrapStep::Founded
            | BootstrapStep::Rejoined
            | BootstrapStep::Start
            | BootstrapStep::MarkOlder => {
                self.counts.rejoins += u64::from(step == BootstrapStep::Rejoined);
                let node = self.node(id);
                node.bootstrap = None;
                node.known = Some(DirectoryIds::of(&facts.id, facts.known.clone()));
                node.directory.epochs.begin(facts.incarnation);
                node.directory.facts = DirectoryFacts {
                    origin: DirectoryOrigin::default(),
                    ..facts
                };
                self.follow_nodes(id);
                return self
                    .open_metadata(id)
                    .or_else(|error| self.failed(id, &error));
            }
        }
        Ok(())
    }

    /// Stops a running node that has learned that its directory is an older copy, as the broker does. Such copies return only if
    /// every node can reveal them at the start, so this is a violation unless nodes have joined since.
    fn stop_older_copy(&mut self, id: NodeId) -> Result<(), Broken> {
        let newest = self.nodes.keys().next_back().copied();
        let node = self.node(id);
        if node.last_witness.is_none() || node.last_witness == newest {
            return Err(format!(
                "node {id} runs with an older copy of its directory"
            ));
        }
        node.directory.epochs.set_older_copy();
        self.kill(id, "its directory is an older copy");
        Ok(())
    }

    /// Reports the epoch of a running node to those that it reaches.
    pub(super) fn report_epoch(&mut self, id: NodeId) -> Result<(), Broken> {
        for other in self.others(id) {
            if !self.reaches(id, other) {
                continue;
            }
            let reply = self.epoch_reply(id, other);
            if reply.received > reply.reported {
                return self.stop_older_copy(id);
            }
            let epochs = &mut self.node(id).directory.epochs;
            epochs.report_to(other);
            let epoch = epochs.reported_to(other);
            self.node(other).directory.epochs.receive(id, epoch);
            self.running(id).confirmed.insert(other);
        }
        Ok(())
    }
}
