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
//! A dispatcher starts from the [ledger](laminarmq_replica::queues) of its group, and writes its changes back. It can be dropped
//! at any time: that ends only locks.

pub(crate) mod backlog;
mod budget;
pub(crate) mod capacity;
mod dispatcher;
mod endings;
mod job_table;
pub mod letter_batches;
pub mod limits;
mod mirrored;
mod notes;
mod pacer;
mod partition;
mod read;
pub mod records;
pub mod request;
pub mod schedules;
pub(crate) mod share_groups;
#[cfg(test)]
mod tests;
mod timetables;
mod waiters;

pub use budget::QueueBudget;
pub(crate) use budget::{Charge, Room, Usage};
pub use capacity::QueueRetention;
pub(crate) use dispatcher::{Dispatcher, Served, Step};
pub use laminarmq_replica::queues::{Failure, Holder};
pub use limits::QueueLimits;
pub use notes::shorten;
pub use read::{ReadDone, ReadJob};
pub use request::{
    Acknowledgement, Acquire, AcquireMode, Amount, Answer, Atomicity, Cancelled, Candidates, Hold,
    Jobs, Listing, MirrorAnswer, MirrorRequest, Progress, QueueRequest, QueueTime, Request,
    ScheduleRequest, Scope, Stale, Stall, Standing, Totals, WAIT_BOUNDS_MS, Waiter, Waits,
};
