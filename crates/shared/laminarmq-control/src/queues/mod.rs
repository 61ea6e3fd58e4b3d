//! Requests about declared queues. Any node serves them, and waits some seconds for missing leaders.
//!
//! The value of a response is a `Result<T, QueueError>`. A missing right is a
//! [`ControlError::Denied`](crate::messages::ControlError::Denied), as in all control requests.

pub mod configs;
mod description;
mod error;
mod explanation;
mod job_id;
mod jobs;
mod requests;
pub mod schedules;
pub mod share_response;
pub mod shares;

pub use description::{Counts, PartitionProgress, QueueDescription, QueuePage, QueuePolicy};
pub use error::QueueError;
pub use explanation::{Ending, Explanation, Wait};
pub use job_id::{InvalidJobId, JobId, JobSelector};
pub use jobs::{Cancellation, Job, JobReport, LeasedJob, Peeked, Received, ReceivedFrom, Verdict};
pub use laminarmq_types::queues::dead_letter::{TOPIC_PREFIX as DEAD_LETTER_PREFIX, origin};
pub use laminarmq_types::queues::delay::{DUE_HEADER, due_ms};
pub use laminarmq_types::queues::detail::{DETAIL_BYTES_MAX, abridge};
pub use laminarmq_types::queues::ids::{COPY_CLIENT_ID, ID_BYTES_MAX, ID_HEADER};
pub use laminarmq_types::queues::limits::{BURST_MAX, DELIVERIES_MAX, LEASE_MAX, RETRY_DELAY_MAX};
pub use laminarmq_types::queues::partitioning::{QUEUE_PARTITIONER, partitioner_in};
pub use laminarmq_types::queues::priorities::{InvalidPriorities, Priorities};
pub use laminarmq_types::queues::rate::{InvalidRate, Rate};
pub use laminarmq_types::queues::{JobAction, JobRefusal, JobState, Order, Outcome, RemovedIds};
pub use requests::{
    DeadLetters, NewQueue, PurgeBounds, Purged, QueueAction, QueueOptions, QueueRequest,
    RedriveStep,
};
