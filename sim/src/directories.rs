//! Data directories that are copies: the faults, and how nodes recognise an older copy.
//!
//! The decision is that of the product (`laminarmq_replica::DirectoryOrigin`). As in the broker, a node saves and reports the
//! epoch of its directory before it processes a message of another node, and begins a new one every few seconds. Its requests
//! and responses take no time here; they need both directions of the network.

use std::collections::{BTreeMap, BTreeSet};

use laminarmq_replica::{DirectoryEpoch, DirectoryOrigin, DirectoryState, EpochReply};

use crate::checkers::Broken;
use crate::clock::Time;
use crate::cluster::{Cluster, Event};
use crate::disk::Disk;

/// Length of an epoch of a running node.
const EPOCH_MILLIS: u64 = 5_000;
/// Pause between two attempts of a node to find out whether its directory is the latest.
const LOOK_MICROS: u64 = 100_000;

/// The part of a data directory that reveals older copies.
#[derive(Clone, Debug, Default)]
pub(crate) struct Epochs {
    epoch: u64,
    /// The latest epoch that was reported to each node.
    reported: BTreeMap<u64, u64>,
    /// The latest epoch that each node has reported.
    received: BTreeMap<u64, u64>,
    /// It was found to be an older copy.
    is_older: bool,
}

impl Epochs {
    /// Forgets what a node has reported.
    pub(crate) fn forget(&mut self, id: u64) {
        self.received.remove(&id);
    }
}

/// The epoch of a running node.
#[derive(Debug, Default)]
pub(crate) struct Reports {
    began: Time,
    /// The nodes that have saved an epoch of this process.
    confirmed: BTreeSet<u64>,
}

/// A data directory that a node will start with.
pub(crate) struct Copy {
    disk: Disk,
    epochs: Epochs,
    origin: DirectoryOrigin,
}

impl Cluster {
    pub(crate) fn copy_of(&self, id: u64, origin: DirectoryOrigin) -> Copy {
        let node = &self.nodes[&id];
        Copy {
            disk: node.disk.copy(),
            epochs: node.epochs.clone(),
            origin,
        }
    }

    /// The directory of a running node is copied, for example to a backup. The copy is put back later.
    pub(crate) fn copy_running(&mut self, id: u64) {
        let origin = DirectoryOrigin {
            // A snapshot of the file system keeps the inode numbers.
            is_copied: self.faults.per_mille(500),
            was_closed: false,
        };
        let copy = self.copy_of(id, origin);
        self.note(format_args!("{id}'s directory is copied"));
        self.restore_later(id, copy);
    }

    /// The directory of a stopped node is copied, and the node continues with the copy. It returns to the original later.
    pub(crate) fn continue_elsewhere(&mut self, id: u64) {
        self.kill(id);
        self.counts.moved_directories += 1;
        self.note(format_args!("{id} continues with a copy of its directory"));
        let origin = |is_copied| DirectoryOrigin {
            is_copied,
            was_closed: true,
        };
        let copy = self.copy_of(id, origin(true));
        let node = self.nodes.get_mut(&id).expect("a node of this cluster");
        let original = Copy {
            disk: std::mem::replace(&mut node.disk, copy.disk),
            epochs: node.epochs.clone(),
            origin: origin(false),
        };
        node.origin = copy.origin;
        self.restore_later(id, original);
    }

    fn restore_later(&mut self, id: u64, copy: Copy) {
        let later = self.faults.between(500, 12_000) * 1000;
        self.clock
            .in_micros(later, Event::Restore(id, Box::new(copy)));
    }

    /// A node starts with an older copy of its directory.
    pub(crate) fn restore(&mut self, id: u64, copy: Copy) {
        // One replica at a time is lost, and only if a sign reveals it.
        if self.calm || !self.nodes.contains_key(&id) {
            return;
        }
        if !self.all_know_the_members() || !self.is_visible(id, &copy) {
            self.clock
                .in_micros(500_000, Event::Restore(id, Box::new(copy)));
            return;
        }
        self.counts.older_copies += 1;
        self.kill(id);
        self.note(format_args!("{id} gets an older copy of its directory"));
        let node = self.nodes.get_mut(&id).expect("a node of this cluster");
        node.disk = copy.disk;
        node.epochs = copy.epochs;
        node.origin = copy.origin;
        node.is_restored = true;
    }

    /// Whether a node with this copy recognises it, whichever nodes respond.
    fn is_visible(&self, id: u64, copy: &Copy) -> bool {
        let knows = |other: &u64| {
            let received = self.nodes[other].epochs.received.get(&id);
            received > copy.epochs.reported.get(other)
        };
        let mut others = self.nodes.keys().filter(|other| **other != id);
        match (copy.origin.is_copied, copy.origin.was_closed) {
            (true, false) => true,
            // It waits for all nodes.
            (true, true) => others.any(knows),
            (false, _) => others.all(knows),
        }
    }

