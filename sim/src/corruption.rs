//! Corrupts logs, so that every committed entry keeps a good copy, and scrubs them.

use std::ops::Range;

use laminarmq::{ScrubStep, poll_ready};
use laminarmq_replica::{Corruption, Replica};

use crate::checkers::Broken;
use crate::cluster::{Cluster, Event};
use crate::consumer::fetch;
use crate::disk::{Disk, Harm};

/// The entries of a log that the simulator has made unreadable, until a scrub finds the log whole.
#[derive(Default)]
pub(crate) struct Marks {
    entries: Vec<Range<u64>>,
    /// Whether one of them had no copy, and was not committed. The others must then be able to prove that without this node.
    has_lost_last_copy: bool,
}

impl Marks {
    pub(crate) fn is_suspect(&self) -> bool {
        !self.entries.is_empty()
    }

    /// The marks of a log without its state: it seems to lack the entries that were trimmed.
    pub(crate) fn of_lost_state() -> Self {
        Self {
            entries: vec![Range::default()],
            has_lost_last_copy: false,
        }
    }

    pub(crate) fn add(&mut self, harm: &Harm) {
        self.entries.push(harm.entries.clone());
    }

    fn overlap(&self, entries: &Range<u64>) -> bool {
        self.entries
            .iter()
            .any(|it| it.start < entries.end && entries.start < it.end)
    }

    /// Whether the replica with these marks has a durable copy of the entries of another one, or has deleted them.
    pub(crate) fn has_copy(
        &self,
        replica: &Replica<Disk>,
        of: &Replica<Disk>,
        entries: &Range<u64>,
    ) -> bool {
        let term = |replica: &Replica<Disk>| {
            poll_ready(replica.log().entry(entries.end - 1))
                .ok()
                .map(|it| it.term)
        };
        let is_same = entries.end <= replica.start_index().get()
            || (term(of).is_some_and(|it| it > 0) && term(replica) == term(of));
        is_same
            && !self.overlap(entries)
            && !replica.is_in_doubt()
            && entries.end <= replica.log().durable_index()
    }
}

/// Verifies all segments of a log, and returns the corruption.
pub(crate) fn scrub(replica: &Replica<Disk>) -> Vec<Corruption> {
    let (mut found, mut next) = (Vec::new(), 0);
    while let Some(mut scrub) = replica.log().scrub(next) {
        next = scrub.info().end_index;
        match scrub.step(u64::MAX) {
            Ok(step) => assert_eq!(step, ScrubStep::Verified),
            Err(error) => found.extend(Corruption::of(&error)),
        }
    }
    found
}

impl Cluster {
    /// Damages a file of a running node.
    pub(crate) fn corrupt(&mut self, id: u64) {
        let node = &self.nodes[&id];
        let Some((up, harm)) = node
            .up
            .as_ref()
            .zip(node.disk.choose_harm(&mut self.faults))
        else {
            return;
        };
        let mut others = self.nodes.values().filter(|it| it.id != id);
        let is_copied = others.clone().any(|other| {
            let replica = other
                .up
                .as_ref()
                .map(|it| &it.replica)
                .filter(|_| !other.in_doubt);
            replica.is_some_and(|it| other.marks.has_copy(it, &up.replica, &harm.entries))
        });
        let is_last_copy = !harm.entries.is_empty() && !is_copied;
        let is_allowed = if is_last_copy {
            harm.entries.start > self.invariants.committed.len()
                && !self.forgets()
                && others.all(|it| !it.marks.is_suspect() && !it.in_doubt)
        } else {
            others.all(|it| !it.marks.has_lost_last_copy)
        };
        if !is_allowed || !self.has_all_voters() {
            return;
        }
        if !harm.is_seen_while_open() || self.faults.per_mille(300) {
            self.kill(id);
        }
        self.counts.bit_rot += 1;
        self.note(format_args!("{id}'s disk is damaged: {harm:?}"));
        let node = self.nodes.get_mut(&id).expect("a node of this cluster");
        node.disk.harm(&harm);
        if !node.marks.is_suspect() {
            let scrub = self.faults.between(200, 4_000) * 1000;
            self.clock.in_micros(scrub, Event::Scrub(id));
        }
        node.marks.add(&harm);
        node.marks.has_lost_last_copy |= is_last_copy;
    }

    /// Damages the file `raft-state` of a node, which then returns under a new id, with its log.
    pub(crate) fn corrupt_state(&mut self, id: u64) {
        let disk = self.nodes[&id].disk.clone();
        if disk.lose_state(&mut self.faults) {
            self.counts.states_lost += 1;
            self.take_down(id);
            disk.cancel_faults();
            let node = self.replace(id, "its raft-state is corrupt", disk);
            (node.state_was_lost, node.marks) = (true, Marks::of_lost_state());
            let scrub = Event::Scrub(node.id);
            self.clock.in_micros(500_000, scrub);
        }
    }

    /// Scrubs the log of a suspect node, repeatedly until it is whole.
    pub(crate) fn scrub_until_whole(&mut self, id: u64) -> Result<(), Broken> {
        let Some(node) = self.nodes.get_mut(&id) else {
            return Ok(());
        };
        if node
            .up
            .as_ref()
            .is_some_and(|up| !up.replica.is_damaged() && scrub(&up.replica).is_empty())
        {
            node.marks = Marks::default();
            return Ok(());
        }
        self.clock.in_micros(500_000, Event::Scrub(id));
        self.report_corruption(id)
    }

    /// Reports the corruption of a log to its replica, as the broker does after a failed read.
    pub(crate) fn report_corruption(&mut self, id: u64) -> Result<(), Broken> {
        if let Some(up) = self.nodes.get_mut(&id).and_then(|it| it.up.as_mut()) {
            scrub(&up.replica)
                .into_iter()
                .for_each(|it| up.replica.report_corruption(it));
        }
        self.pump(id)
    }

    /// Checks that a fetch from a damaged replica fails, or skips no record.
    pub(crate) fn check_damaged_read(&mut self, id: u64) -> Result<(), Broken> {
        let Some(up) = self.nodes[&id]
            .up
            .as_ref()
            .filter(|it| it.replica.is_damaged())
        else {
            return Ok(());
        };
        let (start, end) = (
            up.replica.start_offset().get(),
            self.invariants.records.len() as u64,
        );
        let from = start + self.timing.below(end.saturating_sub(start) + 1);
        let Ok(Some(mut fetched)) = fetch(id, &up.replica, from, 2_000) else {
            return Ok(());
        };
        fetched
            .records
            .retain(|it| (from..end).contains(&it.offset));
        self.counts.damaged_reads += 1;
        self.check_part(
            id,
            from..fetched.next.clamp(from, end.max(from)),
            &fetched.records,
        )
    }
}
