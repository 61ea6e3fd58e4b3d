//! Consumer groups: Kafka's classic group protocol, and committed offsets.
//!
//! A group belongs to one partition of `__consumer_offsets` ([`partition_for`]). The log of that partition
//! contains commands instead of record batches (`command`). A [`Coordinator`] manages the groups of one
//! partition.
//!
//! - The `state` of a partition is derived from its committed commands only. Members, timers and pending
//!   requests are kept separately (`group`) and are rebuilt from the state when the partition is loaded.
//! - A generation, an assignment or an offset is committed before a member receives it.
//! - A generation number of a group is used only once, even after a crash.
//! - The coordinator reads no clock and does not depend on the async runtime: the time is an argument, and
//!   each reply handle that it receives is returned exactly once, with the response.
//! - The log stays short: the coordinator periodically writes a checkpoint of the whole state
//!   (`checkpoint`), and the log before it is truncated.

mod bytes;
mod checkpoint;
mod command;
mod config;
mod coordinator;
mod decode_error;
mod group;
mod hosted;
mod kafka_records;
mod lag;
mod partitioner;
mod pending;
mod record;
mod request;
mod state;
mod state_machine;
mod subscription;
mod timers;

pub use crate::host::Now;
pub use coordinator::{Coordinator, GroupMemory};
pub use hosted::Output;
use hosted::{GroupHost, Outputs};
pub use kafka_records::{record_times, to_batches};
pub use lag::{GroupLag, PartitionLag};
pub use partitioner::{GROUPS_PARTITIONS, partition_for};
pub use record::{CommittedOffset, OffsetKey};
pub use request::{
    Answer, Commit, Description, GroupError, GroupOverview, GroupStateName, GroupSummary, Join,
    JoinRefused, Joined, MemberDescription, MemberRef, NewOffset, Request, Sync,
};

pub use config::CoordinatorConfig;
