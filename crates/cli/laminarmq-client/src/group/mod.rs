//! Membership in a consumer group.
//!
//! Invariants:
//! - A member has partitions of one generation only. When its heartbeats end, it reads nothing until it
//!   has rejoined. Records that were read and not committed are read again by the next owner of the
//!   partition.
//! - A commit contains the generation in which its offsets were read, so that the coordinator rejects
//!   commits of removed members.
//! - Requests with delayed responses (JoinGroup, SyncGroup) use a separate connection: responses arrive
//!   in the order of the requests, and must not delay heartbeats.

mod assignor;
mod heartbeat;
mod member;

pub use heartbeat::Heartbeats;
pub use member::Member;

#[cfg(test)]
mod tests;
