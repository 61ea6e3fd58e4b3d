//! What the nodes of a cluster do for its backup. Each has one [`Agent`](agent::Agent), and runs four tasks with it.
//!
//! ```text
//! leader of each tier      retention ─▶ runs ─▶ pages ─▶ commit, before the cut
//! leader of the metadata   cut ─▶ plan ─▶ orders ─┐              ┌─▶ claim ─▶ point ─▶ announcement
//! leader of each log                              └─▶ upload ────┘                          └─▶ holds, on every node
//! leader of the metadata   maintenance, beside the rounds: expiry ─▶ check of the newest point
//! ```

pub(crate) mod agent;
mod attempt;
mod cut;
pub(crate) mod error;
mod holds;
pub(crate) mod host;
mod leader;
mod log_copy;
mod maintenance;
pub(crate) mod messages;
mod objects;
mod pace;
mod plan;
mod point_checks;
mod round;
mod setbacks;
mod tier_damage;
mod tier_origins;
mod tier_records;
mod tier_round;
mod tier_space;
mod tier_trust;
mod tier_upload;
mod tier_writer;
mod trimmed_runs;
mod upload;
mod writer;

pub use holds::run_holds;
pub use leader::run_leader;
pub use tier_space::run_tiers;
pub use upload::run_uploads;
