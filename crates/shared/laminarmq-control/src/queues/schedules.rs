//! Requests about schedules. Times are milliseconds since the Unix epoch.
//!
//! A description needs the right to describe the topic of the queue, and all else the right to write to it.

use super::JobId;
pub use laminarmq_types::queues::schedules::{
    Author, Calendar, INTERVAL_MAX_MS, INTERVAL_MIN_MS, InvalidSchedule, JOB_BYTES_MAX, Missed,
    NAME_HEADER, Overlap, Pause, SCHEDULES_MAX, Schedule, ScheduleSpec, TIME_HEADER, Timing,
    check_name, origin_of,
};
use serde::{Deserialize, Serialize};

/// The number of due times in a description.
pub const NEXT_TIMES: usize = 3;

#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum ScheduleAction {
    /// Returns a [`ScheduleDescription`].
    Describe,
    /// Creates or replaces the schedule, and keeps its pause. Returns a [`ScheduleChange`].
    Set(Box<ScheduleSpec>),
    /// Stores the copy of a schedule, with [`Pause::Restored`]. It leaves a schedule that has no such pause. Returns a [`ScheduleChange`].
    Copy(Box<ScheduleSpec>),
    /// Makes the checks of [`Self::Set`], also for a queue that does not exist yet. Returns nothing.
    Validate(Box<ScheduleSpec>),
    /// Returns a [`ScheduleChange`].
    Pause,
    /// As [`Self::Pause`] with [`Pause::Moved`], unless it is paused already.
    HandOver,
    /// Makes the caller its author, unless it runs already. Returns a [`ScheduleChange`].
    Resume,
    /// Adds a job now, also during a pause or an overlap. It is not safe to repeat. Returns the [`JobId`].
    Run,
    /// Its jobs stay. Returns nothing.
    Delete,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct ScheduleChange {
    /// `false`: the schedule was like that already.
    pub is_changed: bool,
    pub description: ScheduleDescription,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct ScheduleDescription {
    pub queue: String,
    pub name: String,
    pub schedule: Schedule,
    /// `false`: the value and the headers are left out, because the caller may neither read nor write the queue.
    pub has_job: bool,
    /// The next [`NEXT_TIMES`] due times. Empty during a pause.
    pub next_ms: Vec<i64>,
    /// `None`: the leader has not responded.
    pub progress: Option<ScheduleProgress>,
    /// Why it makes no jobs although it is not paused.
    pub problem: Option<String>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScheduleProgress {
    /// It has no further job for a time up to this one.
    pub done_ms: i64,
    pub last_run: Option<LastRun>,
    /// The number of due times that have given no job.
    pub skipped: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct LastRun {
    pub job: JobId,
    pub due_ms: i64,
    pub is_unfinished: bool,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct SchedulePage {
    /// In the order of their queues and names.
    pub schedules: Vec<ScheduleDescription>,
    pub next: Option<ScheduleCursor>,
}

/// The last schedule of a page.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScheduleCursor {
    pub queue: String,
    pub name: String,
}
