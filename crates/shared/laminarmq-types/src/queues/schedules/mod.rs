//! Schedules, which add a job to a queue at each of their times (`docs/adr/0055-schedules.md`).
//!
//! - The metadata has the [`Schedule`]. Partition [`PARTITION`] of its queue has its jobs, and its position.
//! - A position moves only by a [`Step`], which is committed together with its job.
//! - All times are milliseconds since the Unix epoch.

mod calendar;
mod step;
#[cfg(test)]
mod tests;

pub use calendar::Calendar;
pub use laminarmq_replica::queues::{EarlyTimes, SchedulePosition};
pub use step::{Clock, Step};

use core::net::IpAddr;
use laminarmq_kafka::batch::{BatchBuilder, NewRecord, PushError, Record};
use laminarmq_replica::queues::IdHash;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The header with the name of the schedule that has made a job.
pub const NAME_HEADER: &str = "laminarmq-schedule";
/// The header with the time for which it has made the job, as decimal text.
pub const TIME_HEADER: &str = "laminarmq-schedule-due";

/// The partition that gets the jobs. Every queue has it, and keeps it when it gets more.
pub const PARTITION: i32 = 0;

/// Maximum number of schedules of a cluster.
pub const SCHEDULES_MAX: usize = laminarmq_replica::queues::POSITIONS_MAX;
/// Maximum size in bytes of the value and the headers of one schedule.
pub const JOB_BYTES_MAX: usize = 8 << 10;
/// Maximum size in bytes of those of all schedules of a cluster.
pub const ALL_JOBS_BYTES_MAX: usize = 8 << 20;
pub const HEADERS_MAX: usize = 64;
pub const NAME_BYTES_MAX: usize = 128;
const CRON_BYTES_MAX: usize = 256;
pub const INTERVAL_MIN_MS: u64 = 1000;
pub const INTERVAL_MAX_MS: u64 = 366 * 86_400_000;

/// What a user sets.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScheduleSpec {
    pub timing: Timing,
    /// The value of each job.
    pub value: String,
    /// Further headers of each job.
    pub headers: BTreeMap<String, String>,
    pub missed: Missed,
    pub overlap: Overlap,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Timing {
    /// `zone` is a name of the IANA database, such as `UTC` or `Europe/Berlin`.
    Cron { expression: String, zone: String },
    /// At each multiple of this time since the Unix epoch.
    Every { interval_ms: u64 },
}

/// What becomes of the times that have passed during an outage.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Missed {
    /// The last one gives a job.
    #[default]
    Once,
    Skip,
}

/// What becomes of a time while the last job of the schedule is unfinished.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Overlap {
    #[default]
    Skip,
    Allow,
}

/// What the metadata stores.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Schedule {
    pub spec: ScheduleSpec,
    /// The user who has last changed or resumed it. `None`: the operator of a node, who has all rights.
    pub author: Option<Author>,
    pub pause: Option<Pause>,
    /// It has no due time up to this one, at which it was resumed or got its timing.
    pub since_ms: i64,
}

/// The user whose right to write a schedule uses.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Author {
    /// As in ACLs, without `User:`.
    pub name: String,
    pub address: Option<IpAddr>,
    /// Whether the user had a password in the cluster. Then the removal of that user ends the right.
    pub has_password: bool,
}

/// Why a schedule has no due times.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Pause {
    Requested,
    /// Its queue is a copy or from a backup, and the original may still run.
    Restored,
    /// Its author has lost the right to write to the queue.
    Denied,
    /// A planned promotion has moved it to another cluster, whose copy is not paused.
    Moved,
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum InvalidSchedule {
    #[error(
        "the name of a schedule has 1 to {NAME_BYTES_MAX} ASCII letters, digits, dots, hyphens and underscores, and does not begin with a dot or a hyphen"
    )]
    Name,
    #[error(
        "the cron expression is invalid: {0}; it has the fields minute, hour, day, month and weekday, as in '30 2 * * *'"
    )]
    Cron(String),
    #[error("no future time matches the cron expression; check its day and its month")]
    Never,
    #[error("there is no such time zone; use a name such as UTC or Europe/Berlin")]
    Zone,
    #[error("the interval of a schedule is between one second and 366 days")]
    Interval,
    #[error(
        "the value and the headers of a schedule have {0} bytes, and may have {JOB_BYTES_MAX}; send a reference to the data instead"
    )]
    TooLarge(usize),
    #[error(
        "a schedule has at most {HEADERS_MAX} headers, whose names are not empty and do not begin with `laminarmq-` or `__dlq.`"
    )]
    Header,
}

