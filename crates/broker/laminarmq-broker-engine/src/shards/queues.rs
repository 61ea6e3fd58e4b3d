//! What a shard asks of the tasks for queues.

use laminarmq::FileEnv;
use laminarmq_replica::GroupId;
use laminarmq_shard::queues::ReadJob;
use std::sync::Arc;
use std::time::Duration;

/// The methods run on the thread of a shard, so they must not wait.
pub trait QueueObserver: Send + Sync {
    /// A partition has share groups.
    fn record_share_groups(&self);

    /// The partition needs a clock input at this steady time. The call replaces its earlier timer.
    fn set_timer(&self, partition: GroupId, at: Duration);

    /// The share group has failed jobs, whose dead letters are to be stored.
    fn report_failures(&self, partition: GroupId, group: Arc<str>);

    /// The job needs records from the tier. The observer downloads them, runs the job, and sends its result to the partition.
    fn read_tier(&self, partition: GroupId, job: ReadJob<FileEnv>);
}
