//! What the broker does around the queues of a shard: it passes requests with the time, runs reads and timers, and describes each
//! group once a second.

use std::time::Duration;

use bytes::Bytes;
use laminarmq_kafka::batch::{CheckedBatch, Record};
use laminarmq_replica::queues::{BatchIds, IdHash};
use laminarmq_replica::{FetchPlan, GroupId};
use laminarmq_shard::queues::{
    Answer, Holder, Jobs, Progress, QueueRequest, QueueTime, Request, ScheduleRequest, Standing,
};
use laminarmq_shard::{Ack, Append, Appended, Input, QueueInput, QueueOutput};
use laminarmq_types::ShardError;
use laminarmq_types::ids::NodeId;
use laminarmq_types::queues::schedules::Clock;
use laminarmq_types::queues::{Kind, Policy, RemovedIds, Run, ids};
use laminarmq_types::time::millis;

use super::QueueEvent;
use super::checker::{Content, Exchange};
use super::mover::{FailedJobs, Letters};
use super::operator::PURGED_JOBS_MAX;
use super::records::{decode, numbers, true_wall_ms};
use super::redriver::Redrive;
use super::setup::{DELAYED, ID_WINDOW, ORDERED};
use super::skews::READING_MILLIS;
use super::workers::WorkerCall;
use crate::checkers::Broken;
use crate::clock::Time;
use crate::disk::Disk;
use crate::nodes::engine::{AppendCall, QueueReply, Simulated};
use crate::nodes::world::{Event, Local, START_MS, World};

/// The receiver of a request about a share partition.
#[derive(Clone, Copy, PartialEq)]
pub(super) struct Target {
    pub(super) share: usize,
    pub(super) node: NodeId,
    pub(super) group: GroupId,
    pub(super) term: u32,
}

/// A request to a share partition.
pub(in crate::nodes) struct QueueCall {
    target: Target,
    asked: Time,
    caller: Caller,
}

pub(super) enum Caller {
    Worker(WorkerCall),
    Mover,
    /// The mover again, which needs the details of these jobs.
    DetailReader(FailedJobs),
    Describer,
    /// With the end of the purge.
    Purger(u64, RemovedIds),
    /// With the offset of the job.
    Canceller(u64, RemovedIds),
    /// With the offset of the old job.
    Replacer(u64),
    Redriver(Holder),
    /// With the offset of the job.
    Viewer(u64),
    /// With the time of its round.
    Scheduler(Clock),
    Nobody,
}

/// An append to a queue.
pub(in crate::nodes) struct QueueAppend(Sender);

pub(super) enum Sender {
    Producer {
        producer: usize,
        jobs: Vec<Content>,
        sent: Time,
    },
    Replacer {
        share: usize,
        old: u64,
        job: Content,
    },
    Mover(Letters),
    Redriver(Box<Redrive>),
    Scheduler,
}

impl From<Sender> for AppendCall {
    fn from(sender: Sender) -> Self {
        Self::Queue(QueueAppend(sender))
    }
}

impl World {
    pub(super) fn connect_to_share(&mut self, share: usize) -> Option<Target> {
        let of = &self.queues.shares[share];
        let (node, group, (.., term)) = self.connect(of.topic, of.partition)?;
        Some(Target {
            share,
            node,
            group,
            term,
        })
    }

    /// The share partitions that a node claims to lead.
    pub(super) fn shares_led_by(&self, node: NodeId) -> Vec<Target> {
        let target = |share: usize| {
            let of = &self.queues.shares[share];
            let group = self.state_of(node)?.topic(of.topic)?.partitions[of.partition].group;
            let leader = self.replica(node, group).filter(|it| it.is_leader())?;
            Some(Target {
                share,
                node,
                group,
                term: leader.leader_epoch().get(),
            })
        };
        (0..self.queues.shares.len()).filter_map(target).collect()
    }

    pub(super) fn ask_share(&mut self, target: Target, request: Request, caller: Caller) {
        let share = &self.queues.shares[target.share];
        self.ask_as(share.group, share.policy, target, request, caller);
    }

    pub(super) fn ask_as(
        &mut self,
        group: &str,
        policy: Policy,
        target: Target,
        request: Request,
        caller: Caller,
    ) {
        let request = QueueRequest {
            group: group.into(),
            policy,
            now: self.time_for_queues(target.node, target.group),
            request,
        };
        let input = QueueInput::Request(request, self.reply_to(caller, target));
        self.pass_to_queues(target.node, target.group, input);
    }

    pub(super) fn ask_for_schedules(
        &mut self,
        target: Target,
        request: ScheduleRequest,
        caller: Caller,
    ) {
        let input = QueueInput::Schedules(request, self.reply_to(caller, target));
        self.pass_to_queues(target.node, target.group, input);
    }

    fn reply_to(&self, caller: Caller, target: Target) -> QueueReply {
        QueueReply::Client(QueueCall {
            target,
            asked: self.clock.now(),
            caller,
        })
    }

