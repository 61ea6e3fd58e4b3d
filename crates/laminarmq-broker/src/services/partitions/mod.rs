//! The partition service: produce, fetch, offset lookups and trims, independent of the protocol of the caller.
//!
//! It looks up the partition of the topic in the permit, applies the limits of the topic and of the node, and hands the request
//! to the shard.

mod compression;
mod delays;
mod empty_batches;
mod error;
mod fetch;
mod fetch_set;
mod keys;
mod lookup;
mod plan;
mod produce;
mod read;
mod schema_ids;
mod service;
mod timestamps;
mod trim;

pub(crate) use error::{ProduceError, TrimError};
pub(crate) use fetch::Fetch;
pub(crate) use fetch_set::FetchSet;
pub(crate) use plan::Target;
pub(crate) use produce::{Appending, Wait, check_batch};
pub(crate) use read::{Batches, unreadable};
pub(crate) use service::{PartitionService, Pending};
pub(crate) use trim::Compacted;
