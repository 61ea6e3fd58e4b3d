//! The interface between a broker and the command line, besides Kafka's protocol. This crate is internal, but `laminarmq-broker`
//! exports [`HostPort`] and [`SecurityProtocol`], so these two are stable.

#![expect(
    missing_docs,
    reason = "an internal crate: only what a name does not say is documented"
)]

pub mod authorities;
pub mod backup;
pub mod chosen;
pub mod doubt;
pub mod explain;
pub mod health;
mod host_port;
pub mod limits;
mod local_brokers;
pub mod losses;
pub mod messages;
pub mod mirrors;
pub mod passwords;
pub mod queues;
pub mod restores;
mod security_protocol;
#[cfg(target_os = "macos")]
pub mod sysctl;
pub mod tokens;
pub mod topic_parts;
pub mod usage;

pub use host_port::{HostPort, host_name};
pub use laminarmq_types::access::{OPERATOR_PREFIX, user_name_flaw};
pub use local_brokers::{LocalBrokers, LocalName};
pub use security_protocol::SecurityProtocol;
