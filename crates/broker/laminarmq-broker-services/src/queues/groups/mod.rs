//! Share groups. Their coordinator has the members, and the leaders of their partitions have the offsets.

mod changes;
mod leaders;
mod members;
mod offsets;
mod start;

pub(crate) use changes::delete_share_group;
pub use changes::{alter_share_offsets, delete_share_offsets};
pub use members::{describe_share_group, share_heartbeat};
pub use offsets::{ShareOffset, describe_share_offsets};
