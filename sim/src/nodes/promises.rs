//! Checks each log after a crash against the jobs that had completed: it has their entries, and none that they had truncated. Other
//! replicas would hide most such faults from clients.

use laminarmq::{Log, poll_ready};
use laminarmq_replica::GroupId;
use laminarmq_types::ids::NodeId;

use super::world::World;
use crate::checkers::Broken;
use crate::disk::Disk;

/// The index and the term of an entry.
type Entry = (u64, u32);

/// What is known about one log.
#[derive(Default)]
pub(super) struct Promises {
    entries: Vec<Entry>,
    /// With the number of the truncation.
    truncated: Vec<(Entry, u64)>,
    truncations: u64,
    kept: Promise,
    in_flight: Option<Promise>,
}

#[derive(Clone, Copy, Default)]
struct Promise {
    end: u64,
    truncations: u64,
}

fn entry(log: &Log<Disk>, index: u64) -> Option<Entry> {
    Some((index, poll_ready(log.entry(index)).ok()?.term))
}

fn lacks(log: &Log<Disk>, wanted: Entry) -> bool {
    wanted.0 >= log.start_index() && entry(log, wanted.0) != Some(wanted)
}

impl Promises {
    /// Returns whether the log was truncated.
    fn follow(&mut self, log: &Log<Disk>) -> bool {
        let before = self.truncations;
        while let Some(gone) = self.entries.pop_if(|last| lacks(log, *last)) {
            self.truncations += 1;
            self.truncated.push((gone, self.truncations));
            self.limit(gone.0);
        }
        let next = self
            .entries
            .last()
            .map_or(0, |last| last.0 + 1)
            .max(log.start_index());
        for new in (next..log.end_index()).filter_map(|index| entry(log, index)) {
            self.truncated.retain(|(gone, _)| *gone != new);
            self.entries.push(new);
        }
        self.truncations > before
    }

    fn limit(&mut self, end: u64) {
        for promise in self.in_flight.iter_mut().chain([&mut self.kept]) {
            promise.end = promise.end.min(end);
        }
    }

    /// Checks a log that was just opened.
    pub(super) fn check(&mut self, log: &Log<Disk>) -> Result<(), Broken> {
        if let Some(lost) = self
            .entries
            .iter()
            .find(|it| it.0 < self.kept.end && lacks(log, **it))
        {
            return Err(format!("the persisted entry {lost:?} is lost"));
        }
        self.truncated
            .retain(|(_, number)| *number <= self.kept.truncations);
        if let Some((back, _)) = self
            .truncated
            .iter()
            .find(|(it, _)| entry(log, it.0) == Some(*it))
        {
            return Err(format!("the truncated entry {back:?} has returned"));
        }
        if log.damaged_segments().next().is_some() {
            return Err("a log is damaged without a fault of the disk".to_owned());
        }
        self.in_flight = None;
        self.entries.clear();
        Ok(())
    }
}

impl World {
    /// Looks at the logs of a node after a step of its shard.
    pub(super) fn follow_logs(&mut self, id: NodeId) {
        let node = self.nodes.get_mut(&id).expect("it runs");
        for (group, partition) in &mut node.directory.partitions {
            let replica = node.engine.as_ref().and_then(|it| it.shard.replica(*group));
            let Some((promises, replica)) = partition.promises.as_mut().zip(replica) else {
                continue;
            };
            if replica.log().poisoned().is_some() {
                // A truncation may have been interrupted.
                promises.limit(replica.applied_index().get() + 1);
            } else {
                self.counts.truncations += u64::from(promises.follow(replica.log()));
            }
        }
    }

    fn promises(&mut self, id: NodeId, group: GroupId) -> Option<&mut Promises> {
        self.node(id)
            .directory
            .partitions
            .get_mut(&group)?
            .promises
            .as_mut()
    }

    /// A job has begun that syncs a log up to `end`, if at all.
    pub(super) fn promise_made(&mut self, id: NodeId, group: GroupId, end: Option<u64>) {
        if let Some(it) = self.promises(id, group) {
            it.in_flight = end.map(|end| Promise {
                end,
                truncations: it.truncations,
            });
        }
    }

    /// The job has ended.
    pub(super) fn promise_kept(&mut self, id: NodeId, group: GroupId) {
        let disk = &self.nodes[&id].directory.root;
        if !disk.is_cut()
            && !disk.has_failed()
            && let Some(it) = self.promises(id, group)
        {
            it.kept = it.in_flight.take().unwrap_or(it.kept);
        }
    }
}
