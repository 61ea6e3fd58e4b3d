//! What the leader of a partition does for a share group, and its answers. The answer to a change follows its commit.

use laminarmq::{LogEnv, ReadPlan};
use laminarmq_replica::queues::{
    Fate, Holder, IdHash, PositionChange, SchedulePosition, ShareSnapshot, ShareStep,
};
use laminarmq_replica::{FetchPlan, LogIndex, Offset, Term, TrimTo};
use laminarmq_types::queues::{JobAction, JobRefusal, Outcome, Policy, Position, RemovedIds, Run};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct QueueTime {
    /// Monotonic time, for locks, leases and backoff.
    pub steady: Duration,
    /// Milliseconds since the Unix epoch, for due times.
    pub wall_ms: i64,
}

impl QueueTime {
    /// Zero if the due time has come.
    pub(super) fn until(self, due_ms: i64) -> Duration {
        Duration::from_millis(due_ms.saturating_sub(self.wall_ms).max(0).unsigned_abs())
    }
}

pub struct QueueRequest {
    /// The share group.
    pub group: Arc<str>,
    pub policy: Policy,
    pub now: QueueTime,
    pub request: Request,
}

/// A group that the partition does not know starts at the oldest record: a plain one with [`Self::Acquire`] or [`Self::Wait`], that
/// of a queue with any request but [`Self::Reset`] and [`Self::Delete`].
pub enum Request {
    /// Sets the start of a group that the partition does not know yet. The answer is [`Answer::Done`].
    Start(Position),
    /// Forgets all outcomes, locks and leases, and starts again. The answer is [`Answer::Done`].
    Reset(Position),
    /// Forgets the group. The answer is [`Answer::Done`].
    Delete,
    /// Takes ready jobs, and does not wait for new ones. The answer is [`Answer::Jobs`].
    Acquire(Acquire),
    /// Wakes the waiter when a job is ready, which may be now. It takes none. The answer is [`Answer::Done`].
    Wait(Arc<dyn Waiter>),
    /// The answer is [`Answer::Acknowledged`].
    Acknowledge(Vec<Acknowledgement>, Atomicity),
    /// Ends the locks of a lost session, except in an ordered queue, because its worker may go on. The answer is [`Answer::Done`].
    Disconnect(Holder),
    /// Ends all locks of a session that its worker has closed. The answer is [`Answer::Done`].
    Close(Holder),
    /// Removes the jobs before this offset, and leaves all others as they are. The answer is [`Answer::Purged`].
    Purge(Offset, RemovedIds),
    /// Purges the jobs that this trim is about to delete, if jobs have ids. The trim also deletes the lists that say which jobs are
    /// unfinished. The answer is [`Answer::Purged`].
    PrepareTrim(TrimTo),
    /// The answer is [`Answer::Job`], [`Answer::Shown`] or [`Answer::Cancelled`].
    Job(Offset, JobAction),
    /// Finds the job to which a sender has given this id within the window. The answer is [`Answer::Found`].
    FindId(IdHash),
    /// Finds the committed job of this [replacing](laminarmq_types::queues::replacement) producer. The answer is [`Answer::Found`].
    FindReplacement(i64),
    /// Plans to read the next records from this offset on that may be unfinished jobs. The answer is [`Answer::Candidates`].
    Candidates(Offset, Scope),
    /// The answer is [`Answer::Progress`].
    Describe,
    /// Returns the oldest jobs of those in memory, without taking them. The answer is [`Answer::Jobs`].
    List(Listing, Amount),
    /// Finishes failed jobs, whose dead letters are committed. The answer is [`Answer::Done`].
    /// Their letters have the same order, from the given partition and offset on.
    Archive(Vec<Offset>, (u32, Offset)),
    /// Plans to read the [details](Run::detail) in these entries. The answer is [`Answer::Details`].
    Details(Vec<LogIndex>),
}

/// The jobs among which an id is searched.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Scope {
    All,
    /// Those that may have an id which [`Request::FindId`] does not find.
    Unlisted,
}

/// What the [scheduler](super::schedules) of a queue asks of its partition. The answer follows the commit of the state.
pub enum ScheduleRequest {
    /// The answer is [`Answer::ScheduleKeys`].
    Keys,
    /// The answer is [`Answer::Schedules`], in the order of the keys.
    Read { queue: Arc<str>, keys: Vec<IdHash> },
    /// Makes all of the changes, or none. The answer is [`Answer::Done`].
    Move(Vec<PositionChange>),
}

/// What a partition knows of a schedule.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ScheduleStatus {
    /// `None`: it has had no due time yet.
    pub position: Option<SchedulePosition>,
    /// Whether its last job is unfinished.
    pub is_busy: bool,
}

