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
//! Consumer -> fetcher --------------> Sockets -> Connection (pipelined) -> socket
//! Admin (routing, administration) -/
//! Member, Coordinator -> a separate Connection to the coordinator of the group
//! load generator -> blocking::Stream
//! ```
//!
//! Both kinds of connections are opened in `transport`.

#![allow(
    missing_docs,
    reason = "an internal crate: comments only where the name does not say it"
)]

pub mod blocking;
mod cluster;
mod connection;
mod consumer;
pub mod control;
#[cfg(test)]
mod fake_broker;
#[cfg(test)]
mod fake_groups;
#[cfg(test)]
mod fake_logins;
#[cfg(test)]
mod fake_transactions;
mod frames;
#[cfg(test)]
mod frozen_tests;
mod group;

mod producer;
#[cfg(test)]
mod records_tests;
#[cfg(test)]
mod security_tests;
mod session;
mod sockets;
mod throttle;
mod transport;

pub use cluster::Client;
pub use connection::Connection;
pub use consumer::{
    Assignment, Backlog, CheckedConsumer, Consumer, Delivery, Evidence, Landmark, record_digest,
};
pub use group::{Heartbeats, Member};
pub use laminarmq_admin::{
    AnnotatedOffsets, BrokerAddress, CLIENT_ID, Checkpoint, ClientError, ClientOptions, Committer,
    Coordinator, Doubt, Isolation, Login, Missing, NewTopic, Node, OtherProtocol, Resource, Right,
    SHARE, SecretSource, Security, SecurityError, Setting, SettingChange, SettingSource, Tls,
    Topic, TopicOffsets, clock,
};
pub use laminarmq_kafka::partitioner::by_key as partition_of_key;
pub use producer::{
    Acks, Identity, Producer, ProducerOptions, Refused, Sequences, Stopped, Summary, Trace, copied,
    identity, written_by,
};
pub use producer::{Duplicates, Unwritten, Written};
pub use throttle::Throttle;
pub use transport::FrameConnection;

/// Maximum size of a response, in bytes.
pub const FRAME_BYTES_MAX: usize = 128 << 20;
