//! What a node reports about its health. The module `health` of `laminarmq-admin` collects and compares the reports.

mod clocks;
pub mod disks;
mod finding;
mod kind;
mod report;
mod views;

pub use finding::{Finding, NAMED_MAX, Subject, name_some};
pub use kind::{Kind, Severity};
pub use report::{Facts, Hidden, NodeReport};
pub use views::{LONG_TRANSACTION, PartitionView, is_overdue};

/// The warning for the choice of two replicas.
pub const TWO_REPLICAS: &str = "a partition with two replicas needs both of its nodes, unlike in Kafka, because a majority of two is two; \
                                choose three replicas to survive the loss of a node";
