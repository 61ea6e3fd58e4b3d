//! The laminarmq broker: serves the Kafka protocol on top of replicated logs.
//!
//! This crate starts and stops a node. The parts of a node are internal crates, which `ARCHITECTURE.md` describes.
//!
//! # Invariants
//!
//! - Only its shard accesses a partition. The shard plans reads, and other threads execute them.
//! - Every queue, cache and buffer has a limit; [`Limits`] has the configurable ones. Senders wait while it is reached.
//! - A produce request with `acks=1` or `acks=all` is acknowledged after a sync of the partition's data, unless the topic has
//!   `flush=os`. A failed sync stops the broker.
//! - No request, valid or not, affects other connections.

pub mod limits;
mod startup;
#[cfg(feature = "test-util")]
pub mod test_util;

pub use laminarmq_broker_engine::controller::{ControllerError, OpenError};
pub use laminarmq_broker_node::base::env::{Clock, Entropy, Env};
pub use laminarmq_broker_node::base::failure::{BrokerFailure, FailureKind};
pub use laminarmq_broker_node::base::log_levels::LogLevels;
pub use laminarmq_broker_node::base::node_id::{NodeId, NodeIdError};
pub use laminarmq_broker_node::cluster::BootstrapError;
#[doc(hidden)]
pub use laminarmq_broker_node::cluster::control;
pub use laminarmq_broker_node::config::{
    AclMode, Certificates, JwksLogin, OAuthConfig, SecurityConfig, SecurityProtocol,
};
pub use laminarmq_broker_node::config::{
    BackupConfig, DefaultConfigs, InitialTopic, JoinConfig, ListenerConfig, Passwords,
    PlacementConfig,
};
pub use laminarmq_broker_node::config::{
    BrokerConfig, BuildInfo, ClusterConfig, ConfigError, DirectWrites, FlushMode, GroupConfig,
    HostPort, HttpApiConfig, Member,
};
pub use laminarmq_broker_node::disk::data_dir::DataDirError;
#[doc(hidden)]
pub use laminarmq_broker_node::disk::data_dir::InspectedLog;
pub use laminarmq_broker_node::limits::Limits;
#[doc(hidden)]
pub use laminarmq_broker_node::net::LocalBrokers;
#[doc(hidden)]
pub use laminarmq_broker_recover::{OffsetGap, PointError, PointRecovery, PointRequest};
pub use laminarmq_broker_recover::{
    OnProgress, RecoverError, RecoveredPartition, RecoveryPlan, RecoveryProgress, RecoveryTarget,
};
#[doc(hidden)]
pub use startup::temporary_data_dir;
pub use startup::{Broker, Running, StartError, TempBroker};
