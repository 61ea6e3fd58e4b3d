//! What every layer uses: clocks, supervision, budgets, and the routes to the shards.

pub(crate) mod budget;
pub(crate) mod disk_watch;
pub(crate) mod env;
pub(crate) mod failure;
pub(crate) mod log_levels;
pub(crate) mod node_id;
pub(crate) mod parallel;
pub(crate) mod routing;
pub(crate) mod supervisor;
