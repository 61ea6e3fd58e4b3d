//! Memory that all clients share, and that no slow one can keep from the others (`docs/adr/0050-isolation-of-clients.md`).
//!
//! A node has one [`Budget`] for requests and one for responses. Each connection has an [`Account`] in both.
//!
//! - Up to [`ALLOWANCE_BYTES`], an account takes nothing from the budget, and never waits.
//! - A request gets further bytes only while all of its rest would fit. So the request that has grown last can always finish.
//! - A response takes less as the budget fills.
//! - An account is *slow* once its client, or what that waits for, has held up its memory for [`PATIENCE`]. Slow accounts leave a
//!   quarter of the budget, the *headroom*, to the *prompt* ones, and wait in a queue of their own.
//! - If a prompt account has waited for that time, and slow ones hold what it needs, those that progress least lose their connection.
//!   One that waits for records, a group or other nodes has five seconds, so an overload of the node's disk closes nothing.
//!
//! Taking and releasing memory needs no lock while no account waits.

mod account;
mod budget;
mod holdings;
mod queue;
mod supervision;

pub use account::{Account, Accounts, Reservation, Stall};
pub use budget::Budget;
pub use holdings::Client;

use std::time::Duration;

/// The bytes that a connection has for itself in each budget: enough for heartbeats, metadata and checks of health.
pub const ALLOWANCE_BYTES: usize = 8 << 10;

/// The time after which an account that is held up counts as slow, and after which a prompt one makes slow ones leave.
const PATIENCE: Duration = Duration::from_secs(1);

#[cfg(test)]
mod tests;
