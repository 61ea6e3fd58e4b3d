//! The threads that run shards and their background jobs.

mod executor;
mod jobs;
mod queues;
mod shard_thread;

pub use executor::ShardWiring;
pub use jobs::DiskJobs;
pub use queues::QueueObserver;
pub use shard_thread::ShardThread;
