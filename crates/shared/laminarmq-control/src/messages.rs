//! Requests about the membership of a cluster, its queues, and the disks and clients of its nodes, for which Kafka's protocol has none. Nodes accept them on the
//! ports for clients and for nodes.
//!
//! ```text
//! request   u32 length (big-endian), "LMQC", JSON, and optionally a zero byte and an attachment
//! response  u32 length, JSON: {"Ok": ...} or {"Err": ...}; jobs for another node may have an attachment too
//! ```

use crate::limits::CONTROL_REQUEST_BYTES_MAX;
use crate::queues::{self, shares};
use crate::{authorities, backup, explain, mirrors, restores, tokens, usage};
use bytes::Bytes;
use laminarmq_types::access::Denied;
use laminarmq_types::features::FeatureLevel;
pub use laminarmq_types::ids::{InvalidNodeId, NodeId};
pub use laminarmq_types::loss::Loss;
pub use laminarmq_types::registry::{NodeState, Registry};
pub use laminarmq_types::topic_names::is_internal;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::net::SocketAddr;
use std::ops::Range;

/// The lowest finalized feature level of a cluster to which these requests are sent.
pub const LEVEL_MIN: i16 = FeatureLevel::PREVIOUS.0.cast_signed();

/// In the place of Kafka's API key and version.
pub const MAGIC: &[u8; 4] = b"LMQC";

#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum Request {
    /// Returns a [`Description`].
    Describe,
    /// Returns a [`Location`]. On its port for nodes, a node responds from its start on, without a quorum.
    Locate,
    /// Returns the socket address of the HTTP API and the schema registry, or nothing if they are off.
    ApiAddress,
    /// Ends the caller's session of the console that has this expiry. Returns nothing.
    EndSession {
        expires_ms: i64,
    },
    /// Returns the id of the node and the [`Registry`]. A node with a known id or address gets the same id again.
    Join {
        node: Option<NodeId>,
        address: String,
        directory: String,
        /// The highest feature level of the node. `None`: one below 26.
        level: Option<u16>,
    },
    /// Returns nothing.
    SetState {
        node: NodeId,
        state: NodeState,
    },
    /// As `SetState`, and confirms that topics with a default replication factor may lose replicas. Returns that [`Lowering`].
    Shrink {
        node: NodeId,
        state: NodeState,
        dry_run: bool,
    },
    /// Returns what is [`Remaining`].
    Progress(Subject),
    /// Starts the moves that can start now. Returns all [`PartitionMove`]s of the plan.
    Rebalance {
        dry_run: bool,
        includes_pinned: bool,
    },
    /// Returns the [`PartitionMove`]s.
    AlterReplication {
        topic: String,
        replicas: u16,
        dry_run: bool,
    },
    /// Returns the [`NodeReport`](crate::health::NodeReport) of the node that responds. A single node responds too.
    #[serde(rename = "Disk")]
    Health,
    /// Starts to discard the lost records of one segment, on the leader of the partition. Returns nothing.
    Discard {
        topic: String,
        partition: i32,
        /// From the [`CorruptReplica`] that lists the records.
        fingerprint: u64,
    },
    /// Lets partitions that the node reports as [`LostPartitions`] continue at higher offsets. Returns nothing.
    DiscardLost {
        topic: String,
        /// The one that the operator has seen. Only [`Loss::Tier`] ends the report of dropped records, which may follow another loss.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        loss: Option<Loss>,
        partitions: BTreeSet<u32>,
    },
    /// Lets records expire by the wall clock of the node that responds. Returns nothing.
    ConfirmTime,
    /// Says that the cluster which the responding node has begun is meant. Returns whether the node was in doubt about that.
    ConfirmNew,
    /// Returns a [`ConnectionPage`] of the node that responds. A single node responds too.
    Connections {
        /// [`ConnectionPage::next`] of the previous page.
        before: Option<u64>,
    },
    /// Returns a [`ChosenPage`](crate::chosen::ChosenPage).
    ChosenConfigs {
        /// The field `next` of the previous page.
        after: Option<String>,
    },
    Token(tokens::TokenRequest),
    Authority(authorities::AuthorityRequest),
    Explain(explain::ExplainRequest),
    Passwords(crate::passwords::PasswordRequest),
    Usage(usage::UsageRequest),
    Queue(queues::QueueRequest),
    Share(shares::ShareRequest),
    Backup(backup::BackupRequest),
    Restore(restores::RestoreRequest),
    Mirror(mirrors::MirrorRequest),
}

