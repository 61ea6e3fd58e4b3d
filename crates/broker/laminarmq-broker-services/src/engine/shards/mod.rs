//! The threads that run shards and their background jobs.

mod jobs;
mod shard_thread;

pub use jobs::DiskJobs;
pub use shard_thread::{ShardThread, ShardWiring};