    pub(in crate::nodes) fn pass_to_queues(
        &mut self,
        id: NodeId,
        group: GroupId,
        input: QueueInput<Simulated>,
    ) {
        self.running(id)
            .inputs
            .push(Input::Queue(group, Box::new(input)));
    }

    pub(super) fn clocks_of(&self, id: NodeId) -> QueueTime {
        let (offset, elapsed) = (self.nodes[&id].offset, self.clock.now().millis());
        QueueTime {
            steady: Duration::from_millis(offset.steady_ms.unsigned_abs() + elapsed),
            wall_ms: offset.wall_ms + elapsed.cast_signed(),
        }
    }

    /// Reads the clocks of a node for one of its partitions, and tells the checkers how wrong they are.
    pub(in crate::nodes) fn time_for_queues(&mut self, id: NodeId, group: GroupId) -> QueueTime {
        let (time, now) = (self.clocks_of(id), self.clock.now());
        for led in self.shares_led_by(id).iter().filter(|it| it.group == group) {
            let skews = &mut self.queues.shares[led.share].checker.skews;
            skews.record(time.wall_ms - true_wall_ms(now), now);
        }
        time
    }

    /// The waits of a suspended leader end as if its clock were ahead by that time.
    pub(in crate::nodes) fn suspend_queues(&mut self, id: NodeId, millis: i64) {
        let ahead_ms = (self.nodes[&id].offset.wall_ms - START_MS).max(0) + millis;
        for led in self.shares_led_by(id) {
            let skews = &mut self.queues.shares[led.share].checker.skews;
            skews.record(ahead_ms, self.clock.now());
        }
    }

    pub(in crate::nodes) fn on_queue_output(
        &mut self,
        id: NodeId,
        group: GroupId,
        output: QueueOutput<Simulated>,
    ) -> Result<(), Broken> {
        let lifetime = self.nodes[&id].lifetime;
        match output {
            QueueOutput::Reply(QueueReply::Client(call), result) => {
                self.on_share_response(call, result)?;
            }
            QueueOutput::Reply(QueueReply::Mirror(call), result) => {
                self.on_mirror_answer(call, result)?;
            }
            QueueOutput::Read(job) => {
                let millis = if self.random.per_mille(50) { 1_000 } else { 8 };
                self.within(
                    millis,
                    Event::Local(id, lifetime, Local::QueueRead(group, job)),
                );
            }
            QueueOutput::ClockAt(steady) => {
                let wait = steady.saturating_sub(self.clocks_of(id).steady);
                let at = self.clock.now().after_millis(millis(wait) + 1);
                self.clock
                    .at(at, Event::Local(id, lifetime, Local::QueueClock(group)));
            }
            QueueOutput::Failed(name) => {
                for led in self.shares_led_by(id) {
                    if led.group == group && *self.queues.shares[led.share].group == *name {
                        self.list_failed_jobs(led);
                    }
                }
            }
        }
        Ok(())
    }

    fn on_share_response(
        &mut self,
        call: QueueCall,
        result: Result<Answer<Disk>, ShardError>,
    ) -> Result<(), Broken> {
        let target = call.target;
        let exchange = Exchange {
            asked: call.asked,
            answered: self.clock.now(),
            term: target.term,
        };
        if let Err(error) = &result {
            self.note(format_args!(
                "{} refuses a request for jobs of g{}: {error}",
                target.node, target.group
            ));
        }
        match (call.caller, result.ok()) {
            (Caller::Worker(call), answer) => {
                self.on_worker_response(target, &call, exchange, answer)?;
            }
            (Caller::Purger(end, ids), Some(_)) => {
                self.counts.purges += 1;
                let share = &mut self.queues.shares[target.share];
                // The broker purges only queues. A plain group that has not started yet ignores the request.
                if share.policy.kind == Kind::Queue {
                    share.checker.purged(end, exchange);
                    self.on_removed(
                        target,
                        end.saturating_sub(PURGED_JOBS_MAX)..end,
                        ids,
                        exchange,
                    );
                }
            }
            (Caller::Canceller(offset, ids), Some(answer)) => {
                let is_cancelled = matches!(answer, Answer::Cancelled(_));
                self.counts.cancelled_jobs += u64::from(is_cancelled);
                self.queues.shares[target.share]
                    .checker
                    .cancellation_answered(offset, is_cancelled.then_some(exchange));
                if is_cancelled {
                    self.on_removed(target, offset..offset + 1, ids, exchange);
                }
            }
            (Caller::Redriver(holder), Some(Answer::Jobs(jobs))) => {
                self.on_letters_leased(target, holder, jobs)?;
            }
            (Caller::Replacer(old), Some(Answer::Job(Ok(_)))) => self.send_replacement(target, old),
            (Caller::Mover, Some(Answer::Jobs(jobs))) => self.on_failed_jobs(target, jobs)?,
            (Caller::DetailReader(failed), Some(Answer::Details(plans))) => {
                self.send_letters(target, &failed, plans)?;
            }
            (Caller::Viewer(offset), Some(Answer::Shown(_, Standing::Finished(fate)))) => {
                self.on_shown_finished(target, offset, fate)?;
            }
            (Caller::Scheduler(clock), Some(Answer::Schedules(statuses))) => {
                self.on_positions(target, clock, statuses)?;
            }
            (Caller::Describer, Some(Answer::Progress(Some(progress)))) => {
                self.on_progress(target, &progress);
            }
            _ => {}
        }
        Ok(())
    }

