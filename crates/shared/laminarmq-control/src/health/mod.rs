//! The rules for the health of a cluster, for the command line, the HTTP API and the console.
//!
//! Each of them collects an [`Observation`] in its own way. [`Findings::of`] decides what is wrong, and the cluster is healthy if the
//! findings have no [`Problem`].

mod addresses;
mod certificates;
mod clocks;
mod compaction;
mod findings;
mod links;
mod observation;
mod problems;
mod replication;
mod second_cluster;
mod waits;

pub use crate::backup::health::BackupReports;
pub use crate::queues::health::{QueueCause, QueueTrouble};
pub use crate::tiering::TierTrouble;
pub use addresses::SharedAddress;
pub use certificates::{CertificateRole, ExpiringCertificate};
pub use compaction::FailedCompaction;
pub use findings::Findings;
pub use observation::{LONG_TRANSACTION, Observation, PartitionView, TransactionView, is_overdue};
pub use problems::{Kind, Problem, corrupt_step, slow_step};
pub use replication::ReplicationReport;
pub use second_cluster::{ForeignNode, SecondCluster};

/// The warning for the choice of two replicas.
pub const TWO_REPLICAS: &str = "a partition with two replicas needs both of its nodes, unlike in Kafka, because a majority of two is two; \
                                choose three replicas to survive the loss of a node";