    /// A node that was started without its directory gets it back.
    pub(crate) fn return_directory(&mut self, id: u64) {
        if !self.calm && self.nodes.contains_key(&id) && self.all_know_the_members() {
            self.lose(id, "its first directory is back");
        }
    }

    /// Whether a starting node may use its directory. If not, it tries again or gets another replica id.
    pub(crate) fn may_start(&mut self, id: u64) -> Result<bool, Broken> {
        let node = self.nodes.get_mut(&id).expect("a node of this cluster");
        node.is_waiting = true;
        if self.plan.trusts_copies {
            node.is_restored = false;
            return Ok(true);
        }
        let node = &self.nodes[&id];
        let others: Vec<_> = self.nodes.keys().filter(|other| **other != id).collect();
        let replies = others.iter().map(|other| self.query(id, **other));
        let replies: Vec<_> = replies.collect();
        let state = if node.epochs.is_older {
            DirectoryState::Older
        } else {
            node.origin.state(replies.iter().copied())
        };
        let responded = replies.iter().flatten().count();
        match state {
            DirectoryState::Older if !node.is_restored => Err(format!(
                "node {id} takes its latest directory for an older copy"
            )),
            DirectoryState::Older => {
                let node = self.nodes.get_mut(&id).expect("a node of this cluster");
                node.epochs.is_older = true;
                let disk = node.disk.clone();
                self.replace(id, "its directory is an older copy", disk);
                Ok(false)
            }
            DirectoryState::Latest if responded * 2 >= others.len() || !node.is_restored => {
                Ok(true)
            }
            DirectoryState::Latest | DirectoryState::Unknown => {
                self.clock.in_micros(LOOK_MICROS, Event::Start(id));
                Ok(false)
            }
        }
    }

    /// The response of a node about the directory of node `id`, if it is reachable.
    fn query(&self, id: u64, other: u64) -> Option<EpochReply> {
        // A replaced node has another id.
        let node = self.nodes.get(&other)?;
        let is_running = node.up.is_some() || node.is_waiting;
        if !is_running || self.network.is_blocked(id, other) || self.network.is_blocked(other, id) {
            return None;
        }
        let at = |epoch: Option<&u64>| DirectoryEpoch {
            incarnation: 0,
            epoch: epoch.copied().unwrap_or(0),
        };
        Some(EpochReply {
            reported: at(self.nodes[&id].epochs.reported.get(&other)),
            received: at(node.epochs.received.get(&id)),
        })
    }

    /// A node begins an epoch.
    pub(crate) fn begin_epoch(&mut self, id: u64) {
        let now = self.clock.now();
        let node = self.nodes.get_mut(&id).expect("a node of this cluster");
        node.epochs.epoch += 1;
        if let Some(up) = &mut node.up {
            up.reports.began = now;
            for other in up.reports.confirmed.clone() {
                self.report(id, other);
            }
        }
    }

    /// Begins an epoch if the last one has lasted long enough.
    pub(crate) fn renew_epoch(&mut self, id: u64) {
        let up = self.nodes[&id].up.as_ref();
        let began = up.map(|up| up.reports.began);
        if began.is_some_and(|began| began.after_millis(EPOCH_MILLIS) <= self.clock.now()) {
            self.begin_epoch(id);
        }
    }

    fn report(&mut self, id: u64, other: u64) -> bool {
        if self.query(id, other).is_none() {
            return false;
        }
        let epochs = &mut self
            .nodes
            .get_mut(&id)
            .expect("a node of this cluster")
            .epochs;
        let epoch = epochs.epoch;
        epochs.reported.insert(other, epoch);
        let epochs = &mut self.nodes.get_mut(&other).expect("it responds").epochs;
        let received = epochs.received.entry(id).or_default();
        *received = epoch.max(*received);
        true
    }

    /// Whether a running node may process messages of another one, which must have saved its epoch first.
    pub(crate) fn admits(&mut self, id: u64, other: u64) -> Result<bool, Broken> {
        let Some(up) = self.nodes.get(&id).and_then(|node| node.up.as_ref()) else {
            return Ok(false);
        };
        if self.plan.trusts_copies || up.reports.confirmed.contains(&other) {
            return Ok(true);
        }
        let reply = self.query(id, other);
        if reply.is_some_and(|reply| reply.received > reply.reported) {
            let node = self.nodes.get_mut(&id).expect("it is up");
            if !node.is_restored {
                return Err(format!(
                    "node {id} takes its latest directory for an older copy"
                ));
            }
            node.epochs.is_older = true;
            self.kill(id);
            return Ok(false);
        }
        let is_confirmed = self.report(id, other);
        if let Some(up) = self.nodes.get_mut(&id).and_then(|node| node.up.as_mut())
            && is_confirmed
        {
            up.reports.confirmed.insert(other);
        }
        Ok(is_confirmed)
    }
}
