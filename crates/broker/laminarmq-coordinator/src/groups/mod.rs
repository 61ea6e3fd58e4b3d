//! Consumer groups: Kafka's classic protocol, its consumer protocol (KIP-848), share groups, and committed offsets.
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

mod abandoned;
pub(crate) mod assignors;
pub(crate) mod bytes;
pub(crate) mod catalog;
mod checkpoint;
pub(crate) mod command;
mod config;
mod consumer_description;
mod consumer_group;
pub(crate) mod consumer_record;
pub(crate) mod consumer_request;
pub(crate) mod coordinator;
pub(crate) mod decode_error;
mod group;
pub(crate) mod hosted;
mod kafka_consumer_records;
mod kafka_records;
mod lag;
pub(crate) mod member_names;
mod migration;
mod partitioner;
pub(crate) mod record;
pub(crate) mod request;
mod restored;
pub(crate) mod state;
mod state_machine;
mod subscription;
#[cfg(test)]
mod test_catalog;
pub(crate) mod timers;
pub(crate) mod timing;
mod topic_offsets;

pub use crate::queues::request::{
    SHARE_ASSIGNOR, SHARE_PROTOCOL, ShareHeartbeat, ShareMemberDescription, ShareRequest,
};
pub use assignors::Assignor;
pub use catalog::{Catalog, TopicShape};
pub use command::recovered_command;
pub use consumer_record::Partitions;
pub use consumer_request::{
    ConsumerDescription, ConsumerHeartbeat, ConsumerMemberDescription, Membership, Resolution,
};
pub use coordinator::{Coordinator, GroupMemory};
pub use hosted::Output;
use hosted::{GroupHost, Outputs};
pub use kafka_records::{record_times, to_batches};
pub use lag::{GroupLag, PartitionLag};
pub use partitioner::{GROUPS_PARTITIONS, partition_for};
pub use record::{CommittedOffset, LogStarts, OffsetKey};
pub use request::{
    Answer, Commit, Description, GroupError, GroupLimit, GroupOverview, GroupStateName,
    GroupSummary, GroupType, Join, JoinRefused, Joined, MemberDescription, MemberRef, NewOffset,
    Request, ShareDescription, ShareMembership, Sync,
};
pub use restored::{EndOffsets, Gaps, LoweredOffset, RecoveredGroups};
pub use subscription::assigned_partitions;
pub use timing::GroupTiming;
pub use topic_offsets::{SavedOffsets, TopicOffsets};

pub use config::CoordinatorConfig;
