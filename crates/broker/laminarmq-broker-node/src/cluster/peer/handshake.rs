//! Handshake between nodes: the first frame in each direction identifies the node and the cluster.
//!
//! ```text
//! hello    8 bytes "LMQ-PEER", u16 lowest and u16 highest version, u16 feature level,
//!          i32 node, i32 expected node at the other end, u8 lane (0 live, 1 bulk, 2 forward),
//!          u16 length and the cluster id,
//!          u64 run, u16 length and the data directory id (missing in early versions)
//! refusal  u8 reason, u16 length and a text
//! ```
//!
//! Bytes after these fields belong to later versions and are ignored. The connection uses the highest version that both
//! nodes support.

use super::NodeId;
use crate::cluster::trust::{ONLY_WITH_KEY, Trust};
use bytes::{Buf, Bytes};
use laminarmq_replica::codec::GatherWriter;
use laminarmq_shard::envelope::Lane;
use laminarmq_types::features::FeatureLevel;
use std::fmt;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU16, Ordering};
use std::sync::{Arc, Mutex, OnceLock};

const MAGIC: &[u8; 8] = b"LMQ-PEER";

/// Lowest and highest protocol version that this build supports.
pub(super) const VERSIONS: (u16, u16) = (1, 1);

/// Maximum length of the cluster id, and of the text of a refusal.
const TEXT_BYTES_MAX: usize = 512;

/// Identity of this node.
#[derive(Debug, Clone)]
pub(super) struct Identity {
    pub(super) node: NodeId,
    pub(super) cluster_id: String,
    pub(super) feature_level: u16,
    /// The finalized feature level, as far as it is known. Each node must support it, and that of the previous release.
    pub(super) required_level: Arc<AtomicU16>,
    /// A node with a program from before the previous release, which was met while the cluster may have been its own.
    pub(super) older_node: Arc<OnceLock<NodeId>>,
    /// Its directory gets another id when the node rejoins.
    pub(super) process: Arc<Mutex<Process>>,
    pub(super) trust: Arc<Trust>,
}

/// Identifies the process of a node. Two processes can have the same node id by mistake, for example after a service file
/// was copied.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Process {
    /// A random number, chosen at each start.
    pub(super) run: u64,
    /// Id of the data directory.
    pub(super) directory: String,
}

/// The handshake message that each end sends first.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Hello {
    pub(super) versions: (u16, u16),
    pub(super) feature_level: u16,
    pub(super) node: NodeId,
    pub(super) to: NodeId,
    pub(super) lane: Lane,
    pub(super) cluster_id: String,
    /// `None`: an early version.
    pub(super) process: Option<Process>,
}

impl Hello {
    pub(super) fn new(identity: &Identity, to: NodeId, lane: Lane) -> Self {
        Self {
            versions: VERSIONS,
            feature_level: identity.feature_level,
            node: identity.node,
            to,
            lane,
            cluster_id: identity.cluster_id.clone(),
            process: Some(identity.process.lock().expect("no holder panics").clone()),
        }
    }

    pub(super) fn encode(&self, out: &mut GatherWriter) {
        out.copy(MAGIC);
        out.u16(self.versions.0);
        out.u16(self.versions.1);
        out.u16(self.feature_level);
        out.u32(self.node.get().cast_unsigned());
        out.u32(self.to.get().cast_unsigned());
        out.u8(match self.lane {
            Lane::Live => 0,
            Lane::Bulk => 1,
            Lane::Forward => 2,
        });
        encode_text(&self.cluster_id, out);
        if let Some(Process { run, directory }) = &self.process {
            out.u64(*run);
            encode_text(directory, out);
        }
    }

    /// Decodes the fields that have the same position in every version.
    pub(super) fn decode(mut body: Bytes) -> Option<Self> {
        if body.get(..MAGIC.len())? != MAGIC {
            return None;
        }
        body.advance(MAGIC.len());
        let mut u16 = || body.try_get_u16_le().ok();
        let versions = (u16()?, u16()?);
        let feature_level = u16()?;
        let mut node = || NodeId::new(body.try_get_i32_le().ok()?);
        let (node, to) = (node()?, node()?);
        let lane = match body.try_get_u8().ok()? {
            0 => Lane::Live,
            1 => Lane::Bulk,
            2 => Lane::Forward,
            _ => return None,
        };
        Some(Self {
            versions,
            feature_level,
            node,
            to,
            lane,
            cluster_id: decode_text(&mut body)?,
            process: decode_process(&mut body),
        })
    }

