//! What the leaders of queues, the metadata and the clients must agree on: policies, limits, headers and the states of jobs.

pub mod dead_letter;
pub mod delay;
pub mod detail;
pub mod ids;
mod jobs;
pub mod limits;
pub mod partitioning;
mod policy;
pub mod priorities;
pub mod rate;
pub mod redrive;
pub mod replacement;
pub mod schedules;

pub use jobs::{JobAction, JobRefusal, JobState, Outcome, Position, RemovedIds, Run};
pub use policy::{Backoff, Kind, OnFailure, Order, Policy};
