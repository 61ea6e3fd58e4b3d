//! The laminarmq broker: serves the Kafka protocol on top of replicated logs.
//!
//! ```text
//! net         client connections: sockets, frames, responses in request order
//! http        HTTP port: metrics, liveness, readiness
//! metrics     counters, and the metrics page
//! handlers    request handlers, one file per API
//! partitions  produce, fetch, offset lookups and trims, for all protocols and background tasks
//! peer        connections between nodes: frames, messages, RPCs
//! routing     maps partitions to shards, and wakes requests that wait for a partition
//! runtime     the threads that run the shards, which own the partitions
//! flusher     syncs the data that the shards wrote
//! groups      the thread that runs the coordinators of consumer groups
//! controller  proposes changes of the metadata, and opens and closes partitions accordingly
//! discovery   finds the cluster and the id of a starting node
//! membership  runs the balancer, and the requests to join, drain and move
//! retention   periodically deletes expired records
//! scrub       verifies the checksums of segments in the background
//! budget      divides memory and file descriptors among their users
//! data_dir    the data directory: lock, identity, subdirectories
//! space       free disk space: admission of batches, and the reserve
//! recover     new data directories from those that are left of a lost cluster
//! ```
//!
//! # Invariants
//!
//! - Only its shard accesses a partition. The shard plans reads, and other threads execute them.
//! - Every queue, cache and buffer has a limit, see [`limits`]. Senders wait while it is reached.
//! - A produce request with `acks=all` is acknowledged after a sync of the partition's data, unless the topic has
//!   `flush=os`. A failed sync stops the broker.
//! - No request, valid or not, affects other connections.

mod broker;
mod budget;
mod clock_checks;
mod cluster;
mod compaction;
mod config;
mod context;
#[doc(hidden)]
pub mod control;
mod controller;
mod data_dir;
mod discovery;
mod engine;
mod env;
mod failure;
mod features;
mod flusher;
mod groups;
mod handlers;
mod http;
pub mod limits;
mod listeners;
mod log_levels;
mod membership;
mod metrics;
mod net;
mod node_id;
mod parallel;
mod partitions;
mod peer;
mod ports;
mod preferred_leaders;
mod recover;
mod retention;
mod routing;
mod runtime;
mod scrub;
mod sockets;
mod space;
mod space_keeper;
mod start_error;
#[cfg(feature = "test-util")]
pub mod test_util;
mod timekeeping;

pub use broker::{Broker, Running};
pub use cluster::BootstrapError;
pub use config::{
    BrokerConfig, BuildInfo, ClusterConfig, ConfigError, FlushMode, GroupConfig, HostPort, Member,
};
pub use config::{JoinConfig, ListenerConfig, PlacementConfig};
pub use controller::{ControllerError, OpenError};
pub use data_dir::DataDirError;
pub use env::{Clock, Entropy, Env};
pub use failure::BrokerFailure;
pub use limits::Limits;
pub use log_levels::LogLevels;
pub use node_id::{NodeId, NodeIdError};
pub use recover::{
    OnProgress, RecoverError, RecoveredPartition, RecoveryPlan, RecoveryProgress, RecoveryTarget,
};
pub use start_error::StartError;
