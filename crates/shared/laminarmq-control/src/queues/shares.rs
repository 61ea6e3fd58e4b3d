//! What one node asks of the leader of partitions about a share group. The asking node has authorized its client, so only the
//! principal `Broker` may send these requests. The value of a [response](super::share_response) is a `Result<ShareAnswer, LeaderError>`.

use crate::queues::schedules::{Schedule, ScheduleProgress};
use crate::queues::{
    Job, JobAction, JobRefusal, JobReport, Outcome, PartitionProgress, QueueError,
};
pub use laminarmq_types::queues::Position;
use laminarmq_types::queues::schedules::{EarlyTimes, SchedulePosition};
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct ShareRequest {
    pub topic_id: [u8; 16],
    pub group: String,
    pub action: ShareAction,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum ShareAction {
    /// Returns [`ShareAnswer::Ready`] once one of these partitions has a job, or after a short time. It has no effect.
    Wait(Vec<i32>),
    /// Leases jobs of these partitions, in their order. Returns [`ShareAnswer::Jobs`].
    Lease(Vec<i32>, Lease),
    At(i32, PartitionAction),
}

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct Lease {
    pub holder: u64,
    pub lease_ms: u64,
    pub jobs_max: usize,
    /// For a redrive: the first offset to lease. Jobs that wait for a retry are leased too.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from: Option<i64>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum PartitionAction {
    /// Returns [`ShareAnswer::Done`], or [`ShareAnswer::Purged`].
    Change(Change),
    Describe,
    /// As [`Self::ReportDetails`], without texts. Only version 0.5.0 sends it.
    Acknowledge(Vec<LeaseOutcome>),
    Peek {
        jobs_max: usize,
    },
    /// As [`Self::ReportDetails`], without details. Only version 0.5.0 sends it.
    Report(Vec<LeaseOutcome>, Vec<Option<String>>),
    /// With the offset of the job. Returns [`ShareAnswer::Job`].
    Job(i64, JobAction),
    /// With the id that a sender has chosen. Returns [`ShareAnswer::Found`].
    FindId(String),
    /// With the id of a replacing producer. Returns [`ShareAnswer::Found`].
    FindReplacement(i64),
    /// Reads the unfinished jobs from this offset on, for a short time. Returns [`ShareAnswer::Searched`].
    Search {
        id: String,
        from: i64,
        /// Whether it skips the jobs whose ids the window has.
        skips_window: bool,
    },
    /// Outcomes, with their reasons and their details in the same order. Those two lists may end early. Returns
    /// [`ShareAnswer::Acknowledged`].
    ReportDetails(Vec<LeaseOutcome>, Vec<Option<String>>, Vec<Option<String>>),
    /// With the names of schedules. Returns [`ShareAnswer::Schedules`].
    ReadSchedules(Vec<String>),
    /// With the name of the schedule. Returns [`ShareAnswer::Found`]. It is not safe to repeat.
    RunSchedule(String, Box<Schedule>),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Change {
    /// Has no effect if the partition knows the group.
    Start(Position),
    Reset(Position),
    Delete,
    /// Removes the jobs before this offset.
    Purge(i64),
    PurgeAndFreeIds(i64),
}

/// The outcome of one leased job.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct LeaseOutcome {
    pub holder: u64,
    pub offset: i64,
    pub outcome: Outcome,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum ShareAnswer {
    Done,
    /// The partitions that may have a job.
    Ready(Vec<i32>),
    Jobs(Vec<Job>),
    /// In the order of the request.
    Acknowledged(Vec<Result<(), RefusedOutcome>>),
    /// `None`: the partition does not know the group.
    Progress(Option<PartitionProgress>),
    Job(Result<Box<JobReport>, JobRefusal>),
    /// The offset of a job.
    Found(Option<i64>),
    /// The number of ids that the purge has kept or freed, unless that is 0.
    Purged(u64),
    Searched(Searched),
    /// In the order of the request.
    Schedules(Vec<ScheduleState>),
}

/// The position of a schedule, and what its leader knows besides.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct ScheduleState {
    /// `None`: it has no position yet.
    pub since_ms: Option<i64>,
    pub progress: ScheduleProgress,
    /// The first and the last of its early times.
    pub early_ms: Option<(i64, i64)>,
    pub problem: Option<String>,
}

impl ScheduleState {
    /// Without its last job.
    pub fn position(&self) -> Option<SchedulePosition> {
        Some(SchedulePosition {
            since_ms: self.since_ms?,
            done_ms: self.progress.done_ms,
            skipped: self.progress.skipped,
            last_job: None,
            early: (self.early_ms).map(|(first_ms, last_ms)| EarlyTimes { first_ms, last_ms }),
        })
    }
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Searched {
    /// Those of the unfinished jobs with the id.
    pub offsets: Vec<i64>,
    /// Where the search continues.
    pub next: Option<i64>,
}

/// An acknowledgement that has had no effect.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct RefusedOutcome {
    pub reason: String,
    /// Whether the job is in a state that an earlier copy of the acknowledgement would explain.
    pub may_be_duplicate: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum LeaderError {
    /// The request has had no effect.
    #[error("no leader responds; see `laminarmq cluster health`, and try again")]
    NoLeader,
    #[error("the leader has not confirmed the request, which may still take effect; try again")]
    Unconfirmed,
    #[error("there is no such topic or partition")]
    NoPartition,
    #[error("the partition has its maximum number of share groups; delete one of them")]
    TooManyGroups,
    /// The job was released.
    #[error(
        "the job at offset {offset} of partition {partition} is too large for the HTTP API and the command line; receive it with a Kafka client"
    )]
    JobTooLarge { partition: i32, offset: i64 },
    /// The leader cannot serve it now, for example because its disk is full.
    #[error("{0}")]
    Refused(String),
}

impl From<LeaderError> for QueueError {
    fn from(error: LeaderError) -> Self {
        let reason = error.to_string();
        match error {
            LeaderError::NoPartition => Self::Unknown,
            LeaderError::NoLeader | LeaderError::Refused(_) => Self::Unavailable(reason),
            LeaderError::Unconfirmed => Self::Unconfirmed(reason),
            LeaderError::TooManyGroups | LeaderError::JobTooLarge { .. } => Self::Invalid(reason),
        }
    }
}