/// Connections of clients, newest first. Later pages have only older ones, so the pages end however many clients connect.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct ConnectionPage {
    pub node: i32,
    pub connections: Vec<ClientConnection>,
    /// `None` on the last page.
    pub next: Option<u64>,
}

/// A connection to a listener for clients. The client chooses its id and the name and version of its software: they are
/// truncated, but neither verified nor escaped.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct ClientConnection {
    pub peer: SocketAddr,
    /// The address of the node that the client connected to.
    pub local: SocketAddr,
    /// The name of the listener, if it has one.
    pub listener: Option<String>,
    /// From the first request.
    pub client_id: Option<String>,
    pub software_name: Option<String>,
    pub software_version: Option<String>,
    pub age_seconds: u64,
    /// 0 while a request is in progress.
    pub idle_seconds: u64,
    pub requests: u64,
    pub bytes_in: u64,
    pub bytes_out: u64,
    /// Such as `User:shop`. Missing before a login.
    pub principal: Option<String>,
    /// Kafka's `security.protocol` of the listener.
    pub protocol: String,
}

/// The time of a node is in doubt.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClockReport {
    pub doubt: ClockDoubt,
    /// Its wall clock, in milliseconds since 1970-01-01 UTC.
    pub wall_ms: i64,
    /// The partitions that it leads, and that keep records which have expired by that clock.
    pub held_partitions: usize,
}

/// `ahead_ms` is negative if the clock is behind.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ClockDoubt {
    /// A majority of the nodes agrees on another time.
    Outvoted { ahead_ms: i64 },
    /// It differs from the clock of another node, and no majority agrees.
    Undecided { other: i32, ahead_ms: i64 },
    /// It has jumped, the node was off for long, or too few other nodes have told their time.
    Unconfirmed,
}

/// What requests share, and wait for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Resource {
    RequestMemory,
    ResponseMemory,
    /// The threads that search, convert and decompress.
    BatchJobs,
    /// The turns of HTTP requests that are not about records.
    Administration,
    /// The mailboxes of the shards.
    Shards,
}

impl Resource {
    /// Its name in metrics and in the log.
    pub fn name(self) -> &'static str {
        match self {
            Self::RequestMemory => "request_memory",
            Self::ResponseMemory => "response_memory",
            Self::BatchJobs => "batch_jobs",
            Self::Administration => "administration",
            Self::Shards => "shards",
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Holder {
    /// Its address, with its user and its client id if it has them.
    pub client: String,
    pub bytes: u64,
}

/// The number of client connections that a node serves.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ConnectionLimit {
    pub connections: usize,
    pub set_by: LimitSource,
}

/// The lowest of the limits on connections.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LimitSource {
    Memory,
    OpenFiles,
    Setting,
}

impl ConnectionLimit {
    /// What an operator can do about it.
    pub fn next_step(self) -> &'static str {
        match self.set_by {
            LimitSource::Memory => "close connections, or raise --memory, which sets this limit",
            LimitSource::OpenFiles => {
                "close connections, or raise the limit of open files, which sets this limit"
            }
            LimitSource::Setting => "close connections, or raise --max-connections",
        }
    }
}

/// Partitions of one topic that have lost records, which no other replica can restore.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LostPartitions {
    pub topic: String,
    pub partitions: Vec<u32>,
    pub loss: Loss,
    /// For [`Loss::Tier`]: the number of the restore point that has the dropped records, if that is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub point: Option<u64>,
}

impl LostPartitions {
    /// The partitions as `topic/number`.
    pub fn names(&self) -> impl Iterator<Item = String> {
        let name = |number| format!("{}/{number}", self.topic);
        self.partitions.iter().map(name)
    }
}

/// A share of the memory for state that clients leave behind.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Share {
    Groups,
    TransactionalIds,
    Producers,
    Schemas,
}

/// A disk that hangs, or has hung a short time ago.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct SlowDisk {
    pub is_hung: bool,
    pub operation: String,
    /// How long the operation has taken.
    pub seconds: u64,
}

