//! The threads that run shards and their background jobs.

mod jobs;
mod queue_observer;
mod shard_thread;

pub use jobs::DiskJobs;
pub use queue_observer::QueueObserver;
pub use shard_thread::{ShardThread, ShardWiring};