    pub(super) fn describe_shares(&mut self) {
        self.clock
            .in_micros(READING_MILLIS * 1000, Event::Queue(QueueEvent::Describe));
        for id in self.ids.clone() {
            for led in self.shares_led_by(id) {
                self.ask_share(led, Request::Describe, Caller::Describer);
            }
        }
    }

    fn on_progress(&mut self, target: Target, progress: &Progress) {
        self.counts.queue_stalls += u64::from(progress.stall.is_some());
        let share = &mut self.queues.shares[target.share];
        share.progress = Some(*progress);
        let group = share.group;
        self.note(format_args!(
            "{} has for {group} on g{} {progress:?}",
            target.node, target.group
        ));
        if progress.failed > 0 {
            self.list_failed_jobs(target);
        }
    }

    /// `None`: the log is corrupt.
    pub(super) fn read_batches(
        &self,
        from: Target,
        reads: Vec<FetchPlan<Disk>>,
    ) -> Result<Option<Bytes>, Broken> {
        let name = || self.queues.shares[from.share].name();
        let mut batches = Vec::new();
        for plan in reads {
            let read = plan.read().map_err(|error| format!("{}: {error}", name()));
            match self.unless_suspect(from.node, from.group, read)? {
                Some(more) => batches.extend(more),
                None => return Ok(None),
            }
        }
        Ok(Some(batches.concat().into()))
    }

    /// Reads the record of each job; none if the log is corrupt. No topic is compacted, so none may be missing.
    pub(super) fn read_jobs(
        &self,
        from: Target,
        jobs: Jobs<Disk>,
    ) -> Result<Vec<(Run, Record)>, Broken> {
        let name = || self.queues.shares[from.share].name();
        let Some(batches) = self.read_batches(from, jobs.reads)? else {
            return Ok(Vec::new());
        };
        let (mut records, mut found) = (decode(batches)?, Vec::new());
        for run in &jobs.runs {
            for offset in numbers(&run.offsets) {
                let missing = || format!("{}: job {offset} comes without a record", name());
                found.push((run.clone(), records.remove(&offset).ok_or_else(missing)?));
            }
        }
        Ok(found)
    }

    pub(super) fn append_to_queue(&mut self, topic: &str, batch: CheckedBatch, sender: Sender) {
        if let Some((id, group, _)) = self.connect(topic, 0) {
            let hashes = match &sender {
                Sender::Producer { jobs, .. } if topic == ORDERED => (0..)
                    .zip(jobs.iter().map(|job| IdHash::of(job.value.as_bytes())))
                    .collect(),
                _ => Vec::new(),
            };
            let ids = ids::claim(BatchIds::New, hashes, self.clocks_of(id).wall_ms, ID_WINDOW);
            self.running(id).inputs.push(Input::Append(Append {
                group,
                batch,
                ack: Ack::Quorum { min_in_sync: 1 },
                roll_before_ms: None,
                ids,
                reply: Some(sender.into()),
            }));
        }
    }

    pub(in crate::nodes) fn on_queue_appended(
        &mut self,
        QueueAppend(sender): QueueAppend,
        result: &Result<Appended, ShardError>,
    ) -> Result<(), Broken> {
        let appended = match result {
            Ok(appended) => appended,
            Err(error) => {
                self.counts.full_queues += u64::from(matches!(error, ShardError::QueueFull { .. }));
                self.note(format_args!("a queue rejects a batch: {error}"));
                if let Sender::Replacer { share, old, .. } = sender
                    && matches!(error, ShardError::Unsuitable(_))
                {
                    let checker = &mut self.queues.shares[share].checker;
                    checker.cancellation_answered(old, None);
                }
                return Ok(());
            }
        };
        let offset = appended.base_offset.get();
        match sender {
            Sender::Producer {
                producer,
                jobs,
                sent,
            } => self.on_jobs_stored(producer, appended, &jobs, sent),
            Sender::Replacer { job, .. } => self.expect_jobs(DELAYED, offset, &[job]),
            Sender::Mover(letters) => self.on_letters_stored(letters, offset),
            Sender::Redriver(redrive) => self.on_redriven(redrive, offset),
            // Its checker reads the log.
            Sender::Scheduler => Ok(()),
        }
    }
}
