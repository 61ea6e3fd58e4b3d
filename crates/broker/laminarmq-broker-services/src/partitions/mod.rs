//! The partition service: produce, fetch, offset lookups and trims, independent of the protocol of the caller.
//!
//! It looks up the partition of the topic in the permit, applies the limits of the topic and of the node, and hands the request
//! to the shard.

mod compression;
mod empty_batches;
pub(crate) mod error;
mod fetch;
mod fetch_set;
mod keys;
mod lookup;
mod memory;
mod origins;
mod plan;
mod produce;
mod read;
mod schema_ids;
mod service;
mod timestamps;
mod trim;

pub use crate::queues::key_placement::learn_partitioner;
pub use error::{ProduceError, TrimError};
pub use fetch::Fetch;
pub use fetch_set::FetchSet;
pub use lookup::PendingLookup;
pub use origins::Origin;
pub use plan::Target;
pub(crate) use produce::limits_of_size;
pub use produce::{Appending, Rest, Sent, Wait, check_batch};
pub use read::Batches;
pub(crate) use read::unreadable;
pub use service::{PartitionService, Pending};
pub use trim::{Compacted, Trim};
