//! Commands that nodes send to the leader of the metadata group.

use super::{Command, SecurityCommand};
use bytes::Bytes;
use laminarmq_types::ids::NodeId;
use laminarmq_types::registry::NodeCommand;

/// Whether `bytes` are a valid command of the metadata group that `node` may propose. Commands about a node
/// may only come from that node.
pub fn is_command_of(node: NodeId, bytes: &[u8]) -> bool {
    match Command::decode(bytes) {
        Ok(
            Command::RegisterNode { node: about, .. } | Command::ReplaceNode { node: about, .. },
        ) => about == node.get().unsigned_abs(),
        Ok(Command::Nodes(NodeCommand::Describe(about, _))) => about == node,
        Ok(Command::Security(SecurityCommand::NodeKeys(command))) => command.may_be_forwarded(),
        // Every node stops at a config that it cannot apply.
        Ok(Command::AlterResource { resource, settings }) => resource.check(&settings).is_ok(),
        other => other.is_ok(),
    }
}

/// Encodes the command that registers a new data directory for a node that lost the previous one.
pub fn replace_node(node: NodeId, incarnation: u32, directory: &str) -> Bytes {
    let command = Command::ReplaceNode {
        node: node.get().unsigned_abs(),
        incarnation,
        directory: directory.to_owned(),
    };
    command.encode().into()
}
