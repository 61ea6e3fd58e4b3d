//! The reads with which a dispatcher finds jobs: of new records, and of timetables.
//!
//! They read only committed entries, and a result says what it is of. So one that arrives late is either right or ignored.

use super::records::STORED;
use crate::queues::limits::INLINE_SCAN_BYTES_MAX;
use laminarmq::{LogEnv, ReadError, ReadPlan};
use laminarmq_kafka::batch::{
    AbortFilter, Batch, BatchError, BatchHeader, Compression, Record, batches,
};
use laminarmq_kafka::messages::fetch::AbortedTransaction;
use laminarmq_replica::queues::{DueJob, KeyHash, key_hash};
use laminarmq_replica::{
    FetchError, FetchPlan, FetchQuery, Isolation, LogIndex, Offset, Piece, Replica,
};
use laminarmq_types::ShardError;
use laminarmq_types::queues::{Order, Policy, delay};
use std::sync::Arc;

/// It may wait for the disk, or decompress batches. One that [reads the tier](Self::tier_plan) needs a download first.
pub struct ReadJob<E: LogEnv> {
    pub(super) group: Arc<str>,
    pub(super) purpose: Purpose,
    pub(super) source: Source<E>,
}

/// The part of a dispatcher that waits for a read. Each has at most one read in progress.
#[derive(Debug, Clone, Copy)]
pub(super) enum Purpose {
    Intake,
    Census,
    Lookup,
}

pub(super) enum Source<E: LogEnv> {
    Records(Scan, FetchPlan<E>),
    Timetable(LogIndex, ReadPlan<E>),
}

pub struct ReadDone {
    pub(crate) group: Arc<str>,
    pub(super) purpose: Purpose,
    pub(super) found: Result<Found, ScanError>,
}

pub(super) enum Found {
    Records(Scanned),
    /// All jobs with which it was written.
    Timetable(LogIndex, Vec<DueJob>),
}

