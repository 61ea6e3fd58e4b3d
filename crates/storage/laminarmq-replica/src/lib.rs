//! One replica of one partition: Raft, the log and its watermarks. The crate does no I/O except
//! through the log.
//!
//! The Raft log *is* the partition's data: one record of the segmented log is one Raft entry, and a
//! data entry is one Kafka record batch, stored as received. A [`Replica`] is a state machine:
//!
//! ```text
//! propose_batch, propose_command, propose_trim, tick, step(from, message)   input
//! advance() -> Effects                                    actions for the caller
//!     messages   send them                     appended    release their memory
//!     persist    run it on another thread      committed   acknowledge them
//! on_persisted(done), then advance() again                the job has finished
//!     jobs       run them on other threads, then on_job_done(done)
//! fetch, offset_for -> plans                              read them on another thread
//! ```
//!
//! # Invariants
//!
//! - Index, offset and term are three different numbers: an index counts entries, an offset counts
//!   records, a term is a leader epoch. See [`LogIndex`], [`Offset`], [`Term`].
//! - A batch is never copied. Its header is rewritten once, when its offset is known; its body is
//!   the buffer that was read from the socket.
//! - Nothing is acknowledged before it is persisted, votes included. A failed sync is fatal.
//! - Time, randomness, threads and connections belong to the caller. The same calls produce the
//!   same effects.
//! - Messages from peers are untrusted: they are rejected or processed, and never cause a panic.

mod backup;
pub mod codec;
pub mod compaction;
mod config;
mod consensus;
mod derived;
mod derived_state;
mod directory;
mod effects;
mod error;
mod final_entry;
pub mod import;
mod jobs;
pub mod journal;
mod kind;
mod losses;
mod membership;
mod memory;
mod message;
mod mirrors;
mod payload_queue;
mod persist_job;
mod producers;
pub mod queues;
mod replica;
mod state;
mod tail_cache;
mod terms;
mod tiering;
mod transactions;
mod trim;
mod types;
mod unwritten;
pub mod wire;

pub use config::{
    ConfigError, ELECTION_TICKS, ELECTION_TICKS_MAX, ENTRY_BYTES_CEILING, Flush, Jobs, Removal,
    ReplicaConfig, SEGMENT_BYTES_MIN, TierUse, Tuning,
};
pub use consensus::Role;
pub use directory::{DirectoryEpoch, DirectoryOrigin, DirectoryState, EpochReply};
pub use effects::{Appended, Committed, DropReason, Effects, Leadership};
pub use error::{DiscardError, Fatal, FetchError, OpenError, PeerError, ProposeError, TrimError};
pub use final_entry::FinalEntry;
pub use jobs::{DiskJob, JobDone};
pub use kind::{
    EntryKind, FLAG_ABORT, FLAG_MARKER, FLAG_PRODUCER, FLAG_ROLL, FLAG_TRANSACTION, FLAGS_KNOWN,
};
pub use losses::Corruption;
pub use membership::{
    MEMBERS_MAX, MemberStep, Membership, MembershipAt, MembershipChange, MembershipError,
};
pub use memory::free_spare_capacity;
pub use message::{
    AppendResult, Copies, LogPoint, Payload, PeerBody, PeerEntry, PeerMessage, RepairReply,
    RepairRequest, StoredEntry, VoteReply,
};
pub use persist_job::{PersistDone, PersistId, PersistJob, PersistStep};
pub use producers::{PRODUCER_BYTES_MAX, PRODUCERS_BYTES_MAX, PRODUCERS_MAX};
pub use replica::{
    CommittedTier, Damage, DoubtOutcome, EarlyTrim, FetchPlan, FetchQuery, FileRange, FoundOffset,
    Isolation, OFFSETS_PER_COMMAND, OffsetAfterLoss, OffsetAnswer, OffsetQuery, OffsetSearch,
    PeerProgress, Piece, ProducerDescription, Proposed, Reach, Replica, ReplicaDescription,
    SteadyState, TimeTarget, TrimProposed, command_offsets, end_of_empty_batch,
};
pub use state::{
    GroupState, LogStart, RaftStateFile, StateDir, StateError, StateFs, StateRecovery,
    StateWriteError,
};
pub use tiering::{
    BatchSummary, FirstBlock, PageRef, PointRef, SourceClip, TIER_PARTS_MAX, Tier, TierBlock,
    TierChange, TierExtension, TierOwner, TierQuery, TierRead, TierRecovery, TierSource,
};
pub use transactions::{
    AbortSearch, Aborted, AbortedTransaction, Ending, OPEN_TRANSACTIONS_MAX, OpenTransaction,
    Transaction,
};
pub use trim::TrimTo;
pub use types::{GroupId, LogIndex, Offset, RandomSource, ReplicaId, Term, Token};