    /// Checks this handshake message against the identity of the local node, `us`. Returns the protocol version to use.
    pub(super) fn check(&self, us: &Identity) -> Result<u16, HandshakeError> {
        let refuse = |reason, text| Err(HandshakeError { reason, text });
        if self.cluster_id != us.cluster_id {
            return refuse(
                Reason::Cluster,
                format!(
                    "node {} belongs to cluster {}, node {} to cluster {}: correct the address, or give the \
                     node a data directory of this cluster",
                    us.node, us.cluster_id, self.node, self.cluster_id
                ),
            );
        }
        if self.to != us.node {
            return refuse(
                Reason::Node,
                format!(
                    "this is node {}, not node {}: correct the node's address",
                    us.node, self.to
                ),
            );
        }
        if self.node == us.node {
            return refuse(
                Reason::SameNode,
                format!(
                    "both are node {}: two nodes must not have copies of one data directory",
                    us.node
                ),
            );
        }
        let required = us.required_level.load(Ordering::Relaxed);
        if self.feature_level.max(required) < FeatureLevel::PREVIOUS.0 {
            us.older_node.get_or_init(|| self.node);
            // The other reason would stop that node, and with it a cluster that works. This one stops instead.
            let text = format!(
                "the version of node {} cannot work with that of node {}",
                us.node, self.node
            );
            return refuse(Reason::Busy, text);
        }
        if self.feature_level < required {
            return refuse(
                Reason::Version,
                format!(
                    "the cluster has feature level {required}, and the program of node {} supports levels up to {}: start a newer \
                     version there",
                    self.node, self.feature_level
                ),
            );
        }
        let lowest = self.versions.0.max(VERSIONS.0);
        let highest = self.versions.1.min(VERSIONS.1);
        if lowest > highest {
            return refuse(
                Reason::Version,
                format!(
                    "node {} speaks versions {} to {}, node {} versions {} to {}: upgrade the older one",
                    us.node, VERSIONS.0, VERSIONS.1, self.node, self.versions.0, self.versions.1
                ),
            );
        }
        Ok(highest)
    }
}

/// Why a handshake was rejected.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub(crate) enum Reason {
    /// The first frame is not a valid handshake message.
    NoHello = 1,
    /// There is no protocol version that both nodes support.
    Version = 2,
    /// The cluster ids differ.
    Cluster = 3,
    /// The node id is not the one that the other end expects.
    Node = 4,
    /// Both nodes have the same node id.
    SameNode = 5,
    /// The maximum number of connections is reached, or the node is about to stop.
    Busy = 6,
    /// Another process with the same node id is running.
    Duplicate = 7,
    /// The link needs TLS.
    Secured = 8,
}

/// A rejected handshake: the reason, and a human-readable text that says how to correct it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct HandshakeError {
    pub(super) reason: Reason,
    pub(super) text: String,
}

impl fmt::Display for HandshakeError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

impl HandshakeError {
    pub(super) fn no_hello() -> Self {
        Self {
            reason: Reason::NoHello,
            text: "this port is for nodes of the cluster; clients have another one".to_owned(),
        }
    }

    pub(super) fn secured() -> Self {
        Self {
            reason: Reason::Secured,
            text: ONLY_WITH_KEY.to_owned(),
        }
    }

    /// Names neither the cluster nor this node, because the other end is not authenticated.
    pub(super) fn secured_other_cluster() -> Self {
        Self {
            reason: Reason::Cluster,
            text: format!(
                "this node belongs to another cluster; to join that one: {ONLY_WITH_KEY}"
            ),
        }
    }

    pub(super) fn wrong_node(text: String) -> Self {
        Self {
            reason: Reason::Node,
            text,
        }
    }

    /// `running` is the address from which the other process is connected.
    pub(super) fn duplicate(node: NodeId, running: SocketAddr) -> Self {
        Self {
            reason: Reason::Duplicate,
            text: format!(
                "another process is running as node {node}, connected from {running}: stop it, or start this one with its own \
                 --node-id and data directory"
            ),
        }
    }

    pub(super) fn busy() -> Self {
        Self {
            reason: Reason::Busy,
            text: "too many nodes are connected to this one".to_owned(),
        }
    }

    pub(super) fn encode(&self, out: &mut GatherWriter) {
        out.u8(self.reason as u8);
        encode_text(&self.text, out);
    }

    pub(super) fn decode(mut body: Bytes) -> Option<Self> {
        let reason = match body.try_get_u8().ok()? {
            2 => Reason::Version,
            3 => Reason::Cluster,
            4 => Reason::Node,
            5 => Reason::SameNode,
            6 => Reason::Busy,
            7 => Reason::Duplicate,
            8 => Reason::Secured,
            // Later versions may define further reasons.
            _ => Reason::NoHello,
        };
        let text = decode_text(&mut body)?;
        Some(Self { reason, text })
    }
}

fn decode_process(body: &mut Bytes) -> Option<Process> {
    let run = body.try_get_u64_le().ok()?;
    let directory = decode_text(body)?;
    Some(Process { run, directory })
}

fn encode_text(text: &str, out: &mut GatherWriter) {
    let mut end = text.len().min(TEXT_BYTES_MAX);
    while !text.is_char_boundary(end) {
        end -= 1;
    }
    out.u16(u16::try_from(end).expect("TEXT_BYTES_MAX fits"));
    out.copy(&text.as_bytes()[..end]);
}

/// Decodes a text. Rejects control characters, so that the text is safe to log.
fn decode_text(body: &mut Bytes) -> Option<String> {
    let length = usize::from(body.try_get_u16_le().ok()?);
    if length > TEXT_BYTES_MAX || length > body.len() {
        return None;
    }
    let text = std::str::from_utf8(&body[..length]).ok()?.to_owned();
    body.advance(length);
    (!text.chars().any(char::is_control)).then_some(text)
}

const _: () = assert!(2 * TEXT_BYTES_MAX <= crate::limits::PEER_HELLO_BYTES_MAX as usize);
