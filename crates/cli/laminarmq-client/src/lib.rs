//! A Kafka client on top of `laminarmq-kafka`, used by the command line and its load generator. Its interface is internal.
//!
//! Invariants:
//! - The broker is not trusted. A frame is limited to [`FRAME_BYTES_MAX`], and its buffer grows with the bytes
//!   that arrive. A correlation id must be the next expected one. A response that cannot be decoded completely
//!   closes the connection.
//! - Everything in flight is bounded: requests per connection, batches per partition, and fetched bytes that the
//!   caller has not consumed.
//! - Records of a partition keep their order: one batch at a time is in flight, and a retry sends the same bytes.
//! - No request of a caller is sent before TLS and the login have succeeded. Their failures are not retried.
//!
//! ```text
//! Producer -> queue per partition -\
//! Consumer -> fetcher --------------> Client (routing) -> Connection (pipelined) -> socket
//! admin, offsets ------------------/
//! Member, Coordinator -> a separate Connection to the coordinator of the group
//! load generator -> blocking::Stream
//! ```
//!
//! Both kinds of connections are opened in `transport`.

#![allow(
    missing_docs,
    reason = "an internal crate: comments only where the name does not say it"
)]

mod admin;
pub mod blocking;
pub mod clock;
mod cluster;
mod configs;
mod connection;
mod consumer;
mod direct;
mod disk_usage;
mod error;
#[cfg(test)]
mod fake_broker;
#[cfg(test)]
mod fake_groups;
#[cfg(test)]
mod fake_logins;
#[cfg(test)]
mod fake_transactions;
mod features;
mod frames;
#[cfg(test)]
mod frozen_tests;
mod group;
mod leaders;
mod listing;
mod nodes;
mod offsets;

mod producer;
mod queues;
mod reassignments;
mod records;
mod retry;
mod security;
#[cfg(test)]
mod security_tests;
mod session;
mod sizes;
mod throttle;
mod transactions;
mod transport;
mod versions;

use std::time::Duration;

pub use admin::NewTopic;
pub use cluster::{Client, Missing, Topic};
pub use configs::{Resource, Setting, SettingChange, SettingSource};
pub use connection::Connection;
pub use consumer::{
    Assignment, Backlog, CheckedConsumer, Consumer, Delivery, Evidence, Isolation, Landmark,
    record_digest,
};
pub use disk_usage::{DiskSpace, DiskUsage};
pub use error::{ClientError, Disconnect, Right, SecurityError};
pub use features::FeatureLevels;
pub use frames::OtherProtocol;
pub use group::{
    AnnotatedOffsets, Committer, Coordinator, DescribedGroup, DescribedMember, Heartbeats,
    ListedGroup, Member, SHARE, ShareOffsets, TopicOffsets,
};
pub use laminarmq_kafka::partitioner::by_key as partition_of_key;
pub use listing::Coverage;
pub use nodes::{Cluster, Node};
pub use offsets::Checkpoint;
pub use producer::{
    Acks, Identity, Producer, ProducerOptions, Refused, Sequences, Stopped, Summary, Trace, copied,
    identity, written_by,
};
pub use producer::{Duplicates, Unwritten, Written};
pub use reassignments::Moves;
pub use security::{Login, SecretSource, Security, Tls};
pub use throttle::Throttle;
pub use transactions::{Abort, OpenTransactions, TransactionCoordinator, TransactionPhase};
pub use transport::{BrokerAddress, FrameConnection};

/// The client id in requests.
pub const CLIENT_ID: &str = "laminarmq";

/// Maximum size of a response, in bytes.
pub const FRAME_BYTES_MAX: usize = 128 << 20;

/// Timeouts, isolation level and security of a client.
#[derive(Debug, Clone)]
pub struct ClientOptions {
    /// For connecting, including the first response.
    pub connect_timeout: Duration,
    /// For a response that a broker can return immediately.
    pub query_timeout: Duration,
    /// For a request that makes a broker write or wait.
    pub request_timeout: Duration,
    /// For the election of a leader or coordinator, if the caller can continue without it: longer than an
    /// election.
    pub election_timeout: Duration,
    /// For one operation with all its retries.
    pub delivery_timeout: Duration,
    /// For fetches and end offsets.
    pub isolation: Isolation,
    pub security: Security,
}

impl Default for ClientOptions {
    fn default() -> Self {
        Self {
            connect_timeout: Duration::from_secs(5),
            query_timeout: Duration::from_secs(5),
            request_timeout: Duration::from_secs(30),
            election_timeout: Duration::from_secs(4),
            delivery_timeout: Duration::from_secs(30),
            isolation: Isolation::default(),
            security: Security::default(),
        }
    }
}
