//! Share groups and queues at the leader of a partition: which record goes to which worker, and when.
//!
//! ```text
//! log ─▶ ready ─▶ held ─▶ accepted
//!  │       ▲       ├────▶ retry ─▶ ready
//!  └─▶ delayed     └────▶ failed ─▶ dead letter
//!       ▲   ▼
//!     timetables in the log
//! ```
//!
//! A dispatcher starts from the [ledger](laminarmq_replica::outcomes) of its group, and writes its changes back. It can be dropped
//! at any time: that ends only locks.

pub(crate) mod backlog;
mod budget;
pub mod dead_letter;
pub mod delay;
mod dispatcher;
pub mod ids;
mod job_table;
pub mod letter_batches;
pub mod limits;
mod notes;
pub mod partitioning;
pub mod policy;
mod read;
pub mod records;
pub mod redrive;
pub mod request;
mod timetables;
mod waiters;

pub use budget::QueueBudget;
pub(crate) use budget::{Charge, Room, Usage};
pub(crate) use dispatcher::{Dispatcher, Served, Step};
pub use laminarmq_replica::outcomes::{Failure, Holder};
pub use limits::QueueLimits;
pub use notes::shorten;
pub use policy::{Backoff, Kind, OnFailure, Order, Policy};
pub use read::{ReadDone, ReadJob};
pub use request::{
    Acknowledgement, Acquire, AcquireMode, Amount, Answer, Atomicity, Hold, JobAction, JobRefusal,
    JobState, Jobs, Listing, Outcome, Position, Progress, QueueRequest, QueueTime, Request, Run,
    Stale, Stall, Totals, Waiter,
};
