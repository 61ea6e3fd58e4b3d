//! What the nodes of a cluster do for its backup. Each has one [`Agent`](agent::Agent), and runs five tasks with it.
//!
//! ```text
//! leader of each tier      retention ─▶ runs ─▶ pages ─▶ commit, before the cut
//! leader of the metadata   cut ─▶ plan ─▶ orders ─┐              ┌─▶ claim ─▶ point ─▶ announcement
//! leader of each log                              └─▶ upload ────┘                          └─▶ holds, on every node
//! leader of the metadata   maintenance, beside the rounds: expiry ─▶ check of the newest point
//! ```

pub(crate) mod agent;
mod attempt;
pub(crate) mod cut;
pub(crate) mod error;
mod holds;
pub(crate) mod host;
mod leader;
mod log_copy;
pub(crate) mod maintenance;
pub(crate) mod messages;
pub(crate) mod objects;
pub(crate) mod pace;
mod plan;
mod point_checks;
mod reach;
pub(crate) mod round;
mod setbacks;
pub(crate) mod slices;
mod trimmed_runs;
mod upload;
pub(crate) mod writer;

pub use holds::run_holds;
pub use leader::run_leader;
pub use reach::run_reach;
pub use upload::run_uploads;
