//! Decides where partitions and the votes of the metadata group should be; see `docs/adr/0029-placement.md`.

mod balancer;
mod even_out;
mod layout;
mod obstacle;
mod plan;
mod replication;
mod stranded;
mod view;
mod voters;

pub use balancer::{BalanceSettings, Balancer};
pub use obstacle::{Obstacle, obstacles};
pub use plan::{PlannedMove, Scope, plan, plan_replication, startable};
pub use replication::{NodeChange, Shortage};
pub use view::{ClusterView, Condition, Replication, Tiers};

#[cfg(test)]
mod tests;
