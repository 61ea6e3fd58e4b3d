//! Share groups (KIP-932): their members, and the partitions that each of them fetches from.
//!
//! The leaders of the partitions decide who gets a job, so an assignment grants nothing, and is neither stored nor revoked.
//!
//! - Members are in memory only. After a change of coordinator they join again.
//! - A topic is stored before its partitions are asked to keep state of the group, so that a deletion finds all of that.
//! - A topic is assigned only after it is stored as started. Otherwise a partition could start the group at another position than
//!   the configured one.
//! - No member joins while offsets are changed or deleted.

mod assignment;
mod coordinator;
pub(super) mod group;
mod heartbeat;
pub(super) mod record;
pub(super) mod request;
pub(super) mod step;
