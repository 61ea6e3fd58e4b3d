//! Counts the jobs from the cursor on without loading them, because markers, aborted records and duplicates have offsets too.
//!
//! Each description of a queue allows a few reads, and each record is counted once. Offsets beyond the census count as jobs.

use super::Dispatcher;
use crate::queues::limits::{CENSUS_BYTES_MAX, CENSUS_READ_JOBS_MAX, SCAN_BYTES_MAX};
use crate::queues::read::{Found, Purpose, ReadJob, Scan, ScanRules};
use laminarmq::LogEnv;
use laminarmq_replica::{Offset, Replica};

impl Dispatcher {
    /// Returns the next read, if one is allowed and needed.
    pub(super) fn plan_census<E: LogEnv>(&mut self, replica: &Replica<E>) -> Option<ReadJob<E>> {
        if self.census.is_reading {
            return None;
        }
        let reads_left = std::mem::take(&mut self.census.reads_left).checked_sub(1)?;
        let from = self.first_uncounted();
        // In a mirror, the count would start again with each change of the ledger.
        if replica.is_mirror()
            || from >= replica.visible_end(self.policy.isolation)
            || replica.record_bytes_from(from) > CENSUS_BYTES_MAX
        {
            return None;
        }
        let scan = Scan {
            from,
            rules: ScanRules::of(&self.policy),
            jobs_max: CENSUS_READ_JOBS_MAX,
        };
        // The intake reports an unreadable record when it gets there.
        let source = scan.plan(SCAN_BYTES_MAX, replica).ok()??;
        self.census.reads_left = reads_left;
        self.census.is_reading = true;
        Some(self.read_job(Purpose::Census, source))
    }

    /// Takes the result of a read, unless it has failed or is outdated.
    pub(super) fn count(&mut self, found: Option<Found>) {
        self.census.is_reading = false;
        let expected = (self.first_uncounted(), ScanRules::of(&self.policy));
        match found {
            Some(Found::Records(scanned))
                if (scanned.scan.from, scanned.scan.rules) == expected =>
            {
                if self.census.end <= self.cursor {
                    self.census.restart();
                }
                let due_times = scanned.jobs.iter().filter_map(|job| job.due_ms);
                self.census.last_due_ms = self.census.last_due_ms.max(due_times.max());
                self.census.jobs += scanned.jobs.len() as u64;
                self.census.end = scanned.end;
            }
            _ => self.census.reads_left = 0,
        }
    }

    fn first_uncounted(&self) -> Offset {
        self.census.end.max(self.cursor)
    }

    /// The number of jobs from the cursor up to `end`.
    pub(super) fn unread_jobs(&self, end: Offset) -> u64 {
        let counted = if self.cursor < self.census.end {
            self.census.jobs
        } else {
            0
        };
        let uncounted = end.get().saturating_sub(self.first_uncounted().get());
        (counted + uncounted).saturating_sub(self.notes.cancelled_count())
    }

    /// Whether [`Self::unread_jobs`] counts only jobs, and none of them is delayed.
    pub(super) fn is_census_exact(&self, end: Offset) -> bool {
        self.cursor >= end
            || self.census.end >= end && self.census.last_due_ms <= Some(self.now.wall_ms)
    }
}
