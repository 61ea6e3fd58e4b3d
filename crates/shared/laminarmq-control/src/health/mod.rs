//! The rules for the health of a cluster, for the command line, the HTTP API and the console.
//!
//! Each of them collects an [`Observation`] in its own way. [`Findings::of`] decides what is wrong, and the cluster is healthy if the
//! findings have no [`Problem`].

mod addresses;
mod backups;
mod findings;
mod observation;
mod problems;
mod queues;

pub use addresses::SharedAddress;
pub use backups::BackupReports;
pub use findings::Findings;
pub use observation::{LONG_TRANSACTION, Observation, PartitionView, TransactionView, is_overdue};
pub use problems::{Kind, Problem, corrupt_step, slow_step};
pub use queues::{QueueCause, QueueTrouble};
