//! What a dispatcher remembers between its reads of the log. None of it is stored.

use crate::queues::limits::DEFERRED_READS_MAX;
use crate::queues::read::{Found, NewJob, ScanError};
use crate::queues::request::Stall;
use laminarmq_replica::queues::DueJob;
use laminarmq_replica::{LogIndex, Offset};
use std::collections::BTreeSet;
use std::time::Duration;

/// See [`intake`](super::intake).
#[derive(Debug, Default)]
pub(super) struct Intake {
    pub(super) is_reading: bool,
    /// Whether the read in progress waits for the tier. That may take seconds, so no request waits for such a read.
    pub(super) is_downloading: bool,
    /// The steady time of the next attempt after a failed read.
    pub(super) retry_at: Option<Duration>,
    /// Why no jobs are loaded although some are wanted.
    pub(super) stall: Option<Stall>,
    /// Whether the entry of a timetable was discarded from the log.
    pub(super) has_lost_timetable: bool,
    /// The cursor at the last search that has found no jobs to park. Only new jobs can change that result.
    pub(super) unparkable_at: Option<Offset>,
}

impl Intake {
    pub(super) fn is_reading_locally(&self) -> bool {
        self.is_reading && !self.is_downloading
    }
}

/// See [`demand`](super::demand).
#[derive(Debug, Default)]
pub(super) struct Demand {
    /// The largest number of jobs that one request has asked for. `None` while the group is idle.
    pub(super) largest_request: Option<usize>,
    /// The steady time of the last request for jobs.
    pub(super) requested_at: Duration,
    /// The size of a job in the batch that was read last, in bytes.
    pub(super) bytes_per_job: u64,
}

impl Demand {
    pub(super) fn is_idle(&self) -> bool {
        self.largest_request.is_none()
    }
}

/// See [`census`](super::census).
#[derive(Debug, Default)]
pub(super) struct Census {
    pub(super) is_reading: bool,
    pub(super) reads_left: u64,
    /// The records from the cursor up to this offset are counted.
    pub(super) end: Offset,
    pub(super) jobs: u64,
    /// The latest due time of a counted job, in milliseconds since the Unix epoch.
    pub(super) last_due_ms: Option<i64>,
}

impl Census {
    pub(super) fn allow_reads(&mut self) {
        self.reads_left = DEFERRED_READS_MAX;
    }

    /// Forgets the count, because the cursor has jumped.
    pub(super) fn restart(&mut self) {
        (self.end, self.jobs, self.last_due_ms) = (Offset(0), 0, None);
    }

    /// The cursor has passed this job.
    pub(super) fn leave(&mut self, offset: Offset) {
        self.jobs = self.jobs.saturating_sub((offset < self.end).into());
    }
}

/// What the current [lookup](super::lookup) has read.
#[derive(Default)]
pub(super) struct Lookup {
    pub(super) is_reading: bool,
    pub(super) error: Option<ScanError>,
    /// An offset, and the job that it has, if any.
    pub(super) record: Option<(Offset, Option<NewJob>)>,
    /// The entry of a timetable, and all jobs that it lists.
    pub(super) timetable: Option<(LogIndex, Vec<DueJob>)>,
    /// The timetables that do not have the job of the request.
    pub(super) searched: BTreeSet<LogIndex>,
    /// The number of ids that a purge has kept or freed so far.
    pub(super) id_count: u64,
    /// The number of jobs that a purge has removed, and that are not in the totals.
    pub(super) job_count: u64,
}

impl Lookup {
    pub(super) fn read_done(&mut self, found: Result<Found, ScanError>) {
        // The read may be that of an earlier dispatcher of the group.
        if !std::mem::take(&mut self.is_reading) {
            return;
        }
        match found {
            Ok(Found::Records(scanned)) => {
                let job = scanned
                    .jobs
                    .first()
                    .filter(|job| job.offset == scanned.scan.from);
                self.record = Some((scanned.scan.from, job.copied()));
            }
            Ok(Found::Timetable(index, jobs)) => self.timetable = Some((index, jobs)),
            Err(error) => self.error = Some(error),
        }
    }
}
