//! The checks of queues that need more than one response: at trims, between replicas, and at the end of a run.

use std::collections::{BTreeMap, BTreeSet};

use laminarmq::poll_ready;
use laminarmq_replica::{GroupId, LogIndex, Offset, Replica};
use laminarmq_shard::queues::Progress;
use laminarmq_types::queues::Kind;

use super::checker::Content;
use super::{QueueClients, SharePartition};
use crate::checkers::Broken;
use crate::clock::Time;
use crate::disk::Disk;
use crate::nodes::backup::Contents;
use crate::nodes::transactions::OUTPUTS;
use crate::nodes::world::World;

impl World {
    /// Retention may remove the unfinished jobs of a plain group, but not those of a queue.
    pub(super) fn check_log_start(&mut self, group: GroupId, start: u64) -> Result<(), Broken> {
        for number in 0..self.queues.shares.len() {
            let share = &self.queues.shares[number];
            if start <= share.log_start
                || self.group_of(share.topic, share.partition) != Some(group)
            {
                continue;
            }
            let share = &mut self.queues.shares[number];
            share.log_start = start;
            match share.policy.kind {
                Kind::Plain => share.checker.allow_removal(start),
                Kind::Queue => {
                    self.counts.queue_trims += 1;
                    let finished = share.check(|it| it.check_finished(start));
                    finished
                        .map_err(|failure| format!("a trim to {start} loses a job of {failure}"))?;
                }
            }
        }
        Ok(())
    }

    /// The promise covers the jobs of a transaction once any client knows that it is committed.
    pub(super) fn collect_committed_jobs(&mut self) -> Result<(), Broken> {
        for (value, (partition, offset)) in self.transactions.committed_records() {
            let content = Content {
                value: value.clone(),
                ..Content::default()
            };
            for share in self.queues.shares_of(OUTPUTS, *partition) {
                share.check(|it| it.stored(*offset, &content))?;
            }
        }
        Ok(())
    }

    /// Ledgers are a function of the log, whether a replica has applied it entry by entry, or has rebuilt them from a checkpoint.
    pub(super) fn compare_ledgers(&mut self) -> Result<(), Broken> {
        let queues = self
            .queues
            .shares
            .iter()
            .filter(|it| it.policy.kind == Kind::Queue);
        let groups: Vec<_> = queues
            .filter_map(|it| self.group_of(it.topic, it.partition))
            .collect();
        let (mut compared, mut with_timetables, mut with_parked) = (0, 0, 0);
        for group in groups {
            let mut by_log = BTreeMap::new();
            for replica in self.ids.iter().filter_map(|id| self.replica(*id, group)) {
                let Some(other) = identify_log(replica).and_then(|log| by_log.insert(log, replica))
                else {
                    continue;
                };
                let (ledgers, others) = (replica.ledgers(), other.ledgers());
                if ledgers != others {
                    return Err(format!(
                        "replicas {} and {} of group {group} have equal logs, but the ledgers {ledgers:?} and {others:?}",
                        replica.id(),
                        other.id()
                    ));
                }
                if replica.job_ids() != other.job_ids() {
                    return Err(format!(
                        "replicas of group {group} have equal logs, but different ids of jobs"
                    ));
                }
                if replica.positions() != other.positions() {
                    return Err(format!(
                        "replicas of group {group} have equal logs, but different positions of schedules"
                    ));
                }
                let mut timetables = ledgers
                    .values()
                    .flat_map(|ledger| ledger.timetables.values());
                with_parked += u64::from(timetables.any(|timetable| timetable.key().is_some()));
                compared += 1;
                with_timetables += u64::from(ledgers.values().any(|it| !it.timetables.is_empty()));
            }
        }
        self.counts.compared_ledgers += compared;
        self.counts.parked_lists += with_parked;
        self.counts.timetables += with_timetables;
        Ok(())
    }

    /// Returns the reason unless all jobs are finished, for the clients and for the leaders.
    pub(in crate::nodes) fn unfinished_job(&self) -> Option<String> {
        let is_sending = self.queues.producers.iter().any(|it| !it.is_done);
        let unfinished = self
            .queues
            .shares
            .iter()
            .find_map(|it| it.unfinished_job(self.log_end_of(it)));
        let is_measuring = self.queues.has_rate();
        unfinished
            .or_else(|| is_sending.then(|| "a queue takes no jobs".to_owned()))
            .or_else(|| is_measuring.then(|| "a rate is being checked".to_owned()))
            .or_else(|| self.queues.schedules.as_ref()?.silent_schedule())
    }

    fn log_end_of(&self, share: &SharePartition) -> Offset {
        let group = self.group_of(share.topic, share.partition);
        let replicas = self.ids.iter().filter_map(|id| self.replica(*id, group?));
        replicas.map(Replica::end_offset).max().unwrap_or_default()
    }

    pub(in crate::nodes) fn check_queues(&mut self) -> Result<(), Broken> {
        self.collect_committed_jobs()?;
        self.compare_ledgers()?;
        self.unfinished_job().map_or(Ok(()), Err)
    }
}

/// The first index, and the index and the term of the last entry. `None` if the log is empty, or lacks entries of its replica.
pub(in crate::nodes) fn identify_log(replica: &Replica<Disk>) -> Option<(LogIndex, u64, u64)> {
    if replica.is_damaged() || replica.waits_for_room() {
        return None;
    }
    let last = replica.log().end_index().checked_sub(1)?;
    let entry = poll_ready(replica.log().entry(last)).ok()?;
    Some((replica.start_index(), last, entry.term.into()))
}

impl QueueClients {
    /// Checks a complete point of this time. Returns the number of its unfinished jobs.
    pub(in crate::nodes) fn check_restored(
        &self,
        contents: &Contents,
        time: Time,
    ) -> Result<u64, Broken> {
        let check = |share: &SharePartition| {
            let destination = self
                .shares
                .iter()
                .filter(|it| Some(it.topic) == share.destination);
            // Those that their own workers have finished may be trimmed.
            let letters = BTreeSet::from_iter(destination.flat_map(|it| {
                it.checker
                    .values_before(contents.partition(it.topic, 0).end)
            }));
            let partition = contents.partition(share.topic, share.partition);
            let checked = share
                .checker
                .check_restored(partition, share.group, &letters, time);
            checked.map_err(|failure| format!("{}: {failure}", share.name()))
        };
        self.shares.iter().map(check).sum()
    }
}

impl SharePartition {
    fn unfinished_job(&self, log_end: Offset) -> Option<String> {
        // A report from before the last append or commit says nothing about its jobs.
        let is_final = |it: Progress| it.unfinished() == 0 && it.start_offset == log_end;
        let reason = match self.checker.check_finished(u64::MAX) {
            Err(failure) => failure,
            Ok(()) if self.progress.is_some_and(is_final) => return None,
            Ok(()) => "its workers know no unfinished job".to_owned(),
        };
        Some(format!(
            "{}: {reason}; its leader reports {:?}",
            self.name(),
            self.progress
        ))
    }
}
