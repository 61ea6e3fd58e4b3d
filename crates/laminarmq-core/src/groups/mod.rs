//! Consumer groups: Kafka's classic group protocol, and committed offsets.
//!
//! A group belongs to one partition of `__consumer_offsets` ([`partition_for`]). The log of that partition
//! contains commands instead of record batches ([`command`]). A [`Coordinator`] manages the groups of one
//! partition.
//!
//! - The [`state`] of a partition is derived from its committed commands only. Members, timers and pending
//!   requests are kept separately ([`group`]) and are rebuilt from the state when the partition is loaded.
//! - A generation, an assignment or an offset is committed before a member receives it.
//! - A generation number of a group is used only once, even after a crash.
//! - The coordinator reads no clock and does not depend on the async runtime: the time is an argument, and
//!   each reply handle that it receives is returned exactly once, with the response.
//! - The log stays short: the coordinator periodically writes a checkpoint of the whole state
//!   ([`checkpoint`]), and the log before it is truncated.

mod bytes;
mod checkpoint;
mod command;
mod config;
mod coordinator;
mod group;
mod kafka_records;
mod partitioner;
mod proposals;
mod record;
mod request;
mod state;
mod state_machine;
mod subscription;
mod timers;

pub use coordinator::Coordinator;
pub use kafka_records::{record_times, to_batches};
pub use partitioner::{GROUPS_PARTITIONS, partition_for};
pub use proposals::ProposalToken;
pub use record::{CommittedOffset, OffsetKey};
pub use request::{
    Answer, Commit, Description, GroupError, GroupOverview, GroupStateName, GroupSummary, Join,
    JoinRefused, Joined, MemberDescription, MemberRef, NewOffset, Request, Sync,
};

pub use config::CoordinatorConfig;

use ::bytes::Bytes;
use laminarmq_replica::LogIndex;
use std::time::Duration;

/// Returns 16 random bytes.
pub type Random = Box<dyn FnMut() -> [u8; 16] + Send>;

/// The current time, by a monotonic clock and by the wall clock.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Now {
    /// Monotonic time since an arbitrary moment of this run. Deadlines use it.
    pub mono: Duration,
    /// Milliseconds since 1970: the timestamp of new records.
    pub wall_ms: i64,
    /// Milliseconds since 1970: offsets expire by this time. It differs from `wall_ms` while the wall clock
    /// may be wrong.
    pub expiry_ms: i64,
}

/// An action that the caller must perform for a coordinator.
#[derive(Debug, PartialEq, Eq)]
pub enum Output<R> {
    /// Send the response to a request.
    Reply {
        /// The reply handle of the request.
        reply: R,
        answer: Answer,
    },
    /// Propose the command to the partition, in the order of the outputs, and report the result with the
    /// token.
    Propose {
        token: ProposalToken,
        command: Bytes,
    },
    /// The log before this index is no longer needed.
    Trim { first_kept: LogIndex },
}

type Outputs<R> = Vec<Output<R>>;
