//! Divides the resources of the process: file descriptors, and bytes in flight. The shares of the memory change
//! settings, so they are in `config`.
//!
//! Each budget is a single number, such as a system limit. Everything that grows with load gets a share of it. If a
//! share is used up, clients wait, or the connection that has been idle longest is closed.

mod descriptors;
mod permits;
mod shared;
mod waits;

pub use descriptors::Descriptors;
pub use permits::{Turns, byte_budget};
pub use shared::{ALLOWANCE_BYTES, Account, Accounts, Budget, Client, Reservation, Stall};
pub use waits::{WAIT_HEALTHY_MAX, Waits};