#[derive(Debug, thiserror::Error)]
pub(super) enum ScanError {
    #[error(transparent)]
    Fetch(#[from] FetchError),
    #[error(transparent)]
    Batch(#[from] BatchError),
    #[error("the log has no batch with offset {0}")]
    NoBatch(Offset),
    #[error(transparent)]
    Download(ShardError),
}

impl From<ReadError> for ScanError {
    fn from(error: ReadError) -> Self {
        Self::Fetch(error.into())
    }
}

/// The part of a policy on which the result of a scan depends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct ScanRules {
    pub(super) isolation: Isolation,
    order: Order,
    has_delays: bool,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Scan {
    pub(super) from: Offset,
    pub(super) rules: ScanRules,
    pub(super) jobs_max: usize,
}

pub(super) struct Scanned {
    pub(super) scan: Scan,
    /// All jobs before `end`. The other offsets are markers, aborted or removed.
    pub(super) jobs: Vec<NewJob>,
    pub(super) end: Offset,
    /// The size of a record in the last batch, in bytes.
    pub(super) bytes_per_job: u64,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct NewJob {
    pub(super) offset: Offset,
    pub(super) due_ms: Option<i64>,
    pub(super) key: Option<KeyHash>,
    /// That of its record, or 0 if that was not read.
    pub(super) timestamp: i64,
}

impl ScanRules {
    pub(super) fn of(policy: &Policy) -> Self {
        Self {
            isolation: policy.isolation,
            order: policy.order,
            has_delays: policy.has_delays,
        }
    }

    /// Whether the header of a batch says all about its jobs.
    fn needs_no_records(self, header: &BatchHeader) -> bool {
        let has_gaps = i64::from(header.record_count) <= i64::from(header.last_offset_delta);
        self.order == Order::None && !self.has_delays && !has_gaps
    }

    fn job(self, record: &Record) -> NewJob {
        let offset = Offset(record.offset.unsigned_abs());
        match self.order {
            Order::Key => NewJob {
                offset,
                due_ms: None,
                key: record.key.as_deref().map(key_hash),
                timestamp: record.timestamp,
            },
            Order::None => {
                // A malformed header is from before the topic had delays.
                let due_ms = delay::due_ms(record)
                    .unwrap_or_default()
                    .filter(|_| self.has_delays);
                NewJob {
                    offset,
                    due_ms,
                    key: None,
                    timestamp: record.timestamp,
                }
            }
        }
    }
}

impl<E: LogEnv> ReadJob<E> {
    pub fn run(self) -> ReadDone {
        ReadDone {
            group: self.group,
            purpose: self.purpose,
            found: self.source.read(),
        }
    }

    /// The plan that must be filled from the tier before the job runs.
    pub fn tier_plan(&mut self) -> Option<&mut FetchPlan<E>> {
        match &mut self.source {
            Source::Records(_, plan) if plan.tier_read().is_some() => Some(plan),
            Source::Records(..) | Source::Timetable(..) => None,
        }
    }

    /// The result if the download has failed. The dispatcher stalls, and plans the read again later.
    pub fn fail(self, error: ShardError) -> ReadDone {
        ReadDone {
            group: self.group,
            purpose: self.purpose,
            found: Err(ScanError::Download(error)),
        }
    }
}

impl<E: LogEnv> Source<E> {
    pub(super) fn needs_download(&self) -> bool {
        matches!(self, Self::Records(_, plan) if plan.tier_read().is_some())
    }

    /// Whether it needs neither the disk nor much time.
    pub(super) fn is_quick(&self) -> bool {
        let Self::Records(scan, plan) = self else {
            return false;
        };
        let mut body_bytes = 0;
        let mut is_quick = |piece: &Piece<E>| match piece {
            Piece::File(_) | Piece::Tier(_) => false,
            Piece::Memory(_) if std::mem::take(&mut body_bytes) > 0 => true,
            Piece::Memory(head) => BatchHeader::parse(head).is_ok_and(|header| {
                body_bytes = header.size.saturating_sub(head.len());
                header.attributes.codec() == Ok(Compression::None)
                    || scan.rules.needs_no_records(&header)
            }),
        };
        plan.bytes <= INLINE_SCAN_BYTES_MAX
            && plan.aborted.known().is_some()
            && plan.pieces.iter().all(&mut is_quick)
    }

    pub(super) fn read(self) -> Result<Found, ScanError> {
        match self {
            Self::Records(scan, plan) => scan.run(plan).map(Found::Records),
            Self::Timetable(index, plan) => {
                let entry = plan.read()?.pop();
                let jobs = entry.and_then(|entry| DueJob::decode_list(&entry.value));
                Ok(Found::Timetable(index, jobs.unwrap_or_default()))
            }
        }
    }
}

impl Scan {
    /// Plans to read about `max_bytes`. `None`: compaction or an operator has removed the last batches.
    pub(super) fn plan<E: LogEnv>(
        self,
        max_bytes: u64,
        replica: &Replica<E>,
    ) -> Result<Option<Source<E>>, FetchError> {
        let plan = replica.fetch(FetchQuery {
            offset: self.from,
            max_bytes,
            at_least_one: true,
            isolation: self.rules.isolation,
        })?;
        Ok((!plan.pieces.is_empty() || replica.is_damaged()).then(|| Source::Records(self, plan)))
    }

    fn run<E: LogEnv>(self, plan: FetchPlan<E>) -> Result<Scanned, ScanError> {
        let aborted = plan
            .aborted
            .resolve()?
            .into_iter()
            .map(|aborted| AbortedTransaction {
                producer_id: aborted.producer_id,
                first_offset: aborted.first_offset.get().cast_signed(),
            });
        let mut filter = AbortFilter::new(aborted.collect());
        let mut scanned = Scanned {
            scan: self,
            jobs: Vec::new(),
            end: self.from,
            bytes_per_job: 1,
        };
        for batch in plan
            .read_whole()?
            .into_iter()
            .flat_map(|it| batches(it.joined()))
        {
            let batch = batch?;
            scanned.end = Offset(batch.header().next_offset().unsigned_abs());
            if filter.admits(&batch)? {
                scanned.add(&batch)?;
            }
            if let Some(first_left) = scanned.jobs.get(self.jobs_max) {
                scanned.end = first_left.offset;
                scanned.jobs.pop();
                break;
            }
        }
        if scanned.end > self.from {
            Ok(scanned)
        } else {
            Err(ScanError::NoBatch(self.from))
        }
    }
}

impl Scanned {
    /// Adds the jobs of a batch, up to one more than the scan wants.
    fn add(&mut self, batch: &Batch) -> Result<(), BatchError> {
        let Scan {
            from,
            rules,
            jobs_max,
        } = self.scan;
        let header = batch.header();
        let from = from.get().cast_signed();
        let wanted = jobs_max + 1 - self.jobs.len();
        self.bytes_per_job =
            (header.size as u64).div_ceil(header.record_count.max(1).unsigned_abs().into());
        if rules.needs_no_records(header) {
            let offsets = (header.base_offset.max(from)..header.next_offset()).take(wanted);
            self.jobs.extend(offsets.map(|offset| NewJob {
                offset: Offset(offset.unsigned_abs()),
                due_ms: None,
                key: None,
                timestamp: header.max_timestamp,
            }));
            return Ok(());
        }
        let new = batch
            .records(&STORED)?
            .bounded()
            .skip_while(|record| record.as_ref().is_ok_and(|record| record.offset < from));
        for record in new.take(wanted) {
            self.jobs.push(rules.job(&record?));
        }
        Ok(())
    }
}
