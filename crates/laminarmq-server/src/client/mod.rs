//! A Kafka client on top of `laminarmq-kafka`, used by the command line.
//!
//! Invariants:
//! - The broker is not trusted. A frame is limited to [`FRAME_BYTES_MAX`], and its buffer grows with the bytes
//!   that arrive. A correlation id must be the next expected one. A response that cannot be decoded completely
//!   closes the connection.
//! - Everything in flight is bounded: requests per connection, batches per partition, and fetched bytes that the
//!   caller has not consumed.
//! - Records of a partition keep their order: one batch at a time is in flight, and a retry sends the same bytes.
//!
//! ```text
//! Producer -> queue per partition -\
//! Consumer -> fetcher --------------> Client (routing) -> Connection (pipelined) -> socket
//! admin, offsets ------------------/
//! Member, Coordinator -> a separate Connection to the coordinator of the group
//! ```

mod admin;
mod cluster;
mod configs;
mod connection;
mod consumer;
mod error;
#[cfg(test)]
mod fake_broker;
#[cfg(test)]
mod fake_groups;
mod features;
mod frames;
#[cfg(test)]
mod frozen_tests;
mod group;
mod leaders;
mod nodes;
mod offsets;
mod partitioner;
mod producer;
mod reassignments;
mod records;
mod retry;
mod sizes;
mod versions;

use std::time::Duration;

pub(crate) use admin::NewTopic;
pub(crate) use cluster::{Client, Missing, Topic};
pub(crate) use configs::{Setting, SettingChange, SettingSource};
pub(crate) use consumer::{Assignment, Consumer, Delivery};
pub(crate) use error::ClientError;
pub(crate) use features::FeatureLevels;
pub(crate) use group::{
    AnnotatedOffsets, Committer, Coordinator, DescribedGroup, DescribedMember, Heartbeats,
    ListedGroup, Member, TopicOffsets,
};
pub(crate) use nodes::{Cluster, Node};
pub(crate) use partitioner::by_key as partition_of_key;
pub(crate) use producer::{
    Acks, Identity, Producer, ProducerOptions, Refused, Sequences, Stopped, Summary, copied,
    identity, written_by,
};
#[cfg(test)]
pub(crate) use producer::{Unwritten, Written};
pub(crate) use reassignments::Moves;

/// The client id in requests.
pub(crate) const CLIENT_ID: &str = "laminarmq";

/// Maximum size of a response, in bytes.
pub(crate) const FRAME_BYTES_MAX: usize = 128 << 20;

/// Timeouts of a client.
#[derive(Debug, Clone)]
pub(crate) struct ClientOptions {
    /// For connecting, including the first response.
    pub(crate) connect_timeout: Duration,
    /// For a response that a broker can return immediately.
    pub(crate) query_timeout: Duration,
    /// For a request that makes a broker write or wait.
    pub(crate) request_timeout: Duration,
    /// For the election of a leader or coordinator, if the caller can continue without it: longer than an
    /// election.
    pub(crate) election_timeout: Duration,
    /// For one operation with all its retries.
    pub(crate) delivery_timeout: Duration,
}

impl Default for ClientOptions {
    fn default() -> Self {
        Self {
            connect_timeout: Duration::from_secs(5),
            query_timeout: Duration::from_secs(5),
            request_timeout: Duration::from_secs(30),
            election_timeout: Duration::from_secs(4),
            delivery_timeout: Duration::from_secs(30),
        }
    }
}
