//! Consumer groups and share groups: their members, offsets and lag.

mod deletion;
mod description;
mod lag;
mod list;
mod progress;
mod reset;

pub use deletion::{DeletionPlan, plan_deletion};
pub use description::{Elections, Group, Groups, describe};
pub use lag::{LagChange, MissingPartitions, PartitionLag};
pub use list::{GroupPage, lags, page};
pub use reset::{
    OffsetMove, Remark, Reset, ResetError, ResetPlan, ShownMoves, Target, check_resettable,
    plan_reset,
};

/// Maximum number of groups that are queried concurrently. A command opens a connection for each.
const ASKED_AT_ONCE: usize = 32;