/// A replica with corrupt segments. If its shard does not respond in time, the fields after `segments` have their defaults.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct CorruptReplica {
    pub topic: String,
    pub partition: i32,
    pub is_internal: bool,
    pub segments: u32,
    /// The offsets that cannot be read. A range is empty if only internal entries are lost.
    pub lost: Vec<Range<u64>>,
    /// Stands for `lost`, on this node.
    pub fingerprint: u64,
    pub is_leader: bool,
    /// Whether all other replicas have replied that they have no copy.
    pub has_no_copy: bool,
    /// Whether it cannot lead until it is repaired.
    pub is_stalled: bool,
    /// The transactions whose outcome is lost, and which a discard aborts.
    pub undecided_transactions: u32,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum Subject {
    /// All moves in progress.
    Cluster,
    Topic(String),
    /// All partitions that the node still has.
    Node(NodeId),
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Description {
    pub cluster_id: String,
    /// The node that responds.
    pub node: NodeId,
    pub registry: Registry,
    /// The in-sync voters of the metadata group.
    pub voters_in_sync: Vec<NodeId>,
    pub blocked: Vec<BlockedNode>,
}

/// The topics that lose replicas if a node drains or leaves.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Lowering {
    pub topics: backup::TopicSample,
    /// The number of replicas that they keep.
    pub replicas: usize,
}

impl Display for Lowering {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self { topics, replicas } = self;
        let effect = match replicas {
            1 => "one replica, and are lost with its node",
            2 => "two replicas, and stop if either node is down",
            _ => &format!("{replicas} replicas"),
        };
        write!(
            f,
            "too few nodes are left, so these topics keep only {effect}: {topics}"
        )
    }
}

/// A node that drains or leaves, and cannot be emptied.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BlockedNode {
    pub node: NodeId,
    /// With the next step.
    pub reason: String,
    /// Whether the reason stays even if all nodes work.
    pub is_permanent: bool,
}

/// Who a node is, and where it knows others to be.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Location {
    pub cluster_id: String,
    /// The addresses for nodes: that of the node that responds, and those that others have reported to it since its start.
    pub addresses: BTreeMap<NodeId, String>,
}

#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub struct Remaining {
    pub partitions: u64,
    /// The bytes that have to be copied.
    pub bytes: u64,
    /// The partitions among them that wait for a node that is down or full.
    pub blocked: u64,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct PartitionMove {
    pub topic: String,
    pub partition: u32,
    pub from: Vec<u32>,
    pub to: Vec<u32>,
    /// The bytes that have to be copied.
    pub bytes: u64,
}

#[derive(Debug, Clone, Serialize, Deserialize, thiserror::Error)]
pub enum ControlError {
    /// The same request may succeed later, or on another node.
    #[error("{0}")]
    Unavailable(String),
    #[error("{0}")]
    Refused(String),
    /// The caller has not logged in, or lacks the right. Only secured nodes respond with it.
    #[error("{0}")]
    Denied(String),
}

impl ControlError {
    pub fn unavailable(reason: impl Display) -> Self {
        Self::Unavailable(reason.to_string())
    }

    pub fn refused(reason: impl Display) -> Self {
        Self::Refused(reason.to_string())
    }
}

impl From<Denied> for ControlError {
    fn from(denied: Denied) -> Self {
        Self::Denied(denied.to_string())
    }
}

impl Request {
    /// Encodes the request with its length.
    pub fn encode(&self) -> Bytes {
        frame(MAGIC, self)
    }

    /// The same, followed by bytes that the limit of requests does not count.
    pub fn encode_with(&self, attachment: &[Bytes]) -> Bytes {
        attach(&self.encode(), attachment)
    }

    /// Decodes a request without its length. `None`: invalid input.
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        Self::decode_with(bytes).map(|(request, _)| request)
    }

    /// The same, with its attachment.
    pub fn decode_with(bytes: &[u8]) -> Option<(Self, &[u8])> {
        let mut parts = bytes.strip_prefix(MAGIC)?.splitn(2, |byte| *byte == 0);
        let json = parts
            .next()
            .filter(|json| json.len() <= CONTROL_REQUEST_BYTES_MAX as usize)?;
        Some((
            serde_json::from_slice(json).ok()?,
            parts.next().unwrap_or_default(),
        ))
    }
}

/// Adds an attachment to a [`frame`].
pub(crate) fn attach(frame: &[u8], attachment: &[Bytes]) -> Bytes {
    let parts = [frame, &[0]]
        .into_iter()
        .chain(attachment.iter().map(|part| &part[..]));
    let mut bytes = Vec::from_iter(parts).concat();
    let length = u32::try_from(bytes.len() - 4).expect("attachments are limited");
    bytes[..4].copy_from_slice(&length.to_be_bytes());
    bytes.into()
}

/// Encodes a message with its length.
pub fn frame(prefix: &[u8], message: &impl Serialize) -> Bytes {
    let json = serde_json::to_vec(message).expect("plain fields always serialise");
    let length =
        u32::try_from(prefix.len() + json.len()).expect("the number of partitions is limited");
    [&length.to_be_bytes(), prefix, &json].concat().into()
}
