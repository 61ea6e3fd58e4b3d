//! Why a broker cannot start.

use laminarmq_broker_engine::controller::ControllerError;
use laminarmq_broker_node::base::failure::BrokerFailure;
use laminarmq_broker_node::cluster::BootstrapError;
use laminarmq_broker_node::config::ConfigError;
use laminarmq_broker_node::disk::data_dir::DataDirError;
use laminarmq_replica::StateError;
use std::io;

/// Errors of [`Broker::start`](crate::Broker::start).
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// A setting is out of range.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// The data directory cannot be used.
    #[error(transparent)]
    DataDir(#[from] DataDirError),
    /// The `raft-state` file in the data directory cannot be used.
    #[error("the data directory cannot be used: {0}")]
    RaftState(#[from] StateError),
    /// The metadata or a partition cannot be opened.
    #[error(transparent)]
    Controller(#[from] ControllerError),
    /// The address for Kafka clients cannot be bound.
    #[error("cannot listen on {address}: {source}")]
    Listen {
        /// The configured address.
        address: String,
        /// The error of the operating system.
        source: io::Error,
    },
    /// The HTTP address cannot be bound.
    #[error("cannot listen on {address} for HTTP: {source}")]
    Http {
        /// The configured address.
        address: String,
        /// The error of the operating system.
        source: io::Error,
    },
    /// The address for other nodes cannot be bound.
    #[error("cannot listen on {address} for other nodes: {source}")]
    Peers {
        /// The configured address.
        address: String,
        /// The error of the operating system.
        source: io::Error,
    },
    /// The node cannot join the cluster.
    #[error(transparent)]
    Bootstrap(#[from] BootstrapError),
    /// TLS, logins or the audit log cannot be set up. The text says what to do.
    #[error("{0}")]
    Security(String),
    /// The key or the credentials of the backup cannot be used. The text says what to do.
    #[error("{0}")]
    Backup(String),
    /// One of [`BrokerConfig::topics`](crate::BrokerConfig::topics) cannot be created.
    #[error("cannot create the topic {name:?}, which the settings name: {reason}")]
    Topic {
        /// Its name.
        name: String,
        /// What prevents it.
        reason: String,
    },
    /// A thread could not be started.
    #[error("cannot start a thread: {0}")]
    Thread(io::Error),
    /// The data directory failed during startup.
    #[error(transparent)]
    Failed(#[from] BrokerFailure),
}

impl StartError {
    /// Whether a replica could not be opened because `raft-state` lacks its state.
    pub(super) fn is_state_lost(&self) -> bool {
        matches!(self, Self::Controller(ControllerError::Open(error)) if error.is_state_lost())
    }

    /// See [`BrokerFailure::is_failed_sync`].
    #[must_use]
    pub fn is_failed_sync(&self) -> bool {
        match self {
            Self::Failed(failure) => failure.is_failed_sync(),
            _ => BrokerFailure::of(self).is_failed_sync(),
        }
    }
}
