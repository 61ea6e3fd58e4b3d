//! What share groups have done with the records of a partition: a [`Ledger`] for each, which is the sum of the [`Update`]s in the log.
//!
//! - An update sets values, and names the entry of the update before it. If that entry was lost, the later ones have no effect,
//!   so a loss causes redelivery and never skips a job.
//! - The leader keeps the ledgers of a partition within the limits below, so that they fit into one checkpoint.

mod derive;
mod endings;
mod format;
mod id_proposals;
mod job_ids;
mod ledger;
mod mirrored;
mod mirrored_ids;
mod overhead;
mod positions;
mod replica;
#[cfg(test)]
mod tests;

pub(crate) use derive::{Outcomes, Table};
pub use endings::{EndedRun, EndingChanges, Endings, Fate};
pub use id_proposals::{DuplicateIds, IdRejection};
pub use job_ids::{BatchIds, Claim, IdHash, IdList, JobIds, Removal, RemovalCause, StoredId};
pub use ledger::{
    Amendment, Change, Deadline, DueJob, Failure, Grace, Holder, Job, KeyHash, Ledger, Note, Stage,
    Timetable, Update, key_hash,
};
pub use mirrored::{ShareChange, ShareSnapshot, ShareStep, ShareStepError};
pub use mirrored_ids::ArrivedIds;
pub use positions::{EarlyTimes, Move, PositionChange, Positions, SchedulePosition, ScheduledJob};

/// Maximum number of share groups of a partition.
pub const GROUPS_MAX: usize = 64;

/// Maximum length of the name of a share group, in bytes.
pub const GROUP_NAME_BYTES_MAX: usize = 255;

/// Maximum number of jobs in all ledgers of a partition.
pub const JOBS_MAX: usize = 40_960;

/// Maximum number of timetables in all ledgers of a partition.
pub const TIMETABLES_MAX: usize = 8192;

/// Maximum number of ids of jobs that a partition remembers.
pub const IDS_MAX: usize = 100_000;

/// Maximum number of notes of a partition. Only the ledger of a declared queue has notes.
pub const NOTES_MAX: usize = 20_480;

/// Maximum number of those notes that are reasons.
pub const REASONS_MAX: usize = 4096;

/// Maximum length of a reason, in bytes.
pub const REASON_BYTES_MAX: usize = 200;

/// Maximum number of runs in the endings of a partition. Only the ledger of a declared queue has them.
pub const ENDINGS_MAX: usize = 16_384;

/// Maximum number of schedules whose positions a partition has.
pub const POSITIONS_MAX: usize = 16_384;

/// Maximum size in bytes of the ledgers in a checkpoint.
pub(crate) const CHECKPOINT_PART_BYTES_MAX: usize = format::TABLE_BYTES_MAX
    + GROUPS_MAX * format::LEDGER_BYTES_MAX
    + JOBS_MAX * format::RUN_BYTES_MAX
    + TIMETABLES_MAX * format::TIMETABLE_BYTES
    + NOTES_MAX * format::NOTE_BYTES
    + REASONS_MAX * (REASON_BYTES_MAX + size_of::<u64>())
    + ENDINGS_MAX * format::ENDING_BYTES_MAX
    + POSITIONS_MAX * format::POSITION_BYTES_MAX
    + IDS_MAX * format::ID_BYTES;
