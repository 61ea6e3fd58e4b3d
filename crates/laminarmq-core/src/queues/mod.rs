//! Share groups and queues at the leader of a partition: which record goes to which worker, and when.

pub mod dead_letter;
pub mod delay;
pub mod limits;
pub mod policy;
pub mod records;
pub mod request;

pub use laminarmq_replica::outcomes::{Failure, Holder};
pub use limits::QueueLimits;
pub use policy::{Backoff, Kind, OnFailure, Order, Policy};
pub use request::{
    Acknowledgement, Acquire, AcquireMode, Amount, Answer, Atomicity, Hold, JobState, Jobs,
    Listing, Outcome, Position, Progress, QueueRequest, QueueTime, Request, Run, Stale, Stall,
    Totals, Waiter,
};