pub fn check_name(name: &str) -> Result<(), InvalidSchedule> {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"._-".contains(&byte);
    let is_valid = (1..=NAME_BYTES_MAX).contains(&name.len())
        && name.bytes().all(is_allowed)
        && !name.starts_with(['.', '-']);
    is_valid.then_some(()).ok_or(InvalidSchedule::Name)
}

/// Stands for a schedule in the positions of its partition.
pub fn key_of(name: &str) -> IdHash {
    IdHash::of(name.as_bytes())
}

/// The schedule and the due time that the headers of a job name.
pub fn origin_of(job: &Record) -> Option<(&str, i64)> {
    let header = |name: &str| {
        let header = job.headers.iter().rfind(|header| header.key == name)?;
        str::from_utf8(header.value.as_deref()?).ok()
    };
    Some((header(NAME_HEADER)?, header(TIME_HEADER)?.parse().ok()?))
}

impl Schedule {
    /// Checks the sizes of one that another cluster has stored, whose program may know other zones.
    pub fn check_copy(&self) -> Result<(), InvalidSchedule> {
        self.spec.check_job()?;
        match &self.spec.timing {
            Timing::Cron { expression, zone }
                if expression.len().max(zone.len()) > CRON_BYTES_MAX =>
            {
                Err(InvalidSchedule::Zone)
            }
            _ => Ok(()),
        }
    }
}

impl ScheduleSpec {
    /// Validates it, and returns the form that is stored, in which equal schedules are equal.
    pub fn checked(self, now_ms: i64) -> Result<Self, InvalidSchedule> {
        self.check_job()?;
        let timing = self.timing.normalized()?;
        let first = Calendar::new(&timing)?.next_after(now_ms);
        first.ok_or(InvalidSchedule::Never)?;
        Ok(Self { timing, ..self })
    }

    fn check_job(&self) -> Result<(), InvalidSchedule> {
        let is_reserved = |name: &String| {
            name.is_empty() || name.starts_with("laminarmq-") || name.starts_with("__dlq.")
        };
        if self.headers.len() > HEADERS_MAX || self.headers.keys().any(is_reserved) {
            return Err(InvalidSchedule::Header);
        }
        if self.job_bytes() > JOB_BYTES_MAX {
            return Err(InvalidSchedule::TooLarge(self.job_bytes()));
        }
        Ok(())
    }

    /// The size of the value and the headers.
    pub fn job_bytes(&self) -> usize {
        let headers = self.headers.iter();
        self.value.len() + (headers.map(|(name, value)| name.len() + value.len())).sum::<usize>()
    }

    /// Adds the job for a due time to a batch.
    pub fn push_job(
        &self,
        batch: &mut BatchBuilder,
        name: &str,
        due_ms: i64,
        timestamp: i64,
    ) -> Result<(), PushError> {
        let due = due_ms.to_string();
        let given = (self.headers.iter()).map(|(name, value)| (name.as_str(), value.as_str()));
        let all = given.chain([(NAME_HEADER, name), (TIME_HEADER, &due)]);
        batch.push(&NewRecord {
            timestamp,
            key: None,
            value: Some(self.value.as_bytes()),
            headers: &Vec::from_iter(all.map(|(name, value)| (name, Some(value.as_bytes())))),
        })
    }
}

impl Pause {
    /// A human-readable clause.
    pub fn reason(self) -> &'static str {
        match self {
            Self::Requested => "it was paused",
            Self::Restored => "its queue was restored",
            Self::Denied => "its author has lost the right to write to the queue",
            Self::Moved => "it has moved to a promoted mirror",
        }
    }
}
