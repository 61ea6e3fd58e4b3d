//! The schedules of a queue at the leader of its first partition: their positions, and the rounds that move them.

use crate::ShardTypeConfig;
use crate::partition::{Outputs, Partition};
pub use crate::queues::request::ScheduleStatus;
use crate::queues::share_groups::Outbox;
use crate::queues::{Answer, ScheduleRequest};
use bytes::Bytes;
use laminarmq::LogEnv;
use laminarmq_kafka::batch::{BatchBuilder, Compression};
use laminarmq_replica::queues::{BatchIds, IdHash, PositionChange, SchedulePosition, ScheduledJob};
use laminarmq_replica::{Fatal, LogIndex, Offset, Replica, Token};
use laminarmq_types::ShardError;
use laminarmq_types::queues::schedules::{Calendar, Clock, Schedule, key_of};

/// The steps of several schedules of one queue.
pub struct Round {
    clock: Clock,
    /// That of the jobs, in milliseconds since the Unix epoch.
    timestamp: i64,
    moves: Vec<PositionChange>,
    batch: BatchBuilder,
    /// One for each job of the batch.
    moves_with_jobs: Vec<PositionChange>,
}

/// The two parts of a round, which take effect independently.
pub struct RoundParts {
    /// For [`ScheduleRequest::Move`], unless it is empty.
    pub moves: Vec<PositionChange>,
    /// A batch to append, with the changes that must be committed with it.
    pub jobs: Option<(Bytes, Box<BatchIds>)>,
}

impl Round {
    pub fn new(clock: Clock, timestamp: i64) -> Self {
        Self {
            clock,
            timestamp,
            moves: Vec::new(),
            batch: BatchBuilder::new(Compression::None),
            moves_with_jobs: Vec::new(),
        }
    }

    /// The size of its batch so far, in bytes. It is 0 without jobs.
    pub fn batch_bytes(&self) -> usize {
        if self.batch.is_empty() {
            return 0;
        }
        self.batch.estimated_size()
    }

    /// Adds the step of a schedule, if one is due.
    pub fn add(
        &mut self,
        name: &str,
        schedule: &Schedule,
        calendar: &Calendar,
        status: ScheduleStatus,
    ) {
        let Some(step) = schedule.step(calendar, status.position, status.is_busy, self.clock)
        else {
            return;
        };
        let change = PositionChange {
            key: key_of(name),
            expected: status.position,
            new: Some(step.position),
        };
        match step.job_ms {
            Some(due_ms) => self.add_job(name, schedule, due_ms, change),
            None => self.moves.push(change),
        }
    }

    /// Adds a job that a user has asked for. The due times of the schedule stay as they are.
    pub fn add_run(&mut self, name: &str, schedule: &Schedule, status: ScheduleStatus) {
        let change = PositionChange {
            key: key_of(name),
            expected: status.position,
            new: Some(schedule.position(status.position)),
        };
        self.add_job(name, schedule, self.clock.now_ms, change);
    }

    fn add_job(
        &mut self,
        name: &str,
        schedule: &Schedule,
        due_ms: i64,
        mut change: PositionChange,
    ) {
        let pushed = (schedule.spec).push_job(&mut self.batch, name, due_ms, self.timestamp);
        pushed.expect("the job of a schedule is small");
        let offset = Offset(self.moves_with_jobs.len() as u64);
        change.new = change.new.map(|position| SchedulePosition {
            last_job: Some(ScheduledJob { offset, due_ms }),
            ..position
        });
        self.moves_with_jobs.push(change);
    }

    pub fn finish(self) -> RoundParts {
        let has_jobs = !self.moves_with_jobs.is_empty();
        let changes = Box::new(BatchIds::Scheduled(self.moves_with_jobs));
        let mut batch = self.batch;
        RoundParts {
            moves: self.moves,
            jobs: has_jobs.then(|| (batch.build(), changes)),
        }
    }
}

impl<O: ShardTypeConfig> Partition<O> {
    pub(super) fn take_schedule_request(
        &mut self,
        request: ScheduleRequest,
        reply: O::QueueReply,
        token: &mut Token,
        out: &mut Outputs<O>,
    ) -> Result<(), Fatal> {
        if let Err(fatal) = self.settle(token, out) {
            Outbox(self.group, out).reply(reply, Err(ShardError::Failed));
            return Err(fatal);
        }
        match self.serve_schedules(request) {
            Ok((index, answer)) => self.with_share_groups(out, |groups, _, _| {
                groups.answer_after(index, reply, answer);
            }),
            Err(error) => Outbox(self.group, out).reply(reply, Err(error)),
        }
        Ok(())
    }

    /// Also returns the entry whose commit the answer waits for.
    fn serve_schedules(
        &mut self,
        request: ScheduleRequest,
    ) -> Result<(LogIndex, Answer<O::Env>), ShardError> {
        self.check_ledgers()?;
        let last = LogIndex(self.replica.log().end_index() - 1);
        Ok(match request {
            ScheduleRequest::Keys => {
                let keys = self.replica.positions().keys().copied();
                (last, Answer::ScheduleKeys(keys.collect()))
            }
            ScheduleRequest::Read { queue, keys } => {
                let statuses = keys.iter().map(|key| status(&self.replica, &queue, *key));
                (last, Answer::Schedules(statuses.collect()))
            }
            ScheduleRequest::Move(changes) => {
                self.check_room_for_command()?;
                (self.replica.propose_positions(&changes)?, Answer::Done)
            }
        })
    }
}

fn status<E: LogEnv>(replica: &Replica<E>, queue: &str, key: IdHash) -> ScheduleStatus {
    let position = replica.positions().get(&key).copied();
    let is_unfinished = |job: ScheduledJob| {
        let ledger = replica.ledgers().get(queue);
        (replica.start_offset()..replica.end_offset()).contains(&job.offset)
            && ledger.is_none_or(|ledger| ledger.has_plain_job(job.offset))
    };
    ScheduleStatus {
        position,
        is_busy: (position.and_then(|position| position.last_job)).is_some_and(is_unfinished),
    }
}
