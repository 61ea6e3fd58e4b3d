//! Requests about declared queues. Any node serves them, from feature level [`LEVEL`], and waits some seconds for missing leaders.
//!
//! The value of a response is a `Result<T, QueueError>`. A missing right is a
//! [`ControlError::Denied`](crate::messages::ControlError::Denied), as in all control requests.

mod description;
mod error;
mod jobs;
mod requests;

pub use description::{Counts, PartitionProgress, QueueDescription, QueuePage, QueuePolicy};
pub use error::QueueError;
pub use jobs::{Job, JobState, LeasedJob, Outcome, Peeked, Received};
use laminarmq_core::features::Feature;
pub use laminarmq_core::queues::dead_letter::TOPIC_PREFIX as DEAD_LETTER_PREFIX;
pub use laminarmq_core::queues::delay::DUE_HEADER;
pub use laminarmq_core::queues::limits::{DELIVERIES_MAX, LEASE_MAX};
pub use requests::{
    DeadLetters, NewQueue, Order, QueueAction, QueueOptions, QueueRequest, RedriveStep,
};

/// The first feature level with queues.
pub const LEVEL: i16 = Feature::Queues.level().0.cast_signed();
