//! The schema registry: every node follows its log, and any node changes it (`docs/adr/0037-schema-registry.md`).

mod audited;
mod change;
mod follow;
mod log;
mod reading;
mod state;

pub use change::{ChangeError, change};
pub use follow::follow;
pub use reading::{Unavailable, catch_up, job, may_read, resource};
pub use state::Schemas;
