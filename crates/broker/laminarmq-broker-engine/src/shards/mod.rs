//! The threads that run shards and their background jobs.

mod jobs;
mod queues;
mod shard_thread;

pub use jobs::DiskJobs;
pub use queues::QueueObserver;
pub use shard_thread::{ShardThread, ShardWiring};
