//! Watches a node that has begun a cluster in an empty directory, whose disk may only not have been mounted.
//!
//! - While the nodes of another cluster call it, it acknowledges no record. Those callers have no key, so this applies only until the
//!   node is *established*: for an hour without such a sign, or by `laminarmq cluster confirm-new`.
//! - If the store of its backup has the points of another cluster, its health fails.

mod state;
mod watch;

pub(crate) use state::CONFIRMATION;
pub use state::Founding;
pub(crate) use watch::{confirm, finding};
pub use watch::{prepare, run};
