//! The schedules of queues (`docs/adr/0055-schedules.md`).
//!
//! | module | job |
//! |---|---|
//! | `changes` | Sets, pauses, resumes and deletes them, in the metadata. |
//! | `authors` | The users whose right they use. |
//! | `listing` | Describes them, with the positions that their leaders have. |
//! | `leader` | Reads and moves positions in a partition that this node leads. |
//! | `task`, `agenda`, `rounds`, `upkeep` | Make their jobs, pause denied ones, and remove the positions of deleted ones. |
//! | `reports` | What the task shares with requests. |
//! | [`monitoring`] | Their findings and metrics. |

mod agenda;
mod authors;
mod changes;
pub(super) mod leader;
mod listing;
pub mod monitoring;
pub(super) mod reports;
mod rounds;
mod task;
mod upkeep;

pub(crate) use changes::{commit, copy, pause_after_restore, set_copy, validate};
pub use changes::{delete, pause, resume, run, set};
pub use listing::{describe, list};
pub use task::run_schedules;
