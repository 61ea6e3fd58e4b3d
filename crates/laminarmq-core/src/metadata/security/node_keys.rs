//! The public keys of the nodes, and the tokens with which a node registers its key.

use super::SecurityRejection;
use crate::metadata::codec::{CommandError, Decoder, Encoder};

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum NodeKeyCommand {}

#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub struct NodeKeys {}

impl NodeKeys {
    pub(super) fn apply(&mut self, command: NodeKeyCommand) -> Result<(), SecurityRejection> {
        match command {}
    }

    pub(super) fn snapshot(&self) -> Vec<NodeKeyCommand> {
        Vec::new()
    }

    pub(super) fn remove_node(&mut self, _node: crate::ids::NodeId) {}
}

impl NodeKeyCommand {
    pub(super) fn encode(&self, _out: &mut Encoder) {
        match *self {}
    }

    pub(super) fn decode(_input: &mut Decoder<'_>) -> Result<Self, CommandError> {
        Err(CommandError::Field("security command"))
    }
}
