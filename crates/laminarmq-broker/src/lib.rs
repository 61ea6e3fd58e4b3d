//! The laminarmq broker: serves the Kafka protocol on top of replicated logs.
//!
//! Each layer imports only those below it; `ci/check-layers` enforces this order.
//!
//! | layer | job |
//! |---|---|
//! | `startup` | Starts and stops a node, with its threads and background tasks. |
//! | `kafka` | Speaks Kafka's protocol: connections, the table of requests, and a handler for each API. |
//! | `http` | Serves the HTTP port: the API, the schema registry, the console, metrics and probes. It and `kafka` do not import each other. |
//! | `tasks` | Does the periodic work, such as retention, compaction and scrubbing. |
//! | `services` | Implements what a request can do, for any protocol. |
//! | `engine` | Runs the core on threads: shards, flusher, controller and group coordinators. |
//! | `metrics` | Has the counters, and writes their page. |
//! | `cluster` | Knows the other nodes, and has the connections to them. |
//! | `net` | Opens sockets and listeners, and admits connections. |
//! | `disk` | Owns the data directory, its free space and its recovery. |
//! | `config` | Has the settings as plain data. |
//! | `base` | Has what every layer uses: clocks, supervision, budgets, and the routes to the shards. |
//! | [`limits`] | Has the constants that bound everything else. |
//!
//! # Invariants
//!
//! - Only its shard accesses a partition. The shard plans reads, and other threads execute them.
//! - Every queue, cache and buffer has a limit, see [`limits`]. Senders wait while it is reached.
//! - A produce request with `acks=all` is acknowledged after a sync of the partition's data, unless the topic has
//!   `flush=os`. A failed sync stops the broker.
//! - No request, valid or not, affects other connections.

mod base;
mod cluster;
mod config;
mod disk;
mod engine;
mod http;
mod kafka;
pub mod limits;
mod metrics;
mod net;
mod services;
mod startup;
#[cfg(feature = "test-util")]
pub mod test_util;

pub use base::env::{Clock, Entropy, Env};
pub use base::failure::BrokerFailure;
pub use base::log_levels::LogLevels;
pub use base::node_id::{NodeId, NodeIdError};
pub use cluster::BootstrapError;
#[doc(hidden)]
pub use cluster::control;
pub use config::{AclMode, Certificates, JwksLogin, OAuthConfig, SecurityConfig, SecurityProtocol};
pub use config::{
    BackupConfig, DefaultConfigs, InitialTopic, JoinConfig, ListenerConfig, Passwords,
    PlacementConfig,
};
pub use config::{
    BrokerConfig, BuildInfo, ClusterConfig, ConfigError, FlushMode, GroupConfig, HostPort,
    HttpApiConfig, Member,
};
pub use disk::data_dir::DataDirError;
#[doc(hidden)]
pub use disk::data_dir::InspectedLog;
#[doc(hidden)]
pub use disk::recover::{OffsetGap, PointError, PointRecovery, PointRequest};
pub use disk::recover::{
    OnProgress, RecoverError, RecoveredPartition, RecoveryPlan, RecoveryProgress, RecoveryTarget,
};
pub use engine::controller::{ControllerError, OpenError};
pub use limits::Limits;
#[doc(hidden)]
pub use net::LocalBrokers;
#[doc(hidden)]
pub use startup::temporary_data_dir;
pub use startup::{Broker, Running, StartError, TempBroker};
