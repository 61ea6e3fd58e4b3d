//! Work queues: their producers and workers, the mover of dead letters, and the checks. Workers ask partitions directly, because the
//! members of a share group have no part in its guarantees.

mod checker;
mod checks;
mod host;
mod mover;
mod operator;
mod producers;
mod rate_checker;
mod rates;
mod records;
mod redriver;
mod replacer;
mod schedules;
mod setup;
mod skews;
mod workers;

use laminarmq_replica::GroupId;
use laminarmq_shard::PartitionStatus;
use laminarmq_shard::queues::{Progress, QueueLimits};
use laminarmq_types::ids::NodeId;
use laminarmq_types::queues::Policy;

use self::checker::Checker;
pub(super) use self::checks::identify_log;
pub(super) use self::host::{QueueAppend, QueueCall};
use self::producers::Producer;
use self::rate_checker::RateChecker;
use self::schedules::{Proposal, Schedules};
use self::workers::Worker;
use super::world::{Event, World};
use crate::checkers::Broken;
use crate::clock::Time;

/// Empty, unless the scenario has queues.
#[derive(Default)]
pub(super) struct QueueClients {
    shares: Vec<SharePartition>,
    producers: Vec<Producer>,
    workers: Vec<Worker>,
    /// The number of sessions that workers have begun.
    sessions: u64,
    /// The configs of retention that all queues have.
    retention: &'static [(&'static str, &'static str)],
    pub(super) limits: QueueLimits,
    /// For the share groups of each node, in bytes.
    pub(super) memory_max: u64,
    /// Set in their scenario.
    schedules: Option<Schedules>,
    /// Whether the scenario is the [trial of a rate](rates).
    pub(super) is_rate_trial: bool,
}

/// A partition as one share group sees it.
struct SharePartition {
    topic: &'static str,
    partition: usize,
    group: &'static str,
    policy: Policy,
    /// The topic of its dead letters.
    destination: Option<&'static str>,
    checker: Checker,
    /// Set while it has a rate.
    rate: Option<RateChecker>,
    /// The greatest log start offset of any replica.
    log_start: u64,
    /// What its leader has last reported.
    progress: Option<Progress>,
    /// No further dead letters are moved until then.
    mover_busy_until: Time,
}

pub(super) enum QueueEvent {
    Produce(usize),
    Work(usize),
    /// The periodic task of the leaders.
    Describe,
    Operate,
    Check,
    BeginRounds,
    LateProposal(Box<Proposal>),
    JumpClocks,
}

impl QueueClients {
    pub(super) fn is_empty(&self) -> bool {
        self.shares.is_empty()
    }

    pub(super) fn first_events(&self) -> Vec<Event> {
        if self.is_empty() {
            return Vec::new();
        }
        let of_schedules = [QueueEvent::BeginRounds, QueueEvent::JumpClocks];
        (0..self.producers.len())
            .map(QueueEvent::Produce)
            .chain((0..self.workers.len()).map(QueueEvent::Work))
            .chain([QueueEvent::Describe, QueueEvent::Operate, QueueEvent::Check])
            .chain(
                of_schedules
                    .into_iter()
                    .filter(|_| self.schedules.is_some()),
            )
            .map(Event::Queue)
            .collect()
    }

    /// An operator asks to delete the records before this offset.
    pub(super) fn trim_requested(&mut self, topic: &str, partition: usize, before: u64) {
        for share in self.shares_of(topic, partition) {
            share.checker.allow_removal(before);
        }
    }

    fn shares_of(
        &mut self,
        topic: &str,
        partition: usize,
    ) -> impl Iterator<Item = &mut SharePartition> {
        let all = self.shares.iter_mut();
        all.filter(move |it| it.topic == topic && it.partition == partition)
    }
}

impl SharePartition {
    /// Calls the checker, and adds the place to its failure.
    fn check(
        &mut self,
        call: impl FnOnce(&mut Checker) -> Result<(), Broken>,
    ) -> Result<(), Broken> {
        call(&mut self.checker).map_err(|failure| format!("{}: {failure}", self.name()))
    }

    fn name(&self) -> String {
        format!("group {} on {}-{}", self.group, self.topic, self.partition)
    }
}

impl World {
    pub(super) fn on_queue_event(&mut self, event: QueueEvent) -> Result<(), Broken> {
        match event {
            QueueEvent::Produce(producer) => self.send_jobs(producer),
            QueueEvent::Work(worker) => self.work(worker),
            QueueEvent::Describe => self.describe_shares(),
            QueueEvent::Operate if self.queues.is_rate_trial => {}
            QueueEvent::Operate => self.operate_queues(),
            QueueEvent::Check => {
                self.within(400, Event::Queue(QueueEvent::Check));
                self.collect_committed_jobs()?;
                self.compare_ledgers()?;
                self.end_rate()?;
            }
            QueueEvent::BeginRounds => self.begin_rounds(),
            QueueEvent::LateProposal(proposal) => self.send_late_proposal(*proposal),
            QueueEvent::JumpClocks => self.jump_for_schedules(),
        }
        Ok(())
    }

    pub(super) fn observe_queue(
        &mut self,
        id: NodeId,
        group: GroupId,
        status: &PartitionStatus,
    ) -> Result<(), Broken> {
        self.observe_term(group, status);
        self.collect_scheduled_jobs(id, group)?;
        self.check_log_start(group, status.start_offset.get())
    }
}
