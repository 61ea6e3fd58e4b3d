//! Metrics of the connections between nodes. A single-node broker has none.

use super::exposition::{Exposition, Kind, Labels};
use crate::cluster::peer::PeerCounts;
use laminarmq_types::ids::NodeId;

/// A metric family: name, help text, and the function that reads its value.
type Family = (&'static str, &'static str, fn(&PeerCounts) -> u64);

const FAMILIES: [Family; 9] = [
    (
        "laminarmq_peer_links_opened_total",
        "Connections opened to the node; more than two mean that one was lost.",
        |counts| counts.links_opened,
    ),
    (
        "laminarmq_peer_dials_failed_total",
        "Failed attempts to connect to the node.",
        |counts| counts.dials_failed,
    ),
    (
        "laminarmq_peer_sent_bytes_total",
        "Bytes sent to the node.",
        |counts| counts.bytes_sent,
    ),
    (
        "laminarmq_peer_sent_frames_total",
        "Frames sent to the node; a frame can contain several messages.",
        |counts| counts.frames_sent,
    ),
    (
        "laminarmq_peer_sent_messages_total",
        "Raft messages sent to the node.",
        |counts| counts.messages_sent,
    ),
    (
        "laminarmq_peer_dropped_messages_total",
        "Raft messages to the node that were dropped: no connection, or a full queue. Raft sends them again.",
        |counts| counts.messages_dropped,
    ),
    (
        "laminarmq_peer_received_bytes_total",
        "Bytes received from the node.",
        |counts| counts.bytes_received,
    ),
    (
        "laminarmq_peer_received_messages_total",
        "Raft messages received from the node.",
        |counts| counts.messages_received,
    ),
    (
        "laminarmq_peer_refused_messages_total",
        "Raft messages from the node that were dropped because the queue of a shard was full. Raft sends them again.",
        |counts| counts.messages_refused,
    ),
];

pub fn write(counts: &[(NodeId, PeerCounts)], out: &mut Exposition) {
    let labels = |node: &NodeId| Labels::of(&[("node", &node.to_string())]);
    let nodes: Vec<_> = counts.iter().map(|(node, c)| (labels(node), c)).collect();
    for (name, help, value) in FAMILIES {
        let mut family = out.family(name, Kind::Counter, help);
        for (labels, counts) in &nodes {
            family.sample(labels, value(counts));
        }
    }
}
