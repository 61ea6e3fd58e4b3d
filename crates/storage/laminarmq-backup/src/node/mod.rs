//! What the nodes of a cluster do for its backup. Each has one [`Agent`](agent::Agent), and runs three tasks with it.
//!
//! ```text
//! leader of the metadata   cut ─▶ plan ─▶ orders ─┐              ┌─▶ claim ─▶ point ─▶ announcement ─▶ expiry
//! leader of each log                              └─▶ upload ────┘                          └─▶ holds, on every node
//! ```

pub(crate) mod agent;
mod cut;
mod error;
mod holds;
pub(crate) mod host;
mod leader;
pub(crate) mod messages;
mod objects;
mod plan;
mod round;
mod upload;
mod writer;

pub use holds::run_holds;
pub use leader::run_leader;
pub use upload::run_uploads;
