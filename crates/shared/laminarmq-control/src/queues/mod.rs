//! Requests about declared queues. Any node serves them, from feature level [`LEVEL`], and waits some seconds for missing leaders.
//!
//! The value of a response is a `Result<T, QueueError>`. A missing right is a
//! [`ControlError::Denied`](crate::messages::ControlError::Denied), as in all control requests.

mod description;
mod error;
pub(crate) mod health;
mod job_id;
mod jobs;
mod requests;
pub mod shares;

pub use description::{Counts, PartitionProgress, QueueDescription, QueuePage, QueuePolicy};
pub use error::QueueError;
pub use job_id::{InvalidJobId, JobId, JobSelector};
pub use jobs::{Cancellation, Job, JobReport, LeasedJob, Peeked, Received, Verdict};
use laminarmq_types::features::Feature;
pub use laminarmq_types::queues::dead_letter::{TOPIC_PREFIX as DEAD_LETTER_PREFIX, origin};
pub use laminarmq_types::queues::delay::DUE_HEADER;
pub use laminarmq_types::queues::ids::{COPY_CLIENT_ID, ID_BYTES_MAX, ID_HEADER};
pub use laminarmq_types::queues::limits::{DELIVERIES_MAX, LEASE_MAX, RETRY_DELAY_MAX};
pub use laminarmq_types::queues::partitioning::{QUEUE_PARTITIONER, partitioner_in};
pub use laminarmq_types::queues::{JobAction, JobRefusal, JobState, Order, Outcome, RemovedIds};
pub use requests::{
    DeadLetters, NewQueue, Purged, QueueAction, QueueOptions, QueueRequest, RedriveStep,
};

/// The first feature level with queues.
pub const LEVEL: i16 = Feature::Queues.level().0.cast_signed();

/// The first feature level with single jobs, ids, reasons, pauses and partitioners.
pub const JOB_CONTROL_LEVEL: i16 = Feature::JobControl.level().0.cast_signed();

/// The first feature level at which a queue reports duplicates, frees ids, and finds a job by its id after the window.
pub const FREE_IDS_LEVEL: i16 = Feature::FreeIds.level().0.cast_signed();