pub struct Acquire {
    pub holder: Holder,
    pub hold: Hold,
    pub amount: Amount,
    pub mode: AcquireMode,
    /// If the answer has no jobs, this is woken once: when one is ready, or the leadership ends.
    pub waiter: Option<Arc<dyn Waiter>>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Hold {
    /// For [`Policy::lock_duration`]. It ends with its session or its leader, unless the queue is ordered.
    Lock,
    /// It outlasts restarts and leaders.
    Lease(Duration),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Amount {
    pub records_max: usize,
    /// Of the batches that have the jobs. The first batch may be larger.
    pub bytes_max: u64,
}

/// Kafka's `share.acquire.mode`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AcquireMode {
    /// Takes the rest of the last batch too, beyond [`Amount::records_max`]. A declared queue does not.
    BatchOptimized,
    RecordLimit,
    /// For a redrive: takes jobs from this offset on, also those that wait for a retry, and also in a paused queue.
    From(Offset),
}

/// A worker that waits for jobs. A partition wakes only as many as it has jobs for, in the order of their arrival.
pub trait Waiter: Send + Sync {
    /// Whether it would ask for jobs if it were woken now.
    fn is_waiting(&self) -> bool;
    /// Called once for each registration, also if the partition drops it because it is not waiting. It must not block.
    fn wake(&self);
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Acknowledgement {
    pub holder: Holder,
    pub offsets: Range<Offset>,
    pub outcome: Outcome,
    /// Why the jobs are released or rejected. A queue keeps its first [`REASON_BYTES_MAX`](laminarmq_types::queues::limits::REASON_BYTES_MAX) bytes.
    pub reason: Option<Arc<str>>,
    /// A longer account, which a queue keeps for the dead letters of these jobs.
    pub detail: Option<Arc<str>>,
}

/// What a stale acknowledgement means for the others of its request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Atomicity {
    /// None has an effect, and all get its error. As in Kafka, offsets that were trimmed are ignored.
    AllOrNone,
    Each,
}

/// Why an acknowledgement has no effect.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Stale {
    #[error("the job is finished already: it was accepted, moved to the dead letters, or removed")]
    Finished,
    #[error("the job is no longer held: it was released, or its lock or lease has ended")]
    NotHeld,
    #[error("the lock or lease has ended, and another worker holds the job")]
    HeldByOther,
    #[error("the job was rejected or has had its last delivery, and is moving to the dead letters")]
    Failed,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Listing {
    Unfinished,
    /// Those whose dead letters are to be stored. The answer follows the commit of their failure. Each list continues after the
    /// one before, so that a letter which cannot be stored blocks no other.
    Failed,
}

pub enum Answer<E: LogEnv> {
    Done,
    Jobs(Jobs<E>),
    /// The job after the action, without a read.
    Job(Result<Jobs<E>, JobRefusal>),
    /// The job of [`JobAction::Show`]. It has a read, unless its record was deleted.
    Shown(Jobs<E>, Standing),
    /// Those of the entries that the log still has.
    Details(Vec<(LogIndex, ReadPlan<E>)>),
    /// The schedules that have a position.
    ScheduleKeys(Vec<IdHash>),
    Schedules(Vec<ScheduleStatus>),
    Cancelled(Cancelled),
    /// The number of ids that the purge has kept or freed.
    Purged(u64),
    Found(Option<Offset>),
    /// `None`: all later jobs are finished.
    Candidates(Option<Box<Candidates<E>>>),
    /// In the order of the request.
    Acknowledged(Vec<Result<(), Stale>>),
    /// `None`: the partition does not know the group.
    Progress(Option<Progress>),
    /// The groups that the partition knows.
    Groups(Vec<Arc<str>>),
    Mirror(Box<MirrorAnswer<E>>),
}

/// What the state of a job does not tell.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Standing {
    Waiting {
        /// Whether it is at or after the first record of an open transaction.
        is_in_transaction: bool,
        /// The oldest unfinished job with its key.
        earlier_with_key: Option<Offset>,
        /// The number of jobs that workers hold.
        held: usize,
        /// Whether the rate allows a delivery now.
        has_credit: bool,
        /// About this many ready jobs come first.
        ahead: u64,
    },
    Held {
        /// Milliseconds since the Unix epoch.
        until_ms: i64,
    },
    Failed,
    /// `None`: its ending is not known.
    Finished(Option<Fate>),
}

pub struct Cancelled {
    pub job: Run,
    /// Otherwise it was removed before, and only its id is freed.
    pub was_unfinished: bool,
    /// Whether the partition remembers an id of it.
    pub has_id: bool,
}

