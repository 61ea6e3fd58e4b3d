//! Administration of a cluster as typed operations, for the command line and the HTTP API. Its interface is internal.
//!
//! It opens no socket and prints nothing: a [`Transport`] takes its requests to the nodes.
//!
//! ```text
//! a module for each subject   results, and plans of changes
//! requests                    Kafka's administrative requests and control requests, as methods of Admin
//! routing                     metadata, leaders, coordinators, retries
//! transport                   sockets in the command line, calls in the process in a node
//! ```

#![allow(
    missing_docs,
    reason = "an internal crate: comments only where the name does not say it"
)]

pub mod acls;
mod address;
pub mod chosen;
pub mod clock;
pub mod configs;
pub mod consumer_protocol;
mod error;
pub mod expiry;
pub mod groups;
pub mod health;
mod isolation;
pub mod losses;
mod options;
mod pinned;
pub mod plan;
pub mod positions;
pub mod queues;
pub mod quotas;
mod requests;
mod routing;
mod security;
pub mod spread;
pub mod topics;
mod transport;
pub mod trim;
pub mod users;
mod versions;

pub use address::BrokerAddress;
pub use consumer_protocol::TopicPartitions;
pub use error::{ClientError, Disconnect, OtherProtocol, Right, SecurityError};
pub use isolation::Isolation;
pub use laminarmq_control::doubt::{Consent, Doubt};
pub use laminarmq_types::features::Feature;
pub use options::ClientOptions;
pub use requests::configs::{Resource, Setting, SettingChange, SettingSource};
pub use requests::control::{decode_control, invalid_control_response};
pub use requests::disk_usage::{DiskSpace, DiskUsage};
pub use requests::features::FeatureLevels;
pub use requests::group_offsets::{AnnotatedOffsets, Commits, Committer, TopicOffsets};
pub use requests::groups::{
    CONSUMER, DescribedGroup, DescribedMember, GroupState, ListedGroup, ListedGroups, SHARE,
};
pub use requests::offsets::{Checkpoint, Span};
pub use requests::reassignments::Moves;
pub use requests::records::Compacted;
pub use requests::share_groups::ShareOffsets;
pub use requests::sizes::Place;
pub use requests::topics::{Created, NewTopic};
pub use requests::transactions::{
    Abort, OpenTransactions, TransactionCoordinator, TransactionPhase,
};
pub use routing::coordinator::Coordinator;
pub use routing::leaders::{Partial, Patience};
pub use routing::listing::Coverage;
pub use routing::nodes::{Cluster, Node};
pub use routing::retry::Attempts;
pub use routing::{Admin, Missing, Partition, Topic};
pub use security::{Login, SecretSource, Security, Tls};
pub use transport::{Channel, Link, Purpose, Reply, Transport};
pub use versions::Versions;

/// The client id in the requests of the command line.
pub const CLIENT_ID: &str = "laminarmq";
