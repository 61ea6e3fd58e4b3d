//! Invariants that are checked during a run and at its end: the state that each node reports, the logs
//! compared with each other, and the partition compared with the guarantees for clients.

use std::collections::BTreeSet;
use std::ops::Range;

use crate::checkers::{self, Broken, Committed, Leaders, Watermarks};
use crate::cluster::{Cluster, Event};
use crate::consumer::{read_all, records_of};
use crate::history::Read;

/// While a log lacks more entries than this, the run is far from its end, and the logs are compared as rarely as during the faults.
const NEAR_ENTRIES: u64 = 1_000;

/// The state of the checkers.
#[derive(Default)]
pub(crate) struct Invariants {
    pub(crate) leaders: Leaders,
    pub(crate) committed: Committed,
    watermarks: Watermarks,
    /// The committed records by offset, from 0 on, including deleted ones.
    pub(crate) records: Vec<Read>,
    /// Leaders that were checked after they knew their high watermark: (node, lifetime, term).
    checked: BTreeSet<(u64, u64, u32)>,
}

impl Cluster {
    /// Checks the state that a node reports.
    pub(crate) fn observe(&mut self, id: u64) -> Result<(), Broken> {
        let node = self.nodes.get_mut(&id).expect("a node of this cluster");
        let lifetime = node.lifetime;
        let suspect = node.marks.is_suspect();
        let Some(up) = &mut node.up else {
            return Ok(());
        };
        let watermark = up.replica.high_watermark().get();
        self.invariants.watermarks.record(id, lifetime, watermark)?;
        if watermark > up.replica.end_offset().get() {
            return Err(format!(
                "node {id}'s high watermark {watermark} is past its end"
            ));
        }
        if up.was_truncated() {
            self.counts.truncations += 1;
        }
        let applied = up.replica.applied_index().get();
        while applied > up.compared {
            let from = (up.compared + 1).max(up.start_index());
            let to = if suspect { from.min(applied) } else { applied };
            let entries = match up.entries(from, to) {
                Ok(entries) => entries,
                Err(_) if suspect && from <= self.invariants.committed.len() => Vec::new(),
                // Another node has it.
                Err(_) if suspect => break,
                Err(error) => return Err(error),
            };
            for (index, entry) in (from..).zip(entries) {
                let is_new = self.invariants.committed.commits(id, index, entry.plain)?;
                self.counts.compared += 1;
                if let Some(batch) = entry.batch.filter(|_| is_new) {
                    self.invariants.records.extend(records_of(id, batch, 0)?);
                }
            }
            up.compared = to;
        }
        let replica = &up.replica;
        let key = (id, lifetime, replica.leader_epoch().get());
        if replica.is_leader()
            && replica.is_watermark_known()
            && self.invariants.checked.insert(key)
        {
            // A new leader that knows its high watermark has all guaranteed records.
            let start = replica.start_offset().get();
            checkers::promised(&self.workload.history, start, watermark).map_err(|broken| {
                format!("at node {id}, new leader of term {}: {broken}", key.2)
            })?;
        }
        if replica.start_offset().get() > self.workload.history.to_delete {
            return Err(format!(
                "node {id} has the log start offset {}, but no client requested that deletion",
                replica.start_offset()
            ));
        }
        Ok(())
    }

    /// Compares the logs of all running nodes, and checks whether the run has settled.
    pub(crate) fn check_settled(&mut self) -> Result<(), Broken> {
        let mut logs = Vec::new();
        for node in self.nodes.values() {
            if let Some(up) = node.up.as_ref().filter(|_| !node.marks.is_suspect()) {
                logs.push((node.id, up.start_index(), up.whole_log()?));
                // A new leader serves no reads until it knows its high watermark.
                if up.replica.is_watermark_known() {
                    let from = up.replica.start_offset().get();
                    let records = read_all(node.id, &up.replica)?;
                    self.check_part(node.id, from..up.replica.high_watermark().get(), &records)?;
                }
            }
        }
        for (at, (id, start, log)) in logs.iter().enumerate() {
            for (other, other_start, other_log) in &logs[at + 1..] {
                checkers::log_matching((*id, *start, log), (*other, *other_start, other_log))?;
            }
        }
        let ends = logs
            .iter()
            .map(|(_, start, log)| start - 1 + log.len() as u64);
        let committed = self.invariants.committed.len();
        let is_near = ends.clone().all(|end| end + NEAR_ENTRIES >= committed);
        self.settled = self.is_settled(ends);
        let pause = if self.calm && is_near {
            300_000
        } else {
            self.plan.look_micros
        };
        self.clock.in_micros(pause, Event::CheckSettled);
        Ok(())
    }

    /// Checks the records that a node has at these offsets.
    pub(crate) fn check_part(
        &self,
        id: u64,
        offsets: Range<u64>,
        records: &[Read],
    ) -> Result<(), Broken> {
        let committed = &self.invariants.records;
        if self.plan.compact_every_millis.is_none() {
            return checkers::part(id, offsets.start, records, committed);
        }
        checkers::compacted_part(id, offsets, records, committed)
    }

    /// All nodes are running, no request is in flight, and a request was acknowledged after the last fault.
    fn is_settled(&self, mut lengths: impl Iterator<Item = u64>) -> bool {
        let up: Vec<_> = self
            .nodes
            .values()
            .filter_map(|node| node.up.as_ref())
            .collect();
        let all = self.invariants.committed.len();
        self.is_enough()
            && self.workload.is_idle()
            && up.len() == self.nodes.len()
            && self.all_know_the_members()
            && lengths.all(|length| length == all)
            && up
                .iter()
                .all(|up| up.compared == all && !up.replica.is_persisting())
    }

    /// The checks at the end: every node has the same partition, which agrees with the history of the
    /// clients.
    pub(crate) fn finish(&mut self) -> Result<(), Broken> {
        checkers::sequences(&self.workload.history, &self.invariants.records)
            .map_err(|broken| format!("at the end: {broken}"))?;
        let found = checkers::partition(&self.workload.history, &self.invariants.records)
            .map_err(|broken| format!("at the end: {broken}"))?;
        let views = checkers::linearizable(
            &self.workload.history,
            &self.invariants.records,
            self.plan.stale_micros_max(),
        )
        .map_err(|broken| format!("at the end: {broken}"))?;
        self.note(format_args!(
            "replaced leaders returned stale reads for {} us",
            views.stale_micros
        ));
        self.counts.views_newest = views.newest;
        self.counts.views_stale = views.stale;
        self.counts.views_followers = views.followers;
        self.counts.records = found.records;
        self.counts.unacknowledged = found.unacknowledged;
        for node in self.nodes.values() {
            let up = node.up.as_ref().expect("a settled run");
            let (from, end) = (up.replica.start_offset(), up.replica.high_watermark());
            let records = read_all(node.id, &up.replica)?;
            self.check_part(node.id, from.get()..end.get(), &records)?;
            checkers::promised(&self.workload.history, from.get(), end.get())
                .map_err(|broken| format!("at the end, at node {}: {broken}", node.id))?;
            if end.get() != self.invariants.records.len() as u64 {
                return Err(format!(
                    "at the end, the high watermark of node {} is {end}",
                    node.id
                ));
            }
            self.trace.bytes(&node.disk.bytes(&up.segments()));
        }
        Ok(())
    }
}
