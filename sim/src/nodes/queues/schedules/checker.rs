//! Checks the committed jobs of one schedule with a fixed interval. Times are milliseconds since the Unix epoch.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use crate::checkers::Broken;
use crate::nodes::world::DAY_MS;

#[derive(Debug, Clone, Copy)]
pub(super) struct Job {
    pub(super) offset: u64,
    pub(super) due_ms: i64,
}

pub(super) struct Checker {
    since_ms: i64,
    interval_ms: i64,
    /// The offsets of the jobs by their due times, which must not get a further one.
    jobs: BTreeMap<i64, u64>,
    last_job: Option<u64>,
    has_recovered: bool,
}

impl Checker {
    pub(super) fn new(since_ms: i64, interval_ms: i64) -> Self {
        Self {
            since_ms,
            interval_ms,
            jobs: BTreeMap::new(),
            last_job: None,
            has_recovered: false,
        }
    }

    pub(super) fn last_job(&self) -> Option<u64> {
        self.last_job
    }

    /// Whether a job was made for a true time after the faults.
    pub(super) fn has_recovered(&self) -> bool {
        self.has_recovered
    }

    /// A scheduler goes by this time. A schedule is silent for at most a day, so later times may get a second job.
    pub(super) fn clock_read(&mut self, now_ms: i64) {
        self.jobs.retain(|due_ms, _| *due_ms <= now_ms + DAY_MS);
    }

    /// `calm_ms` are the true times from the end of the faults until now.
    pub(super) fn committed(
        &mut self,
        job: Job,
        calm_ms: &RangeInclusive<i64>,
    ) -> Result<(), Broken> {
        if job.due_ms % self.interval_ms != 0 {
            return Err(format!("{job:?} is not for a due time"));
        }
        if let Some(first) = self.jobs.insert(job.due_ms, job.offset) {
            return Err(format!("a due time has two jobs: job {first} and {job:?}"));
        }
        self.last_job = Some(job.offset);
        self.has_recovered |= calm_ms.contains(&job.due_ms);
        Ok(())
    }

    /// Checks a committed position. It holds only if no clock has jumped.
    pub(super) fn check_sum(&self, done_ms: i64, skipped: u64) -> Result<(), Broken> {
        let times = done_ms / self.interval_ms - self.since_ms / self.interval_ms;
        let jobs = self.jobs.range(..=done_ms).count() as u64;
        if (jobs + skipped).cast_signed() != times {
            return Err(format!(
                "{times} times are due up to {done_ms}, but {jobs} have a job, and {skipped} are skipped"
            ));
        }
        Ok(())
    }
}
