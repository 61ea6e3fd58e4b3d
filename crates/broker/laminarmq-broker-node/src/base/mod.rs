//! What every layer uses: clocks, supervision, budgets, and the routes to the shards.

pub mod budget;
pub mod disk_watch;
pub mod env;
pub mod failure;
pub mod log_levels;
pub mod movable;
pub mod node_id;
pub mod parallel;
pub mod routing;
pub mod supervisor;
