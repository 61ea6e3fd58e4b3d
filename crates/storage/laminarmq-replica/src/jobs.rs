//! Work of a replica that waits for the disk, apart from persisting it.

use laminarmq::{
    Append, LogEnv, ReadError, ReadPlan, RepairWriter, RewriteError, RewrittenSegment, ScrubStep,
    SegmentRepair, SegmentScrub, SegmentSurvey, SurveyedSegment, SyncDone, SyncTicket,
};
use laminarmq_kafka::batch::NO_TIMESTAMP;

use crate::replica::parse_head;
use crate::{
    EntryKind, LogIndex, Offset, Payload, PeerEntry, RepairRequest, ReplicaId, StoredEntry, Term,
};

/// A job for another thread.
pub struct DiskJob<E: LogEnv> {
    /// Identifies the run of the replica, since it was opened.
    pub(crate) run: u64,
    pub(crate) work: Box<Work<E>>,
}

/// The result of a [`DiskJob`].
pub struct JobDone<E: LogEnv> {
    pub(crate) run: u64,
    pub(crate) outcome: Box<Outcome<E>>,
}

pub(crate) enum Work<E: LogEnv> {
    /// Reads entries for followers.
    Read(Vec<StoredRead<E>>),
    /// Reads copies for a damaged replica.
    Copy(ReplicaId, RepairRequest, StoredRead<E>),
    /// Checks whether a segment is corrupt.
    Verify(SegmentScrub<E>),
    /// Makes the segment with this base index durable, so that it can be surveyed.
    Sync(u64, SyncTicket<E>),
    Survey(u64, SegmentSurvey<E>),
    /// Writes copies of lost entries.
    Write(Writer<E>, Vec<StoredEntry>),
    Finish(Writer<E>),
}

#[expect(clippy::large_enum_variant, reason = "it is boxed as a whole")]
pub(crate) enum Outcome<E: LogEnv> {
    Read(Vec<Result<Vec<StoredEntry>, ReadError>>),
    Copy(
        ReplicaId,
        RepairRequest,
        Result<Vec<StoredEntry>, ReadError>,
    ),
    Verify(u64, Result<ScrubStep, ReadError>),
    Sync(u64, SyncDone),
    Survey(u64, Result<SurveyedSegment, ReadError>),
    Write(Result<Writer<E>, RewriteError>),
    Finish(Result<RewrittenSegment, RewriteError>),
}

impl<E: LogEnv> DiskJob<E> {
    /// Whether it may read or write a whole segment. The others read about a megabyte, and should not wait for these.
    #[must_use]
    pub fn is_long(&self) -> bool {
        !matches!(*self.work, Work::Read(_) | Work::Copy(..))
    }

    /// Runs the job. Blocks.
    #[must_use]
    pub fn run(self) -> JobDone<E> {
        let outcome = match *self.work {
            Work::Read(reads) => Outcome::Read(reads.into_iter().map(StoredRead::run).collect()),
            Work::Copy(to, request, read) => Outcome::Copy(to, request, read.run()),
            Work::Verify(mut scrub) => {
                Outcome::Verify(scrub.info().base_index, scrub.step(u64::MAX))
            }
            Work::Sync(segment, ticket) => Outcome::Sync(segment, ticket.run()),
            Work::Survey(segment, survey) => Outcome::Survey(segment, survey.run()),
            Work::Write(writer, copies) => Outcome::Write(writer.write(&copies)),
            Work::Finish(writer) => Outcome::Finish(writer.open().and_then(|it| it.finish())),
        };
        JobDone {
            run: self.run,
            outcome: Box::new(outcome),
        }
    }
}

/// A read of consecutive entries.
pub(crate) struct StoredRead<E: LogEnv> {
    pub(crate) first: u64,
    pub(crate) plan: ReadPlan<E>,
}

impl<E: LogEnv> StoredRead<E> {
    fn run(self) -> Result<Vec<StoredEntry>, ReadError> {
        let mut entries = Vec::new();
        for record in self.plan.read()? {
            let Some(kind) = EntryKind::from_u8(record.kind) else {
                break;
            };
            // A gap is one record for all of its fillers.
            let indexes = self.first + entries.len() as u64..=record.index;
            entries.extend(indexes.map(|index| StoredEntry {
                base_offset: Offset(record.key),
                entry: PeerEntry {
                    index: LogIndex(index),
                    term: Term(record.term),
                    kind,
                    flags: record.flags,
                    payload: Payload::whole(record.value.clone()),
                },
            }));
        }
        Ok(entries)
    }
}

/// The new files of a damaged segment. They are created when the first copy arrives.
pub(crate) enum Writer<E: LogEnv> {
    Prepared(Box<SegmentRepair<E>>),
    Open(Box<RepairWriter<E>>),
}

impl<E: LogEnv> Writer<E> {
    fn open(self) -> Result<Box<RepairWriter<E>>, RewriteError> {
        match self {
            Self::Prepared(repair) => repair.begin().map(Box::new),
            Self::Open(writer) => Ok(writer),
        }
    }

    fn write(self, copies: &[StoredEntry]) -> Result<Self, RewriteError> {
        let mut writer = self.open()?;
        for StoredEntry { entry, base_offset } in copies {
            let header = parse_head(&entry.payload).filter(|_| entry.kind.has_offsets());
            let record = Append {
                term: entry.term.get(),
                kind: entry.kind.as_u8(),
                flags: entry.flags,
                key: base_offset.get(),
                timestamp: header.map_or(NO_TIMESTAMP, |it| it.max_timestamp),
                value: &entry.payload.pieces(),
            };
            writer.put(entry.index.get(), &record)?;
        }
        Ok(Self::Open(writer))
    }
}
