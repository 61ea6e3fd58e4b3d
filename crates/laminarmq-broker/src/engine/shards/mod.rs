//! The threads that run shards and their background jobs.

mod jobs;
mod shard_thread;

pub(crate) use jobs::DiskJobs;
pub(crate) use shard_thread::{ShardThread, ShardWiring};