pub struct Candidates<E: LogEnv> {
    pub offsets: Range<Offset>,
    /// Its batches may have other records too.
    pub read: FetchPlan<E>,
    /// Whether it ends with the last committed record.
    pub is_last: bool,
}

/// What a mirror asks about the share groups of its source and of its target.
pub enum MirrorRequest {
    /// With the ids of the jobs from this offset on. The answer follows the commit of the state.
    Snapshot(Offset),
    /// Plans to read the list of a timetable that a snapshot of this term has.
    Timetable(Term, LogIndex),
    Step(ShareStep),
}

pub enum MirrorAnswer<E: LogEnv> {
    Snapshot(ShareSnapshot),
    Timetable(ReadPlan<E>),
    /// The last entry of the step.
    Written(LogIndex),
}

pub struct Jobs<E: LogEnv> {
    /// Ascending.
    pub runs: Vec<Run>,
    /// Their batches, ascending and each once. These may have other records too, and lack those that compaction has removed.
    /// Those of the tier come first. They are not filled yet, and may share batches.
    pub reads: Vec<FetchPlan<E>>,
}

impl<E: LogEnv> Jobs<E> {
    /// Removes and returns the jobs from this offset on. The reads stay.
    pub fn split_off(&mut self, offset: Offset) -> Vec<Run> {
        let kept = self.runs.partition_point(|run| run.offsets.end <= offset);
        let mut rest = self.runs.split_off(kept);
        if let Some(first) = rest.first_mut().filter(|run| run.offsets.start < offset) {
            self.runs.push(Run {
                offsets: first.offsets.start..offset,
                ..first.clone()
            });
            first.offsets.start = offset;
        }
        rest
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Progress {
    /// The oldest unfinished job, or the next record if there is none.
    pub start_offset: Offset,
    pub leader_epoch: i32,
    pub ready: u64,
    pub held: u64,
    /// In a queue, it includes all offsets from the first open transaction on.
    pub delayed: u64,
    /// Those whose dead letters are not stored yet.
    pub failed: u64,
    /// Whether the counts include offsets that may be no jobs, or jobs in another state.
    pub is_estimate: bool,
    pub is_paused: bool,
    /// Whether a worker may get a job now. Ready jobs can all be waiting for their keys.
    pub can_deliver: bool,
    /// Whether the unfinished jobs have reached [`Policy::bytes_max`].
    pub is_full: bool,
    /// Whether the queue rejects jobs with new ids, or has just done so.
    pub is_out_of_ids: bool,
    /// The number of ids that it remembers.
    pub ids: usize,
    /// The number of ids that it could remember now.
    pub ids_max: usize,
    /// The timestamp of the batch of the oldest unfinished job, in milliseconds since the Unix epoch.
    pub oldest_timestamp_ms: Option<i64>,
    /// For how long jobs have been ready without any delivery, as far as this leader knows.
    pub unserved: Duration,
    pub stall: Option<Stall>,
    pub totals: Totals,
}

/// Why a partition takes up no further records.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Stall {
    #[error(
        "too many jobs wait for a retry, for their dead letter or for an earlier job with their key"
    )]
    TooManyUnfinished,
    #[error("too many jobs are delayed")]
    TooManyDelayed,
    #[error("the memory for queues is full")]
    Memory,
    #[error("its log cannot be read")]
    Unreadable,
    #[error("its records cannot be downloaded from the tier")]
    Tier,
}

/// Numbers of jobs since this leadership began.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Totals {
    pub delivered: u64,
    pub accepted: u64,
    pub released: u64,
    pub rejected: u64,
    /// Their lock or lease ended without an outcome.
    pub expired: u64,
    pub dead_lettered: u64,
    /// They failed without a dead letter, or were trimmed while unfinished.
    pub dropped: u64,
    pub waits: Waits,
}

/// The upper bounds of the buckets of [`Waits`], in milliseconds.
pub const WAIT_BOUNDS_MS: [u64; 7] = [10, 100, 1000, 10_000, 60_000, 600_000, 3_600_000];

/// How long jobs have waited for their first delivery, from their due time or else from their timestamp.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Waits {
    /// The number of jobs in each bucket. The last one has no bound.
    pub counts: [u64; WAIT_BOUNDS_MS.len() + 1],
    pub sum_ms: u64,
}

impl Waits {
    pub(super) fn record(&mut self, wait_ms: u64) {
        self.counts[WAIT_BOUNDS_MS.partition_point(|bound_ms| *bound_ms < wait_ms)] += 1;
        self.sum_ms = self.sum_ms.saturating_add(wait_ms);
    }
}

impl Progress {
    /// Kafka's lag of a share partition.
    pub fn unfinished(&self) -> u64 {
        self.ready + self.held + self.delayed + self.failed
    }
}
