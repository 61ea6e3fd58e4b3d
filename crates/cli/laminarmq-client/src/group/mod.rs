//! Consumer groups: coordinator, committed offsets and membership.
//!
//! Invariants:
//! - A member has partitions of one generation only. When its heartbeats end, it reads nothing until it
//!   has rejoined. Records that were read and not committed are read again by the next owner of the
//!   partition.
//! - A commit contains the generation in which its offsets were read, so that the coordinator rejects
//!   commits of removed members.
//! - Requests with delayed responses (JoinGroup, SyncGroup) use a separate connection: responses arrive
//!   in the order of the requests, and must not delay heartbeats.

pub(crate) mod admin;
mod assignor;
mod consumer_protocol;
pub(crate) mod coordinator;
mod heartbeat;
mod member;
pub(crate) mod offsets;
mod protocol;

pub use crate::queues::ShareOffsets;
pub use admin::{DescribedGroup, DescribedMember, ListedGroup, SHARE};
pub use coordinator::Coordinator;
pub use heartbeat::Heartbeats;
pub use member::Member;
pub use offsets::{AnnotatedOffsets, Committer, TopicOffsets};

#[cfg(test)]
mod tests;
