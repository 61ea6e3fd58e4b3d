//! The requests of share consumers (KIP-932). Those in `share_group_*` go to the coordinator, the others to the leaders of partitions.
//!
//! The partitions decide which member gets a record. This module has the sessions, and translates.

pub(super) mod acknowledge;
mod acknowledgements;
mod acquire;
mod delivery;
mod error;
pub(super) mod fetch;
mod inbox;
mod member;
mod selection;
mod session;
mod sessions;
pub(crate) mod share_group_describe;
pub(crate) mod share_group_heartbeat;
pub(crate) mod share_group_offsets;

pub(super) use error::{PartitionError, RequestError};
pub(crate) use sessions::{ShareConnection, ShareSessions};
