//! Share groups, and the queues that are built on them (`docs/adr/0041-queues.md`).
//!
//! | module | job |
//! |---|---|
//! | [`declared`] | The requests about declared queues, for the HTTP API and the command line. |
//! | [`schedules`] | The schedules of declared queues, and the task that makes their jobs. |
//! | [`groups`] | The members and the offsets of share groups, through their coordinators. |
//! | [`leaders`] | Takes a request about jobs to the leaders of partitions, on any node. |
//! | `partitions` | Takes such a request to the shards of this node, and reads the jobs. |
//! | `excerpts`, `windows` | Take a few jobs out of large compressed batches. |
//! | [`tasks`] | Timers, periodic checks, dead letters, and the positions of consumer groups. |
//! | `batch_checks`, `key_placement` | Check the jobs of a batch before it is appended. |

pub(crate) mod batch_checks;
pub mod dead_letter_rights;
pub mod declared;
mod excerpts;
pub mod groups;
pub(crate) mod key_placement;
pub mod leaders;
pub mod limits;
pub mod metrics;
mod partitions;
pub(crate) mod read_positions;
pub(crate) mod reports;
pub mod schedules;
pub(crate) mod seen_keys;
pub(crate) mod signals;
mod state;
pub mod tasks;
pub(crate) mod troubles;
mod watchers;
mod windows;

pub use excerpts::Excerpts;
pub use state::Queues;
